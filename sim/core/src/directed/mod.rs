//! Directed tests: runs in which faults strike where the user says, and that must pass certain probes.
//!
//! A seed draws its faults at random, so it meets a given situation only by luck. A [`Test`] names that situation:
//!
//! ```toml
//! system = "nodes"
//! reach = ["a node got its vote back"]
//!
//! [[fault]]
//! on = { probe = "a snapshot was installed" }
//! power_off = "that node"
//! ```
//!
//! The seed still draws a scenario. The test then [fixes](Test::scenario) its knobs and options, and adds [`Directions`], which its trace
//! keeps. During the run, a [`Director`] says when each fault is due, and the system injects it. Each fault and each probe is an item
//! of the [account](crate::account), so a test that has missed its situation is vacuous.

mod director;
mod options;
mod test;

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::director::{Director, Strike};
pub use self::test::{Ability, Test};
use crate::file::Us;

/// What a scenario has beyond the choices of its seed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Directions {
    pub faults: Vec<PlacedFault>,
    /// The probes that the run must pass after its faults have begun.
    pub reach: Vec<String>,
    /// The faults can come for at least so many microseconds.
    pub duration_us: u32,
}

/// A fault at a time or at a probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PlacedFault {
    /// Without one, `after_us` counts from the moment at which the faults begin.
    pub cue: Option<Cue>,
    pub after_us: u32,
    pub action: Action,
    pub target: Target,
    /// Without it, the fault lasts until all faults end.
    pub for_us: Option<u32>,
    /// Whether a test may miss it.
    pub is_rare: bool,
}

/// A pass of a probe. They count from 1, and from the moment at which the faults begin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cue {
    pub probe: String,
    pub pass: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PlacedAction")]
pub enum Action {
    Crash,
    PowerOff,
    ShutDown,
    Pause,
    Isolate,
    HandOver,
    StallDisk,
    FillDisk,
    FailDisk,
    Wipe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PlacedTarget")]
pub enum Target {
    /// The one that has passed the probe.
    ThatNode,
    Leader,
    Follower,
    Node(u8),
}

impl Directions {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// For the description of a scenario.
    pub fn rows(&self) -> impl Iterator<Item = (String, String)> {
        let reach = self.reach.iter().map(|probe| ("reach".into(), probe.clone()));
        self.faults.iter().map(|fault| ("placed".into(), fault.to_string())).chain(reach)
    }
}

impl Action {
    pub const ALL: &[Self] = &[
        Self::Crash,
        Self::PowerOff,
        Self::ShutDown,
        Self::Pause,
        Self::Isolate,
        Self::HandOver,
        Self::StallDisk,
        Self::FillDisk,
        Self::FailDisk,
        Self::Wipe,
    ];

    /// Its key in a `[[fault]]`.
    pub fn key(self) -> &'static str {
        match self {
            Self::Crash => "crash",
            Self::PowerOff => "power_off",
            Self::ShutDown => "shut_down",
            Self::Pause => "pause",
            Self::Isolate => "isolate",
            Self::HandOver => "hand_over",
            Self::StallDisk => "stall_disk",
            Self::FillDisk => "fill_disk",
            Self::FailDisk => "fail_disk",
            Self::Wipe => "wipe",
        }
    }

    fn lasts(self) -> bool {
        !matches!(self, Self::ShutDown | Self::HandOver)
    }
}

/// Like `power_off that node for 1.0 s, when "the log was compacted"`.
impl fmt::Display for PlacedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.action.key())?;
        match self.target {
            Target::ThatNode => f.write_str("that node"),
            Target::Leader => f.write_str("the leader"),
            Target::Follower => f.write_str("a follower"),
            Target::Node(node) => write!(f, "n{node}"),
        }?;
        self.for_us.iter().try_for_each(|us| write!(f, " for {}", Us((*us).into())))?;
        let after = Us(self.after_us.into());
        let Some(Cue { probe, pass }) = &self.cue else { return write!(f, ", at {after}") };
        match self.after_us {
            0 => write!(f, ", at pass {pass} of `{probe}`"),
            _ => write!(f, ", {after} after pass {pass} of `{probe}`"),
        }
    }
}
