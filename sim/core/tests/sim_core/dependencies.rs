//! Tests that the core and the hardware know no database.

use std::collections::BTreeSet;
use std::process::Command;

/// The crates of this repository that the core may use. `engine-base` has the trait `Disk` and probes, and `checkers` has the
/// frame of all pages.
const ALLOWED: [&str; 5] = ["checkers", "commands", "engine-base", "sim-core", "sim-hardware"];

#[test]
fn the_core_depends_on_no_database_and_not_on_madsim() {
    let tree = ["tree", "--offline", "--package", "sim-core", "--edges", "normal,build", "--prefix", "none"];
    let output = Command::new(env!("CARGO")).args(tree).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(!text.contains("madsim"), "madsim needs a compiler flag:\n{text}");
    // A line is like `commands v0.1.0 (/path/of/commands)`. Crates of the registry have no path.
    let local = text
        .lines()
        .filter(|line| line.split_once(" (").is_some_and(|(_, path)| path.contains(std::path::MAIN_SEPARATOR)));
    let names: BTreeSet<&str> = local.filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(names, BTreeSet::from(ALLOWED));
}
