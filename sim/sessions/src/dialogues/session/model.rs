//! All that the model knows, sorted by how long it lives. It shares no code with the engine.

use super::advisory;
use super::catalog::{Catalog, Role, TemporaryTable};
use super::constraints::Constraint;
use super::cursors::Portal;
use super::notifications::{Inbox, Signal};
use super::prepared::Prepared;
use super::request::Pipeline;
use super::settings::Settings;
use super::tables::Keys;
use super::transactions::{Block, Transaction};
use crate::said::Said;

/// Why a request has no result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// With the SQLSTATE.
    Error(&'static str),
    /// It could wait for another session, or several answers would be right. Such a request is not sent.
    Unspecified,
}

pub type Outcome<T = ()> = Result<T, Stop>;

pub fn require(condition: bool, state: &'static str) -> Outcome {
    if condition { Ok(()) } else { Err(Stop::Error(state)) }
}

pub fn assume(condition: bool) -> Outcome {
    if condition { Ok(()) } else { Err(Stop::Unspecified) }
}

#[derive(Clone, Default)]
pub struct Model {
    pub committed: Database,
    /// The session of the client that speaks.
    pub session: Session,
    pub others: Vec<Session>,
    /// The position after the setup, which reads of the past name.
    pub past_position: u64,
    /// The last value of the sequence.
    pub sequence: usize,
    /// How many statements have changed rows.
    pub writes: usize,
    /// The answer to the batch so far.
    pub answer: Vec<Said>,
    /// How many columns the last request has described, if it was a Describe.
    pub described_columns: Option<usize>,
    /// Whether the batch has called a function that the past refuses. That error has the code of changed columns.
    pub is_past_refused: bool,
}

/// What the sessions share. The default is the state after the setup.
#[derive(Clone, Copy)]
pub struct Database {
    /// Those of `public.t` and `other.t`.
    pub rows: [Keys; 2],
    pub catalog: Catalog,
}

#[derive(Clone, Default)]
pub struct Session {
    pub slot: usize,
    pub login: Role,
    /// The settings that the client has connected with.
    pub initial: Settings,
    pub state: State,
    pub transaction: Transaction,
    pub pipeline: Pipeline,
    /// Cursors and portals share their two names, and so do Parse and PREPARE.
    pub portals: [Option<Portal>; 2],
    pub prepared: [Option<Prepared>; 2],
    /// How many statements it has prepared.
    pub preparations: usize,
    pub inbox: Inbox,
    /// How often it holds each advisory lock.
    pub locks: advisory::Counts,
    /// The result of `currval`.
    pub sequence_value: Option<usize>,
    pub has_used_temporary: bool,
}

/// All that a rollback restores.
#[derive(Clone, Default)]
pub struct State {
    /// As the transaction sees it.
    pub database: Database,
    pub temporary: Option<TemporaryTable>,
    pub settings: Settings,
    /// What stays of the settings after a commit.
    pub lasting: Settings,
    pub has_set_local: bool,
    pub is_read_only: bool,
    pub signals: Vec<Signal>,
    pub constraint: Constraint,
    /// The advisory locks that end with the transaction.
    pub locks: advisory::Counts,
}

impl Session {
    pub fn new(slot: usize, login: Role, initial: Settings) -> Self {
        let state = State { settings: initial, lasting: initial, ..State::default() };
        Self { slot, login, initial, state, ..Self::default() }
    }
}

impl Model {
    pub fn new(mut others: Vec<Session>, past_position: u64) -> Self {
        Self { session: others.remove(0), others, past_position, ..Self::default() }
    }

    pub fn are_others_idle(&self) -> bool {
        self.others.iter().all(|other| other.transaction.block == Block::None)
    }

    /// Answers with one row, and returns the tag.
    pub fn select<T: ToString>(&mut self, values: impl IntoIterator<Item = T>) -> &'static str {
        self.answer.push(Said::row(values));
        "SELECT 1"
    }

    pub fn warn(&mut self, state: &str) {
        if self.session.state.settings.wants_warnings() {
            self.answer.push(Said::Warning(state.into()));
        }
    }
}
