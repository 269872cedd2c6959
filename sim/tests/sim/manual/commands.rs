//! Runs the commands of the README and of the tutorial, which is the guide to the engine, and compares what they print with what the pages quote.
//!
//! The language of a code block says what the block holds:
//!
//! - `sh`: commands that must succeed.
//! - `console`: commands after `$ `, each followed by its standard output. In that output, `...` stands for any text
//!   within a line, and a line of only `...` for any number of lines.
//! - `diff`: an edit that the reader makes.
//! - `toml`: lines of the example that the README plays.
//!
//! Nothing is compiled here. `cargo run` stands for a program that is already built, and the edit of the tutorial for
//! the planted bug that does the same.

use std::path::PathBuf;
use std::process::Command;

use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag, TagEnd};

use super::read;

/// The scenario file that the README quotes and plays.
const EXAMPLE: &str = "scenarios/examples/double-booking.toml";

/// The planted bug that has the same effect as the edit of the tutorial.
const TUTORIAL_BUG: &str = "raft-uptodate-index-only";

/// What a page asks its reader to do.
enum Step {
    Sim(Call),
    /// `cargo test`, which is what runs this file.
    Test,
    Edit {
        file: String,
        old_line: String,
    },
    Restore {
        file: String,
    },
}

struct Call {
    arguments: Vec<String>,
    /// The output, if the page shows it.
    quoted: Option<String>,
}

impl Step {
    /// Panics for an unknown command, so that a page cannot gain a command that no test runs.
    fn command(line: &str, quoted: Option<&str>) -> Step {
        let words = shlex::split(line).unwrap_or_else(|| panic!("`{line}` has an open quote"));
        let words: Vec<&str> = words.iter().map(String::as_str).filter(|word| *word != "--release").collect();
        let call = |arguments: &[&str]| Call {
            arguments: arguments.iter().map(ToString::to_string).collect(),
            quoted: quoted.map(String::from),
        };
        match words.as_slice() {
            ["cargo", "run", "-p", "sim", "--", arguments @ ..]
            | ["cargo", "run", "--profile", "edit", "--bin", "sim", "--", arguments @ ..] => Step::Sim(call(arguments)),
            // The small program has the same commands for its one system.
            ["cargo", "run", "--profile", "edit", "--bin", "sim-nodes", "--", arguments @ ..] => {
                Step::Sim(call(&[arguments, &["--system", "nodes"]].concat()))
            }
            ["cargo", "test"] => Step::Test,
            ["git", "restore", file] => Step::Restore { file: (*file).to_string() },
            _ => panic!("this test does not know how to run `{line}`"),
        }
    }

    fn all_of_block(language: &str, text: &str) -> Vec<Step> {
        match language {
            "sh" => text.lines().map(|line| Step::command(line, None)).collect(),
            "console" => console_commands(text).map(|(line, quoted)| Step::command(line, Some(quoted))).collect(),
            "toml" => {
                let example = read(EXAMPLE);
                assert!(text.lines().all(|line| example.contains(line)), "the quote differs from {EXAMPLE}:\n{text}");
                Vec::new()
            }
            "diff" => {
                let mut lines = text.lines();
                let mut next = |prefix| lines.next().and_then(|line| line.strip_prefix(prefix)).map(String::from);
                let file = next("--- ").expect("an edit begins with its file");
                vec![Step::Edit { file, old_line: next("-").expect("an edit replaces one line") }]
            }
            _ => panic!("this test does not know blocks of the language `{language}`"),
        }
    }

    fn all_of_page(page: &str) -> Vec<Step> {
        blocks(page).iter().flat_map(|(language, text)| Step::all_of_block(language, text)).collect()
    }
}

/// The language and the text of each code block.
pub fn blocks(page: &str) -> Vec<(String, String)> {
    let (mut blocks, mut language, mut block) = (Vec::new(), String::new(), String::new());
    for event in Parser::new(&read(page)) {
        match event {
            Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(name))) => {
                language = name.to_string();
                block.clear();
            }
            Event::Text(text) => block.push_str(&text),
            Event::End(TagEnd::CodeBlock) => blocks.push((language.clone(), block.clone())),
            _ => {}
        }
    }
    blocks
}

/// Each command with its quoted output.
pub fn console_commands(block: &str) -> impl Iterator<Item = (&str, &str)> {
    let block = block.strip_prefix("$ ").expect("a console block begins with a command");
    block.split("\n$ ").map(|part| part.split_once('\n').unwrap_or((part, "")))
}

