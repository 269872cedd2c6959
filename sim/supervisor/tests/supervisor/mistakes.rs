//! Plays the programs of `tests/mistakes`. The supervisor must find each mistake by its symptom, and pass its twin.
//!
//! A program is a C file whose opening comment names its symptom. The README of that folder tells how to add one.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use serde_json::Value;
use tempfile::TempDir;

/// The trials within which a mistake must be found. Their CPU time depends on the machine, so it is only printed.
const MOST_TRIALS: u64 = 2_048;
/// The images or seeds of a twin at full effort.
const TWIN_TRIALS: u64 = 500;
/// The exit code `WRONG_RESULT` of `mistake.h`.
const WRONG_RESULT: u64 = 12;

#[derive(Clone, Copy)]
enum Kind {
    /// Played by `sim crash`. A trial is an image.
    Durability,
    /// Played by `sim exec`. A trial is a seed.
    Concurrency,
}

struct Program {
    kind: Kind,
    source: String,
    /// Holds the compiled `program`.
    folder: TempDir,
}

/// What one command of the supervisor has found.
struct Search {
    trials: u64,
    symptoms: Vec<String>,
    cpu_seconds: f64,
    /// The command and what it has printed last.
    details: String,
}

impl Program {
    fn compile(kind: Kind, path: &Path) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let flags = ["-Wall", "-Wextra", "-Werror", "-pthread", "-o", "program"];
        assert!(Command::new("cc").args(flags).arg(path).current_dir(&folder).status().unwrap().success());
        Self { kind, source: fs::read_to_string(path).unwrap(), folder }
    }

    /// The rest of a line like `// Symptom: lost`.
    fn field(&self, name: &str) -> Option<&str> {
        let prefix = format!("// {name}: ");
        self.source.lines().find_map(|line| line.strip_prefix(&prefix))
    }

    fn search(&self, twin: &str, options: &str, seed: u64, trials: u64) -> Result<Search, String> {
        let command = match self.kind {
            Kind::Durability => {
                format!("crash --data db --check 'exec ./program {twin} check' --seed {seed} --images {trials}")
            }
            Kind::Concurrency => format!("exec --jobs 1 --max-failures 1 --seeds {seed}..{}", seed + trials),
        };
        let line = format!("{command} {options} --json -- ./program {twin}");
        // The shell measures the time, because the children of this process include those of other tests.
        let script = format!("LC_ALL=C TIMEFORMAT='%U %S'; time \"$0\" {line}");
        let supervisor = env!("CARGO_BIN_EXE_sim-supervisor");
        let output = Command::new("bash").args(["-c", &script, supervisor]).current_dir(&self.folder).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        let cpu_seconds = errors.split_whitespace().rev().take(2).map(|time| time.parse::<f64>().unwrap()).sum();
        let results: Vec<Value> =
            serde_json::Deserializer::from_slice(&output.stdout).into_iter().map(Result::unwrap).collect();
        let last = results.last().unwrap_or(&Value::Null);
        let details = format!("sim {line}\n{last}\n{errors}");
        let seeds = results.len() as u64;
        let (trials, symptoms) = match (self.kind, output.status.code()) {
            (Kind::Durability, Some(0 | 1)) => {
                let findings = last["report"]["findings"].as_array().unwrap();
                let kinds = findings.iter().map(|finding| finding["kind"].as_str().unwrap().to_owned());
                (last["report"]["images"].as_u64().unwrap(), kinds.collect())
            }
            (Kind::Concurrency, Some(0)) => (seeds, vec![]),
            (Kind::Concurrency, Some(1)) if last["ending"]["exited"] == WRONG_RESULT => {
                (seeds, vec!["wrong-result".into()])
            }
            (Kind::Concurrency, Some(3)) => (seeds, vec!["hang".into()]),
            _ => return Err(format!("UNEXPECTED {}: {details}", output.status)),
        };
        Ok(Search { trials, symptoms, cpu_seconds, details })
    }

    /// `sim crash` goes on after a finding, so the searches begin small and double.
    fn find_mistake(&self) -> Result<String, String> {
        let expected = self.field("Symptom").ok_or("the file needs a line like `// Symptom: lost`")?;
        let options = self.field("Options").unwrap_or_default();
        let mut trials = 0;
        let mut cpu_seconds = 0.0;
        loop {
            let search = self.search("wrong", options, trials, trials.clamp(4, 256))?;
            trials += search.trials;
            cpu_seconds += search.cpu_seconds;
            if search.symptoms.is_empty() && (trials >= MOST_TRIALS || search.trials == 0) {
                return Err(format!("MISSED in {trials} trials and {cpu_seconds:.0} CPU s"));
            }
            if let Some(other) = search.symptoms.iter().find(|found| !expected.split(" or ").any(|one| one == *found)) {
                return Err(format!("UNEXPECTED symptom {other}: {}", search.details));
            }
            if let Some(symptom) = search.symptoms.first() {
                return Ok(format!("{symptom:12} after {trials:4} trials, {cpu_seconds:5.2} CPU s"));
            }
        }
    }

    fn pass_twin(&self) -> Result<String, String> {
        let options = match self.kind {
            Kind::Durability => "--names strict --faults disk",
            Kind::Concurrency => "",
        };
        // The effort counts twice, because a quick run can afford only three trials for each of so many twins.
        let wanted = effort::scaled(effort::scaled(TWIN_TRIALS)).max(3);
        let Search { trials, symptoms, cpu_seconds, details } = self.search("right", options, 0, wanted)?;
        if !symptoms.is_empty() {
            return Err(format!("FALSE ALARM: {details}"));
        }
        if trials < wanted.min(TWIN_TRIALS) {
            return Err(format!("the twin has ONLY {trials} different images"));
        }
        Ok(format!("the twin passes {trials} trials, {cpu_seconds:5.2} CPU s"))
    }
}

/// Plays the programs of a folder, or the one that the variable `MISTAKE` names, and prints a line for each.
fn play(kind: Kind, folder: &str) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/mistakes").join(folder);
    let ending = env::var("MISTAKE").unwrap_or_default() + ".c";
    let mut paths: Vec<PathBuf> = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.to_string_lossy().ends_with(&ending));
    paths.sort();
    assert!(!paths.is_empty(), "no file in {} ends with {ending}", folder.display());
    let mut failed = Vec::new();
    for path in &paths {
        let name = path.file_stem().unwrap().to_string_lossy();
        let program = Program::compile(kind, path);
        let results = [program.find_mistake(), program.pass_twin()];
        let [Ok(mistake) | Err(mistake), Ok(twin) | Err(twin)] = &results;
        eprintln!("{name:24} {mistake} | {twin}");
        if results.iter().any(Result::is_err) {
            failed.push(name);
        }
    }
    assert!(failed.is_empty(), "see the lines of {failed:?}");
}

#[test]
#[ignore = "needs the supervisor's rights, and a C compiler"]
fn durability_mistakes_are_found_and_their_twins_pass() {
    play(Kind::Durability, "durability");
}

#[test]
#[ignore = "needs the supervisor's rights, and a C compiler"]
fn concurrency_mistakes_are_found_and_their_twins_pass() {
    play(Kind::Concurrency, "concurrency");
}
