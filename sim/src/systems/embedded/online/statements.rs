//! Draws and runs the statements of one operation on `parent` and `child`.

use engine::database::Session;
use engine::sql::{Failure, SqlState};
use sim_core::machine::Machine;

use super::objects::{CONSTRAINTS, INDEXES, Object};
use super::{COLUMNS, Difference, KEYS, Row, define_twice, rows};
use crate::hardware::draw::{Dice, below};
use crate::systems::embedded::operation::journal;
use crate::systems::embedded::run::Store;
use crate::systems::store::swarm::choose;

/// Each transaction has so many stamps.
const STAMPS: u64 = 1_000;

const SERIALIZABLE: &str = "SERIALIZABLE";

/// These keep all rows.
const REWRITES: [&str; 9] = [
    "ALTER TABLE child ALTER v TYPE bigint",
    "ALTER TABLE child ALTER v TYPE smallint, ALTER k TYPE int",
    "ALTER TABLE parent ALTER k TYPE int",
    "ALTER TABLE child DROP CONSTRAINT child_pkey, ADD PRIMARY KEY (k)",
    "ALTER TABLE child ADD COLUMN IF NOT EXISTS extra int DEFAULT 7",
    "ALTER TABLE child ADD COLUMN IF NOT EXISTS extra int GENERATED ALWAYS AS (u + 1) STORED",
    "ALTER TABLE child DROP COLUMN IF EXISTS extra",
    "ALTER TABLE child RENAME TO renamed; ALTER TABLE renamed RENAME TO child",
    "REINDEX TABLE child",
];

/// Which rows violate which constraints depends on the order of the threads, so any write or schema change may report that.
pub fn is_violation(failure: &Failure) -> bool {
    let states = [SqlState::UNIQUE_VIOLATION, SqlState::FOREIGN_KEY_VIOLATION, SqlState::CHECK_VIOLATION];
    states.into_iter().any(|state| failure.is(state))
}

pub struct Statements<'a> {
    machine: &'a Machine,
    session: &'a mut Session<Store>,
    id: u64,
    dice: Dice,
    last_stamp: u64,
    difference: Difference,
}

impl<'a> Statements<'a> {
    pub fn new(machine: &'a Machine, session: &'a mut Session<Store>, id: u64, seed: u32) -> Self {
        let dice = Dice::of([seed.into(), 0, 0, 0]);
        Self { machine, session, id, dice, last_stamp: id * STAMPS, difference: Difference::default() }
    }

    fn below(&mut self, bound: u64) -> u64 {
        below(&mut self.dice, bound)
    }

    fn run(&mut self, sql: &str) -> Result<Vec<Row>, Failure> {
        self.machine.record(format!("T{}: {sql}", self.id));
        rows(self.session, sql)
    }

