//! The options that fix a part of a scenario. The seed decides the rest.
//!
//! The core knows neither workloads nor isolation levels, so it keeps such values as text, and each subject parses its own.

use std::fmt::Display;
use std::path::Path;
use std::str::FromStr;

use anyhow::{Context, anyhow};
use clap::Args;

use crate::hardware::faults::Selection;

#[derive(Args, Clone, Debug, Default)]
pub struct Choices {
    /// What to simulate [default: the scenario file or the seed decides]
    #[arg(long, value_name = "NAME")]
    pub system: Option<String>,
    /// A workload, a directed test, or a scenario file of SQL or of other servers
    #[arg(long, value_name = "NAME|FILE")]
    scenario: Option<String>,
    /// The database under a scenario file of SQL: Orrery's simulated cluster, or the installed PostgreSQL [default: orrery]
    #[arg(long, value_name = "orrery|postgres", requires = "scenario")]
    on: Option<String>,
    /// The isolation level of a scenario file: read-committed, snapshot or serializable
    #[arg(long, value_name = "LEVEL")]
    isolation: Option<String>,
    /// For about how much virtual time the clients work and the faults come, like 30s
    #[arg(long, value_name = "TIME")]
    duration: Option<String>,
    /// Number of nodes in the cluster
    #[arg(long, value_name = "N")]
    nodes: Option<String>,
    /// Number of clients
    #[arg(long, value_name = "N")]
    clients: Option<String>,
    /// Number of operations of all clients together
    #[arg(long, value_name = "N")]
    ops: Option<String>,
    /// Which random faults can happen, like kill,disk [default: full]
    #[arg(long, value_name = "none|light|full|NAMES")]
    faults: Vec<String>,
    /// The same as `--faults none`
    #[arg(long, conflicts_with = "faults")]
    no_faults: bool,
    /// What faults may destroy: recoverable (a quorum keeps good copies, and the cluster must recover) or unrestricted
    /// (any disk, and only safety is checked)
    #[arg(long, value_name = "MODE")]
    mode: Option<String>,
    /// What the clients speak: the requests of the node, or PostgreSQL's protocol to a session on the node. The scenario
    /// sql is always native
    #[arg(long, value_name = "native|postgres")]
    protocol: Option<String>,
}

/// An option that only some subjects take.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Flag {
    Scenario,
    Isolation,
    Duration,
    Nodes,
    Clients,
    Ops,
    Mode,
    Protocol,
    On,
}

impl Flag {
    pub const ALL: &[Self] = &[
        Self::Scenario,
        Self::Isolation,
        Self::Duration,
        Self::Nodes,
        Self::Clients,
        Self::Ops,
        Self::Mode,
        Self::Protocol,
        Self::On,
    ];

    pub(super) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

impl Choices {
    pub(super) fn of_file(path: &Path) -> Self {
        Self { scenario: Some(path.display().to_string()), ..Self::default() }
    }

    pub fn text(&self, flag: Flag) -> Option<&str> {
        let value = match flag {
            Flag::Scenario => &self.scenario,
            Flag::Isolation => &self.isolation,
            Flag::Duration => &self.duration,
            Flag::Nodes => &self.nodes,
            Flag::Clients => &self.clients,
            Flag::Ops => &self.ops,
            Flag::Mode => &self.mode,
            Flag::Protocol => &self.protocol,
            Flag::On => &self.on,
        };
        value.as_deref()
    }

    /// Parses the value of an option, if it is given. An error names the option.
    pub fn parse<T, E: Display>(&self, flag: Flag, parse: impl Fn(&str) -> Result<T, E>) -> anyhow::Result<Option<T>> {
        let parse = |text| parse(text).map_err(|why| anyhow!("invalid value '{text}' for --{}: {why}", flag.name()));
        self.text(flag).map(parse).transpose()
    }

    /// Parses a number from 1 to `most`.
    pub fn count<T: FromStr + PartialOrd + From<u8> + Display + Copy>(
        &self,
        flag: Flag,
        most: T,
    ) -> anyhow::Result<Option<T>> {
        self.parse(flag, |text| {
            let count = text.parse().ok().filter(|count| *count >= T::from(1) && *count <= most);
            count.ok_or_else(|| format!("expected a number from 1 to {most}"))
        })
    }

    pub fn faults(&self) -> anyhow::Result<Option<Selection>> {
        if self.faults.is_empty() {
            return Ok(self.no_faults.then_some(Selection::None));
        }
        self.faults.join(",").parse().map(Some).context("--faults takes none, light, full, or a list of names")
    }
}
