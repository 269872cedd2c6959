//! Requests that must fail, each in another layer: the parser, the protocol, the binder, the executor or a routine.
//!
//! Some have spoilt a row by then. If that write stays, the next reader finds a torn row. The session checks that each error aborts
//! its transaction.

use engine::sql::SqlState;
use serde::{Deserialize, Serialize};

use super::{Ingredient, Place};
use crate::mixed::lists::Rows;
use crate::mixed::session::Session;
use crate::mixed::work::Choices;
use crate::mixed::{Failure, Request};

/// Each takes a way of its own through a session, and none may end the transaction of its batch. New ones go to the end.
const INTERLUDES: [&str; 10] = [
    "SELECT count(*) FROM lists",
    "SELECT count(*) FROM moving AS OF SYSTEM TIME '-1ms'",
    "SET app.mark = 'undone'",
    "SHOW work_mem",
    "NOTIFY mixed, 'undone'",
    "UNLISTEN *",
    "CHECKPOINT",
    "VACUUM",
    "ANALYZE lists",
    "CREATE TEMP TABLE undone AS SELECT k FROM lists",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    Syntax,
    Parameter,
    Name,
    Copy,
    Routine(Rows),
    /// One message with a write, some of [`INTERLUDES`], and a division by zero.
    Batch {
        rows: Rows,
        interludes: [u8; 2],
    },
}

impl Ingredient for Action {
    type Generator = ();

    const WEIGHT: usize = 2;

    fn draw((): &mut (), choices: &mut Choices) -> Self {
        let rows = Rows::draw(choices);
        if choices.percent(50) {
            return Self::Batch { rows, interludes: [(); 2].map(|()| choices.below(INTERLUDES.len() as u8)) };
        }
        choices.choose(&[Self::Syntax, Self::Parameter, Self::Name, Self::Copy, Self::Routine(rows)])
    }

    fn place(&self) -> Place {
        Place::Anywhere
    }

    fn errors(&self) -> &'static [SqlState] {
        match self {
            Self::Syntax => &[SqlState::SYNTAX_ERROR],
            Self::Parameter => &[SqlState::NUMERIC_OUT_OF_RANGE],
            Self::Name => &[SqlState::UNDEFINED_COLUMN],
            Self::Copy => &[SqlState::INVALID_TEXT_REPRESENTATION, SqlState::UNIQUE_VIOLATION],
            Self::Routine(_) => &[SqlState::RAISE_EXCEPTION],
            // A read of the past is refused after a write.
            Self::Batch { .. } => &[SqlState::DIVISION_BY_ZERO, SqlState::ACTIVE_TRANSACTION],
        }
    }

    async fn perform(&self, session: &mut Session<'_, '_>) -> Result<(), Failure> {
        if matches!(self, Self::Batch { .. }) && session.mix.database.has_wrong_clocks() {
            // A node that does not know the time refuses a read of the past for that reason first.
            session.errors =
                &[SqlState::DIVISION_BY_ZERO, SqlState::ACTIVE_TRANSACTION, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE];
        }
        let spoil = |rows: Rows| {
            format!("UPDATE {} SET n = n + 1, tag = k WHERE k {}", rows.table.name(), rows.test(session.mix))
        };
        let request = match *self {
            Self::Syntax => Request::Query("SELECT (1"),
            Self::Parameter => Request::Prepared("SELECT k FROM lists WHERE k = $1", &[u64::MAX]),
            Self::Name => Request::Prepared("SELECT missing FROM lists", &[]),
            Self::Copy => Request::Copy("COPY lists (k, items, n, tag, pad) FROM STDIN", "-1\t\t0\t0\t\nx\t\t0\t0\t\n"),
            Self::Routine(rows) => Request::Query(&format!("DO $$ BEGIN {}; RAISE 'undo'; END $$", spoil(rows))),
            Self::Batch { rows, interludes } => {
                let mut interludes = interludes.map(|it| INTERLUDES[usize::from(it) % INTERLUDES.len()]).to_vec();
                interludes.dedup();
                Request::Query(&format!("{}; {}; SELECT 1 / 0", spoil(rows), interludes.join("; ")))
            }
        };
        session.send(request).await?;
        Err(session.violation("missing-error", &format!("{request} has succeeded")))
    }
}