impl Call {
    fn run(&self, command: &mut Command) {
        let output = command.args(&self.arguments).output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
        let (printed, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        // The simulator exits with 1 if a universe fails. Where the page quotes the output, that says which is right.
        let is_expected = output.status.success() || self.quoted.is_some() && output.status.code() == Some(1);
        assert!(is_expected, "{command:?} ended with {}:\n{printed}{errors}", output.status);
        if let Some(quoted) = &self.quoted {
            assert_quoted(&self.arguments.join(" "), quoted, &printed);
        }
    }
}

pub fn assert_quoted(command: &str, quoted: &str, printed: &str) {
    assert!(
        lines_match(&quoted.lines().collect::<Vec<_>>(), &printed.lines().collect::<Vec<_>>()),
        "the page is outdated: correct the quote, and the text around it.\nFor `{command}` it quotes:\n{quoted}\nBut the \
         program prints:\n{printed}"
    );
}

fn lines_match(quoted: &[&str], printed: &[&str]) -> bool {
    match (quoted, printed) {
        ([], _) => printed.is_empty(),
        (["...", rest @ ..], _) => (0..=printed.len()).any(|skipped| lines_match(rest, &printed[skipped..])),
        ([first, rest @ ..], [line, later @ ..]) => {
            // A line that is cut off may have been wrapped, so its rest may fill further lines.
            let wrapped = if first.ends_with("...") { later.len() } else { 0 };
            line_matches(first, line) && (0..=wrapped).any(|skipped| lines_match(rest, &later[skipped..]))
        }
        (_, []) => false,
    }
}

fn line_matches(quoted: &str, printed: &str) -> bool {
    let Some((start, rest)) = quoted.split_once("...") else { return quoted == printed };
    printed
        .strip_prefix(start)
        .is_some_and(|tail| (0..=tail.len()).filter_map(|at| tail.get(at..)).any(|end| line_matches(rest, end)))
}

/// A new directory with a copy of one file of the repository.
fn directory_with(file: &str) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let copy = directory.path().join(file);
    std::fs::create_dir_all(copy.parent().unwrap()).unwrap();
    std::fs::write(copy, read(file)).unwrap();
    directory
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn the_readme_s_simulator_prints_what_is_quoted() {
    let directory = directory_with(EXAMPLE);
    let mut compared = 0;
    for step in Step::all_of_page("README.md") {
        match step {
            Step::Sim(call) => {
                call.run(Command::new(crate::program::program()).current_dir(&directory));
                compared += usize::from(call.quoted.is_some());
            }
            Step::Test => {}
            Step::Edit { .. } | Step::Restore { .. } => panic!("no test follows an edit in the README"),
        }
    }
    assert!(compared > 0, "the README quotes no run");
}

#[test]
#[ignore = "needs SIM_WITH_PLANTS, the path of a simulator with all planted bugs; .ci/run runs it"]
fn the_tutorial_finds_its_bug() {
    let sim = PathBuf::from(std::env::var_os("SIM_WITH_PLANTS").expect("SIM_WITH_PLANTS is set: see CONTRIBUTING.md"));
    let directory = directory_with("traces/tutorial.json");
    let (mut edited, mut runs_with_bug) = (None, 0);
    for step in Step::all_of_page("docs/guides/engine.md") {
        match step {
            Step::Edit { file, .. } => edited = Some(file),
            Step::Restore { file } => assert_eq!(edited.take(), Some(file), "the tutorial restores another file"),
            Step::Sim(call) => {
                let mut command = Command::new(&sim);
                command.current_dir(&directory).env_remove("PLANT");
                if edited.is_some() {
                    command.env("PLANT", TUTORIAL_BUG);
                    runs_with_bug += 1;
                }
                call.run(&mut command);
            }
            Step::Test => panic!("this test runs only the simulator"),
        }
    }
    assert!(runs_with_bug > 0 && edited.is_none(), "the tutorial must plant its bug, and fix it again");
}

#[test]
fn the_tutorial_edits_a_line_that_exists() {
    let mut edits = 0;
    for step in Step::all_of_page("docs/guides/engine.md") {
        if let Step::Edit { file, old_line } = step {
            assert_eq!(read(&file).lines().filter(|line| *line == old_line).count(), 1, "{file}: {old_line}");
            edits += 1;
        }
    }
    assert_eq!(edits, 1);
}

#[test]
fn dots_stand_for_text_and_all_else_must_be_equal() {
    let printed = ["universe 1", "  7 ok,", "  3 failed", "PASS seed=1"];
    assert!(lines_match(&["universe ...", "...", "  ... failed", "...", "PASS seed=1"], &printed));
    assert!(lines_match(&["universe 1", "  7 ...", "PASS ..."], &printed));
    assert!(!lines_match(&["universe 1", "PASS ..."], &printed));
    assert!(!lines_match(&["...", "  3 failed"], &printed));
    assert!(!lines_match(&["...", "FAIL ..."], &printed));
    assert!(!lines_match(&["...", "... seed=2"], &printed));
}
