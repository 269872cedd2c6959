//! Damages each repaired example in general ways, and asks each command that gives a verdict. None may answer with a plain PASS.

#![expect(clippy::disallowed_methods, reason = "reads files of the host")]

use std::path::{Path, PathBuf};

use crate::program::Folder;

/// Each gets the text of a file.
type Damage = (&'static str, fn(&str) -> String);

const DAMAGES: [Damage; 5] = [
    ("a misspelled column", |text| edit_scripts(text, 1, |script| format!("SELECT misspelled;\n{script}"))),
    ("an unreachable branch", |text| {
        edit_scripts(text, 1, |script| format!("SELECT 1;\n\\if false\n{script};\n\\endif"))
    }),
    ("all transactions rejected", |text| edit_scripts(text, usize::MAX, |script| format!("SELECT 1 / 0;\n{script}"))),
    ("no rule", without_rules),
    (UNFIRED, |text| format!("{text}\n[[fault]]\non = 'election 9999'\ncrash = 'leader'\n")),
];

/// `replay` and `verify` take no faults from the edited file.
const UNFIRED: &str = "a fault that never fires";

fn edit_scripts(text: &str, count: usize, edit: fn(&str) -> String) -> String {
    let mut parts = text.split("\nscript = ");
    let mut edited = parts.next().unwrap().to_owned();
    for (place, part) in parts.enumerate() {
        let quotes = ["'''", "\"\"\"", "\""].into_iter().find(|quotes| part.starts_with(quotes)).unwrap();
        let (script, rest) = part[quotes.len()..].split_once(quotes).unwrap();
        let script = if place < count { edit(script) } else { script.to_owned() };
        edited.extend(["\nscript = '''\n", &script, "\n'''", rest]);
    }
    edited
}

fn without_rules(text: &str) -> String {
    let tables = text.split("\n[[").filter(|table| !table.starts_with("invariant]]")).collect::<Vec<_>>().join("\n[[");
    tables.lines().filter(|line| !line.trim_start().starts_with("\\assert")).flat_map(|line| [line, "\n"]).collect()
}

/// The examples of a folder that have a mistake, as far as the effort allows.
fn examples(folder: &str) -> Vec<PathBuf> {
    let mut files = commands::files::list(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).unwrap();
    files.retain(|file| file.extension() == Some("toml".as_ref()) && file.with_extension("repaired.toml").exists());
    assert!(files.len() >= 6, "{files:?}");
    files.truncate(effort::scaled(files.len() as u64) as usize);
    files
}

/// Whether the command exits with 0 and says nothing of a gap.
fn is_plain_pass(folder: &Folder, line: &str) -> bool {
    let output = folder.command(line).output().unwrap();
    assert_ne!(output.status.code(), Some(2), "sim {line}: {}", String::from_utf8_lossy(&output.stderr));
    let printed = String::from_utf8(output.stdout).unwrap();
    // On PostgreSQL, a sound file may miss some states.
    let is_qualified = ["never", "ever checked", "does not exercise"].iter().any(|words| {
        printed.split("\n  probes").next().unwrap().split("untested").skip(1).any(|gaps| gaps.contains(words))
    });
    output.status.success() && !is_qualified && !printed.contains("but the fault")
}

fn damage_each(examples: &[PathBuf], on: &str) {
    for example in examples {
        let (folder, repaired) =
            (Folder::new(), std::fs::read_to_string(example.with_extension("repaired.toml")).unwrap());
        let search = format!("sweep --scenario '{}' {on} --seeds 0..40 --max-failures 1", example.display());
        let trace = &folder.json(&format!("{search} --jobs 1 --reports 0 --failures found"), 1)["failures"][0]["trace"];
        let verify = format!("verify {trace} --scenario a.toml --neighbours 2");
        folder.write("a.toml", &repaired);
        assert!(is_plain_pass(&folder, &verify), "the repair of {} counts", example.display());
        for (place, (name, damage)) in DAMAGES.iter().enumerate() {
            folder.write("a.toml", damage(&repaired));
            let sweep = format!("sweep --scenario a.toml {on} --seeds 0..2 --reports 0");
            for shard in 1..=2 {
                folder.command(&format!("{sweep} --shard {shard}/2 --out {shard}.json")).output().unwrap();
            }
            let of_file = [
                format!("--scenario a.toml {on} --seed 1"),
                "merge 1.json 2.json".to_owned(),
                format!("{sweep} --state state-{place}"),
                format!("merge --state merged-{place} state-{place}"),
                format!("levels a.toml {on} --seeds 0..1"),
                sweep,
            ];
            let of_trace = [format!("replay {trace} --scenario a.toml"), verify.clone()];
            for line in of_file.iter().chain(of_trace.iter().filter(|_| *name != UNFIRED)) {
                assert!(!is_plain_pass(&folder, line), "{} with {name}: sim {line}", example.display());
            }
        }
    }
}

#[test]
#[ignore = "needs an optimised program in SIM_PROGRAM"]
fn no_damaged_example_gets_a_plain_pass() {
    damage_each(&examples("../scenarios/examples"), "");
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[ignore = "needs PostgreSQL, and the rights of the supervisor"]
fn no_damaged_race_gets_a_plain_pass_on_postgres() {
    damage_each(&examples("../scenarios/applications/races"), "--on postgres");
}
