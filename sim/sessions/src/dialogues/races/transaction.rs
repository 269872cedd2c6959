//! The model of an open transaction: what it sees, its savepoints, and whether it may commit.

use super::schema::Schema;
use super::state::State;
use super::statement::Statement;
use crate::dialogues::rows::Row;
use sim_core::in_words;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    ReadCommitted,
    Snapshot,
    Serializable,
}

impl Level {
    pub fn sql(self) -> &'static str {
        match self {
            Self::ReadCommitted => "READ COMMITTED",
            Self::Snapshot => "REPEATABLE READ",
            Self::Serializable => "SERIALIZABLE",
        }
    }
}

pub struct Savepoint {
    snapshot: State,
    view: State,
    answers: usize,
}

pub struct Transaction {
    pub level: Level,
    /// How many commits came before it.
    pub began: usize,
    snapshot: State,
    /// The snapshot with the transaction's own writes.
    pub view: State,
    pub answers: Vec<(Statement, Vec<Row>)>,
    pub savepoints: Vec<Savepoint>,
    /// Statements that were rolled back and may be sent again, the next one last.
    pub undone: Vec<Statement>,
}

impl Transaction {
    pub fn begin(level: Level, began: usize, latest: &State) -> Self {
        Self {
            level,
            began,
            snapshot: latest.clone(),
            view: latest.clone(),
            answers: Vec::new(),
            savepoints: Vec::new(),
            undone: Vec::new(),
        }
    }

    /// Takes the snapshot of the next statement. Returns false if that would lose an update.
    pub fn advance(&mut self, latest: &State) -> bool {
        self.level != Level::ReadCommitted || self.move_to(latest)
    }

    /// Like [`Transaction::advance`], at any level.
    pub fn move_to(&mut self, snapshot: &State) -> bool {
        let Some(view) = self.view_over(snapshot) else { return false };
        self.view = view;
        self.snapshot.clone_from(snapshot);
        true
    }

    /// Its writes on top of another snapshot. `None` if that would lose an update.
    pub fn view_over(&self, snapshot: &State) -> Option<State> {
        self.view.rebased(&self.snapshot, snapshot)
    }

    pub fn has_changes(&self) -> bool {
        self.view != self.snapshot
    }

    pub fn has_changed(&self, table: usize, key: usize) -> bool {
        self.view.tables[table][key] != self.snapshot.tables[table][key]
    }

    pub fn save(&mut self) {
        self.savepoints.push(Savepoint {
            snapshot: self.snapshot.clone(),
            view: self.view.clone(),
            answers: self.answers.len(),
        });
    }

    /// Returns to the last savepoint, which stays.
    pub fn roll_back(&mut self) {
        let savepoint = self.savepoints.last().expect("there is a savepoint");
        self.snapshot.clone_from(&savepoint.snapshot);
        self.view.clone_from(&savepoint.view);
        let later = self.answers.split_off(savepoint.answers);
        self.undone = later.iter().rev().map(|answer| answer.0).collect();
        // The client still knows what it has read. Those reads count that no undone write can have affected.
        self.answers.extend(later.into_iter().take_while(|answer| matches!(answer.0, Statement::Select { .. })));
    }

    /// Whether a deferred check may fail after so many `commits` of all sessions.
    pub fn may_violate(&self, commits: usize, schema: Schema) -> bool {
        // Under READ COMMITTED, the check may read a later snapshot than the last statement did.
        let may_have_advanced = self.level == Level::ReadCommitted && self.began < commits;
        let has_deferred = self.view.objects.iter().any(|&object| schema.defers(object));
        !self.view.is_valid(schema) || (may_have_advanced && has_deferred)
    }

    /// The state after its commit, or why it must not commit.
    pub fn committed(&self, latest: &State, schema: Schema) -> Result<State, String> {
        let merged = self.view_over(latest).ok_or("an update is lost")?;
        if !merged.is_valid(schema) {
            return Err(in_words!("a constraint is violated in {merged:?}"));
        }
        // A transaction without writes takes its place in the serial order at its snapshot.
        if self.level == Level::Serializable && self.has_changes() {
            let mut alone = latest.clone();
            for (statement, answer) in &self.answers {
                match alone.after(*statement, schema) {
                    Some((next, rows)) if rows == *answer => alone = next,
                    _ => return Err(format!("{} has another answer by now", statement.sql(schema))),
                }
            }
            if alone.tables != merged.tables {
                return Err(in_words!("the transaction alone would leave {alone:?}"));
            }
        }
        Ok(merged)
    }
}
