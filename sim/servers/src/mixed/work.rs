//! The operations of a run as plain data: when they run, and how they shrink.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sim_core::machine::{Invalid, scaled};

use super::draw;
use super::ingredients::{Kind, Place, Step};
use sim_hardware::draw::{Dice, below};
use sim_harness::Source;

const MAX_SPACING: u8 = 32;

/// The counts that a scenario has beside its [`Work`].
#[derive(Clone, Copy)]
pub struct Shape {
    pub clients: u8,

    /// How many lists of each table the clients contend for.
    pub lists: u8,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Work {
    /// Those beside [`Kind::Transactions`].
    ingredients: BTreeSet<Kind>,
    /// The distance between the keys of two contended lists. Only statements on the whole table use the rows between them.
    pub(super) spacing: u8,
    /// Whether the clients with even numbers have `implicit_locks = off`.
    pub(super) has_lockless_clients: bool,
    pub operations: Vec<Operation>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    /// Counts through the clients.
    pub(super) client: u8,
    /// The time since the operation before it was due, relative to the other pauses of the run.
    pub(super) pause_percent: u8,
    /// Without a level, there is no BEGIN.
    pub(super) level: Option<Level>,
    #[serde(default)]
    pub(super) beginning: Beginning,
    pub(super) steps: Vec<Step>,
    pub(super) ending: Ending,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    Commit,
    Rollback,
    /// The client leaves without a word, and connects again for its next operation.
    Disconnect,
}

/// How a transaction gets its level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Beginning {
    #[default]
    Plain,
    SetTransaction,
    Setting,
}

impl Beginning {
    pub const OTHERS: [Self; 2] = [Self::SetTransaction, Self::Setting];

    pub fn sql(self, level: Level) -> String {
        let (level, other) =
            (level.sql(), if level == Level::ReadCommitted { "SERIALIZABLE" } else { "READ COMMITTED" });
        match self {
            Self::Plain => format!("BEGIN ISOLATION LEVEL {level}"),
            Self::SetTransaction => format!("BEGIN ISOLATION LEVEL {other}; SET TRANSACTION ISOLATION LEVEL {level}"),
            Self::Setting => format!("START TRANSACTION; SET transaction_isolation = '{level}'"),
        }
    }
}

/// The random choices of one operation.
pub struct Choices(pub Dice);

impl Choices {
    pub fn below(&mut self, bound: u8) -> u8 {
        below(&mut self.0, bound.into()) as u8
    }

    pub fn percent(&mut self, percent: u8) -> bool {
        self.below(100) < percent
    }

    pub fn choose<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[below(&mut self.0, choices.len() as u64) as usize]
    }
}

impl Level {
    pub const ALL: [Self; 3] = [Self::ReadCommitted, Self::RepeatableRead, Self::Serializable];

    pub fn sql(self) -> &'static str {
        match self {
            Self::ReadCommitted => "READ COMMITTED",
            Self::RepeatableRead => "REPEATABLE READ",
            Self::Serializable => "SERIALIZABLE",
        }
    }
}

impl Work {
    pub fn draw(source: &Source, operations: u32) -> Self {
        let random = &mut source.stream("ingredients", 0);
        let mut others: Vec<Kind> = Kind::ALL.iter().copied().filter(|kind| *kind != Kind::Transactions).collect();
        let count = 3 + below(random, 4);
        let ingredients = (0..count).map(|_| others.remove(below(random, others.len() as u64) as usize)).collect();
        Self {
            spacing: 1 + scaled(random, u64::from(MAX_SPACING) - 1) as u8,
            has_lockless_clients: below(random, 4) == 0,
            ..Self::of(ingredients, source, operations)
        }
    }

    /// The work of a trace that has only a count of operations: lists, temporary tables and notifications.
    pub fn implied(seed: u64, operations: u32) -> Self {
        Self::of([Kind::Settings, Kind::Notifications].into(), &Source::of_seed(seed), operations)
    }

