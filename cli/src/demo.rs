//! `orrery demo`: a cluster of three nodes on this machine, to try things with.
//!
//! The nodes are child processes. Each ends when its standard input does, so none outlives the demo, however that ends. A thread
//! for each node asks it for its status, also after a person has started the node again.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Args;
use engine::raft::Term;
use server::{Operator, OperatorError, Role, Status};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

const NODES: u16 = 3;
/// The time between two looks at a node.
const PAUSE: Duration = Duration::from_millis(100);
/// A node that takes longer to end is killed. It may have been paused.
const FAREWELL: Duration = Duration::from_secs(5);

#[derive(Args)]
#[command(after_help = "A node whose port is taken gets any free one.")]
pub struct Arguments {
    /// Where the nodes keep their data. Without it, they use a temporary directory
    directory: Option<PathBuf>,
    /// The port for clients of the first node; the others follow it. With 0, all get any free ports
    #[arg(long, default_value_t = 5433)]
    port: u16,
    /// The same for the ports on which the nodes talk to each other
    #[arg(long, value_name = "PORT", default_value_t = 7001)]
    peer_port: u16,
}

struct Node {
    id: u16,
    data: PathBuf,
    clients: SocketAddr,
    peers: SocketAddr,
    /// `None` once the demo's own process has ended.
    process: Option<Child>,
}

/// What a watcher has seen of its node.
enum Sight {
    Leads(Term),
    Gone,
    Back,
}

pub fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let must_end = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM, SIGHUP] {
        signal_hook::flag::register(signal, Arc::clone(&must_end))?;
    }
    let (directory, temporary) = if let Some(directory) = &arguments.directory {
        fs::create_dir_all(directory).with_context(|| format!("cannot create {}", directory.display()))?;
        (std::path::absolute(directory)?, None)
    } else {
        let temporary = tempfile::Builder::new().prefix("orrery-demo-").tempdir()?;
        (temporary.path().into(), Some(temporary))
    };
    let mut nodes: Vec<Node> = Vec::new();
    for index in 0..NODES {
        let addresses = [arguments.port, arguments.peer_port].map(|first| address(first, index));
        nodes.push(Node::start(index + 1, &directory, addresses, nodes.first())?);
    }
    introduce(&nodes)?;
    watch(&mut nodes, &must_end)?;

    let data: Vec<_> = nodes.into_iter().map(|node| node.data.clone()).collect();
    if data.iter().any(|data| status(data).is_ok()) {
        let _kept = temporary.map(tempfile::TempDir::keep);
        writeln!(io::stdout(), "a node that you have started still runs in {}", directory.display())?;
    }
    Ok(ExitCode::SUCCESS)
}

/// The usual address of a node, or one with port 0 if that is taken.
fn address(first: u16, index: u16) -> SocketAddr {
    let is_free = |&port: &u16| first != 0 && TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    (Ipv4Addr::LOCALHOST, first.checked_add(index).filter(is_free).unwrap_or(0)).into()
}

fn introduce(nodes: &[Node]) -> anyhow::Result<()> {
    let (out, program) = (&mut io::stdout(), program()?);
    for node in nodes {
        let pid = node.process.as_ref().map_or(0, Child::id);
        writeln!(out, "node {}\n  connect:  psql -h {} -p {}", node.id, node.clients.ip(), node.clients.port())?;
        writeln!(out, "  or:       {program} sql postgres://orrery@{}", node.clients)?;
        writeln!(out, "  status:   {program} status {}", node.peers)?;
        writeln!(out, "  kill:     kill -9 {pid}\n  restart:  {}", node.command()?)?;
    }
    Ok(writeln!(out, "\nEvery node takes reads and writes, and the cluster works while two run. Ctrl-C ends it.\n")?)
}

/// Tells what happens to the nodes, until the demo must end.
fn watch(nodes: &mut [Node], must_end: &AtomicBool) -> anyhow::Result<()> {
    let (sender, sights) = mpsc::channel();
    for (index, node) in nodes.iter().enumerate() {
        let (data, sender) = (node.data.clone(), sender.clone());
        // A thread of its own, because a paused node keeps its watcher waiting.
        thread::Builder::new().spawn(move || look_at(&data, |sight| sender.send((index, sight)).is_ok()))?;
    }
    let (out, mut last_term) = (&mut io::stdout(), 0);
    let mut is_by_hand = vec![false; nodes.len()];
    while !must_end.load(Ordering::Relaxed) {
        let sight = sights.recv_timeout(PAUSE);
        for node in &mut *nodes {
            if let Some(ending) = node.process.as_mut().map(Child::try_wait).transpose()?.flatten() {
                node.process = None;
                writeln!(out, "node {} has ended ({ending}); start it again with: {}", node.id, node.command()?)?;
            }
        }
        let Ok((index, sight)) = sight else { continue };
        let id = nodes[index].id;
        match sight {
            Sight::Leads(term) if term > last_term => {
                last_term = term;
                writeln!(out, "node {id} leads, in term {term}")?;
            }
            Sight::Back => {
                is_by_hand[index] = true;
                writeln!(out, "node {id} runs again")?;
            }
            Sight::Gone if is_by_hand[index] => writeln!(out, "node {id} has ended")?,
            Sight::Leads(_) | Sight::Gone => {}
        }
    }
    Ok(())
}

