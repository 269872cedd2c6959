//! All that decides a run of a cluster, besides the files of the machine.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Aim, Maintenance};
use crate::recording::{self, Names, ZeroTails};
use crate::run::DiskCall;
use crate::stack::Inspection;

/// A program and its arguments. No shell reads them.
pub type CommandLine = Vec<String>;

/// All times are virtual, except for `spin_limit`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Plan {
    pub seed: u64,
    pub branch: Option<Branch>,
    /// Of all commands, which see it at a fixed path. Changes go to memory, and all hosts see them.
    pub working_directory: PathBuf,
    /// What stays visible below `/tmp`, `/var/tmp` and `/run`, which each host gets new.
    pub shown: Vec<PathBuf>,
    /// The directories whose programs the commands find in `/run/sim/bin`, wherever they are installed.
    #[serde(default)]
    pub search: Vec<PathBuf>,
    /// The names that are in `/run/sim/bin` even if the system has them, so that a copy elsewhere gives the same run.
    #[serde(default)]
    pub programs: BTreeSet<String>,
    /// The variables of all commands. Programs are searched in this `PATH`.
    pub environment: BTreeMap<String, String>,
    pub nodes: Vec<Node>,
    /// It starts when all nodes are ready, for example to create tables.
    pub first_client: Option<Client>,
    /// They start after that, together with the faults, and must exit by themselves.
    pub clients: Vec<Client>,
    /// It starts when the nodes are ready again and the other clients have exited.
    pub final_client: Option<Client>,
    /// They start together with the final client, and judge what the others have left.
    #[serde(default)]
    pub judges: Vec<Client>,
    /// In any order. They may overlap, and each can be removed alone.
    pub faults: Vec<Fault>,
    /// In order of time.
    #[serde(default)]
    pub maintenance: Vec<Maintenance>,
    /// The leader is the last node whose server has printed a line with this text. Until one has, it is the node that has
    /// lately sent the most bytes to the others.
    pub leader_line: Option<String>,
    /// Whether drawn priorities choose the next thread, instead of chance alone.
    #[serde(default)]
    pub has_priorities: bool,
    /// From the start of the clients to the end of all faults.
    pub duration: Duration,
    /// For each setup, and from the start of the nodes to that of the faults.
    pub start_limit: Duration,
    /// From the end of the faults to the exit of the final client.
    pub recovery_limit: Duration,
    /// Without faults, bytes take between half of this and all of it from host to host.
    pub latency: Duration,
    /// Without faults, a sync takes up to this long.
    pub sync_time: Duration,
    /// Each sleep on a node takes so much longer. Timeouts of other calls are exact.
    pub timer_slack: Duration,
    pub names: Names,
    #[serde(default = "ZeroTails::of_old_traces")]
    pub zero_tails: ZeroTails,
    /// The CPU time after which a thread without a system call ends the run.
    pub spin_limit: Duration,
    /// Whether the outcome gets a line for each call.
    pub is_filmed: bool,
    /// It changes nothing in the run.
    #[serde(default)]
    pub inspection: Option<Inspection>,
}

impl Plan {
    /// Ten seconds without clients or faults.
    pub fn new(working_directory: PathBuf, nodes: Vec<Node>) -> Self {
        let environment =
            [("HOME", "/tmp"), ("LANG", "C.UTF-8"), ("PATH", "/usr/local/bin:/usr/bin:/bin"), ("TZ", "UTC")];
        Self {
            seed: 0,
            branch: None,
            working_directory,
            shown: Vec::new(),
            search: Vec::new(),
            programs: BTreeSet::new(),
            environment: environment.map(|(name, value)| (name.into(), value.into())).into(),
            nodes,
            first_client: None,
            clients: Vec::new(),
            final_client: None,
            judges: Vec::new(),
            faults: Vec::new(),
            maintenance: Vec::new(),
            leader_line: None,
            has_priorities: false,
            duration: Duration::from_secs(10),
            start_limit: Duration::from_mins(1),
            recovery_limit: Duration::from_mins(1),
            latency: Duration::from_micros(500),
            sync_time: Duration::from_millis(1),
            timer_slack: crate::tracer::TIMER_SLACK,
            names: Names::Ordered,
            zero_tails: ZeroTails::On,
            spin_limit: Duration::from_secs(10),
            is_filmed: false,
            inspection: None,
        }
    }
}

/// From this time after the start of the clients, all random choices come from another seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branch {
    pub at: Duration,
    pub seed: u64,
}

/// A server on a host of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Node {
    pub name: String,
    /// Within 127.0.0.0/8, but not 127.0.0.1, by which each host means itself.
    pub address: Ipv4Addr,
    /// Where its disk is mounted, like `/run/data/a`. The disk is empty before the setup.
    pub data: PathBuf,
    /// Fills the disk, once for all seeds. Setups run in order while no node runs, and can read the earlier nodes' disks.
    pub setup: Option<CommandLine>,
    /// The standard input of the setup.
    #[serde(default)]
    pub setup_input: String,
    /// What the setup does, for the message of its failure, like `load the schema`. Without it, the message quotes the command.
    #[serde(default)]
    pub setup_title: Option<String>,
    /// It must stay in the foreground. When it exits, its children are killed and it is started again.
    pub start: CommandLine,
    pub ready: Readiness,
    /// Added to that of the plan, for all commands on this node.
    pub environment: BTreeMap<String, String>,
    /// Added to that from the beginning of an [upgrade](FaultKind::Upgrade).
    #[serde(default)]
    pub upgraded_environment: BTreeMap<String, String>,
}

