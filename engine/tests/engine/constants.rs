//! Lists the sizes and limits of the engine that are no [knobs](engine::knob), each with the reason.
//!
//! A simulation cannot change a constant. So one that divides work into pieces hides bugs in the second piece, and should
//! be a knob. `constants.txt` has a line for each other one: the file, the name, and why it is constant.

#![expect(clippy::disallowed_methods, reason = "reads the engine's source")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Collects the numeric constants of a directory, as `file NAME`. Tests have their own.
fn constants(directory: &Path, root: &Path, found: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        if path.is_dir() {
            if !["tests", "testing", "examples"].contains(&name.as_str()) {
                constants(&path, root, found);
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") && name != "tests.rs" {
            let source = std::fs::read_to_string(&path).unwrap();
            let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
            for line in source.lines() {
                let Some((_, rest)) = line.trim_start().split_once("const ") else { continue };
                let Some((constant, rest)) = rest.split_once(": ") else { continue };
                let numeric = ["usize =", "u64 =", "u32 =", "u8 =", "i64 =", "f64 ="];
                if constant.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_')
                    && numeric.iter().any(|kind| rest.starts_with(kind))
                {
                    found.insert(format!("{} {constant}", path.strip_prefix(root).unwrap().display()));
                }
            }
        }
    }
}

#[test]
fn every_constant_has_a_reason() {
    let crate_root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = BTreeSet::new();
    constants(crate_root, crate_root, &mut found);
    let text = std::fs::read_to_string(crate_root.join("tests/constants.txt")).unwrap();
    let reasons: BTreeMap<&str, &str> = text.lines().filter_map(|line| line.split_once(": ")).collect();
    for constant in &found {
        assert!(
            reasons.contains_key(constant.as_str()),
            "{constant} is new: make it a knob, or give a reason in tests/constants.txt"
        );
    }
    for constant in reasons.keys() {
        assert!(found.contains(*constant), "{constant} is gone: remove it from tests/constants.txt");
    }
}
