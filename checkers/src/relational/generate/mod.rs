//! Draws transactions that fit the schema and the rows that the transactions before them leave.
//!
//! The generator runs the model. It draws statements until it has one that is defined, and keeps one that must fail only
//! sometimes, so that the tables fill up. Each generator uses only a few types, and each type has few values. So columns of
//! different tables fit together, and values meet often. This is swarm testing (Groce et al., 2012).

mod definitions;
mod expressions;
mod writes;

use std::sync::Arc;

use super::database::{Database, Table};
use super::statement::{Command, Name, Privilege, Timing, Write};
use super::value::{Type, Zone};
use super::{Ending, Statement, Transaction};
use crate::generate::random::Random;

/// How many statements are drawn at most for one place in a transaction.
const TRIES: usize = 20;

/// Draws the transactions of one client.
#[derive(Debug)]
pub struct Generator {
    database: Database,
    /// The types of all columns. They are drawn with the first transaction.
    types: Vec<Type>,
    last_name: Name,
    last_constraint: Name,
}

/// Draws one statement.
struct Draw<'a> {
    random: &'a mut Random,
    generator: &'a mut Generator,
    /// As the statement will find it.
    database: &'a Database,
}

impl Generator {
    /// The names of constraints differ between clients.
    pub fn new(client: u32) -> Self {
        Self {
            database: Database::default(),
            types: Vec::new(),
            last_name: 0,
            last_constraint: client.wrapping_mul(1_000),
        }
    }

    /// Lets the next transaction fit this database, for clients that share their tables.
    pub fn continue_from(&mut self, database: Database) {
        self.database = database;
    }

    /// Draws the statements of the next transaction, and whether it ends with COMMIT.
    pub fn transaction(&mut self, seed: u64) -> (Vec<Statement>, bool) {
        use Type::{Bool, Char, Citext, Instant, Int, Interval, Mood, Numeric, SmallInt, Tenths, Text, Varchar};
        let random = &mut Random::new(seed);
        let (mut transaction, mut statements) = (self.database.begin(), Vec::new());
        if self.types.is_empty() {
            let mut draw = Draw { random, generator: self, database: &transaction.database };
            let others =
                [SmallInt, Numeric, Numeric, Tenths, Text, Varchar, Char, Citext, Instant, Interval, Bool, Mood];
            self.types = vec![Int, draw.pick(&others), draw.pick(&others), draw.pick(&others)];
        }
        for _ in 0..=random.below(if self.database.tables.len() < 2 { 8 } else { 5 }) {
            for _ in 0..TRIES {
                let command = Draw { random, generator: self, database: &transaction.database }.command();
                let Some(command) = command else { continue };
                let Some(mut after) = transaction.after(&command) else { continue };
                // Most writes should find rows.
                let is_write = matches!(command, Command::Write { .. });
                if is_write && !after.has_failed && after.database == transaction.database && random.below(5) > 0 {
                    continue;
                }
                // An INSERT has many ways to fail, and would crowd out the other errors.
                let is_insert = matches!(command, Command::Write { write: Write::Insert { .. }, .. });
                let mut commands = vec![command];
                if after.has_failed && !transaction.has_failed {
                    match random.below(if is_insert { 100 } else { 25 }) {
                        0 => {}
                        1..20 => {
                            commands.insert(0, Command::Savepoint(0));
                            commands.push(Command::RollbackTo(0));
                            after = transaction.after(&commands[0]).expect("savepoints are defined");
                        }
                        _ => continue,
                    }
                }
                statements.extend(commands.into_iter().map(Statement));
                transaction = after;
                break;
            }
        }
        if statements.is_empty() {
            statements.push(Statement(Command::TakeLog));
        }
        let commits = random.below(20) > 0;
        if commits && let Ending::Commits(database) = transaction.commit() {
            self.database = database;
        }
        (statements, commits)
    }
}

