//! The content of a scenario file. Each trace has a copy, so a change here needs a new format of traces.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

use scenarios::file::ScenarioFile;
use serde::{Deserialize, Serialize};
use sim_clients::{Judge, Promise, Story};
use sim_supervisor::cluster::{Names, ZeroTails};

use crate::faults::Kind;

pub(crate) const MAX_NODES: u32 = 9;
pub(crate) const MAX_CLIENTS: u32 = 32;
pub(crate) const DURATIONS_US: RangeInclusive<u64> = 100_000..=3_600_000_000;

/// All commands are texts for the shell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Cluster {
    /// As the user has named it. The file is never read again.
    pub file: String,
    /// That of the file, in which the commands run.
    pub folder: PathBuf,
    /// Names to search for, or paths of files.
    pub programs: Vec<String>,
    /// The directories that are searched after the user's `PATH`.
    pub path: Vec<String>,
    /// What to tell a user who lacks a program.
    pub install: Option<String>,
    pub environment: BTreeMap<String, String>,
    pub nodes: Vec<Node>,
    pub client: Client,
    pub promise: Promise,
    pub faults: BTreeSet<Kind>,
    pub failover: Option<Failover>,
    /// A text that a node prints when it begins to lead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Texts of the logs for which faults can wait.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cues: Vec<String>,
    /// The calls, commands of maintenance, texts of the logs and faults that a sweep may miss.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rare: Vec<String>,
    /// The probes of the programs that a sweep must pass, and for which faults can wait.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reach: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Upgrade>,
    pub names: Names,
    #[serde(default = "ZeroTails::of_old_traces")]
    pub zero_tails: ZeroTails,
    pub duration_us: u64,
    /// For the start, and for the recovery.
    pub patience_us: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Node {
    pub data: Option<String>,
    pub setup: Option<String>,
    pub start: String,
    pub ready: Ready,
    /// The exit codes with which the server may end at any time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exits: Vec<u8>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub maintenance: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Ready {
    Port(u16),
    Command(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum Client {
    BuiltIn(Box<sim_clients::Client>),
    Own { before: Option<String>, command: String, count: u32, after: Option<String>, model: Option<String> },
}

/// One node is lost for good, and then a command runs on another. Nodes count from 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Failover {
    pub lose: usize,
    pub on: usize,
    pub command: String,
}

/// The two programs for which `$PROGRAM` stands, before and after the upgrade of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Upgrade {
    pub old: String,
    pub new: String,
}

impl Cluster {
    pub fn built_in_client(&self) -> Option<&sim_clients::Client> {
        if let Client::BuiltIn(client) = &self.client { Some(client) } else { None }
    }

    pub fn with_client(&self, client: sim_clients::Client) -> Self {
        Self { client: Client::BuiltIn(Box::new(client)), ..self.clone() }
    }

    /// The scenario file of SQL that its client runs.
    pub fn file(&self) -> Option<&ScenarioFile> {
        self.built_in_client()?.file().map(Arc::as_ref)
    }

    pub fn story(&self) -> Option<&Story> {
        self.built_in_client()?.story()
    }

    /// The same file, if the cluster is the [PostgreSQL](crate::postgres) of `--on postgres`.
    pub fn file_on_postgres(&self) -> Option<&ScenarioFile> {
        self.file().filter(|_| self.built_in_client().is_some_and(sim_clients::Client::has_own_server))
    }

    pub fn has_maintenance(&self) -> bool {
        self.nodes.iter().any(|node| !node.maintenance.is_empty())
    }

    pub fn judge(&self) -> Result<Judge, sim_clients::Error> {
        match &self.client {
            Client::BuiltIn(client) => client.check().map(|()| client.judge()),
            Client::Own { model, .. } => Judge::new(self.promise, model.as_deref()),
        }
    }
}

/// The name of the node at a position, like `n1` for 0.
pub(crate) fn name(node: usize) -> String {
    format!("n{}", node + 1)
}

pub(crate) fn shell(text: &str) -> Vec<String> {
    ["/bin/sh", "-euc", text].map(String::from).into()
}
