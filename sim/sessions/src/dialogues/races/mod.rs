//! Two or three sessions interleave short transactions on a few keys, statement by statement.
//!
//! The order of all statements is known, so the model knows each snapshot and each answer. It does not predict conflicts.
//! It allows one whenever somebody has committed since the transaction began, and judges each commit that succeeds.
//!
//! All sessions share one thread, so a wait for a lock would never end. With `implicit_locks = 'read committed'`, both
//! sessions get the lock, and the first commit wins. A session with `on` would wait, so it meets only sessions without locks.
//! [`waits`] has the races with real waits.

mod schema;
mod state;
mod statement;
mod transaction;
pub mod waits;

use self::schema::{CHILD, K, Object, PARENT, Schema, U};
use self::state::State;
use self::statement::{KEYS, Range, Statement};
use self::transaction::{Level, Transaction};
use super::rows::{Outcome, Row, outcome, sorted};
use crate::client::{Client, batch};
use crate::said::Wrong;
use crate::scene::Scene;
use crate::transcript::Expected;

const TURNS_PER_STEP: usize = 30;

const SERIALIZATION_FAILURE: &str = "40001";
const INTEGRITY_VIOLATION_CLASS: &str = "23";

/// The setting `implicit_locks` of each session.
const LOCKING: [[&str; 3]; 4] =
    [["off"; 3], ["read committed"; 3], ["read committed", "off", "read committed"], ["on", "off", "off"]];

const LEVELS: [Level; 4] = [Level::ReadCommitted, Level::Snapshot, Level::Serializable, Level::Serializable];
const BEGINNINGS: [&str; 4] =
    ["BEGIN", "BEGIN", "BEGIN; SET TRANSACTION", "BEGIN READ ONLY; SET TRANSACTION READ WRITE,"];
const MAINTENANCE: [&str; 5] = ["VACUUM", "VACUUM FULL", "ANALYZE @0", "ANALYZE @1", "REINDEX TABLE @1"];

struct Race<'s> {
    scene: &'s mut Scene,
    schema: Schema,
    latest: State,
    commits: usize,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    super::in_memory::move_keeping_checks(scene);
    let mut bystander = scene.connect(&[("implicit_locks", "off"), ("enable_seqscan", "off")])?;
    let mut sessions: Vec<(Client, Option<Transaction>)> = Vec::new();
    for locking in scene.choose(&LOCKING).into_iter().take(2 + scene.below(2)) {
        let scans = scene.choose(&["on", "off"]);
        sessions.push((scene.connect(&[("implicit_locks", locking), ("enable_seqscan", scans)])?, None));
    }
    let schema = Schema::draw(scene);
    let objects = [Object::ForeignKey, Object::draw(scene), Object::draw(scene)].into();
    let mut race = Race { scene, schema, latest: State { objects, ..State::default() }, commits: 0 };
    bystander.set_up(&race.named(&schema.create_sql()))?;
    for &object in &race.latest.objects {
        bystander.set_up(&race.named(&schema.add_sql(object)))?;
    }
    for _ in 0..usize::from(steps) * TURNS_PER_STEP {
        if race.scene.skips_turn() {
            continue;
        }
        let before = race.latest.clone();
        let chosen = race.scene.below(sessions.len());
        let (client, open) = &mut sessions[chosen];
        *open = match open.take() {
            Some(transaction) => race.proceed(client, transaction)?,
            None => race.start(client)?,
        };
        race.audit(&mut bystander, &before)?;
        if race.scene.one_in(80) {
            let sql = race.scene.choose(&MAINTENANCE);
            bystander.set_up(&race.named(sql))?;
            race.commits += 1;
        }
    }
    sessions.into_iter().try_for_each(|(client, _)| client.hang_up())?;
    bystander.hang_up()
}

fn is_violation(answer: &Outcome) -> bool {
    answer.as_ref().is_err_and(|state| state.starts_with(INTEGRITY_VIOLATION_CLASS))
}

/// Compares an answer with the result of [`State::after`].
fn judge(client: &Client, answer: &Outcome, expected: Option<&(State, Vec<Row>)>) -> Result<(), Wrong> {
    match expected {
        Some((_, rows)) => client.judge(answer.as_ref() == Ok(rows), || vec![Expected::rows(rows.iter().copied())]),
        None => client.judge(is_violation(answer), || vec![Expected::error(INTEGRITY_VIOLATION_CLASS)]),
    }
}

