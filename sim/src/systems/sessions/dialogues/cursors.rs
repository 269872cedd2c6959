//! Cursors and portals: they move in all directions, beside deletions, savepoints and the ends of transactions.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use engine_postgres::message::{Frontend, Status, Target};

use crate::systems::sessions::client::{Client, Style, bind, execute, parse};
use crate::systems::sessions::said::{Said, Wrong};
use crate::systems::sessions::scene::Scene;

const NAMES: [&str; 2] = ["a", "b"];

/// More than a cursor has rows.
const ALL: i32 = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Forward,
    Scroll,
    /// FOR UPDATE. It leaves out the rows that its transaction has deleted since.
    Locking,
    /// Bind has made it.
    Portal,
}

#[derive(Clone, Copy)]
enum Motion {
    /// So many rows forward, or backward if the count is negative.
    Rows(i32),
    Absolute(i32),
    Relative(i32),
}

struct Cursor {
    kind: Kind,
    rows: Vec<i32>,
    /// The number of the present row. 0 is before the first one.
    position: i32,
    is_binary: bool,
    holds: bool,
    /// How many savepoints were set before it. `None` if an earlier transaction has declared it.
    savepoints: Option<usize>,
}

/// The client is always within a transaction.
struct Dialogue<'s> {
    scene: &'s mut Scene,
    client: Client,
    table: String,
    rows: BTreeSet<i32>,
    committed: BTreeSet<i32>,
    /// The rows at each savepoint.
    savepoints: Vec<BTreeSet<i32>>,
    cursors: BTreeMap<&'static str, Cursor>,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    let (table, count) = (format!("rows{}", scene.id), scene.below(9) as i32);
    let mut client = scene.connect(&[])?;
    client.set_up(&format!(
        "CREATE TABLE {table} (n int PRIMARY KEY); INSERT INTO {table} SELECT generate_series(1, {count}); COMMIT; BEGIN"
    ))?;
    let rows: BTreeSet<i32> = (1..=count).collect();
    let (committed, savepoints, cursors) = (rows.clone(), Vec::new(), BTreeMap::new());
    let mut dialogue = Dialogue { scene, client, table, rows, committed, savepoints, cursors };
    (0..steps).try_for_each(|_| dialogue.step())?;
    dialogue.client.hang_up()
}

