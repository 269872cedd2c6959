//! Everything that decides a run of nodes, as data. Times count from the moment at which the nodes are ready, so removing
//! one request or fault moves no other.

use std::fmt;

use serde::{Deserialize, Serialize};
use sim_core::hardware::clock::NodeClock;
use sim_core::hardware::draw::MILLION;
use sim_core::machine::Invalid;
use sim_core::odds::Fork;
use sim_core::report::seconds;

use super::NodeId;

pub(super) const MAX_NODES: u8 = 9;
/// The greatest time or duration in a scenario.
const MAX_US: u64 = 600_000_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Scenario<R> {
    pub seed: u64,
    pub nodes: u8,
    /// Each of loss, duplication, delay and a late copy hits so many of a million messages.
    pub message_faults_ppm: u32,
    /// The clocks that are not perfect.
    pub clocks: Vec<(NodeId, NodeClock)>,
    pub faults: Vec<Episode>,
    pub requests: Vec<Planned<R>>,
    #[serde(skip)]
    pub fork: Option<Fork>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Planned<R> {
    pub at_us: u64,
    pub node: NodeId,
    pub request: R,
}

/// A fault that hits some nodes for a while.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Episode {
    pub at_us: u64,
    pub for_us: u64,
    pub nodes: Vec<NodeId>,
    pub trouble: Trouble,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Trouble {
    Kill,
    PowerLoss,
    PowerLossAtSync,
    DiskErrors,
    Pause,
    /// The clock jumps back at the end.
    ClockJump {
        by_us: i32,
    },
    /// The nodes and the others cannot reach each other.
    Partition,
    /// The nodes hear the others, but are not heard.
    OneWayPartition,
}

impl Trouble {
    pub fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::PowerLoss => "power loss",
            Self::PowerLossAtSync => "power loss at the next sync",
            Self::DiskErrors => "failing disk",
            Self::Pause => "pause",
            Self::ClockJump { .. } => "clock jump",
            Self::Partition => "partition",
            Self::OneWayPartition => "one-way partition",
        }
    }
}

impl fmt::Display for Episode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of", self.trouble.name())?;
        for node in &self.nodes {
            write!(f, " n{node}")?;
        }
        if let Trouble::ClockJump { by_us } = self.trouble {
            write!(f, " by {by_us} µs")?;
        }
        Ok(())
    }
}

impl<R> Scenario<R> {
    pub fn forked(&self, fork: Fork) -> Self
    where
        R: Clone,
    {
        Self { fork: Some(fork), ..self.clone() }
    }

    /// When the last request is sent, or the last fault ends.
    pub fn end_us(&self) -> u64 {
        let faults = self.faults.iter().map(|episode| episode.at_us + episode.for_us);
        faults.chain(self.requests.iter().map(|planned| planned.at_us)).max().unwrap_or(0)
    }

    pub fn validate(&self) -> Result<(), Invalid> {
        let node = |field: String, id: NodeId| Invalid::unless_within(&field, id.into(), 1, self.nodes.into());
        let time = |field: String, us| Invalid::unless_within(&field, us, 0, MAX_US);
        Invalid::unless_within("nodes", self.nodes.into(), 1, MAX_NODES.into())?;
        Invalid::unless_within("message_faults_ppm", self.message_faults_ppm.into(), 0, MILLION.into())?;
        for (index, (id, clock)) in self.clocks.iter().enumerate() {
            let field = format!("clocks[{index}]");
            if *clock != NodeClock::new(clock.skew_us, clock.drift_ppm) {
                return Err(Invalid { field, reason: "a clock is wrong by an hour and drifts by 50 % at most".into() });
            }
            node(field, *id)?;
        }
        for (index, episode) in self.faults.iter().enumerate() {
            time(format!("faults[{index}].at_us"), episode.at_us)?;
            time(format!("faults[{index}].for_us"), episode.for_us)?;
            episode.nodes.iter().try_for_each(|id| node(format!("faults[{index}].nodes"), *id))?;
        }
        for (index, planned) in self.requests.iter().enumerate() {
            time(format!("requests[{index}].at_us"), planned.at_us)?;
            node(format!("requests[{index}].node"), planned.node)?;
        }
        Ok(())
    }

    pub fn rows(&self) -> Vec<(String, String)> {
        let mut rows = vec![
            ("nodes".into(), format!("{}, of which {} have a wrong clock", self.nodes, self.clocks.len())),
            ("requests".into(), self.requests.len().to_string()),
            ("messages".into(), format!("each fault hits {} %", f64::from(self.message_faults_ppm) / 1e4)),
        ];
        for episode in &self.faults {
            rows.push((
                format!("after {}", seconds(episode.at_us)),
                format!("{episode} for {}", seconds(episode.for_us)),
            ));
        }
        rows
    }
}