impl Race<'_> {
    fn named(&self, sql: &str) -> String {
        sql.replace('@', &format!("race{}_", self.scene.id))
    }

    fn ask(&mut self, client: &mut Client, sql: &str) -> Outcome {
        let sql = self.named(sql);
        outcome(&client.ask(&batch(self.scene.style(), &[&sql]))).map(sorted)
    }

    fn is_allowed_conflict(&self, answer: &Outcome, transaction: &Transaction) -> bool {
        transaction.began < self.commits && answer.as_ref().is_err_and(|state| state == SERIALIZATION_FAILURE)
    }

    fn publish(&mut self, state: State) {
        self.latest = State { is_truncated: [false; 2], ..state };
        self.commits += 1;
    }

    /// Reads each table that has changed since `before`, by its primary key or by an index on `u` if it has one.
    fn audit(&mut self, client: &mut Client, before: &State) -> Result<(), Wrong> {
        for table in [PARENT, CHILD] {
            if before.tables[table] == self.latest.tables[table] && before.objects == self.latest.objects {
                continue;
            }
            let is_partial = self.latest.objects.contains(&Object::PartialUnique(table)) && self.scene.one_in(2);
            let range = self.scene.choose(&[Range::whole(table, K, false), Range::whole(table, U, is_partial)]);
            self.run_alone(client, Statement::Select { range, descends: false, limit: KEYS })?;
        }
        Ok(())
    }

    /// Runs a statement that is a transaction of its own. Nothing overlaps it, so it must not conflict.
    fn run_alone(&mut self, client: &mut Client, statement: Statement) -> Result<(), Wrong> {
        let answer = self.ask(client, &statement.sql(self.schema));
        let expected = self.latest.after(statement, self.schema).filter(|(next, _)| next.is_valid(self.schema));
        judge(client, &answer, expected.as_ref())?;
        if let Some((next, _)) = expected
            && !matches!(statement, Statement::Select { .. })
        {
            self.publish(next);
        }
        Ok(())
    }

    /// The turn of an idle session. Like the methods below, it returns the transaction that is open afterwards.
    fn start(&mut self, client: &mut Client) -> Result<Option<Transaction>, Wrong> {
        if self.scene.one_in(2) {
            let statement = Statement::draw(self.scene, &self.latest.objects);
            self.run_alone(client, statement)?;
            return Ok(None);
        }
        let level = self.scene.choose(&LEVELS);
        // With implicit locks, only the first query takes the snapshot.
        client.set_up(&format!("{} ISOLATION LEVEL {}; SELECT 1", self.scene.choose(&BEGINNINGS), level.sql()))?;
        let mut transaction = Transaction::begin(level, self.commits, &self.latest);
        if self.scene.one_in(3) {
            client.set_up("SAVEPOINT s")?;
            transaction.save();
        }
        self.run(client, transaction)
    }

    fn proceed(&mut self, client: &mut Client, mut transaction: Transaction) -> Result<Option<Transaction>, Wrong> {
        let has_savepoint = !transaction.savepoints.is_empty();
        match self.scene.below(20) {
            0..6 => self.commit(client, &transaction).map(|()| None),
            6 => {
                transaction.save();
                client.set_up("SAVEPOINT s").map(|()| Some(transaction))
            }
            7 if has_savepoint => {
                transaction.savepoints.pop();
                client.set_up("RELEASE s").map(|()| Some(transaction))
            }
            8..12 if has_savepoint => self.roll_back(client, transaction),
            _ => self.run(client, transaction),
        }
    }

    /// Rolls back to the last savepoint, or the whole transaction.
    fn roll_back(&mut self, client: &mut Client, mut transaction: Transaction) -> Result<Option<Transaction>, Wrong> {
        if transaction.savepoints.is_empty() || self.scene.one_in(10) {
            return client.set_up("ROLLBACK").map(|()| None);
        }
        client.set_up("ROLLBACK TO s")?;
        transaction.roll_back();
        Ok(Some(transaction))
    }

    fn next_statement(&mut self, transaction: &mut Transaction) -> Statement {
        let view = &transaction.view;
        if let Some(statement) = transaction.undone.pop()
            && view.after(statement, self.schema).is_some()
            && !self.scene.one_in(3)
        {
            return statement;
        }
        loop {
            let statement = Statement::draw(self.scene, &view.objects);
            // A race needs statements that are right on their own.
            if view.after(statement, self.schema).is_some() || self.scene.one_in(4) {
                return statement;
            }
        }
    }

    fn run(&mut self, client: &mut Client, mut transaction: Transaction) -> Result<Option<Transaction>, Wrong> {
        let has_advanced = transaction.advance(&self.latest);
        let statement = self.next_statement(&mut transaction);
        let answer = self.ask(client, &statement.sql(self.schema));
        if self.is_allowed_conflict(&answer, &transaction) {
            return self.roll_back(client, transaction);
        }
        client.check(has_advanced, || "a conflict, because an update is lost".into())?;
        let expected = transaction.view.after(statement, self.schema);
        judge(client, &answer, expected.as_ref())?;
        let Some((view, rows)) = expected else { return self.roll_back(client, transaction) };
        transaction.view = view;
        transaction.answers.push((statement, rows));
        Ok(Some(transaction))
    }

    fn commit(&mut self, client: &mut Client, transaction: &Transaction) -> Result<(), Wrong> {
        let answer = self.ask(client, "COMMIT");
        if answer.is_err() {
            let violates = is_violation(&answer) && transaction.may_violate(self.commits, self.schema);
            return client.check(violates || self.is_allowed_conflict(&answer, transaction), || "a commit".into());
        }
        match transaction.committed(&self.latest, self.schema) {
            Ok(state) => {
                self.publish(state);
                Ok(())
            }
            Err(reason) => client.check(false, || format!("an error, because {reason}")),
        }
    }
}
