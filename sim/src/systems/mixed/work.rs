//! The operations of a run as plain data: how a seed draws them, and how they shrink.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sim_core::machine::{Invalid, scaled};

use super::ingredients::{Generators, Kind, Place, Step};
use crate::hardware::draw::{Dice, Draw, below};
use crate::systems::source::Source;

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
    /// The pause before it, in percent of the mean pause.
    pub(super) pause_percent: u8,
    /// Without a level, there is no BEGIN.
    pub(super) level: Option<Level>,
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
        let count = 2 + below(random, 4);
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
        let random = &mut source.stream("operations", 0);
        let kinds: Vec<Kind> = ingredients.iter().flat_map(|kind| vec![*kind; kind.weight()]).collect();
        let mut generators = Generators::default();
        let draw = |_| Operation::draw(&kinds, &mut generators, &mut Choices(Dice::of([random.draw(), 0, 0, 0])));
        Self { ingredients, spacing: 1, has_lockless_clients: false, operations: (0..operations).map(draw).collect() }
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
        Self { client: 0, pause_percent: 0, level, steps: vec![step], ending: Ending::Commit }
    }

    fn draw(kinds: &[Kind], generators: &mut Generators, choices: &mut Choices) -> Self {
        let client = choices.below(60);
        let pause_percent = choices.below(200);
        let ending = match choices.below(12) {
            0 => Ending::Rollback,
            1 => Ending::Disconnect,
            _ => Ending::Commit,
        };
        let first = if choices.percent(35) { Kind::Transactions } else { choices.choose(kinds) };
        let mut steps = vec![first.draw(generators, choices)];
        let place = steps[0].place();
        if place == Place::Outside || place == Place::Anywhere && choices.percent(40) {
            return Self { client, pause_percent, level: None, steps, ending };
        }
        for _ in 0..choices.choose(&[0, 1, 1, 2, 3, 4, 7]) {
            let kind = if choices.percent(55) { Kind::Transactions } else { choices.choose(kinds) };
            steps.extend(kind.draw_inside(generators, choices));
        }
        // Drawn as single steps, a savepoint and its end would seldom have anything between them.
        while choices.percent(25) {
            let start = usize::from(choices.below(steps.len() as u8));
            let end = start + 1 + usize::from(choices.below((steps.len() - start) as u8));
            let [savepoint, its_end] = Step::savepoint(choices);
            steps.insert(end, its_end);
            steps.insert(start, savepoint);
        }
        Self { client, pause_percent, level: Some(choices.choose(&Level::ALL)), steps, ending }
    }
}