impl Transaction {
    /// The transaction after a statement, which succeeds if it can. `None` if it is undefined.
    fn after(&self, command: &Command) -> Option<Self> {
        let expected = self.expect(&Statement(command.clone()))?;
        Some(expected.successes.into_iter().next().map_or(expected.failed, |(_, after)| after))
    }
}

impl Draw<'_> {
    fn below(&mut self, bound: usize) -> usize {
        self.random.below(bound as u64) as usize
    }

    fn percent(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }

    /// Draws something with a chance of `percent`.
    fn maybe<T>(&mut self, percent: usize, draw: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        if self.percent(percent) { draw(self) } else { None }
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// `None` if there is nothing to choose from.
    fn any<T>(&mut self, all: impl IntoIterator<Item = T>) -> Option<T> {
        let mut all: Vec<T> = all.into_iter().collect();
        (!all.is_empty()).then(|| all.swap_remove(self.below(all.len())))
    }

    fn new_name(&mut self) -> Name {
        self.generator.last_name += 1;
        self.generator.last_name
    }

    fn new_constraint_name(&mut self) -> Name {
        self.generator.last_constraint = self.generator.last_constraint.wrapping_add(1);
        self.generator.last_constraint
    }

    fn table(&mut self) -> Option<(Name, Arc<Table>)> {
        self.any(&self.database.tables).map(|(name, table)| (*name, Arc::clone(table)))
    }

    fn command(&mut self) -> Option<Command> {
        let database = self.database;
        if database.tables.len() < 2 && self.percent(70) {
            return if database.domains.is_empty() && self.percent(40) {
                Some(self.create_domain())
            } else {
                self.create_table()
            };
        }
        let (name, table) = self.table()?;
        if table.rows.len() < 3 && self.percent(55) {
            return self.insert(name, &table);
        }
        // A view without data is rare, so it is asked for while it lasts.
        let empty = database.views.iter().find(|(_, stored)| stored.view.is_materialized && stored.rows.is_none());
        if let Some((view, _)) = empty.filter(|_| self.percent(10)) {
            return Some(Command::SelectView(*view));
        }
        // Now and then, a query names a table that does not exist. The model would stop there, before it has seen whether
        // another kind of statement is valid SQL.
        if self.percent(1) {
            return Some(Command::Select { table: 0, filter: None });
        }
        Some(match self.below(100) {
            0..42 => self.write(name, &table)?,
            42..50 => Command::Select { table: name, filter: self.maybe(80, |draw| draw.condition(&table, None)) },
            50 => Command::CountDistinct { table: name, column: self.any(&table.columns)?.name },
            51..53 => Command::SelectView(*self.any(database.views.keys())?),
            53..56 => self.any(database.log.iter().map(|_| Command::TakeLog))?,
            56..59 => {
                let savepoint = self.below(2) as Name;
                self.pick::<fn(Name) -> Command>(&[
                    Command::Savepoint,
                    Command::Savepoint,
                    Command::RollbackTo,
                    Command::Release,
                ])(savepoint)
            }
            59..62 if self.generator.types.contains(&Type::Instant) => {
                Command::SetZone(self.pick(&[Zone::Seoul, Zone::Phoenix]))
            }
            59..64 => {
                let is_wrong = self.percent(5);
                let constraint = self.any(
                    table.constraints.iter().filter(|own| is_wrong || own.rule.timing() != Timing::NotDeferrable),
                )?;
                Command::SetConstraints { name: constraint.name.filter(|_| self.percent(50)), defers: self.percent(65) }
            }
            64 if !table.granted.is_empty() => Command::SetGuest(!database.local.is_guest),
            64..67 => {
                let privilege = self.pick(&[Privilege::Insert, Privilege::Update, Privilege::Delete]);
                let privilege = if table.granted.is_empty() { Privilege::Select } else { privilege };
                Command::Grant { table: name, privilege, grants: !table.granted.contains(&privilege) }
            }
            67..90 => Command::AlterTable { table: name, change: self.alteration(name, &table)? },
            _ => self.definition(name, &table)?,
        })
    }
}
