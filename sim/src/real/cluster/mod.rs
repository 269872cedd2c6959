//! A cluster of `orrery` processes on this machine. It uses only their command line, as an operator does.
//!
//! Nodes have numbers in the order in which they were started. The node with the number 3 has the directory `node-3` and the
//! log `node-3.log` in the folder of the run. `faults.log` there says what was done to whom, and which id each node has got.

mod disk;
mod limits;
mod members;
mod process;
mod proxy;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::OpenOptions;
use std::io::{self, Read as _};
use std::net::TcpStream;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, anyhow};
use commands::files;
use rustix::process::Signal;
use serde::Deserialize;
use sim_clients::postgres::{Address, Connection};
use sim_core::verdict::{Finding, Verdict};

use self::disk::SmallDisk;
pub(super) use self::limits::{Limits, PortKind};
use self::process::{Group, Port, Process};
pub(super) use self::proxy::Cut;
use self::proxy::{Network, Proxy};
use super::client::{APPLICATION, Database, LONG_TIMEOUT};
use super::{Halt, PATIENCE, UNPOISONED, finding};
use sim_core::host::WallClock;

/// The pause between two looks at a cluster that is not ready.
const POLL: Duration = Duration::from_millis(150);

/// How many of the last lines of a node's log are evidence.
const SHOWN_LINES: usize = 12;

pub(super) struct Programs {
    pub current: PathBuf,
    /// That of the first nodes, until they are upgraded.
    pub old: Option<PathBuf>,
}

pub(super) struct Cluster {
    programs: Programs,
    limits: Limits,
    folder: PathBuf,
    database: Arc<Database>,
    network: Arc<Network>,
    /// By their numbers.
    nodes: BTreeMap<usize, Node>,
    /// The node of the last failed join. It keeps its ports while the others may dial them.
    abandoned: Option<Node>,
    /// The connections of a flood.
    idle: Vec<TcpStream>,
    /// How many numbers were given out.
    started: usize,
    /// Whether all nodes were ready, and nothing has been done to them since.
    is_settled: bool,
    group: Group,
}

struct Node {
    /// `None` until its status has said it.
    id: Option<u8>,
    state: State,
    sql: Port,
    peer: Port,
    proxy: Proxy,
    disk: Option<SmallDisk>,
    old_program: Option<PathBuf>,
}

impl Node {
    fn address(&self) -> Address {
        Address::new(self.sql.address, "orrery", "orrery")
    }
}

enum State {
    Down,
    Running(Process),
    Paused(Process),
}

/// A part of what `orrery status --json` prints.
#[derive(Deserialize)]
struct Status {
    id: u8,
    leader: Option<u8>,
    is_ready: bool,
    members: Vec<Member>,
}

#[derive(Deserialize)]
struct Member {
    id: u8,
    state: String,
}

impl Cluster {
    /// It has no nodes yet. It keeps the addresses of the database up to date.
    pub fn new(programs: Programs, limits: Limits, folder: PathBuf, database: Arc<Database>) -> anyhow::Result<Self> {
        let group = Group::new().context("cannot start sh, which ends the nodes with this program")?;
        let (network, nodes) = (Arc::default(), BTreeMap::new());
        Ok(Self {
            programs,
            limits,
            folder,
            database,
            network,
            nodes,
            abandoned: None,
            idle: Vec::new(),
            started: 0,
            is_settled: false,
            group,
        })
    }

    pub fn start(&mut self, nodes: usize) -> Result<(), Halt> {
        self.add()?;
        self.settle()?;
        (1..nodes).try_for_each(|_| self.add())?;
        // Nodes that join later have the current program.
        self.programs.old = None;
        self.settle()
    }

    /// Starts a new node, and does not wait until it has joined.
    pub fn add(&mut self) -> Result<(), Halt> {
        let number = self.prepare_node()?;
        self.launch(number)?;
        self.publish_addresses();
        Ok(())
    }

