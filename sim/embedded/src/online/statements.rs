//! Draws and runs the statements of one operation on `parent` and `child`.

use engine::database::Session;
use engine::sql::{Failure, SqlState};
use sim_core::machine::Machine;

use super::objects::{Kind, Object, Write};
use super::{COLUMNS, Difference, KEYS, Row, define_twice, rows};
use crate::operation::journal;
use crate::run::Store;
use crate::schedule::Schedule;
use sim_hardware::draw::{Dice, below};
use sim_harness::swarm::choose;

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
    schedule: &'a Schedule,
    session: &'a mut Session<Store>,
    id: u64,
    dice: Dice,
    last_stamp: u64,
    difference: Difference,
}

impl<'a> Statements<'a> {
    pub fn new(
        machine: &'a Machine,
        schedule: &'a Schedule,
        session: &'a mut Session<Store>,
        id: u64,
        seed: u32,
    ) -> Self {
        let dice = Dice::of([seed.into(), 0, 0, 0]);
        Self { machine, schedule, session, id, dice, last_stamp: id * STAMPS, difference: Difference::default() }
    }

    fn below(&mut self, bound: u64) -> u64 {
        below(&mut self.dice, bound)
    }

    fn run(&mut self, sql: &str) -> Result<Vec<Row>, Failure> {
        self.machine.record(format!("T{}: {sql}", self.id));
        rows(self.session, sql)
    }