    fn object(&mut self) -> &'static Object {
        let objects: &[Object] = if self.below(3) == 0 { &CONSTRAINTS } else { &INDEXES };
        &objects[self.below(objects.len() as u64) as usize]
    }

    /// Adds an index or a constraint outside of a transaction, and audits it before writers can repair what it has missed.
    pub fn build(&mut self, audit: impl FnOnce(&mut Session<Store>) -> Result<(), Failure>) -> Result<(), Failure> {
        let object = self.object();
        let is_online = self.below(5) > 0;
        let result = match self.run(&object.add(is_online)) {
            Ok(_) => audit(self.session),
            // Another thread has dropped the constraint before its validation.
            Err(failure) if is_online && failure.is(SqlState::UNDEFINED_OBJECT) => return Ok(()),
            Err(failure) if is_violation(&failure) => Err(failure),
            Err(failure) => return Err(failure),
        };
        if result.as_ref().err().is_none_or(is_violation) && self.below(6) > 0 {
            self.run(&object.remove())?;
        }
        result
    }

    /// A single statement, which takes no locks while nobody else has any.
    pub fn touch(&mut self) -> Result<(), Failure> {
        let filter = self.filter();
        self.run(&format!("UPDATE child SET v = (v + 1) % 4 WHERE {filter}")).map(drop)
    }

    /// Runs a transaction, and leaves it open.
    pub fn edit(mut self, alters: bool) -> Result<Difference, Failure> {
        let level = choose(&mut self.dice, &["READ COMMITTED", "READ COMMITTED", "REPEATABLE READ", SERIALIZABLE]);
        self.run(&format!("BEGIN ISOLATION LEVEL {level}"))?;
        for _ in 0..choose(&mut self.dice, &[1, 1, 1, 2, 4]) {
            if self.below(5) > 0 {
                self.statement(alters, level)?;
                continue;
            }
            let (added, removed) = (self.difference.added.len(), self.difference.removed.len());
            self.run("SAVEPOINT s")?;
            self.statement(alters, level)
                .or_else(|failure| if is_violation(&failure) { Ok(()) } else { Err(failure) })?;
            self.run("ROLLBACK TO s")?;
            self.difference.added.truncate(added);
            self.difference.removed.truncate(removed);
        }
        self.run(&journal(self.id))?;
        Ok(self.difference)
    }

    fn statement(&mut self, alters: bool, level: &str) -> Result<(), Failure> {
        if !alters {
            return self.write();
        }
        let sql = match self.below(10) {
            // Only at this level is it known which rows TRUNCATE removes.
            0..5 if level == SERIALIZABLE => {
                self.remove(&format!("SELECT {COLUMNS} FROM child; TRUNCATE child"))?;
                return self.write();
            }
            0..2 => return self.write(),
            2 => self.object().add(false),
            3..5 => self.object().remove(),
            5 => {
                let [wrong, right] = ["x + 100", "2 * x"].map(define_twice);
                format!("{wrong}; {}; UPDATE child SET v = v; {right}; REINDEX TABLE child", self.object().add(false))
            }
            _ => choose(&mut self.dice, &REWRITES).to_owned(),
        };
        self.run(&sql).map(drop)
    }

    fn filter(&mut self) -> String {
        let comparison = choose(&mut self.dice, &["k =", "k =", "k =", "k =", "k >=", "u =", "v ="]);
        format!("{comparison} {}", self.below(KEYS))
    }

    /// Most writes restore `u = k` and all keys, so that a new constraint has a chance.
    fn write(&mut self) -> Result<(), Failure> {
        self.last_stamp += KEYS;
        let stamp = self.last_stamp;
        let table = if self.below(4) == 0 { "parent" } else { "child" };
        let filter = self.filter();
        let key = self.below(KEYS);
        let renew = format!("v = (t.v + 1) % 4, replaced = t.stamp, stamp = {stamp} + t.k");
        let update = |set: &str, filter: &str| format!("UPDATE {table} AS t SET {set}, {renew} WHERE {filter}");
        let insert = |first: u64, last: u64, action: &str| {
            format!(
                "INSERT INTO {table} AS t (k, u, v, stamp) SELECT i, i, i % 4, {stamp} + i \
                FROM generate_series({first}, {last}) AS g(i) ON CONFLICT (k) DO {action}"
            )
        };
        let sql = match self.below(20) {
            0..3 => return self.remove(&format!("DELETE FROM {table} WHERE {filter} RETURNING {COLUMNS}")),
            3..8 => insert(0, KEYS - 1, "NOTHING"),
            8..10 => insert(key, key, &format!("UPDATE SET u = excluded.u, {renew}")),
            10..12 => update("u = k", "u IS DISTINCT FROM k"),
            12..14 => update(choose(&mut self.dice, &["u = NULL", "u = -1", "u = k + 1", "u = 2"]), &filter),
            14 => update(&format!("k = {key}, u = {key}"), &filter),
            15 => update(&format!("k = {0} - k, u = {0} - k", KEYS - 1), "true"),
            _ => update(choose(&mut self.dice, &["u = u", "u = k + 10", "u = k + 20"]), &filter),
        };
        let written = self.run(&format!("{sql} RETURNING {COLUMNS}"))?;
        self.difference.removed.extend(written.iter().filter_map(|row| row.replaced));
        self.difference.added.extend(written);
        Ok(())
    }

    fn remove(&mut self, sql: &str) -> Result<(), Failure> {
        let removed = self.run(sql)?;
        self.difference.removed.extend(removed.iter().map(|row| row.stamp));
        Ok(())
    }
}