    /// Returns the number of a new node that is down.
    fn prepare_node(&mut self) -> Result<usize, Halt> {
        self.started += 1;
        let number = self.started;
        let (sql, peer) = (Port::reserve()?, Port::reserve()?);
        let proxy = self.network.proxy(number, peer.address)?;
        let mount = |size| SmallDisk::mount(&self.group, &self.folder, &directory(number), size);
        let disk = self.limits.disk_size.map(mount).transpose()?;
        let old_program = self.programs.old.clone();
        self.nodes.insert(number, Node { id: None, state: State::Down, sql, peer, proxy, disk, old_program });
        Ok(number)
    }

    fn publish_addresses(&self) {
        let addresses = self.nodes.values().map(Node::address).collect();
        *self.database.addresses.write().expect(UNPOISONED) = addresses;
    }

    /// Starts a node that is down.
    pub fn launch(&mut self, number: usize) -> Result<(), Halt> {
        self.act(&format!("start node-{number}"))?;
        let Node { sql, peer, proxy, old_program, .. } = &self.nodes[&number];
        let mut command = self.limits.command(old_program.as_ref().unwrap_or(&self.programs.current));
        command.args(["serve", "--data", &directory(number)]);
        for (flag, address) in
            [("--listen", sql.address), ("--peer-listen", peer.address), ("--peer-advertise", proxy.address)]
        {
            command.arg(flag).arg(address.to_string());
        }
        // A node that is a member needs none.
        if self.nodes[&number].id.is_none() {
            for (_, older) in self.nodes.range(..number).filter(|(_, node)| node.id.is_some()) {
                command.arg("--join").arg(older.proxy.address.to_string());
            }
        }
        let log = OpenOptions::new().create(true).append(true).open(self.log_of(number))?;
        command.stdout(log.try_clone()?).stderr(log);
        self.node(number).state = State::Running(self.spawn(&mut command)?);
        Ok(())
    }

    fn spawn(&self, command: &mut Command) -> anyhow::Result<Process> {
        // The path of a node's socket must be short.
        command.current_dir(&self.folder);
        self.group.spawn(command).with_context(|| format!("cannot start {}", command.get_program().display()))
    }

    fn node(&mut self, number: usize) -> &mut Node {
        self.nodes.get_mut(&number).expect("the node is a member")
    }

    fn log_of(&self, number: usize) -> PathBuf {
        self.folder.join(format!("node-{number}.log"))
    }

    /// Writes a line into `faults.log`, with the time of the history and the time of the nodes' logs.
    pub fn log(&self, what: &str) -> anyhow::Result<()> {
        let ms = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() % 86_400_000;
        let utc = format!("{:02}:{:02}:{:02}.{:03}", ms / 3_600_000, ms / 60_000 % 60, ms / 1_000 % 60, ms % 1_000);
        let line = format!("{:9.3} s  {utc} UTC  {what}\n", self.database.clock.elapsed().as_secs_f64());
        Ok(files::append(&self.folder.join("faults.log"), line.as_bytes())?)
    }

    fn act(&mut self, what: &str) -> Result<(), Halt> {
        self.is_settled = false;
        self.check_processes()?;
        Ok(self.log(what)?)
    }

    /// The numbers of the nodes that are neither down nor paused.
    pub fn running(&self) -> Vec<usize> {
        let running = self.nodes.iter().filter(|(_, node)| matches!(node.state, State::Running(_)));
        running.map(|(&number, _)| number).collect()
    }

    /// Fails if a node has ended by itself.
    pub fn check_processes(&mut self) -> Result<(), Halt> {
        for number in self.running() {
            if let State::Running(process) = &mut self.node(number).state
                && let Some(status) = process.0.try_wait()?
            {
                return Err(self.blame(number, "ended", &format!("has ended by itself with {status}")));
            }
        }
        Ok(())
    }