impl Node {
    pub fn new(name: String, address: Ipv4Addr, data: PathBuf, start: CommandLine, ready: Readiness) -> Self {
        Self {
            name,
            address,
            data,
            setup: None,
            setup_input: String::new(),
            setup_title: None,
            start,
            ready,
            environment: BTreeMap::new(),
            upgraded_environment: BTreeMap::new(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Readiness {
    /// The node listens on this TCP port.
    Port(u16),
    /// This exits with 0 on the node. It is repeated until it does.
    Command(CommandLine),
}

/// A program on a host without faults. Clients with one address share a host, and so its `/tmp`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Client {
    pub name: String,
    pub address: Ipv4Addr,
    pub command: CommandLine,
    /// Added to that of the plan.
    pub environment: BTreeMap<String, String>,
    /// Its standard input.
    pub input: String,
    /// Whether calls such as `mmap` and `open` take no time and stay out of the digest, so that another build of the client plays
    /// the same run. It must be one process that waits only in sleeps, `poll`, futexes and the calls of sockets.
    pub hides_housekeeping: bool,
    #[serde(default)]
    pub lifetime: Lifetime,
    #[serde(default)]
    pub blows: Vec<Blow>,
}

/// A fault of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blow {
    /// It strikes when any client prints this line.
    pub cue: String,
    /// If true, the client gets SIGKILL, and starts again at the end. Otherwise none of its threads runs until then.
    pub is_kill: bool,
    pub duration: Duration,
}

/// What the end of a client means for the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Lifetime {
    /// The run waits for it, and ends if it fails.
    #[default]
    MustSucceed,
    /// The run waits for it, and goes on after any exit.
    MayFail,
    /// It serves the other clients. The run does not wait for it, but ends if it fails.
    Background,
}

impl Client {
    pub fn new(name: String, address: Ipv4Addr, command: CommandLine) -> Self {
        Self {
            name,
            address,
            command,
            environment: BTreeMap::new(),
            input: String::new(),
            hides_housekeeping: false,
            lifetime: Lifetime::MustSucceed,
            blows: Vec::new(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// Since the start of the clients. It must be less than [`Plan::duration`].
    pub at: Duration,
    /// The fault ends after this time, or at [`Plan::duration`].
    pub duration: Duration,
    pub kind: FaultKind,
}

/// A node is its position in [`Plan::nodes`], and `ppm` is a chance in parts per million.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum FaultKind {
    /// SIGKILL for all processes of the node, which starts again at the end. With `before`, the fault waits up to a second
    /// for such a call of the node, and begins just before that takes effect. It first lets `skip` such calls pass.
    Kill {
        node: usize,
        before: Option<DiskCall>,
        #[serde(default)]
        skip: u32,
    },
    /// Like a kill, but what is not synced may be lost or torn, and peers hear nothing until the end.
    PowerLoss {
        node: usize,
        before: Option<DiskCall>,
        #[serde(default)]
        skip: u32,
    },
    /// The node falls silent for good. `then` is due at the end of the fault, for example to promote a standby.
    Loss { node: usize, then: Option<Action> },
    /// No thread of the node runs. Its clocks go on, and its kernel still takes connections and bytes.
    Pause { node: usize },
    /// Nothing gets from the first node of a pair to the second. A new connection needs both directions. The number
    /// after the last node stands for the hosts of all clients.
    Partition { cuts: Vec<(usize, usize)> },
    /// Bytes from and to the node take up to `longest` more, and arrive in pieces with a chance of `split_ppm`. With that chance,
    /// a datagram is lost or doubled.
    SlowNetwork { node: usize, longest: Duration, split_ppm: u32 },
    /// Resets each connection between the node and another host with this chance, once.
    Reset { node: usize, ppm: u32 },
    /// These calls wait up to `longest` before they take effect.
    SlowDisk { node: usize, calls: Vec<DiskCall>, ppm: u32, longest: Duration },
    /// Calls fail. After [`DiskFailure::Drop`], a power loss destroys data that a later sync seemed to save.
    FailingDisk { node: usize, failure: DiskFailure, ppm: u32 },
    /// The wall clock jumps, and jumps back at the end.
    ClockJump { node: usize, millis: i64 },
    /// All clocks of the node run faster or slower, by at most 500,000 ppm. At the end, the wall clock is set right.
    ClockDrift { node: usize, ppm: i32 },
    /// About half of the node's threads wait up to `longest` for the processor, with this chance at each call.
    Starve { node: usize, ppm: u32, longest: Duration },
    /// It is due at the start of the fault.
    Action(Action),
    /// Reads fail with EIO, or come back short.
    FailingReads { node: usize, ppm: u32 },
    /// What other nodes send to this one queues up. It arrives during the last eighth of the fault, from each node at another
    /// pace. Clients still get through.
    Congestion { node: usize },
    /// A fault whose node or moment is decided during the run. It cannot be a loss or an action.
    Aimed { aim: Aim, kind: Box<FaultKind> },
    /// The server is killed, or with `is_graceful` gets SIGTERM and is killed at the end if it still runs. It then starts again with
    /// [`Node::upgraded_environment`].
    Upgrade { node: usize, is_graceful: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
pub enum DiskFailure {
    /// A write fails with EIO
    Write,
    /// A sync fails with EIO, and a later one can still write the data
    Sync,
    /// A sync fails with EIO, and its pages count as written, as on Linux
    Drop,
    /// For a while, writes that make a file longer fail with ENOSPC
    Full,
}

impl DiskFailure {
    pub(super) fn fault(self) -> recording::Fault {
        match self {
            Self::Write => recording::Fault::Write,
            Self::Sync => recording::Fault::Sync,
            Self::Drop => recording::Fault::Drop,
            Self::Full => recording::Fault::Full,
        }
    }
}

/// A command of an operator. It runs as soon as its node is up, and is repeated until it exits with 0. A fault can kill it
/// after it has done its work, so it must be idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Action {
    pub node: usize,
    pub command: CommandLine,
}
