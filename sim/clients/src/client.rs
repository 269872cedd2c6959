//! Options that fit together, with their defaults.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use checkers::transactions::Level;
use scenarios::file::{ClientFaults, IsolationLevel, ScenarioFile};
use serde::{Deserialize, Serialize};
use sim_core::verdict::Finding;
use sim_hardware::draw::{Dice, below};

use crate::error::{Error, refuse};
use crate::judge::Judge;
use crate::options::{Options, Promise, Protocol, Reads, Workload};
use crate::phases::{Job, Phase};
use crate::sql::read_scenario_for_server;
use crate::sql::story::{Frame, MAX_TURNS, Story};
use crate::workloads;

const DEFAULT_SESSIONS: u32 = 5;
pub(crate) const MAX_SESSIONS: u32 = 64;
const DEFAULT_RATE: u32 = 50;
const MAX_RATE: u32 = 10_000;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_TIMEOUT: Duration = Duration::from_secs(15);

/// The scripts of a run on a server of its own. More would find little more, and each seed has to start that server.
const DEFAULT_TURNS: usize = 48;

/// Tells the dice of this module from others of the same seed.
const DICE: u64 = u64::from_be_bytes(*b"a client");

/// One of the clients of this crate. It needs no file, so a trace can store it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Client {
    pub(crate) options: Options,
    pub(crate) promise: Promise,
    pub(crate) scenario: Option<Arc<ScenarioFile>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    own_server: Option<OwnServer>,
    /// What the seed has drawn for the sessions of a scenario file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) story: Option<Story>,
}

/// One PostgreSQL that exists only for the scenario file, and that has run its setup before the client starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct OwnServer {
    /// These come before what the file says.
    pub isolation: Option<IsolationLevel>,
    pub clients: Option<u32>,
    pub ops: Option<usize>,
    pub duration_us: Option<u64>,
}

impl Client {
    /// The path of a scenario file is relative to `folder`.
    pub fn new(options: Options, promise: Promise, folder: &Path) -> Result<Self, Error> {
        let path = options.scenario.as_ref().filter(|_| options.workload == Workload::Sql);
        let scenario = path.map(|path| read_scenario_for_server(&folder.join(path))).transpose()?;
        Self { options, promise, scenario, own_server: None, story: None }.checked()
    }

    /// The scripts or the workers of a scenario file, on a server of their own.
    pub fn of_file(file: Arc<ScenarioFile>, server: OwnServer) -> Result<Self, Error> {
        let mut options = Options::new(Protocol::Postgres, Workload::Sql);
        (options.scenario, options.isolation, options.sessions) =
            (Some(file.path().into()), server.isolation, server.clients);
        Self { options, promise: Promise::Invariants, scenario: Some(file), own_server: Some(server), story: None }
            .checked()
    }

    fn checked(self) -> Result<Self, Error> {
        self.check().map(|()| self)
    }

    pub fn has_own_server(&self) -> bool {
        self.own_server.is_some()
    }

    pub fn file(&self) -> Option<&Arc<ScenarioFile>> {
        self.scenario.as_ref()
    }

    pub fn story(&self) -> Option<&Story> {
        self.story.as_ref()
    }

    /// The result needs a [check](Self::check).
    #[must_use]
    pub fn with_story(&self, story: Story) -> Self {
        Self { story: Some(story), ..self.clone() }
    }

    /// The same story with an edited file, whose isolation level comes before the present one.
    pub fn with_file(&self, file: &ScenarioFile) -> Result<Self, Error> {
        let counts =
            |file: &ScenarioFile| file.workers().iter().map(|it| (it.name.clone(), it.count)).collect::<Vec<_>>();
        if self.scenario.as_ref().is_some_and(|old| counts(old) != counts(file)) {
            return refuse(
                "worker",
                "the trace has other workers, or other counts: keep them as they were, or sweep the file",
            );
        }
        let mut client = self.clone();
        for turn in client.story.iter_mut().flat_map(|story| &mut story.turns) {
            turn.call = file.adopt(&turn.call).or_else(|reason| refuse("scenario", reason))?;
        }
        client.options.isolation = file.isolation().or(self.imposed_isolation());
        client.options.scenario = Some(file.path().into());
        client.scenario = Some(Arc::new(
            self.scenario.as_ref().map_or_else(|| file.clone(), |old| file.in_story_of(old.application())),
        ));
        client.checked()
    }

    /// The same client without the rule that a finding is about.
    pub fn past(&self, excused: &Finding) -> Option<Self> {
        Some(Self { scenario: Some(self.scenario.as_ref()?.past(excused)?.into()), ..self.clone() })
    }

    /// The same client with the story of a seed, if it runs a scenario file. On a server of its own, the story decides how long the
    /// work takes, and not `duration`.
    pub fn with_drawn_story(&self, seed: u64, duration: Duration, faults: ClientFaults) -> Option<Self> {
        Some(self.with_story(self.draw_story(self.scenario.as_ref()?, seed, duration, faults)))
    }