    fn blame(&self, number: usize, anomaly: &str, what: &str) -> Halt {
        let log = match files::read(&self.log_of(number)) {
            Ok(log) => String::from_utf8_lossy(&log).into_owned(),
            Err(error) => return anyhow::Error::from(error).into(),
        };
        let lines: Vec<&str> = log.lines().collect();
        let evidence = lines[lines.len().saturating_sub(SHOWN_LINES)..].iter().map(ToString::to_string).collect();
        let found = Finding { evidence, ..finding("node", anomaly, format!("node-{number} {what}")) };
        match log.rfind("panicked at ").and_then(|at| log[at..].lines().next()) {
            Some(place) => Verdict::Panic(Finding { message: format!("{place} {}", found.message), ..found }).into(),
            None => Verdict::Liveness(found).into(),
        }
    }

    /// Runs a command of `orrery`. Returns what it has printed, or why it has failed.
    fn operate(&self, arguments: &[&str]) -> anyhow::Result<Result<String, String>> {
        let mut command = Command::new(&self.programs.current);
        let mut process = self.spawn(command.args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()))?;
        // What it prints fits the pipes.
        let Some(status) = process.wait(PATIENCE)? else { return Ok(Err(format!("no end within {PATIENCE:?}"))) };
        let mut text = String::new();
        if status.success() {
            process.0.stdout.take().expect("it is piped").read_to_string(&mut text)?;
            return Ok(Ok(text));
        }
        process.0.stderr.take().expect("it is piped").read_to_string(&mut text)?;
        Ok(Err(text.trim().to_owned()))
    }

    fn status(&mut self, number: usize) -> anyhow::Result<Result<Status, String>> {
        let status: Status = match self.operate(&["status", &directory(number), "--json"])? {
            Ok(text) => serde_json::from_str(&text).context("`orrery status --json` has printed no status")?,
            Err(why) => return Ok(Err(why)),
        };
        if status.is_ready && self.node(number).id.replace(status.id).is_none() {
            self.network.introduce(number, status.id);
            self.log(&format!("node-{number} has the id {}", status.id))?;
        }
        Ok(Ok(status))
    }

    /// The number of the node that leads, according to the first node that knows one.
    pub fn leader(&mut self) -> Result<Option<usize>, Halt> {
        for number in self.running() {
            if let Ok(Status { leader: leader @ Some(_), .. }) = self.status(number)? {
                return Ok(self.nodes.iter().find(|(_, node)| node.id == leader).map(|(&number, _)| number));
            }
        }
        Ok(None)
    }

    /// Waits until each node is ready, takes a client, and knows exactly the others as voters. All faults must be healed.
    pub fn settle(&mut self) -> Result<(), Halt> {
        let clock = WallClock::start();
        let mut waiting = if self.is_settled { Vec::new() } else { self.running() };
        // The newest come first, because the others are compared with their ids.
        while let Some(&number) = waiting.last() {
            self.check_processes()?;
            let status = self.status(number)?;
            if let Ok(status) = &status {
                self.remove_abandoned(number, status)?;
            }
            match status.and_then(|status| self.check_status(&status)).and_then(|()| self.check_login(number)) {
                Ok(()) => _ = waiting.pop(),
                Err(why) if clock.elapsed() > PATIENCE => {
                    let what = format!("is not in order after {PATIENCE:?} without faults: {why}");
                    return Err(self.blame(number, "not-ready", &what));
                }
                Err(_) => std::thread::sleep(POLL),
            }
        }
        self.is_settled = true;
        Ok(())
    }

    /// The other clients would not notice a dead port, because they go on to the next node.
    fn check_login(&self, number: usize) -> Result<(), String> {
        let connection = Connection::open(&self.nodes[&number].address(), APPLICATION, LONG_TIMEOUT);
        connection.map(drop).map_err(|why| format!("it takes no client: {why}"))
    }

    fn check_status(&self, status: &Status) -> Result<(), String> {
        if !status.is_ready || status.leader.is_none() {
            return Err("it is not ready, or knows no leader".to_owned());
        }
        if status.members.len() == self.nodes.len() && status.members.iter().all(|member| member.state == "voter") {
            return Ok(());
        }
        let members: Vec<String> = status.members.iter().map(|it| format!("{} ({})", it.id, it.state)).collect();
        Err(format!("there are {} nodes, and its members are {}", self.nodes.len(), members.join(", ")))
    }

    /// Sends SIGKILL to all of them at once. Returns the time since then.
    pub fn kill(&mut self, numbers: &[usize]) -> Result<WallClock, Halt> {
        self.act(&format!("kill {}", names(numbers)))?;
        let processes: Vec<Process> = numbers.iter().map(|&number| self.take(number)).collect();
        let since = WallClock::start();
        processes.iter().try_for_each(|process| process.signal(Signal::KILL))?;
        Ok(since)
    }

    /// Sends SIGTERM, and waits for the end.
    pub fn terminate(&mut self, number: usize) -> Result<(), Halt> {
        self.act(&format!("terminate node-{number}"))?;
        let process = self.take(number);
        process.signal(Signal::TERM)?;
        self.await_end(number, process, "SIGTERM")
    }

    fn await_end(&self, number: usize, mut process: Process, cause: &str) -> Result<(), Halt> {
        // A process that has just started does not catch the signal yet.
        let is_clean = |status: ExitStatus| status.success() || status.signal() == Some(Signal::TERM.as_raw());
        match process.wait(PATIENCE)? {
            Some(status) if is_clean(status) => Ok(()),
            Some(status) => Err(self.blame(number, "ended", &format!("has ended with {status} after {cause}"))),
            None => Err(self.blame(number, "does-not-end", &format!("still runs {PATIENCE:?} after {cause}"))),
        }
    }

    pub fn pause(&mut self, numbers: &[usize]) -> Result<(), Halt> {
        self.act(&format!("pause {}", names(numbers)))?;
        for &number in numbers {
            let process = self.take(number);
            process.signal(Signal::STOP)?;
            self.node(number).state = State::Paused(process);
        }
        Ok(())
    }

    /// Takes the process of a running node.
    fn take(&mut self, number: usize) -> Process {
        match std::mem::replace(&mut self.node(number).state, State::Down) {
            State::Running(process) => process,
            State::Down | State::Paused(_) => unreachable!("faults hit nodes that run"),
        }
    }

    pub fn partition(&mut self, cut: Cut, links: &BTreeSet<(usize, usize)>) -> Result<(), Halt> {
        let shown: Vec<String> = links.iter().map(|(from, to)| format!("{from}→{to}")).collect();
        let how = if cut == Cut::Reset { "reset" } else { "black-hole" };
        self.act(&format!("{how} the links {}", shown.join(" ")))?;
        self.network.cut(cut, links);
        Ok(())
    }

    /// Ends all faults. It does not wait until the nodes are ready.
    pub fn heal(&mut self) -> Result<(), Halt> {
        self.act("heal")?;
        self.network.heal();
        self.end_shortages()?;
        for number in self.nodes.keys().copied().collect::<Vec<_>>() {
            match std::mem::replace(&mut self.node(number).state, State::Down) {
                State::Down => self.launch(number)?,
                State::Running(process) => self.node(number).state = State::Running(process),
                State::Paused(process) => {
                    process.signal(Signal::CONT)?;
                    self.node(number).state = State::Running(process);
                }
            }
        }
        Ok(())
    }
}

impl From<io::Error> for Halt {
    fn from(error: io::Error) -> Self {
        anyhow!(error).context("cannot operate the local cluster").into()
    }
}

fn directory(number: usize) -> String {
    format!("node-{number}")
}

fn names(numbers: &[usize]) -> String {
    numbers.iter().map(|&number| directory(number)).collect::<Vec<_>>().join(", ")
}
