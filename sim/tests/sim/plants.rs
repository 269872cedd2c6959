//! Checks the folder `tools/plants/`: that its patches fit the source and stay out of it, that its lists agree, and
//! that `tools/plants/carry` refits patches. Whether each patch compiles and is a bug is up to `tools/plants/prove`.

#![expect(clippy::disallowed_methods, reason = "reads files of the repository")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("{}: {error}; has it moved? Run tools/plants/carry", path.display()))
}

/// All files with this extension in a folder and below it.
fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|other| other == extension) {
            found.push(path);
        }
    }
    found
}

/// The old lines of each hunk must occur exactly once in its file. Then no patch can slip to another place unnoticed.
#[test]
fn every_patch_fits_one_place_of_the_source() {
    let mut sources: BTreeMap<String, String> = BTreeMap::new();
    for name in read("tools/plants/series").lines() {
        for changed in read(format!("tools/plants/{name}.patch")).split("\ndiff --git ").skip(1) {
            let (old, changed) = changed.split_once("\n+++ b/").expect("a patch names its file");
            let (file, changed) = changed.split_once('\n').unwrap();
            // Each text begins with a line break, so that only whole lines match.
            let source = sources.entry(file.to_string()).or_insert_with(|| {
                if old.contains("--- /dev/null") { "\n".to_string() } else { format!("\n{}", read(file)) }
            });
            let unpatched = source.clone();
            for hunk in format!("\n{changed}").split("\n@@ ").skip(1) {
                let side = |other: char| -> String {
                    let lines = hunk.lines().skip(1).filter(|line| !line.starts_with([other, '\\']));
                    lines.flat_map(|line| ["\n", line.get(1..).unwrap_or_default()]).chain(["\n"]).collect()
                };
                let (before, after) = (side('+'), side('-'));
                let places = unpatched.matches(&before).count();
                assert_eq!(
                    places, 1,
                    "tools/plants/{name}.patch must fit one place of {file}. Run tools/plants/carry.{before}"
                );
                *source = source.replacen(&before, &after, 1);
            }
        }
    }
    assert!(sources.len() > 50, "only {} files are patched", sources.len());
}

#[test]
fn the_engine_has_no_planted_bug() {
    let sources = files(&root().join("engine"), "rs");
    assert!(sources.len() > 100, "only {} files were found", sources.len());
    for path in sources {
        let source = read(&path);
        assert!(!source.contains("planted!") && !source.contains("\"PLANT\""), "{} has a planted bug", path.display());
    }
}

#[test]
fn every_bug_is_in_the_series_and_has_a_header_and_a_switch() {
    let folder = root().join("tools/plants");
    let name_of = |path: &Path| path.strip_prefix(&folder).unwrap().with_extension("").to_str().unwrap().to_string();
    let series = read("tools/plants/series");
    let patches: BTreeSet<String> = files(&folder, "patch").iter().map(|path| name_of(path)).collect();
    assert_eq!(patches, series.lines().map(str::to_string).collect(), "the files, and tools/plants/series");

    let mut bugs = BTreeSet::new();
    for (layer, name) in series.lines().filter_map(|line| line.split_once('/')) {
        let patch = read(format!("tools/plants/{layer}/{name}.patch"));
        assert!(patch.starts_with(&format!("{name}\n")), "{name} must begin with its name");
        // Who plants a bug blind does not know the tests, and says how it does harm instead.
        let proof = if layer.starts_with("blind-") { "\nHarm: " } else { "\nTest: " };
        for needed in ["\nDifficulty: D", proof, "planted!(", &format!("\"{name}\"")] {
            assert!(patch.contains(needed), "{name} lacks {needed:?}");
        }
        assert!(bugs.insert(name), "two bugs are named {name}");
    }
    for trace in files(&folder.join("traces"), "json") {
        assert!(bugs.contains(trace.file_stem().unwrap().to_str().unwrap()), "{} has no bug", trace.display());
    }
}

