//! A database in a single process, whose answers the cluster must give too.
//!
//! References are numbered. Each number has other random numbers, another clock and other gaps in its sequences, as two
//! correct clusters have. So what all references agree on depends on none of these.

use std::cell::Cell;

use engine::Database;
use engine::database::{DatabaseOptions, Session};
use engine::sql::types::Value;
use engine::sql::{Error, Failure, Output};
use rand_chacha::ChaCha8Rng;
use rand_core::Rng as _;

use super::FENCES;
use crate::client::BEGINNING_MS;
use crate::recorder::Script;
use crate::shown::Shown as _;
use crate::streams::stream;

/// Clocks are wrong by up to 2 to the power of this many milliseconds, which is over two hours.
const CLOCK_BITS: u64 = 23;

/// A sequence jumps to one of this many values. All of them fit a SMALLSERIAL.
const JUMPS: u64 = 30_000;

/// Ends a SET LOCAL after which no answer of the transaction depends on a plan. A reference switches its optimizer off
/// instead, so that it does not share the optimizer's mistakes with the cluster.
pub(super) const ANY_PLAN: &str = "/* any plan */";

thread_local! {
    /// The time of the reference that runs now. A database takes its clock as a plain function.
    static NOW_MS: Cell<u64> = const { Cell::new(BEGINNING_MS) };
}

pub(super) struct Reference {
    database: Database,
    session: Session,
    number: u64,
    dice: ChaCha8Rng,
}

impl Reference {
    /// `has_clock` says whether the nodes of the cluster have one.
    pub(super) fn new(number: u64, has_clock: bool) -> Self {
        NOW_MS.set(BEGINNING_MS);
        let now: fn() -> u64 = || NOW_MS.get();
        let options = DatabaseOptions { time: has_clock.then_some(now), ..DatabaseOptions::default() };
        let database =
            Database::on(engine::storage::AnyStorage::in_memory(), options).expect("an empty database opens");
        // The number of a session seeds its random numbers.
        (0..number).for_each(|_| drop(database.session()));
        let mut session = database.session();
        // The interpreter judges the bytecode of the cluster.
        session.execute("SET bytecode = off").expect("the engine has this setting");
        Self { session, database, number, dice: stream(0, "reference", number) }
    }

    pub(super) fn run(&mut self, script: &Script) -> Vec<Result<Output, Error>> {
        if self.number % 2 == 1 {
            self.move_sequences();
        }
        let answers = script.statements.iter().map(|sql| {
            self.set_clock(BEGINNING_MS + script.at / 1_000_000);
            self.execute(if sql.ends_with(ANY_PLAN) { "SET LOCAL optimizer = off" } else { sql })
        });
        let answers = answers.collect();
        if self.session.in_transaction() {
            // The client also rolls back a transaction that a script has left open.
            let _ = self.execute("ROLLBACK");
        }
        answers
    }

    /// Reference 0 has the right time. The others are off by up to `2^(number % 24)` milliseconds, anew for each statement.
    fn set_clock(&mut self, right_ms: u64) {
        let most_ms = (1 << (self.number % (CLOCK_BITS + 1))) - 1;
        NOW_MS.set(right_ms - most_ms + self.dice.next_u64() % (2 * most_ms + 1));
    }

    /// Each gateway reserves its own values of a sequence. So a client that changes its gateway sees them jump, also back.
    fn move_sequences(&mut self) {
        let steps = self.dice.next_u64() % JUMPS;
        let targets = format!(
            "SELECT quote_ident(schemaname) || '.' || quote_ident(sequencename), \
             start_value::numeric + increment_by::numeric * {steps} FROM pg_catalog.pg_sequences"
        );
        for row in self.select(&targets) {
            // A sequence that does not reach this value refuses it, and stays where it is.
            let _ = self.database.session().execute(&format!("SELECT setval({}, {})", row[0].shown(), row[1]));
        }
    }

    fn execute(&mut self, sql: &str) -> Result<Output, Error> {
        match self.session.prepare(sql) {
            Ok(prepared) => self.session.run(&prepared, &[]).map_err(told),
            Err(failure) => {
                // A syntax error fails the open transaction, but only `execute` tells the session of one. It cannot get the
                // text itself, because it would run several statements, which a gateway refuses.
                self.session.execute("(").expect_err("that is no statement");
                Err(told(failure))
            }
        }
    }

    pub(super) fn tables(&self) -> Vec<String> {
        let tables = "SELECT table_name FROM information_schema.tables \
                      WHERE table_type = 'BASE TABLE' AND table_schema = 'public'";
        let names = self.select(tables).into_iter().filter_map(|row| match row.into_iter().next() {
            Some(Value::Text(name)) if name != FENCES => Some(name.into()),
            _ => None,
        });
        names.collect()
    }

    /// Returns everything in which later scripts could see a difference between references.
    pub(super) fn contents(&self) -> String {
        let mut contents = String::new();
        for schema in ["information_schema.columns", "information_schema.table_constraints", "pg_catalog.pg_indexes"] {
            contents += &self.select(&format!("SELECT * FROM {schema}")).shown();
        }
        for table in self.tables() {
            contents += &self.rows(&table).shown();
        }
        contents
    }

    pub(super) fn rows(&self, table: &str) -> Vec<Vec<Value>> {
        self.select(&format!("SELECT * FROM \"{}\"", table.replace('"', "\"\"")))
    }

    /// Asks in a new session, like the final read: the scripts may have changed the role or the search path of theirs.
    fn select(&self, sql: &str) -> Vec<Vec<Value>> {
        match self.database.session().execute(sql).map(|mut outputs| outputs.pop()) {
            Ok(Some(Output::Select { rows, .. })) => rows,
            other => unreachable!("{sql}: {other:?}"),
        }
    }
}

/// Returns the SQL error of a failure, since storage in memory never fails.
fn told(failure: Failure) -> Error {
    match failure {
        Failure::Sql(error) => error,
        Failure::Storage(error) => unreachable!("memory does not fail: {error}"),
    }
}
