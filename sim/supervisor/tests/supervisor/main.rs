//! Runs real programs under the supervisor. Some machines forbid user namespaces or ptrace, so `cargo test` ignores these
//! tests, and `.ci/tools` runs them.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![expect(clippy::disallowed_methods, reason = "the programs are real, and so are their files")]

mod aim;
mod assertions;
mod cluster;
mod comparison;
mod crash;
mod disk;
mod exec;
mod mistakes;
mod processor;
mod stacks;
mod sweep;
mod travel;
mod verdicts;

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

/// A working directory with the examples and the programs of the tests.
struct Place(TempDir);

impl Place {
    fn new() -> Self {
        let place = Self(tempfile::tempdir().unwrap());
        for folder in ["examples", "tests/programs"] {
            // While this process writes a program, the child of another test could keep it open, and it could not run.
            let from = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder).join(".");
            assert!(Command::new("cp").arg("-Rp").arg(from).arg(place.0.path()).status().unwrap().success());
        }
        place
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Runs a line of the shell, in which `sim` is the supervisor. Returns standard output and then standard error.
    #[track_caller]
    fn run(&self, code: i32, line: &str) -> String {
        let script = format!("PATH=/usr/bin:/usr/lib/postgresql/15/bin:$PATH; sim() {{ \"$0\" \"$@\"; }}; {line}");
        let arguments = ["-c", &script, env!("CARGO_BIN_EXE_sim-supervisor")];
        let output = Command::new("sh").args(arguments).current_dir(&self.0).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{line}\n{text}");
        text
    }

    #[track_caller]
    fn expect(&self, code: i32, line: &str, part: &str) {
        let text = self.run(code, line);
        assert!(text.contains(part), "{line}\n{text}");
    }
}
