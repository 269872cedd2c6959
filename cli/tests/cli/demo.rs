//! `orrery demo`, used as its output says.

use std::io::{BufRead, BufReader};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use crate::nodes::eventually;
use crate::support::{Served, orrery, run, text};

struct Demo {
    process: Child,
    lines: Receiver<String>,
}

impl Demo {
    fn start(command: &mut Command) -> Self {
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let (output, (sender, lines)) = (BufReader::new(process.stdout.take().unwrap()), mpsc::channel());
        std::thread::spawn(move || output.lines().try_for_each(|line| sender.send(line.unwrap())));
        Self { process, lines }
    }

    /// What follows a text in the next line that has it.
    fn after(&self, text: &str) -> String {
        loop {
            let line = self.lines.recv_timeout(Duration::from_mins(1)).unwrap_or_else(|_| panic!("no line has {text}"));
            if let Some((_, rest)) = line.split_once(text) {
                return rest.trim().into();
            }
        }
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn shell(line: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", line]);
    command
}

#[test]
fn its_commands_connect_kill_and_restart() {
    let place = tempfile::Builder::new().prefix("with space").tempdir().unwrap();
    let mut demo = Demo::start(orrery().args(["demo", "--port=0", "--peer-port=0"]).env("TMPDIR", place.path()));
    let [first, second, third] = [(); 3].map(|()| ["or:", "kill:", "restart:"].map(|label| demo.after(label)));
    let sql = |[connect, ..]: &[String; 3], statement| text(&run(&mut shell(connect), statement));
    sql(&second, "CREATE TABLE t AS SELECT 7");
    demo.after("leads");

    assert!(shell(&first[1]).status().unwrap().success());
    assert!(demo.after("node 1 has ended").ends_with(&first[2]));
    assert_eq!(sql(&third, "TABLE t"), "7\n");
    let process = shell(&format!("exec {}", first[2])).stdout(Stdio::null()).spawn().unwrap();
    let mut restarted = Served { process, port: 0 };
    demo.after("node 1 runs again");
    assert_eq!(sql(&first, "TABLE t"), "7\n");
    restarted.kill();
    demo.after("node 1 has ended");

    assert!(shell(&format!("kill -INT {}", demo.process.id())).status().unwrap().success());
    assert!(demo.process.wait().unwrap().success());
    assert_eq!(place.path().read_dir().unwrap().count(), 0);
}

#[test]
fn it_avoids_a_taken_port_and_its_nodes_end_even_if_it_is_killed() {
    let place = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let demo = Demo::start(orrery().arg("demo").arg(place.path()).args(["--port", &port, "--peer-port=0"]));
    let own = demo.after(" -p ");
    assert_ne!(own, port);
    TcpStream::connect(format!("127.0.0.1:{own}")).unwrap();
    drop(demo);
    // A node removes this socket when it ends cleanly.
    eventually(|| (1..=3).all(|id| !place.path().join(format!("node-{id}/control")).exists()));
    assert!(place.path().join("node-3/node.json").exists());
}
