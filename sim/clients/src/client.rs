//! Options that fit together, with their defaults.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use checkers::transactions::Level;
use scenarios::file::{IsolationLevel, ScenarioFile};
use serde::{Deserialize, Serialize};

use crate::error::{Error, refuse};
use crate::judge::Judge;
use crate::options::{Options, Promise, Protocol, Reads, Workload};
use crate::phases::{Job, Phase};
use crate::sql::read_scenario;

const DEFAULT_SESSIONS: u32 = 5;
const MAX_SESSIONS: u32 = 64;
const DEFAULT_RATE: u32 = 50;
const MAX_RATE: u32 = 10_000;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_TIMEOUT: Duration = Duration::from_secs(10);

/// Of a scenario file with its setup, as JSON. It travels in the arguments of a program, which Linux limits to 2 MiB.
const MAX_SCENARIO_BYTES: usize = 1 << 20;

/// One of the clients of this crate. It needs no file, so a trace can store it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Client {
    pub(crate) options: Options,
    pub(crate) promise: Promise,
    pub(crate) scenario: Option<Arc<ScenarioFile>>,
}

impl Client {
    /// The path of a scenario file is relative to `folder`.
    pub fn new(options: Options, promise: Promise, folder: &Path) -> Result<Self, Error> {
        let path = options.scenario.as_ref().filter(|_| options.workload == Workload::Sql);
        let scenario = path.map(|path| read_scenario(&folder.join(path))).transpose()?;
        let client = Self { options, promise, scenario };
        client.check()?;
        Ok(client)
    }

    /// Refuses what makes no sense. A client that was deserialized must pass this before any other use.
    pub fn check(&self) -> Result<(), Error> {
        self.check_protocol()?;
        self.check_scenario()?;
        self.check_ranges()?;
        Judge::of(self).map(drop)
    }

    fn check_protocol(&self) -> Result<(), Error> {
        let Options { protocol, workload, isolation, user, password, database, .. } = &self.options;
        let (is_postgres, has_login) = (*protocol == Protocol::Postgres, *protocol != Protocol::Etcd);
        for (key, is_given, is_used) in [
            ("isolation", isolation.is_some(), is_postgres),
            ("database", database.is_some(), is_postgres),
            ("user", user.is_some(), has_login),
            ("password", password.is_some(), has_login),
        ] {
            if is_given && !is_used {
                return refuse(key, format!("the client for {protocol} has no {key}: remove the key"));
            }
        }
        if *protocol == Protocol::Redis && user.is_some() && password.is_none() {
            return refuse("user", "a user of redis logs in with a password: add `password`");
        }
        if *workload == Workload::Sql && !is_postgres {
            return refuse("workload", format!("{protocol} cannot run sql: choose register, list, bank or set"));
        }
        if is_postgres && self.reads_replicas() && self.promise.implies(Level::RepeatableRead) {
            let promise = self.promise;
            return refuse("reads", format!("a standby of postgres is not {promise}: promise snapshot-isolation"));
        }
        Ok(())
    }

    fn check_scenario(&self) -> Result<(), Error> {
        let Options { workload, scenario: path, .. } = &self.options;
        match (workload, &self.scenario) {
            (Workload::Sql, None) => refuse("workload", "sql needs a scenario file: add `scenario` with its path"),
            (Workload::Sql, Some(_)) if self.reads_replicas() => {
                refuse("reads", "each script of the workload sql may write, so it needs the primary: remove the key")
            }
            (Workload::Sql, Some(file)) if serde_json::json!(file).to_string().len() > MAX_SCENARIO_BYTES => {
                refuse("scenario", "with its setup it is larger than 1 MiB: make the rows with generate_series")
            }
            (Workload::Sql, Some(file)) => file.check().or_else(|reason| refuse("scenario", reason)),
            (_, None) if path.is_none() => Ok(()),
            _ => refuse("scenario", format!("the workload {workload} reads no file: remove the key, or choose sql")),
        }
    }

