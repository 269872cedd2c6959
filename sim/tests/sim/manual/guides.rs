//! Pastes all commands of a guide into one shell, and compares what they print with what the guide quotes.
//!
//! The blocks are those of [`commands`](super::commands). `cargo install` stands for the programs that are already built.

use std::fmt::Write as _;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use super::commands::{assert_quoted, blocks, console_commands};
use super::root;

const END: &str = "--- end of a command ---\n";

const PRELUDE: &str = r#"
set -e
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
cargo() { [ "$1 $2 $3" = 'install --locked --path' ] && [ -f "$4/Cargo.toml" ]; }
"#;

fn follow(guide: &str) {
    let (mut script, mut quotes) = (PRELUDE.to_owned(), Vec::new());
    for (language, text) in blocks(guide) {
        match language.as_str() {
            "sh" => writeln!(script, "{{\n{text}}} >&2").unwrap(),
            "console" => {
                for (line, quoted) in console_commands(&text) {
                    // The simulator exits with 1 if a run fails. The quote says which is right.
                    writeln!(script, "{line} || [ $? = 1 ]; printf %s '{END}'").unwrap();
                    quotes.push((line.to_owned(), quoted.to_owned()));
                }
            }
            "sql" => {}
            _ => panic!("this test does not know blocks of the language `{language}`"),
        }
    }
    let folder = tempfile::tempdir().unwrap();
    symlink(crate::program::program(), folder.path().join("sim")).unwrap();
    symlink(Path::new(env!("CARGO_BIN_EXE_sim")).with_file_name("orrery"), folder.path().join("orrery")).unwrap();
    let path = format!("{}:{}", folder.path().display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("bash");
    shell.args(["-c", &script]).current_dir(root()).env("PATH", path).env("TMPDIR", folder.path());
    let output = shell.output().unwrap();
    let (printed, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{printed}{errors}");
    assert!(!quotes.is_empty() && printed.matches(END).count() == quotes.len(), "{printed}{errors}");
    for ((line, quoted), printed) in quotes.iter().zip(printed.split(END)) {
        assert_quoted(line, quoted, printed);
    }
}

#[test]
#[ignore = "needs PostgreSQL, npm, and the rights of the supervisor"]
fn the_guide_for_applications_works_as_pasted() {
    follow("docs/guides/application.md");
}

#[test]
#[ignore = "needs gdb, and the rights of the supervisor"]
fn the_guide_for_programs_works_as_pasted() {
    follow("docs/guides/program.md");
}

#[test]
#[ignore = "needs psql, and the ports that the guide names"]
fn the_guide_for_the_database_works_as_pasted() {
    follow("docs/guides/database.md");
}