impl Dialogue<'_> {
    fn step(&mut self) -> Result<(), Wrong> {
        let name = self.scene.choose(&NAMES);
        let is_open = self.cursors.contains_key(name);
        match self.scene.below(24) {
            0 if is_open => self.fail(&format!("DECLARE {name} CURSOR FOR SELECT 1"), "42P03"),
            0..3 if !is_open => self.fail(&format!("FETCH {name}"), "34000"),
            1..3 => self.close(name),
            3..5 => self.delete(),
            5..9 => self.use_savepoint(),
            9 => {
                let commits = self.scene.one_in(2);
                self.end(commits)
            }
            _ if is_open => self.fetch(name),
            _ => self.declare(name),
        }
    }

    fn run(&mut self, sql: &str, tag: &str) -> Result<(), Wrong> {
        self.client.run(self.scene.style(), sql, &[Said::tag(tag)], Status::Open)
    }

    fn fail(&mut self, sql: &str, state: &str) -> Result<(), Wrong> {
        self.client.run(self.scene.style(), sql, &[Said::error(state)], Status::Failed)?;
        self.end(false)
    }

    /// Ends the transaction, and begins the next one.
    fn end(&mut self, commits: bool) -> Result<(), Wrong> {
        let word = if commits { "COMMIT" } else { "ROLLBACK" };
        self.client.run(self.scene.style(), word, &[Said::tag(word)], Status::Idle)?;
        if commits {
            self.committed.clone_from(&self.rows);
        } else {
            self.rows.clone_from(&self.committed);
        }
        self.savepoints.clear();
        self.cursors.retain(|_, cursor| cursor.holds && (cursor.savepoints.take().is_none() || commits));
        if self.scene.one_in(6) {
            self.cursors.clear();
            self.client.run(self.scene.style(), "DISCARD ALL", &[Said::tag("DISCARD ALL")], Status::Idle)?;
        }
        self.run("BEGIN", "BEGIN")
    }

    fn use_savepoint(&mut self) -> Result<(), Wrong> {
        let place = self.scene.below(self.savepoints.len() + 1);
        if place == self.savepoints.len() {
            self.savepoints.push(self.rows.clone());
            self.run(&format!("SAVEPOINT s{place}"), "SAVEPOINT")
        } else if self.scene.one_in(2) {
            self.savepoints.truncate(place);
            for cursor in self.cursors.values_mut() {
                cursor.savepoints = cursor.savepoints.min(Some(place));
            }
            self.run(&format!("RELEASE s{place}"), "RELEASE")
        } else {
            self.savepoints.truncate(place + 1);
            self.rows.clone_from(&self.savepoints[place]);
            self.cursors.retain(|_, cursor| cursor.savepoints <= Some(place));
            self.run(&format!("ROLLBACK TO s{place}"), "ROLLBACK")
        }
    }

    fn delete(&mut self) -> Result<(), Wrong> {
        let n = 1 + self.scene.below(8) as i32;
        let count = u8::from(self.rows.remove(&n));
        self.run(&format!("DELETE FROM {} WHERE n = {n}", self.table), &format!("DELETE {count}"))
    }

    fn close(&mut self, name: &'static str) -> Result<(), Wrong> {
        self.cursors.remove(name);
        match self.scene.below(3) {
            0 => self.run(&format!("CLOSE {name}"), "CLOSE CURSOR"),
            1 => {
                let close = [Frontend::Close(Target::Portal(name.into())), Frontend::Sync];
                self.client.expect(&close, &[Said::Ready(Status::Open)])
            }
            _ => {
                self.cursors.clear();
                self.run("CLOSE ALL", "CLOSE CURSOR ALL")
            }
        }
    }

    fn declare(&mut self, name: &'static str) -> Result<(), Wrong> {
        let kind = self.scene.choose(&[Kind::Forward, Kind::Scroll, Kind::Scroll, Kind::Locking, Kind::Portal]);
        let is_plain = matches!(kind, Kind::Forward | Kind::Scroll);
        let (is_binary, holds) = (is_plain && self.scene.one_in(4), is_plain && self.scene.one_in(2));
        let mut rows: Vec<i32> = self.rows.iter().copied().collect();
        if kind == Kind::Portal {
            // Not the table: a portal reads it at its first Execute, and in PostgreSQL at Bind.
            rows = (1..=self.scene.below(6) as i32).collect();
            let sql = format!("SELECT generate_series(1, {})", rows.len());
            let messages = [parse("", &sql, &[]), Frontend::Bind(bind(name, "")), Frontend::Sync];
            self.client.expect(&messages, &[Said::Ready(Status::Open)])?;
        } else {
            let word = |applies, word| if applies { word } else { "" };
            let (binary, no) = (word(is_binary, "BINARY "), word(kind != Kind::Scroll, "NO "));
            let (hold, lock) = (word(holds, "WITH HOLD "), word(kind == Kind::Locking, " FOR UPDATE"));
            let query = format!("SELECT n FROM {} ORDER BY n{lock}", self.table);
            self.run(&format!("DECLARE {name} {binary}{no}SCROLL CURSOR {hold}FOR {query}"), "DECLARE CURSOR")?;
        }
        let savepoints = Some(self.savepoints.len());
        self.cursors.insert(name, Cursor { kind, rows, position: 0, is_binary, holds, savepoints });
        Ok(())
    }

    fn fetch(&mut self, name: &'static str) -> Result<(), Wrong> {
        let cursor = self.cursors.get_mut(name).expect("the cursor is open");
        let (count, any) = (self.scene.choose(&[1, 1, 2, 3, ALL]), self.scene.below(11) as i32 - 5);
        let motion = match (cursor.kind, self.scene.below(8)) {
            // The error leaves a cursor that outlives it in a state that is not modelled.
            (Kind::Forward, 0) if cursor.savepoints.is_some() => {
                return self.fail(&format!("FETCH BACKWARD 1 {name}"), "55000");
            }
            (Kind::Forward, 1) if count < ALL => Motion::Relative(count),
            (Kind::Forward, 2) => Motion::Absolute(cursor.position + count),
            (Kind::Scroll, 0..2) => Motion::Rows(-count),
            (Kind::Scroll, 2..4) => Motion::Absolute(any),
            (Kind::Scroll, 4..6) => Motion::Relative(any),
            _ => Motion::Rows(count),
        };
        let found = cursor.go(motion, &self.rows);
        // The message Bind chooses the format itself, also for a FETCH.
        let style = self.scene.style();
        let is_binary = cursor.is_binary && style == Style::Simple;
        let value = |n: &i32| if is_binary { Bytes::copy_from_slice(&n.to_be_bytes()) } else { n.to_string().into() };
        let mut answer: Vec<Said> = found.iter().map(|n| Said::Row(vec![Some(value(n))])).collect();
        if cursor.kind == Kind::Portal && self.scene.one_in(2) {
            let describe = Frontend::Describe(Target::Portal(name.into()));
            let given = self.client.ask(&[describe, execute(name, count % ALL), Frontend::Sync]);
            // With the last row, a server may or may not know that no more follow.
            let is_at_last_row = cursor.position == cursor.rows.len() as i32;
            let is_suspended = found.len() == count as usize && (!is_at_last_row || given.contains(&Said::Suspended));
            answer.push(if is_suspended { Said::Suspended } else { Said::tag(format!("SELECT {}", found.len())) });
            answer.push(Said::Ready(Status::Open));
            return self.client.compare(&given, &answer);
        }
        let verb = self.scene.choose(&["FETCH", "FETCH", "MOVE"]);
        answer.retain(|_| verb == "FETCH");
        answer.push(Said::tag(format!("{verb} {}", found.len())));
        self.client.run(style, &format!("{verb} {} FROM {name}", motion.sql()), &answer, Status::Open)
    }
}

