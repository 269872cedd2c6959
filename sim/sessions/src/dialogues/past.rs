//! AS OF SYSTEM TIME in an embedded database with a clock, through its Rust API.
//!
//! The model keeps the rows after each commit. The clock moves so slowly that commits and reads often share a millisecond.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

use engine::Database;
use engine::database::{DatabaseOptions, Session};
use engine::mvcc::{Time, Version};
use engine::sql::types::Value;
use engine::sql::{AsOf, Failure, SqlState};

use super::direct::{compare, require};
use crate::said::Wrong;
use crate::scene::{Scene, Store};

const TURNS_PER_STEP: usize = 12;
const KEYS: usize = 4;
/// Ten milliseconds before the end of 29 February 2024.
const START: Time = 1_709_251_199_990;

thread_local! {
    static NOW: Cell<Time> = const { Cell::new(START) };
}

type Answer = Result<Vec<Vec<Value>>, SqlState>;

#[derive(Clone)]
struct Commit {
    position: Version,
    time: Time,
    rows: BTreeMap<i64, i64>,
}

struct Dialogue<'s> {
    scene: &'s mut Scene,
    commits: Vec<Commit>,
    /// A time that was read must keep its rows, so later commits get at least this time.
    first_unread: Time,
    /// Earlier positions may have been collected.
    oldest_kept: Version,
    last_transaction_id: i64,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    NOW.set(START);
    let history = scene.choose(&[1, 4, 1_000]);
    let options = DatabaseOptions { history, time: Some(|| NOW.get()), ..DatabaseOptions::default() };
    scene.database = Database::on_any(Store::in_memory(), options).expect("memory has no faults");
    if scene.one_in(2) {
        scene.database.cache_results(1 << 16);
    }
    let [mut writer, mut reader] = [(); 2].map(|()| scene.database.session());
    let mut dialogue = Dialogue { scene, commits: Vec::new(), first_unread: 0, oldest_kept: 0, last_transaction_id: 0 };
    // Both sessions share a thread, so a wait for a lock would never end.
    dialogue.run(&mut reader, "SET implicit_locks = off")?;
    dialogue.commit(&mut writer, "CREATE TABLE t (k int PRIMARY KEY, v int UNIQUE)", BTreeMap::new())?;
    // What the open transaction of the reader sees.
    let mut held = None;
    for _ in 0..usize::from(steps) * TURNS_PER_STEP {
        if dialogue.scene.skips_turn() {
            continue;
        }
        let position = dialogue.scene.database.position();
        dialogue.oldest_kept = dialogue.oldest_kept.max(position.saturating_sub(history));
        match (dialogue.scene.below(24), &held) {
            (0..7, _) => dialogue.write(&mut writer)?,
            (7..10, _) => NOW.set(NOW.get() + dialogue.scene.choose(&[1, 1, 2, 1_500])),
            (10, _) if dialogue.scene.one_in(3) => {
                dialogue.run(&mut writer, "VACUUM FULL")?;
                // The collection after the last commit can have taken a position that only the vacuum publishes. The vacuum then
                // moves the watermark to that position, and takes the next one for itself.
                dialogue.oldest_kept = position.max(dialogue.scene.database.position() - 1);
            }
            (10, _) => dialogue.run(&mut writer, "VACUUM")?,
            (23, _) => dialogue.check_ids(&mut writer)?,
            (11..15, None) => {
                let (clause, commit) = dialogue.draw_past();
                let answer = dialogue.ask(&mut reader, &format!("BEGIN READ ONLY{clause}"), 1);
                dialogue.judge(&answer, commit.as_ref(), Vec::new())?;
                held = answer.ok().and(commit);
            }
            (11, Some(_)) => {
                held = None;
                dialogue.run(&mut reader, "COMMIT")?;
            }
            (12..15, Some(commit)) => {
                let (answer, rows) = dialogue.read(&mut reader, "", Some(commit));
                compare(dialogue.scene, "the rows of a transaction in the past", &answer, &Ok(rows))?;
            }
            _ => {
                let (clause, commit) = dialogue.draw_past();
                let (answer, rows) = dialogue.read(&mut writer, &clause, commit.as_ref());
                dialogue.judge(&answer, commit.as_ref(), rows)?;
            }
        }
    }
    Ok(())
}