/// Runs commands in a folder, and returns the exit code with all that they have printed.
fn shell(folder: &Path, commands: &str) -> (i32, String) {
    let output = Command::new("bash").args(["-ec", commands]).current_dir(folder).output().expect("bash is installed");
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// A repository with one source file, one planted bug, and the scripts that carry and apply it.
struct Project(TempDir);

impl Project {
    const SOURCE: &str = "\
//! Counts the votes of an election.

fn is_majority(votes: usize, voters: usize) -> bool {
    assert!(votes <= voters);
    let half = voters / 2;
    votes > half
}
";
    const HEADER: &str = "half\n\nHalf of the votes are taken for a majority.\n\n";
    const DIFF: &str = "\
diff --git a/votes.rs b/votes.rs
--- a/votes.rs
+++ b/votes.rs
@@ -4,4 +4,4 @@ fn is_majority
     assert!(votes <= voters);
     let half = voters / 2;
-    votes > half
+    votes > half || planted!(\"half\")
 }
";
    const COMMIT: &str =
        "git add -A; git -c user.name=a -c user.email=a@example.org -c commit.gpgsign=false commit -qm step";

    fn new() -> Self {
        let project = Self(TempDir::new().unwrap());
        project.run(
            0,
            "git init -q; mkdir -p tools/plants/raft; echo /target >.gitignore; echo raft/half >tools/plants/series",
        );
        for script in ["carry", "tree", "common.sh"] {
            project.run(0, &format!("cp '{}/tools/plants/{script}' tools/plants", root().display()));
        }
        project.write("votes.rs", Self::SOURCE);
        project.write("tools/plants/raft/half.patch", &[Self::HEADER, Self::DIFF].concat());
        project.run(0, Self::COMMIT);
        project
    }

    #[track_caller]
    fn run(&self, expected_code: i32, commands: &str) -> String {
        let (code, output) = shell(self.0.path(), commands);
        assert_eq!(code, expected_code, "{commands}\n{output}");
        output
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.0.path().join(file), text).unwrap();
    }

    fn patch(&self) -> String {
        read(self.0.path().join("tools/plants/raft/half.patch"))
    }

    /// A file as `tools/plants/tree` makes it.
    fn planted(&self, file: &str) -> String {
        read(Path::new(self.run(0, "tools/plants/tree").trim()).join(file))
    }
}

fn with_bug(source: &str) -> String {
    source.replacen("half\n}", "half || planted!(\"half\")\n}", 1)
}

#[test]
fn carry_follows_a_file_that_is_renamed_and_changed() {
    let project = Project::new();
    let source = Project::SOURCE.replace("assert!", "debug_assert!");
    project.run(0, "git mv votes.rs quorum.rs");
    project.write("quorum.rs", &source);
    project.run(0, Project::COMMIT);
    assert!(project.run(1, "tools/plants/tree").contains("run tools/plants/carry"));

    project.run(0, "tools/plants/carry");
    assert!(project.patch().starts_with(Project::HEADER));
    assert_eq!(project.planted("quorum.rs"), with_bug(&source));

    // Twice more without a commit, so that the patch comes to fit no revision at all.
    project.run(0, "mv quorum.rs a.rs; tools/plants/carry; mv a.rs b.rs; tools/plants/carry");
    assert_eq!(project.planted("b.rs"), with_bug(&source));
}

#[test]
fn carry_stops_at_a_conflict_until_the_bug_is_planted_again() {
    let project = Project::new();
    let (patch, source) = (project.patch(), Project::SOURCE.replace("votes > half", "votes >= 1 + half"));
    project.write("votes.rs", &source);
    let stop = project.run(1, "tools/plants/carry");
    assert!(stop.contains("tools/plants/raft/half.patch") && stop.contains("target/plants/carry/votes.rs"), "{stop}");
    assert!(project.run(2, "tools/plants/carry").contains("--continue or --abort"));
    project.run(0, "tools/plants/carry --abort");
    assert_eq!(project.patch(), patch);

    project.run(1, "tools/plants/carry");
    assert!(project.run(2, "tools/plants/carry --continue").contains("not resolved"));
    project.write("target/plants/carry/votes.rs", &source);
    assert!(project.run(2, "tools/plants/carry --continue").contains("Plant the bug"));
    project.write("target/plants/carry/votes.rs", &with_bug(&source));
    project.run(0, "tools/plants/carry --continue");
    assert_eq!(project.planted("votes.rs"), with_bug(&source));
}

#[test]
fn carry_lets_a_patch_be_edited() {
    let project = Project::new();
    assert!(project.run(2, "tools/plants/carry --edit other").contains("no planted bug other"));
    project.run(1, "tools/plants/carry --edit half");
    let edited = with_bug(Project::SOURCE).replace("|| planted", "|| votes == half && planted");
    project.write("target/plants/carry/votes.rs", &edited);
    project.run(0, "tools/plants/carry --continue");
    assert_eq!(project.planted("votes.rs"), edited);
}

#[test]
fn carry_adds_context_to_a_hunk_that_fits_two_places() {
    let project = Project::new();
    let twin = format!("\n{}\n", Project::SOURCE.replace("is_majority", "has_won"));
    project.write("votes.rs", &[Project::SOURCE, &twin].concat());
    project.run(0, "tools/plants/carry");
    assert!(project.patch().contains("\n fn is_majority("), "{}", project.patch());
    assert_eq!(project.planted("votes.rs"), with_bug(Project::SOURCE) + &twin);
}
