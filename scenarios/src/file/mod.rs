//! Scenario files: a user's own tables, transactions and rules, under the faults of a seed.
//!
//! A [`ScenarioFile`] is read from TOML. It holds an [`Application`], and what the file fixes of the cluster. With it among
//! the [`Overrides`](crate::Overrides), a seed draws an ordinary [`Scenario`](crate::Scenario), so sweeps, traces and
//! shrinking need to know nothing of files.
//!
//! | module | what it does |
//! | --- | --- |
//! | `read`, `faults`, [`table`], `source` | read the file, and point at its mistakes |
//! | `script` | parses and evaluates the language of pgbench |
//! | `setup` | runs the setup once, and keeps the files with which all nodes start |
//! | `draw` | draws the values and the pauses of the clients |
//! | `run`, `transcript` | run a script as a client, and keep what the client saw |
//! | `replica`, `rules`, `anomaly` | evaluate the invariants on the committed log, and explain a broken one |
//! | `coverage` | tells which lines, writes and rules a run has reached |
//! | [`real`] | runs the setup and the invariants on a real database |
//!
//! The rules are judged after the run, and after the engine's own checkers. So they change no run, and a bug of the engine is
//! not taken for a mistake of the user.

mod anomaly;
mod application;
mod coverage;
pub(crate) mod draw;
mod faults;
mod read;
pub mod real;
mod replica;
mod rules;
pub(crate) mod run;
mod script;
mod setup;
mod source;
pub mod table;
pub(crate) mod transcript;

use serde::{Deserialize, Serialize};

pub use self::application::{Application, IsolationLevel, MAX_STATEMENT_STEPS};
pub use self::coverage::Coverage;
pub use self::faults::{actions, parse_duration, parse_fault};
pub use self::replica::{Logged, Replica};
pub use self::rules::{Objection, ObjectionKind, judge, judge_and_count};
pub use self::source::{Mistake, quoted, suggest};
use crate::faults::{Fault, FaultChoice};

/// What the clock of a node without skew says when a run begins, in milliseconds since 1970.
pub const START_MS: u64 = crate::BEGINNING_MS + sim_hardware::clock::EPOCH_NS / 1_000_000;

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
}

impl ScenarioFile {
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Whether the file has an invariant or an assertion.
    pub fn has_rules(&self) -> bool {
        self.application.has_rules()
    }

    /// The lines of the scripts that are meant to change rows, like `shop.toml:12`.
    pub fn writes(&self) -> &[String] {
        &self.application.loaded().writes
    }

    pub(crate) fn application(&self) -> &std::sync::Arc<Application> {
        &self.application
    }

    pub(crate) fn example() -> Self {
        let no_files = |_: &str| Err("the example names no file".to_owned());
        Self::read("example.toml", EXAMPLE.as_bytes(), &no_files).expect("the example has no mistake")
    }
}
