//! Processes of `orrery serve` that form clusters.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use server::Status;

use crate::sql::sql;
use crate::support::{Served, orrery, run, text};

pub struct Node {
    pub served: Served,
    pub data: PathBuf,
    pub peers: String,
    pub id: u8,
}

/// The command for a node on free ports.
pub fn serve(data: &Path, join: Option<&Node>) -> Command {
    let mut command = orrery();
    command.arg("serve").arg("--data").arg(data).args(["--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"]);
    command.args(join.map(|node| format!("--join={}", node.peers)));
    command
}

impl Node {
    pub fn start(data: &Path, join: Option<&Self>) -> Self {
        Self::start_with(data, &mut serve(data, join))
    }

    pub fn start_with(data: &Path, command: &mut Command) -> Self {
        let mut process = command.arg("--log-level=error").stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let mut line = || lines.next().expect("the node starts").unwrap();
        let served = Served { port: line().rsplit(' ').next().unwrap().parse().unwrap(), process };
        let line = line();
        let (peers, id) = line.strip_prefix("peers: ").unwrap().split_once(", node ").unwrap();
        Self { served, data: data.into(), peers: peers.into(), id: id.parse().unwrap() }
    }

    /// The output of statements that must succeed.
    #[track_caller]
    pub fn sql(&self, statements: &str) -> String {
        let (output, errors, code) = sql(self.served.url(), &["-c", statements], "");
        assert_eq!(code, 0, "{statements}: {errors}");
        output
    }

    pub fn status(&self) -> Status {
        serde_json::from_str(&succeeds(&["status", &self.peers, "--json"])).unwrap()
    }

    pub fn directory(&self) -> &str {
        self.data.to_str().unwrap()
    }
}

/// Three nodes with the ids 1 to 3. The first one is in the directory `first`, and may have data.
pub fn three(place: &Path, first: &str) -> [Node; 3] {
    let first = Node::start(&place.join(first), None);
    let second = Node::start(&place.join("second"), Some(&first));
    // Any member takes new ones.
    let third = Node::start(&place.join("third"), Some(&second));
    [first, second, third]
}

/// The output of a command that must succeed.
#[track_caller]
pub fn succeeds(arguments: &[&str]) -> String {
    text(&run(orrery().args(arguments), ""))
}

/// Runs a command that must fail, and say this.
#[track_caller]
pub fn fails(arguments: &[&str], wanted: &str) {
    let output = run(orrery().args(arguments), "");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && errors.contains(wanted), "{arguments:?}: {errors}");
}

/// Waits for something that must happen. The limit only keeps a broken test from hanging.
#[track_caller]
pub fn eventually(mut has_happened: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_mins(1);
    while !has_happened() {
        assert!(Instant::now() < deadline, "it has not happened");
        std::thread::sleep(Duration::from_millis(20));
    }
}

pub fn copy_directory(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-r").arg(from).arg(to).status().unwrap().success());
}

pub fn stored(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored").join(name)
}
