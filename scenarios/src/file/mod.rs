//! Scenario files: a user's own tables, transactions and rules, under the faults of a seed.
//!
//! A [`ScenarioFile`] is read from TOML. It holds an [`Application`], and what the file fixes of the cluster. With it among
//! the [`Overrides`](crate::Overrides), a seed draws an ordinary [`Scenario`](crate::Scenario), so sweeps, traces and
//! shrinking need to know nothing of files.
//!
//! | module | what it does |
//! | --- | --- |
//! | `read`, `faults`, `workers`, `places` | read the file, and point at its mistakes |
//! | `script` | parses and evaluates the language of pgbench |
//! | `setup` | runs the setup once, and keeps the files with which all nodes start |
//! | `draw` | draws the values and the pauses of the clients |
//! | `run`, `transcript` | run a script as a client, and keep what the client saw |
//! | `replica`, `rules`, `anomaly` | evaluate the invariants on the committed log, and explain a broken one |
//! | [`interleaving`], [`serial_orders`] | list the statements of a run on any database, and test whether they are a race |
//! | `repair`, [`export`] | play a story with an edited file or in a serial order, and write it as a script for psql |
//! | `account`, `caveats` | count what a run has exercised, and say what limits its pass |
//! | [`real`] | runs the setup and the invariants on a real database |
//!
//! The rules are judged after the run, and after the engine's own checkers. So they change no run, and a bug of the engine is
//! not taken for a mistake of the user.

mod account;
mod anomaly;
mod application;
mod caveats;
pub(crate) mod draw;
pub mod export;
mod faults;
pub mod interleaving;
mod places;
mod read;
pub mod real;
mod repair;
mod replica;
mod rules;
pub(crate) mod run;
mod script;
pub mod serial_orders;
mod setup;
pub(crate) mod transcript;
mod workers;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sim_core::directed::{Ability, Action, Test};
use sim_core::verdict::Finding;

pub use self::account::changed_rows;
pub use self::application::{Application, IsolationLevel, MAX_STATEMENT_STEPS, Rule, WrittenFault};
pub use self::caveats::caveats;
pub use self::draw::Call;
pub use self::faults::{actions, injected, is_directed_line, parse_fault};
pub use self::repair::in_order;
pub use self::replica::{Logged, Replica};
pub use self::rules::{Objection, ObjectionKind, interleaving_of, judge, slug};
pub use self::script::is_write;
pub use self::workers::{ClientFaults, CommandInvariant, Worker, environment};
use crate::faults::{Fault, FaultChoice};
pub use sim_core::file::parse_duration;
pub use sim_core::file::{Mistake, quoted};
pub use sim_hardware::spelling::suggest;

/// What the clock of a node without skew says when a run begins, in milliseconds since 1970.
pub const START_MS: u64 = crate::BEGINNING_MS + sim_hardware::clock::EPOCH_NS / 1_000_000;

/// What the cluster offers to a directed test. It hosts its nodes without the crate `server`.
pub const ABILITY: Ability = Ability {
    system: sim_core::saved::UNNAMED,
    actions: Action::ALL,
    runs_probe: |probe| !probe.file.starts_with("server/"),
};

/// The commented example that `sim new` writes.
pub const EXAMPLE: &str = include_str!("example.toml");

/// The content of a scenario file. Where a field is `None`, the seed decides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScenarioFile {
    /// As the user has named it.
    path: String,
    application: std::sync::Arc<Application>,
    nodes: Option<u8>,
    clients: Option<u32>,
    ops: Option<usize>,
    duration_us: Option<u64>,
    timeout_ms: Option<u32>,
    isolation: Option<IsolationLevel>,
    random_faults: Option<FaultChoice>,
    faults: Vec<Fault>,
    /// The command that creates the tables of an application, before the setup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    migration: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    workers: Vec<Worker>,
    /// `None` for the default, which is all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    worker_faults: Option<ClientFaults>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    command_invariants: Vec<CommandInvariant>,
    /// For all its commands.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    environment: BTreeMap<String, String>,
    /// What only a directed test has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    test: Option<Test>,
}

impl ScenarioFile {
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Whether the file has an invariant, an assertion, or a worker with an exit code.
    pub fn has_rules(&self) -> bool {
        self.application.has_rules() || !self.workers.is_empty()
    }

    /// See [`Application::past`].
    pub fn past(&self, excused: &Finding) -> Option<Self> {
        Some(Self { application: self.application.past(excused)?.into(), ..self.clone() })
    }

    pub fn test(&self) -> Option<&Test> {
        self.test.as_ref()
    }

    pub fn workers(&self) -> &[Worker] {
        &self.workers
    }

    pub fn command_invariants(&self) -> &[CommandInvariant] {
        &self.command_invariants
    }

    pub fn environment(&self) -> &BTreeMap<String, String> {
        &self.environment
    }

    /// Whether it runs commands of the shell: a migration, or workers.
    pub fn has_commands(&self) -> bool {
        self.migration.is_some() || !self.workers.is_empty()
    }

    /// The migration, and then those of the workers and the invariants.
    pub fn commands(&self) -> impl Iterator<Item = &str> {
        let later =
            self.workers.iter().map(|it| &it.command).chain(self.command_invariants.iter().map(|it| &it.command));
        self.migration.iter().chain(later).map(String::as_str)
    }

    pub fn application(&self) -> &std::sync::Arc<Application> {
        &self.application
    }

    pub(crate) fn example() -> Self {
        let no_files = |_: &str| Err("the example names no file".to_owned());
        Self::read("example.toml", EXAMPLE.as_bytes(), &no_files).expect("the example has no mistake")
    }
}
