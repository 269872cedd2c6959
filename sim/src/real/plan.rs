//! What each round runs: the workloads take turns, and the seed draws the rest.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure};
use checkers::transactions::Level;
use scenarios::file::{IsolationLevel, ScenarioFile};
use scenarios::{FaultsMode, Overrides, Recorder, Scenario, WorkloadKind, real};
use sim_hardware::draw::{Dice, Draw as _, below};

use super::Arguments;
use super::client::{Database, LONG_TIMEOUT, Session};
use super::faults::shuffle;
use super::report::LeftOut;
use super::round::Round;
use crate::systems::Chosen;

/// Tells the dice of this module from others of the same seed.
const DICE: u64 = u64::from_be_bytes(*b"rotation");

const SHORTEST_ROUND: Duration = Duration::from_secs(1);
const LONGEST_ROUND: Duration = Duration::from_secs(10);

/// The most operations of a round. It bounds the memory and the time of the checkers.
const MAX_OPS: usize = 2_000;

const DEFAULT_CLIENTS: u32 = 8;

pub(super) struct Plan<'a> {
    arguments: &'a Arguments,
    database: &'a Database,
    /// In their order.
    turns: Vec<Turn>,
}

enum Turn {
    Workload(WorkloadKind),
    File(Arc<ScenarioFile>),
}

impl<'a> Plan<'a> {
    pub fn new(arguments: &'a Arguments, database: &'a Database, left_out: &mut LeftOut) -> anyhow::Result<Self> {
        let mut plan = Self { arguments, database, turns: Vec::new() };
        // Without --isolation, snapshot isolation is the weakest level that a round has.
        let weakest = plan.promised(arguments.isolation.unwrap_or(IsolationLevel::Snapshot));
        let obstacle = |kind| real::obstacle(kind, database.is_orrery, weakest);
        for chosen in &arguments.scenario {
            plan.turns.push(match chosen {
                Chosen::Workload(kind) => match obstacle(*kind) {
                    Some(why) => bail!("{kind} cannot run here: it {why}"),
                    None => Turn::Workload(*kind),
                },
                Chosen::File(path) => {
                    ensure!(arguments.expect.is_none(), "a scenario file has its own rules: leave out --expect");
                    let file = sim_clients::read_scenario_for_server(path)?;
                    ensure!(!file.has_commands(), "a real run starts no program of a file: use `sweep --on postgres`");
                    file.check_stays_in_schema()?;
                    let why = "for a real run, the options of the command decide";
                    left_out.keys.extend(file.simulated_keys().into_iter().map(|key| (key, why)));
                    left_out.checkers.insert("never", "it sees the states that a client reads, and not each commit");
                    Turn::File(file)
                }
            });
        }
        if plan.turns.is_empty() {
            for kind in WorkloadKind::ALL {
                left_out.workloads.extend(obstacle(kind).map(|why| (kind.name(), why)));
                plan.turns.extend(obstacle(kind).is_none().then_some(Turn::Workload(kind)));
            }
            shuffle(&mut plan.turns, &mut Dice::of([arguments.seed, DICE, 0, 0]));
        }
        let why = "no log positions come over the protocol";
        left_out.checkers.extend(real::LEFT_OUT.map(|checker| (checker, why)));
        Ok(plan)
    }

    /// The rounds that give each workload its turn.
    pub fn len(&self) -> u32 {
        self.turns.len() as u32
    }

    /// The workloads that have had no turn in so many rounds.
    pub fn not_reached(&self, rounds: u32) -> impl Iterator<Item = &'static str> {
        self.turns.iter().skip(rounds as usize).map(|turn| match turn {
            Turn::Workload(kind) => kind.name(),
            Turn::File(_) => WorkloadKind::File.name(),
        })
    }

    /// The level that the checkers demand. Only Orrery promises the order of real time.
    fn promised(&self, isolation: IsolationLevel) -> Level {
        self.arguments.expect.unwrap_or(match (isolation, self.database.is_orrery) {
            (IsolationLevel::Serializable, true) => Level::StrictSerializable,
            (IsolationLevel::Serializable, false) => Level::Serializable,
            (IsolationLevel::Snapshot, true) => Level::StrongSnapshotIsolation,
            (IsolationLevel::Snapshot, false) => Level::SnapshotIsolation,
            _ => Level::ReadCommitted,
        })
    }

    /// `number` counts from 1.
    pub fn round(&self, number: u32, schema: String) -> Round<'a> {
        let Arguments { seed, clients, rate, duration, isolation, .. } = *self.arguments;
        let dice = &mut Dice::of([seed, DICE, number.into(), 0]);
        let (kind, file) = match &self.turns[(number - 1) as usize % self.turns.len()] {
            Turn::Workload(kind) => (Some(*kind), None),
            Turn::File(file) => (None, Some(file)),
        };
        let drawn = [IsolationLevel::Snapshot, IsolationLevel::Serializable][below(dice, 2) as usize];
        let isolation = isolation.or(file.and_then(|file| file.isolation())).unwrap_or(drawn);
        // The last episode of faults makes a round longer.
        let ops = (rate as usize * 2 * LONGEST_ROUND.as_secs() as usize).min(MAX_OPS);
        let overrides = Overrides {
            scenario: kind,
            file: file.cloned(),
            clients: clients.or(file.and_then(|file| file.clients())).or(Some(DEFAULT_CLIENTS)),
            ops: file.and_then(|file| file.ops()).or(Some(ops)),
            faults: Some(FaultsMode::None),
            ..Overrides::default()
        };
        Round {
            database: self.database,
            number,
            scenario: Scenario::draw(dice.draw(), &overrides),
            session: Session { schema, isolation, timeout: LONG_TIMEOUT },
            timeout: file.and_then(|file| file.timeout_ms()).map(|ms| Duration::from_millis(ms.into())),
            promised: self.promised(isolation),
            rate,
            length: (duration / self.len()).clamp(SHORTEST_ROUND, LONGEST_ROUND),
            recorder: Recorder::new(),
        }
    }
}
