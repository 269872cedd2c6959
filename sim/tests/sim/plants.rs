//! Checks that the patches in `plants/` still apply, one after the other in the order of `plants/series`: the source
//! must contain the old lines and the context of each hunk.

#![expect(clippy::disallowed_methods, reason = "reads files of the repository")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

#[test]
fn every_plant_fits_the_source() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let series = fs::read_to_string(root.join("plants/series")).unwrap();
    let patches: Vec<PathBuf> = series.lines().map(|name| root.join(format!("plants/{name}.patch"))).collect();
    let mut sources: BTreeMap<String, String> = BTreeMap::new();
    for path in &patches {
        let patch = fs::read_to_string(path).unwrap();
        for changed in patch.split("\ndiff --git ").skip(1) {
            let (old, changed) = changed.split_once("\n+++ b/").expect("a patch names its file");
            let (file, changed) = changed.split_once('\n').unwrap();
            let source = sources.entry(file.to_string()).or_insert_with(|| {
                // A patch can also create a file.
                if old.contains("--- /dev/null") { String::new() } else { fs::read_to_string(root.join(file)).unwrap() }
            });
            for hunk in format!("\n{changed}").split("\n@@ ").skip(1) {
                let side = |other: char| -> String {
                    let lines = hunk.lines().skip(1).filter(|line| !line.starts_with([other, '\\']));
                    lines.flat_map(|line| [line.get(1..).unwrap_or_default(), "\n"]).collect()
                };
                let (before, after) = (side('+'), side('-'));
                assert!(source.contains(&before), "{} does not fit {file}:\n{before}", path.display());
                *source = source.replacen(&before, &after, 1);
            }
        }
    }
    assert!(patches.len() > 50, "only {} plants were found", patches.len());
}