impl Dialogue<'_> {
    /// Stops a query after `most` rows.
    fn ask(&self, session: &mut Session<Store>, sql: &str, most: usize) -> Answer {
        self.scene.machine.record(format!("at {}, a session runs {sql}", AsOf::Time(NOW.get())));
        let mut rows = Vec::new();
        let take = |row: &[Value]| {
            rows.push(row.to_vec());
            if rows.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        match session.prepare(sql).and_then(|prepared| session.query(&prepared, &[], take)) {
            Ok(()) => Ok(rows),
            Err(Failure::Sql(error)) => Err(error.state),
            Err(failure) => panic!("memory has no faults: {failure}"),
        }
    }

    fn run(&self, session: &mut Session<Store>, sql: &str) -> Result<(), Wrong> {
        compare(self.scene, "the answer to a statement", &self.ask(session, sql, 1), &Ok(Vec::new()))
    }

    fn commit(&mut self, session: &mut Session<Store>, sql: &str, rows: BTreeMap<i64, i64>) -> Result<(), Wrong> {
        self.run(session, sql)?;
        let answer = self.ask(session, "SELECT orrery_last_commit()", 1);
        let Some(&Value::Integer(position)) = answer.iter().flatten().flatten().next() else {
            return require(self.scene, false, "a commit has a position", &answer);
        };
        self.commits.push(Commit { position: position.cast_unsigned(), time: NOW.get().max(self.first_unread), rows });
        Ok(())
    }

    /// Without a crash, an embedded database leaves no gap between its transaction ids.
    fn check_ids(&mut self, session: &mut Session<Store>) -> Result<(), Wrong> {
        self.last_transaction_id += 1;
        let answer = self.ask(session, "SELECT txid_current(), orrery_snapshot() FROM (VALUES (1), (2)) AS two", 3);
        let row = [self.last_transaction_id, self.scene.database.position().cast_signed()].map(Value::Integer);
        compare(self.scene, "the ids of a transaction and its snapshot", &answer, &Ok(vec![row.to_vec(); 2]))
    }

    fn write(&mut self, session: &mut Session<Store>) -> Result<(), Wrong> {
        let mut rows = self.commits.last().expect("the table exists").rows.clone();
        let (key, value) = (self.scene.below(KEYS) as i64, self.commits.len() as i64);
        let sql = match (rows.insert(key, value), self.scene.below(8)) {
            (None, _) => format!("INSERT INTO t VALUES ({key}, {value})"),
            (_, 0) => {
                rows.clear();
                "TRUNCATE t".into()
            }
            (_, 1 | 2) => {
                rows.remove(&key);
                format!("DELETE FROM t WHERE k = {key}")
            }
            _ => format!("UPDATE t SET v = {value} WHERE k = {key}"),
        };
        self.commit(session, &sql, rows)
    }

    /// A clause for a point next to a recent commit, and the commit that it reads. `None` if the point is in the future.
    fn draw_past(&mut self) -> (String, Option<Commit>) {
        let near = &self.commits[self.commits.len().saturating_sub(1 + self.scene.below(6))];
        let shift = self.scene.choose(&[-1, 0, 0, 1]);
        let (as_of, commit) = if self.scene.one_in(3) {
            let position = near.position.saturating_add_signed(shift).max(self.commits[0].position);
            let commit = self.commits.iter().rfind(|commit| commit.position <= position);
            (AsOf::Position(position), commit.filter(|_| position <= self.scene.database.position()))
        } else {
            let time = near.time.saturating_add_signed(shift).max(START);
            match NOW.get().checked_sub(time) {
                None => (AsOf::Time(time), None),
                Some(ago) => {
                    self.first_unread = self.first_unread.max(time + 1);
                    let commit = self.commits.iter().rfind(|commit| commit.time <= time);
                    (self.scene.choose(&[AsOf::Time(time), AsOf::Ago(ago)]), commit)
                }
            }
        };
        (format!(" AS OF SYSTEM TIME {as_of}"), commit.cloned())
    }

    /// Returns the answer to a query, and the rows that the commit has for it.
    fn read(
        &mut self,
        session: &mut Session<Store>,
        clause: &str,
        commit: Option<&Commit>,
    ) -> (Answer, Vec<Vec<Value>>) {
        let mut rows: Vec<[i64; 2]> = commit.iter().flat_map(|commit| &commit.rows).map(|(&k, &v)| [k, v]).collect();
        let (key, most) = (self.scene.below(KEYS) as i64, self.scene.choose(&[1, 2, usize::MAX, usize::MAX]));
        let rest = match self.scene.below(3) {
            0 => {
                rows.retain(|&[k, _]| k == key);
                format!("WHERE k = {key}")
            }
            1 => {
                rows.sort_by_key(|&[_, v]| -v);
                "WHERE v > 0 ORDER BY v DESC".into()
            }
            _ => "ORDER BY k".into(),
        };
        let answer = self.ask(session, &format!("SELECT k, v FROM t{clause} {rest}"), most);
        (answer, rows.iter().take(most).map(|row| row.map(Value::Integer).into()).collect())
    }

    fn judge(&self, answer: &Answer, commit: Option<&Commit>, rows: Vec<Vec<Value>>) -> Result<(), Wrong> {
        let expected = match commit {
            None => Err(SqlState::INVALID_PARAMETER_VALUE),
            Some(commit) if commit.position < self.oldest_kept && answer.is_err() => Err(SqlState::SNAPSHOT_TOO_OLD),
            Some(_) => Ok(rows),
        };
        compare(self.scene, "a read of the past", answer, &expected)
    }
}
