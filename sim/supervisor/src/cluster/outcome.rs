//! What has happened in a run of a cluster. Times count from the first start of the nodes, on a clock without faults.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Cue, Fault};
use crate::assertions::{Assertions, Broken};
use crate::dependencies::Opened;
use crate::refusal::Refusals;
use crate::run::{Counts, Exit, Line, Printed};
use crate::stack::{ChangeId, Sightings};
use crate::tracer::Storage;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Outcome {
    pub ending: Ending,
    /// A hash of all calls.
    pub digest: u64,
    pub time: Duration,
    /// The first client, the others, the final one and the judges, as far as the plan has them.
    pub clients: Vec<Printed>,
    /// For each node, standard output and standard error of its server and its actions.
    pub logs: Vec<Vec<Line>>,
    pub events: Vec<Event>,
    /// Those of the plan. Each aimed one that has found its node and its time is a plain fault here.
    #[serde(default)]
    pub faults: Vec<Fault>,
    pub counts: Counts,
    /// The programs and scripts of the machine that were executed, also by the setups.
    pub programs: BTreeSet<PathBuf>,
    #[doc(hidden)]
    #[serde(default)]
    pub opened: Opened,
    /// For `sim diff`, if the plan asks for it.
    pub film: Option<String>,
    #[serde(default)]
    pub refusals: Refusals,
    /// For each node, where it has kept its data.
    #[serde(default)]
    pub storage: Vec<Storage>,
    #[serde(default)]
    pub assertions: Assertions,
    /// By all power losses, in their order.
    #[serde(default)]
    pub destroyed: Vec<Destroyed>,
    /// What the inspection of the plan has collected.
    #[serde(default)]
    pub sightings: Sightings,
}

/// A change of a disk that a power loss has taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Destroyed {
    pub node: usize,
    pub change: ChangeId,
    pub text: String,
}

/// Nodes and clients have their names here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Ending {
    /// The nodes were ready again, and all clients have exited with 0.
    Completed,
    /// Before any fault, a node did not become ready.
    NeverReady {
        node: String,
        why: String,
    },
    /// After the faults, a node did not become ready.
    NotReadyAgain {
        node: String,
        why: String,
    },
    /// An action had not succeeded at the limit of the recovery.
    ActionFailed {
        node: String,
        command: String,
    },
    /// A client still ran at the limit of the start or of the recovery.
    NoAnswer {
        client: String,
    },
    ClientFailed {
        client: String,
        exit: Exit,
    },
    /// The supervisor has met one of its limits, so the run says nothing about the programs.
    GaveUp(String),
    /// A program of this node, or else of a client, has reported that one of its own assertions does not hold.
    Broken {
        node: Option<usize>,
        assertion: Broken,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub time: Duration,
    pub kind: EventKind,
}

/// Nodes and faults are their positions in the plan, and clients those in [`Outcome::clients`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum EventKind {
    Started {
        node: usize,
    },
    /// Readiness is checked only before and after the faults.
    Ready {
        node: usize,
    },
    /// The server has ended by itself.
    Exited {
        node: usize,
        exit: Exit,
    },
    /// The times of the faults count from here.
    ClientsStarted,
    FaultBegan {
        fault: usize,
    },
    FaultEnded {
        fault: usize,
    },
    /// What a power loss has taken, like "the write of 512 bytes to log at 0 was lost".
    Destroyed {
        node: usize,
        changes: Vec<String>,
    },
    /// Like "a sync of log, with EIO".
    DiskFailed {
        node: usize,
        call: String,
    },
    ActionExited {
        fault: usize,
        exit: Exit,
    },
    /// All faults have ended.
    Healed,
    FinalClientStarted,
    ClientExited {
        client: usize,
        exit: Exit,
    },
    /// An aimed fault has found its node. It has no cue if none came in time.
    Aimed {
        fault: usize,
        node: usize,
        is_leader: bool,
        cue: Option<Cue>,
    },
    MaintenanceStarted {
        node: usize,
        maintenance: usize,
    },
    MaintenanceExited {
        node: usize,
        exit: Exit,
    },
    /// By a [blow](super::Blow).
    ClientStruck {
        client: usize,
        is_kill: bool,
        duration: Duration,
    },
    ClientRestarted {
        client: usize,
    },
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Completed => write!(f, "the cluster answered again after the faults"),
            Self::NeverReady { node, why } => write!(f, "{node} did not become ready, before any fault: {why}"),
            Self::NotReadyAgain { node, why } => write!(f, "{node} did not become ready after the faults: {why}"),
            Self::ActionFailed { node, command } => write!(f, "`{command}` never succeeded on {node}"),
            Self::NoAnswer { client } => write!(f, "{client} did not finish in time"),
            Self::ClientFailed { client, exit } => write!(f, "{client} {exit}"),
            Self::Broken { assertion, .. } => assertion.fmt(f),
            Self::GaveUp(why) => f.write_str(why),
        }
    }
}