    fn object(&mut self, focus: u8) -> &'static Object {
        Object::of(if self.below(4) == 0 { self.below(256) as u8 } else { focus })
    }

    fn begin(&mut self) -> Result<&'static str, Failure> {
        let level = choose(&mut self.dice, &["READ COMMITTED", "READ COMMITTED", "REPEATABLE READ", SERIALIZABLE]);
        self.run(&format!("BEGIN ISOLATION LEVEL {level}")).map(|_| level)
    }

    /// Adds an index or a constraint, and audits it before writers can repair what it has missed. Mostly drops it again.
    pub fn build(
        &mut self,
        focus: u8,
        audit: impl FnOnce(&mut Session<Store>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let object = self.object(focus);
        let is_index = matches!(object.kind, Kind::Index { .. });
        let is_online = self.below(10) < if is_index { 7 } else { 4 };
        let result = if is_online { self.add_online(object) } else { self.add_in_transaction(object, is_index) };
        match &result {
            Ok(()) => audit(self.session)?,
            // Another thread has dropped the constraint before its validation.
            Err(failure) if is_online && !is_index && failure.is(SqlState::UNDEFINED_OBJECT) => return Ok(()),
            // The object is there, but not valid.
            Err(failure) if is_online && is_violation(failure) => {}
            Err(_) => return result,
        }
        if self.below(8) > 0 {
            self.run(&object.remove())?;
        }
        result
    }

    fn add_online(&mut self, object: &Object) -> Result<(), Failure> {
        self.schedule.online_builds.update(|builds| builds + 1);
        let result = self.run(&object.add(true));
        self.schedule.online_builds.update(|builds| builds - 1);
        result.map(drop)
    }

    /// Locks rows and their index entries while an online build runs, so that its steps meet busy rows. Each transaction rolls
    /// back, because its commit would add the entries that the build has missed.
    pub fn obstruct_builds(&mut self) -> Result<(), Failure> {
        while self.schedule.online_builds.get() > 0 && self.below(4) > 0 {
            let filter = self.filter();
            self.begin()?;
            self.run(&format!("UPDATE child SET u = u + 100, v = v + 4, stamp = -stamp WHERE {filter}"))?;
            self.schedule.delay();
            self.run("ROLLBACK")?;
        }
        Ok(())
    }

    fn add_in_transaction(&mut self, object: &Object, is_index: bool) -> Result<(), Failure> {
        self.begin()?;
        if is_index && self.below(2) == 0 {
            // The wrong keys lie outside of the range that an audit reads.
            let [wrong, right] = ["-100 - x", "2 * x"].map(define_twice);
            self.run(&format!("{wrong}; {}; {right}; REINDEX TABLE child", object.add(false)))?;
        } else {
            self.run(&object.add(false))?;
            self.schedule.delay();
        }
        self.schedule.begin_commit();
        self.run("COMMIT").map(drop)
    }

    /// A single statement, which takes no locks while nobody else has any.
    pub fn touch(&mut self) -> Result<(), Failure> {
        let filter = self.filter();
        self.run(&format!("UPDATE child SET v = (v + 1) % 4 WHERE {filter}")).map(drop)
    }

    /// Runs a transaction, and leaves it open.
    pub fn edit(mut self, focus: u8, alters: bool) -> Result<Difference, Failure> {
        let level = self.begin()?;
        for _ in 0..choose(&mut self.dice, &[1, 1, 1, 2, 4]) {
            if self.below(5) > 0 {
                self.statement(focus, alters, level)?;
                continue;
            }
            let (added, removed) = (self.difference.added.len(), self.difference.removed.len());
            self.run("SAVEPOINT s")?;
            self.statement(focus, alters, level)
                .or_else(|failure| if is_violation(&failure) { Ok(()) } else { Err(failure) })?;
            self.run("ROLLBACK TO s")?;
            self.difference.added.truncate(added);
            self.difference.removed.truncate(removed);
        }
        if self.below(2) == 0 {
            self.schedule.delay();
        }
        self.run(&journal(self.id))?;
        Ok(self.difference)
    }

    fn statement(&mut self, focus: u8, alters: bool, level: &str) -> Result<(), Failure> {
        if !alters {
            return self.write(focus);
        }
        let sql = match self.below(10) {
            // Only at this level is it known which rows TRUNCATE removes.
            0..5 if level == SERIALIZABLE => {
                self.remove(&format!("SELECT {COLUMNS} FROM child; TRUNCATE child"))?;
                return self.write(focus);
            }
            0..2 => return self.write(focus),
            2 => self.object(focus).add(false),
            3..5 => self.object(focus).remove(),
            _ => choose(&mut self.dice, &REWRITES).to_owned(),
        };
        self.run(&sql).map(drop)
    }

    fn filter(&mut self) -> String {
        let comparison = choose(&mut self.dice, &["k =", "k =", "k =", "k =", "k >=", "u =", "v ="]);
        format!("{comparison} {}", self.below(KEYS))
    }

    fn draw_write(&mut self, focus: u8) -> Write {
        let table = if self.below(4) == 0 { "parent" } else { "child" };
        let [violation, repair] = Object::of(focus).writes;
        match self.below(24) {
            0..5 => violation,
            5..12 => repair,
            12 => Write::Delete(table),
            13..17 => Write::Fill(table),
            17 | 18 => Write::Upsert(table),
            19 => Write::MoveKey(table),
            20 => Write::MirrorKeys(table),
            _ => Write::Assign(choose(&mut self.dice, &["u", "NULL", "k + 10", "k + 20"])),
        }
    }

    fn write(&mut self, focus: u8) -> Result<(), Failure> {
        self.last_stamp += KEYS;
        let stamp = self.last_stamp;
        let filter = self.filter();
        let key = self.below(KEYS);
        let renew = format!("v = (t.v + 1) % 4, replaced = t.stamp, stamp = {stamp} + t.k");
        let update =
            |table: &str, set: &str, filter: &str| format!("UPDATE {table} AS t SET {set}, {renew} WHERE {filter}");
        let insert = |table: &str, first: u64, last: u64, action: &str| {
            format!(
                "INSERT INTO {table} AS t (k, u, v, stamp) SELECT i, i, i % 4, {stamp} + i \
                FROM generate_series({first}, {last}) AS g(i) ON CONFLICT (k) DO {action}"
            )
        };
        let sql = match self.draw_write(focus) {
            Write::Delete(table) => {
                return self.remove(&format!("DELETE FROM {table} WHERE {filter} RETURNING {COLUMNS}"));
            }
            Write::Fill(table) => insert(table, 0, KEYS - 1, "NOTHING"),
            Write::Upsert(table) => insert(table, key, key, &format!("UPDATE SET u = excluded.u, {renew}")),
            Write::MoveKey(table) => update(table, &format!("k = {key}, u = {key}"), &filter),
            Write::MirrorKeys(table) => update(table, &format!("k = {0} - k, u = {0} - k", KEYS - 1), "true"),
            Write::Assign(value) => update("child", &format!("u = {value}"), &filter),
            Write::Repair => update("child", "u = k", "u IS DISTINCT FROM k"),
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
