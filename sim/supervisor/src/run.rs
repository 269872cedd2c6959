//! What one run of a program gets, and what it gives. Runs of clusters share the types at the end.

use std::cell::RefCell;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::assertions::{Assertions, Broken};
use crate::dependencies::Opened;
use crate::recording::{Boot, Fault, Recording};
use crate::refusal::Refusals;
use crate::stack::{Inspection, Sightings};
use crate::tree::Tree;

/// With the files of the machine, this decides a run.
#[derive(Clone, Copy)]
pub struct Run<'a> {
    pub seed: u64,
    pub boot: Boot,
    pub command: &'a [OsString],
    pub surroundings: &'a Surroundings,
    pub input: &'a [u8],
    pub data: Option<Data<'a>>,
    /// In virtual time.
    pub limit: Duration,
    pub is_filmed: bool,
    /// Whether the output of the program goes to that of the supervisor.
    pub is_heard: bool,
    pub inspection: Option<&'a Inspection>,
}

pub struct Surroundings {
    /// Each is `NAME=VALUE`.
    pub environment: Vec<OsString>,
    pub working_directory: PathBuf,
    /// What stays visible in the directories that a run gets new.
    pub shown: Vec<PathBuf>,
    /// The directories of the user's `PATH`.
    pub search: Vec<PathBuf>,
    /// What the runs in these surroundings have opened so far.
    pub opened: RefCell<Opened>,
    /// The CPU time after which a thread without a system call ends the run.
    pub spin_limit: Duration,
}

/// The data directory of a run, which is in memory.
#[derive(Clone, Copy)]
pub struct Data<'a> {
    pub path: &'a Path,
    pub contents: &'a Tree,
    pub is_recorded: bool,
    pub injection: Option<Injection>,
}

/// A fault that hits the next `count` calls of its kind, once the recording has `after` events. For a fault of reads,
/// `after` counts the reads.
#[derive(Clone, Copy)]
pub struct Injection {
    pub fault: Fault,
    pub after: usize,
    pub count: u64,
}

#[derive(Serialize, Deserialize)]
pub struct Outcome {
    pub ending: Ending,
    pub digest: u64,
    pub opened: Opened,
    pub calls: u64,
    pub time: Duration,
    /// The end of standard output and standard error.
    pub last_output: String,
    pub refusals: Refusals,
    pub film: Option<String>,
    pub recording: Option<Recording>,
    pub assertions: Assertions,
    pub sightings: Sightings,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    Exited(i32),
    Killed(i32),
    /// The program has reported that one of its own assertions does not hold.
    Broken(Broken),
    TimeIsUp,
    /// All threads wait, and none has a deadline.
    Stuck(Vec<String>),
    /// This thread makes no system call. It computes, so that no other one can run, or waits in a loop that nothing ends.
    Spins(String),
    /// The supervisor cannot imitate this.
    Unsupported(String),
}

impl Ending {
    /// Whether the supervisor has given up, so that the run says nothing about the program.
    pub fn is_undecided(&self) -> bool {
        matches!(self, Self::Spins(_) | Self::Unsupported(_))
    }
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exited(code) => write!(f, "it exited with code {code}"),
            Self::Killed(signal) => write!(f, "it was killed by signal {signal}"),
            Self::Broken(broken) => broken.fmt(f),
            Self::TimeIsUp => write!(f, "it still ran at the limit of virtual time"),
            Self::Stuck(threads) => write!(f, "all its threads wait for ever: {}", threads.join(", ")),
            Self::Spins(thread) => write!(
                f,
                "{thread} makes no system call, and may be in an endless loop. \
                 If it only computes, raise --spin-limit"
            ),
            Self::Unsupported(what) => write!(f, "the supervisor does not support {what}"),
        }
    }
}

impl From<Exit> for Ending {
    fn from(exit: Exit) -> Self {
        match exit {
            Exit::Code(code) => Self::Exited(code),
            Exit::Signal(signal) => Self::Killed(signal),
        }
    }
}

/// A kind of call on the disk of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DiskCall {
    Read,
    /// Also a change of length.
    Write,
    /// Also a write with `O_DSYNC`.
    Sync,
    /// A creation, a rename or a removal.
    Name,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Exit {
    Code(i32),
    Signal(i32),
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exited with code {code}"),
            Self::Signal(signal) => write!(f, "was killed by signal {signal}"),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Printed {
    pub output: Vec<Line>,
    pub errors: Vec<Line>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    pub time: Duration,
    /// Without its end.
    pub text: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Counts {
    /// The lines of the film.
    pub calls: u64,
    /// Those that took no system call.
    pub clock_reads: u64,
    /// Between different hosts, as are the bytes.
    pub connections: u64,
    pub bytes: u64,
    /// The connections that a fault has reset.
    pub resets: u64,
    pub syncs: u64,
    pub slow_disk_calls: u64,
    pub failed_disk_calls: u64,
}