impl Motion {
    fn sql(self) -> String {
        match self {
            Self::Rows(1) => "NEXT".into(),
            Self::Rows(-1) => "PRIOR".into(),
            Self::Rows(ALL) => "ALL".into(),
            Self::Rows(count) if count == -ALL => "BACKWARD ALL".into(),
            Self::Rows(count @ 0..) => format!("FORWARD {count}"),
            Self::Rows(count) => format!("BACKWARD {}", -count),
            Self::Absolute(1) => "FIRST".into(),
            Self::Absolute(-1) => "LAST".into(),
            Self::Absolute(row) => format!("ABSOLUTE {row}"),
            Self::Relative(distance) => format!("RELATIVE {distance}"),
        }
    }
}

impl Cursor {
    /// Moves, and returns the rows that the motion selects. `present` are the rows of the table.
    fn go(&mut self, motion: Motion, present: &BTreeSet<i32>) -> Vec<i32> {
        let behind = self.rows.len() as i32 + 1;
        let target = match motion {
            Motion::Rows(count) => {
                let mut found = Vec::new();
                while found.len() < count.unsigned_abs() as usize {
                    let Some(&row) = self.go(Motion::Relative(count.signum()), present).first() else { break };
                    found.extend(Some(row).filter(|row| self.kind != Kind::Locking || present.contains(row)));
                }
                return found;
            }
            Motion::Absolute(row @ 0..) => row,
            Motion::Absolute(row) => behind + row,
            Motion::Relative(distance) => self.position + distance,
        };
        self.position = target.clamp(0, behind);
        let index = usize::try_from(self.position - 1).ok();
        index.and_then(|index| self.rows.get(index)).copied().into_iter().collect()
    }
}