    fn check_ranges(&self) -> Result<(), Error> {
        if !(1..=MAX_SESSIONS).contains(&self.sessions()) {
            return refuse("sessions", format!("write a number from 1 to {MAX_SESSIONS}"));
        }
        if self.reads_replicas() && self.sessions() < 2 {
            return refuse("sessions", "every second session reads from any node, so write at least 2");
        }
        if !(1..=MAX_RATE).contains(&self.rate()) {
            return refuse("rate", format!("write a number from 1 to {MAX_RATE}"));
        }
        if !(Duration::from_millis(1)..=MAX_TIMEOUT).contains(&self.timeout()) {
            return refuse("timeout", format!("write a time from 1ms to {MAX_TIMEOUT:?}"));
        }
        if self.port() == 0 {
            return refuse("port", "write a number from 1 to 65535");
        }
        Ok(())
    }

    /// The arguments of [`main`](crate::main). All phases of a run need the same seed and duration. The phases without faults
    /// try each operation for `patience`.
    pub fn arguments(
        &self,
        phase: Phase,
        seed: u64,
        nodes: &[Ipv4Addr],
        duration: Duration,
        patience: Duration,
    ) -> Vec<String> {
        Job { client: self.clone(), phase, seed, nodes: nodes.to_vec(), duration, patience }.arguments()
    }

    pub fn judge(&self) -> Judge {
        Judge::of(self).expect("the client has been checked")
    }

    pub fn port(&self) -> u16 {
        self.options.port.unwrap_or(match self.options.protocol {
            Protocol::Postgres => 5432,
            Protocol::Redis => 6379,
            Protocol::Etcd => 2379,
        })
    }

    pub fn sessions(&self) -> u32 {
        self.options.sessions.or_else(|| self.scenario.as_ref()?.clients()).unwrap_or(DEFAULT_SESSIONS)
    }

    /// The result needs a [check](Self::check).
    #[must_use]
    pub fn with_sessions(&self, sessions: u32) -> Self {
        let mut client = self.clone();
        client.options.sessions = Some(sessions);
        client
    }

    /// The same client at this level, if it runs a scenario file and neither file names a level.
    pub fn with_drawn_isolation(&self, level: IsolationLevel) -> Option<Self> {
        if self.options.isolation.or(self.scenario.as_ref()?.isolation()).is_some() {
            return None;
        }
        let mut client = self.clone();
        client.options.isolation = Some(level);
        Some(client)
    }

    /// The level of the sessions, if the protocol has levels.
    pub fn isolation_level(&self) -> Option<IsolationLevel> {
        (self.options.protocol == Protocol::Postgres).then(|| self.isolation())
    }

    pub(crate) fn rate(&self) -> u32 {
        self.options.rate.unwrap_or(DEFAULT_RATE)
    }

    pub(crate) fn timeout(&self) -> Duration {
        let of_file = || Some(Duration::from_millis(self.scenario.as_ref()?.timeout_ms()?.into()));
        self.options.timeout.or_else(of_file).unwrap_or(DEFAULT_TIMEOUT)
    }

    pub(crate) fn reads_replicas(&self) -> bool {
        self.options.reads == Some(Reads::Any)
    }

    /// By default, the weakest level that keeps the promise.
    pub(crate) fn isolation(&self) -> IsolationLevel {
        self.options.isolation.or_else(|| self.scenario.as_ref()?.isolation()).unwrap_or(match self.promise {
            Promise::Isolation(level) if Level::ReadCommitted.implies(level) => IsolationLevel::ReadCommitted,
            Promise::Isolation(level) if Level::StrongSnapshotIsolation.implies(level) => IsolationLevel::Snapshot,
            Promise::Isolation(_) | Promise::Invariants => IsolationLevel::Serializable,
            // Each call of a register or a set is one statement.
            Promise::Linearizable | Promise::Durable => IsolationLevel::ReadCommitted,
        })
    }
}