/// Watches the node of a directory until `tell` returns false.
fn look_at(data: &Path, tell: impl Fn(Sight) -> bool) {
    let mut runs = true;
    loop {
        let sight = match status(data) {
            Ok(_) if !runs => Some(Sight::Back),
            Ok(Status { role: Role::Leader, term, .. }) => Some(Sight::Leads(term)),
            Err(OperatorError::NotRunning(_)) if runs => Some(Sight::Gone),
            // A node that ends or is paused right now gives other errors. The next look tells.
            Ok(_) | Err(_) => None,
        };
        if let Some(sight) = sight {
            runs = !matches!(sight, Sight::Gone);
            if !tell(sight) {
                return;
            }
        }
        thread::sleep(PAUSE);
    }
}

fn status(data: &Path) -> Result<Status, OperatorError> {
    Operator::connect(&data.to_string_lossy(), None)?.status()
}

impl Node {
    /// Returns when the node is a member and takes clients.
    fn start(
        id: u16,
        directory: &Path,
        [clients, peers]: [SocketAddr; 2],
        first: Option<&Self>,
    ) -> anyhow::Result<Self> {
        let (data, log) = (directory.join(format!("node-{id}")), directory.join(format!("node-{id}.log")));
        let mut node = Self { id, data, clients, peers, process: None };
        let mut command = Command::new(std::env::current_exe()?);
        command.args(node.arguments()).args(first.map(|first| format!("--join={}", first.peers)));
        command.arg("--end-with-stdin").stdin(Stdio::piped()).stdout(Stdio::piped());
        command.stderr(File::create(&log).with_context(|| format!("cannot write {}", log.display()))?);
        // In a group of its own, so that Ctrl-C reaches only the demo.
        let process = node.process.insert(command.process_group(0).spawn().context("cannot start a node")?);
        let lines = BufReader::new(process.stdout.take().context("the output is a pipe")?).lines().take(2);
        let Some(addresses) = announced(&lines.collect::<Result<Vec<_>, _>>()?) else {
            drop(node);
            bail!("node {id} does not start: {}", fs::read_to_string(&log)?.trim().trim_start_matches("error: "));
        };
        (node.clients, node.peers) = addresses;
        Ok(node)
    }

    fn arguments(&self) -> [String; 7] {
        let (data, clients, peers) =
            (self.data.display().to_string(), self.clients.to_string(), self.peers.to_string());
        ["serve", "--data", &data, "--listen", &clients, "--peer-listen", &peers].map(String::from)
    }

    /// What starts the node in a shell.
    fn command(&self) -> anyhow::Result<String> {
        Ok(format!("{} {}", program()?, shlex::try_join(self.arguments().iter().map(String::as_str))?))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let Some(process) = &mut self.process else { return };
        drop(process.stdin.take());
        let deadline = Instant::now() + FAREWELL;
        while matches!(process.try_wait(), Ok(None)) && Instant::now() < deadline {
            thread::sleep(PAUSE / 10);
        }
        // Both fail only for a process that has ended.
        let _ = process.kill().and_then(|()| process.wait());
    }
}

/// The addresses for clients and for peers in the first lines of `orrery serve`.
fn announced(lines: &[String]) -> Option<(SocketAddr, SocketAddr)> {
    let [ready, peers] = lines else { return None };
    let clients = ready.strip_prefix("ready: psql -h ")?.replace(" -p ", ":");
    Some((clients.parse().ok()?, peers.strip_prefix("peers: ")?.split_once(',')?.0.parse().ok()?))
}

/// This program, as a word for a shell in any directory.
fn program() -> anyhow::Result<String> {
    let is_in_path = std::env::args_os().next().is_some_and(|name| name == "orrery");
    let path = if is_in_path { "orrery".into() } else { std::env::current_exe()? };
    Ok(shlex::try_quote(&path.to_string_lossy())?.into_owned())
}

/// For the nodes of a demo: asks this process to end when its standard input does.
pub fn end_with_stdin() -> io::Result<()> {
    let wait = || {
        // An error ends the input as well.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        signal_hook::low_level::raise(SIGTERM)
    };
    thread::Builder::new().name("stdin".into()).spawn(wait).map(drop)
}
