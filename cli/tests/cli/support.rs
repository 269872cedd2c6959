//! Runs the program `orrery`.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

pub fn orrery() -> Command {
    Command::new(env!("CARGO_BIN_EXE_orrery"))
}

/// Runs a command with this standard input.
pub fn run(command: &mut Command, input: &str) -> Output {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The program may end without reading it.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    child.wait_with_output().unwrap()
}

/// What a command has printed. It must have succeeded.
pub fn text(output: &Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    String::from_utf8(output.stdout.clone()).unwrap()
}

/// A running `orrery serve` on a free port.
pub struct Served {
    pub process: Child,
    pub port: u16,
}

impl Served {
    pub fn start(data: &Path) -> Self {
        Self::start_with(&mut orrery(), data)
    }

    pub fn start_with(command: &mut Command, data: &Path) -> Self {
        command.arg("serve").arg("--data").arg(data).args(["--listen", "127.0.0.1:0"]).stdout(Stdio::piped());
        let mut process = command.spawn().unwrap();
        let mut ready = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut ready).unwrap();
        let port = ready.trim().rsplit(' ').next().and_then(|port| port.parse().ok());
        Self { process, port: port.unwrap_or_else(|| panic!("the server is not ready: {ready:?}")) }
    }

    pub fn url(&self) -> String {
        format!("postgres://orrery@127.0.0.1:{}", self.port)
    }

    /// Ends the process at once, as `kill -9` does.
    pub fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
