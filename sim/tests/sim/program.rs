//! Runs the program `sim` in a folder of its own.

#![expect(clippy::disallowed_methods, reason = "tests files of the host")]

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

/// The folder, and the program.
pub struct Folder(TempDir, PathBuf);

/// A program that goes on until it is dropped.
pub struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Long searches set `SIM_PROGRAM` to the path of an optimised program.
pub fn program() -> PathBuf {
    std::env::var_os("SIM_PROGRAM").unwrap_or_else(|| env!("CARGO_BIN_EXE_sim").into()).into()
}

pub fn example(name: &str) -> String {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../scenarios/examples/{name}.toml")).display().to_string()
}

impl Folder {
    pub fn new() -> Self {
        Self(TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap(), program())
    }

    /// For another program of the workspace, which `cargo test` builds unless `-p` leaves it out.
    pub fn with_program(name: &str) -> Self {
        Self(Self::new().0, Path::new(env!("CARGO_BIN_EXE_sim")).with_file_name(name))
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.path(name), content).unwrap();
    }

    pub fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap()
    }

    /// `line` has the arguments as a shell splits them.
    pub fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.1);
        command.args(shlex::split(line).unwrap()).current_dir(self.0.path());
        command
    }

    /// Asserts the exit code. Returns the standard output, or the standard error if the code is 2.
    #[track_caller]
    pub fn sim(&self, line: &str, code: i32) -> String {
        let output = self.command(line).output().unwrap();
        let (printed, errors) = (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap());
        assert_eq!(output.status.code(), Some(code), "sim {line}\n{printed}{errors}");
        if code == 2 { errors } else { printed }
    }

    #[track_caller]
    pub fn json(&self, line: &str, code: i32) -> serde_json::Value {
        serde_json::from_str(&self.sim(&format!("{line} --json"), code)).unwrap()
    }

    /// Starts the program, and returns its first line that contains some words.
    pub fn start(&self, line: &str, words: &str) -> (Running, String) {
        let mut running = Running(self.command(line).stdout(Stdio::piped()).spawn().unwrap());
        let lines = BufReader::new(running.0.stdout.take().unwrap()).lines();
        (
            running,
            lines.map(Result::unwrap).find(|line| line.contains(words)).expect("the program says that it is ready"),
        )
    }
}

#[track_caller]
pub fn assert_has(text: &str, parts: &[&str]) {
    // A report wraps its sentences.
    let unwrapped = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(text.contains(part) || unwrapped.contains(part), "{part:?} is missing in:\n{text}");
    }
}