    pub(crate) fn draw_story(&self, file: &ScenarioFile, seed: u64, duration: Duration, faults: ClientFaults) -> Story {
        let workers: u32 = file.workers().iter().map(|worker| worker.count).sum();
        let (sessions, turns, duration_us) = match &self.own_server {
            _ if workers > 0 => (workers, workers as usize, None),
            Some(server) => {
                let drawn = 2 + below(&mut Dice::of([seed, DICE, 0, 0]), 3) as u32;
                let turns = server.ops.or(file.ops()).unwrap_or(DEFAULT_TURNS);
                (server.clients.or(file.clients()).unwrap_or(drawn), turns, server.duration_us.or(file.duration_us()))
            }
            None => {
                let turns = file.ops().unwrap_or((duration.as_secs_f64() * f64::from(self.rate())) as usize);
                (self.sessions(), turns, Some(duration.as_micros() as u64))
            }
        };
        Story::draw(
            file,
            seed,
            &Frame {
                sessions,
                turns: turns.clamp(1, MAX_TURNS),
                duration_us,
                faults,
                allows_row_holds: self.has_own_server(),
            },
        )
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
            (Workload::Sql, Some(file)) if file.has_commands() && !self.has_own_server() => refuse(
                "scenario",
                "`migrate` and workers need a PostgreSQL of their own: play that file with --on postgres",
            ),
            (Workload::Sql, Some(file)) => {
                let check_story = |()| self.story.iter().try_for_each(|story| story.check(file, MAX_SESSIONS));
                file.check().and_then(check_story).or_else(|reason| refuse("scenario", reason))
            }
            (_, None) if path.is_none() && self.story.is_none() && !self.has_own_server() => Ok(()),
            _ => refuse("scenario", format!("the workload {workload} reads no file: remove the key, or choose sql")),
        }
    }

    fn check_ranges(&self) -> Result<(), Error> {
        if !(1..=MAX_SESSIONS).contains(&self.sessions()) {
            return refuse(
                if self.has_own_server() { "clients" } else { "sessions" },
                format!("write a number from 1 to {MAX_SESSIONS}"),
            );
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
        self.job(phase, seed, nodes, duration, patience).arguments()
    }

    /// The same as one text, for the standard input of [`main`](crate::main). Linux limits arguments to 2 MiB.
    pub fn input(&self, phase: Phase, seed: u64, nodes: &[Ipv4Addr], duration: Duration, patience: Duration) -> String {
        self.job(phase, seed, nodes, duration, patience).json()
    }

    fn job(&self, phase: Phase, seed: u64, nodes: &[Ipv4Addr], duration: Duration, patience: Duration) -> Job {
        let mut client = self.clone();
        if phase != Phase::Prepare {
            client.scenario = client.scenario.map(|file| Arc::new(file.without_setup()));
        }
        Job { client, phase, seed, nodes: nodes.to_vec(), duration, patience }
    }

    /// The kinds of calls in its history. A scenario file has transactions instead.
    pub fn calls(&self) -> &'static [&'static str] {
        workloads::generator(self.options.workload).map_or(&[], |generator| generator.functions())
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

    /// The same client at this level, if it runs scripts and neither file names a level. Workers choose theirs.
    pub fn with_drawn_isolation(&self, level: IsolationLevel) -> Option<Self> {
        let file = self.scenario.as_ref()?;
        if self.options.isolation.or(file.isolation()).is_some() || !file.workers().is_empty() {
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

    /// The same, unless it has workers and nobody has named one. Their migration may have chosen a level for the database.
    pub fn imposed_isolation(&self) -> Option<IsolationLevel> {
        match self.scenario.as_ref().filter(|file| !file.workers().is_empty()) {
            Some(file) => self.options.isolation.or(file.isolation()),
            None => self.isolation_level(),
        }
    }

    pub(crate) fn rate(&self) -> u32 {
        self.options.rate.unwrap_or(DEFAULT_RATE)
    }

    pub(crate) fn timeout(&self) -> Duration {
        let of_file = || Some(Duration::from_millis(self.scenario.as_ref()?.timeout_ms()?.into()));
        // PostgreSQL takes a second to notice a deadlock.
        let usual = if self.has_own_server() { MAX_TIMEOUT } else { DEFAULT_TIMEOUT };
        self.options.timeout.or_else(of_file).unwrap_or(usual)
    }

    pub(crate) fn reads_replicas(&self) -> bool {
        self.options.reads == Some(Reads::Any)
    }

    /// By default, the weakest level that keeps the promise.
    pub(crate) fn isolation(&self) -> IsolationLevel {
        self.options.isolation.or_else(|| self.scenario.as_ref()?.isolation()).unwrap_or(match self.promise {
            Promise::Isolation(level) if Level::ReadCommitted.implies(level) => IsolationLevel::ReadCommitted,
            Promise::Isolation(level) if Level::StrongSnapshotIsolation.implies(level) => IsolationLevel::Snapshot,
            Promise::Invariants if self.has_own_server() => IsolationLevel::ReadCommitted,
            Promise::Isolation(_) | Promise::Invariants => IsolationLevel::Serializable,
            // Each call of a register or a set is one statement.
            Promise::Linearizable | Promise::Durable => IsolationLevel::ReadCommitted,
        })
    }
}
