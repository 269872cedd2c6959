//! Checks that the links of all Markdown files lead somewhere, and that the source files which they name exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use super::{read, root};

/// Folders that builds, sweeps and fuzzers fill. The manual may name paths in them that do not exist yet.
const GENERATED: [&str; 4] = [".git", "target", "failures", "__fuzz__"];

/// What a page refers to, and what others can refer to in it.
#[derive(Default)]
struct Page {
    anchors: BTreeSet<String>,
    links: Vec<String>,
    /// The words in code spans and code blocks.
    code: Vec<String>,
}

impl Page {
    fn parse(text: &str) -> Page {
        let mut page = Page::default();
        let mut heading: Option<String> = None;
        let mut is_in_block = false;
        for event in Parser::new_ext(text, Options::ENABLE_TABLES) {
            match &event {
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push(dest_url.to_string());
                }
                Event::Start(Tag::Heading { .. }) => heading = Some(String::new()),
                Event::End(TagEnd::Heading(_)) => page.anchors.extend(heading.take().as_deref().map(anchor)),
                Event::Start(Tag::CodeBlock(_)) => is_in_block = true,
                Event::End(TagEnd::CodeBlock) => is_in_block = false,
                Event::Text(text) | Event::Code(text) => {
                    if let Some(heading) = &mut heading {
                        heading.push_str(text);
                    }
                    if is_in_block || matches!(event, Event::Code(_)) {
                        page.code.extend(text.split_whitespace().map(String::from));
                    }
                }
                _ => {}
            }
        }
        page
    }
}

/// The anchor that GitHub gives a heading: `the-b-tree-beside-others` for "The B+ tree, beside others".
fn anchor(heading: &str) -> String {
    heading.to_lowercase().replace(' ', "-").replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
}

/// The files below a folder, by their paths in the repository.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root().join(folder)).unwrap().map(Result::unwrap) {
        let path = folder.join(entry.file_name());
        if !entry.file_type().unwrap().is_dir() {
            found.push(path);
        } else if !GENERATED.iter().any(|name| path.ends_with(name)) {
            found.extend(files(&path));
        }
    }
    found
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|found| found == extension)
}

fn is_broken_link(page: &Path, link: &str) -> bool {
    if link.starts_with("https://") {
        return false;
    }
    let (file, anchor) = link.split_once('#').map_or((link, None), |(file, anchor)| (file, Some(anchor)));
    let target = if file.is_empty() { page.to_path_buf() } else { page.with_file_name(file) };
    !root().join(&target).exists() || anchor.is_some_and(|anchor| !Page::parse(&read(&target)).anchors.contains(anchor))
}

/// A word of code is a path if it begins with a folder of the repository, like `tools/plants/hunt`. The name of a Rust file may
/// lack its first folders, like `node/past.rs`. Capitals mark a placeholder, as in `traces/NAME`.
fn is_missing_path(word: &str, files: &[PathBuf]) -> bool {
    let is_plain = word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "/._-".contains(c));
    if !is_plain || word.split('/').any(|part| GENERATED.contains(&part)) {
        return false;
    }
    if has_extension(Path::new(word), "rs") {
        return !files.iter().any(|file| file.ends_with(word));
    }
    let is_in_repository =
        word.split_once('/').is_some_and(|(first, _)| !first.is_empty() && files.iter().any(|f| f.starts_with(first)));
    is_in_repository && !root().join(word).exists()
}

#[test]
fn links_anchors_and_source_paths_exist() {
    let files = files(Path::new(""));
    let pages: Vec<_> = files.iter().filter(|file| has_extension(file, "md")).collect();
    assert!(pages.iter().any(|page| page.ends_with("docs/guides/engine.md")), "the manual was not found");
    let mut broken = Vec::new();
    for path in pages {
        let page = Page::parse(&read(path));
        let links = page.links.iter().filter(|link| is_broken_link(path, link));
        let paths = page.code.iter().filter(|word| is_missing_path(word, &files));
        broken.extend(links.chain(paths).map(|target| format!("{}: {target}", path.display())));
    }
    assert!(broken.is_empty(), "these pages name something that does not exist:\n{}", broken.join("\n"));
}

#[test]
fn what_does_not_exist_is_noticed() {
    let page = Path::new("docs/README.md");
    assert!(!is_broken_link(page, "../ARCHITECTURE.md#glossary") && !is_broken_link(page, "#internals"));
    for link in ["ARCHITECTURE.md", "../ARCHITECTURE.md#nothing", "#glossary"] {
        assert!(is_broken_link(page, link), "{link}");
    }
    let files = files(Path::new(""));
    for word in ["sim/src", "src/main.rs", "traces/NAME", "target/release/sim", "safety/raft/log-matching"] {
        assert!(!is_missing_path(word, &files), "{word}");
    }
    assert!(is_missing_path("sim/nothing", &files) && is_missing_path("node/nothing.rs", &files));
}