    fn of(ingredients: BTreeSet<Kind>, source: &Source, operations: u32) -> Self {
        let operations = draw::operations(&ingredients, operations, &mut source.stream("operations", 0));
        Self { ingredients, spacing: 1, has_lockless_clients: false, operations }
    }

    /// When each operation is due, if all of them take `duration`.
    pub(super) fn timetable(&self, duration: Duration) -> Vec<Duration> {
        let pauses = || self.operations.iter().map(|operation| u32::from(operation.pause_percent));
        let unit = duration / pauses().sum::<u32>().max(1);
        let add = |due: &mut Duration, pause| {
            *due += unit * pause;
            Some(*due)
        };
        pauses().scan(Duration::ZERO, add).collect()
    }

    pub fn kinds(&self) -> impl Iterator<Item = Kind> {
        Kind::ALL.iter().copied().filter(|kind| self.has(*kind))
    }

    pub(super) fn has(&self, kind: Kind) -> bool {
        kind == Kind::Transactions || self.ingredients.contains(&kind)
    }

    /// A scenario that asks for more operations than it stores repeats them.
    pub fn resized(&self, count: u32) -> Self {
        self.with_operations(self.operations.iter().cycle().take(count as usize).cloned().collect())
    }

    pub fn with_operations(&self, operations: Vec<Operation>) -> Self {
        Self { operations, ingredients: self.ingredients.clone(), ..*self }
    }

    pub fn validate(&self) -> Result<(), Invalid> {
        Invalid::unless_within("work.spacing", self.spacing.into(), 1, MAX_SPACING.into())?;
        for (number, step) in self.steps() {
            let reason = match (step.place(), self.operations[number].level) {
                _ if !self.has(step.kind()) => "needs its ingredient: add it to work.ingredients",
                (Place::Inside, None) => "needs a transaction: give the operation a level",
                (Place::Outside, Some(_)) => "cannot run in a transaction: set the level to null",
                _ => continue,
            };
            let reason = format!("a step of `{}` {reason}", step.kind().name());
            return Err(Invalid { field: format!("work.operations[{number}]"), reason });
        }
        Ok(())
    }

    /// Each step, with the index of its operation.
    pub fn steps(&self) -> Vec<(usize, Step)> {
        let numbered = self.operations.iter().enumerate();
        numbered
            .flat_map(|(number, operation)| operation.steps.iter().map(move |step| (number, step.clone())))
            .collect()
    }

    /// The same operations with only these of their [steps](Self::steps).
    pub fn with_steps(&self, steps: Vec<(usize, Step)>) -> Self {
        let mut work = self.clone();
        work.operations.iter_mut().for_each(|operation| operation.steps.clear());
        for (number, step) in steps {
            work.operations[number].steps.push(step);
        }
        work
    }

    /// How far the options are from the simplest ones.
    pub fn options(&self) -> u64 {
        self.ingredients.len() as u64 + u64::from(self.spacing.ilog2()) + u64::from(self.has_lockless_clients)
    }

    /// Each has one simpler option.
    pub fn simpler(&self) -> Vec<Self> {
        let without = |kind: &Kind| {
            let mut work = self.with_steps(self.steps().into_iter().filter(|(_, step)| step.kind() != *kind).collect());
            work.ingredients.remove(kind);
            work
        };
        let mut simpler: Vec<Self> = self.ingredients.iter().map(without).collect();
        simpler.push(Self { spacing: (self.spacing / 2).max(1), ..self.clone() });
        simpler.push(Self { has_lockless_clients: false, ..self.clone() });
        simpler.retain(|work| work.options() < self.options());
        simpler
    }
}

impl Operation {
    /// A step by itself, in a transaction only if it needs one.
    pub(super) fn of(step: Step) -> Self {
        let level = (step.place() == Place::Inside).then_some(Level::ReadCommitted);
        Self {
            client: 0,
            pause_percent: 0,
            level,
            beginning: Beginning::Plain,
            steps: vec![step],
            ending: Ending::Commit,
        }
    }
}
