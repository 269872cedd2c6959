//! Judges transactions of a single session, with what they have not committed yet.
//!
//! Within a transaction the other judges go on as outside of it, and see its changes. After each statement that
//! controls the transaction, all tables and indexes are compared.
//!
//! A failed statement fails the transaction of the engine. Until a rollback, each further statement must then be
//! refused, and SQLite does not get it. The case was generated without knowing which statements fail. So later ones may
//! need tables or columns that were rolled back with the transaction, and the case ends early.

use super::answer::Rows;
use super::engine::{USUAL, parsed};
use super::{Judged, Session};
use crate::ast::{Case, Control, Saved, Schema, Step};
use crate::render::{Dialect, Difference};

/// The schema changes in effect, by the index of their statement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    now: Vec<usize>,
    saved: Saved<Vec<usize>>,
}

impl Changes {
    fn follow(&mut self, position: usize, step: &Step) {
        match step {
            Step::Table(_) | Step::Index(_) | Step::DropIndex(_) | Step::Alter(_) | Step::View(..) => {
                self.now.push(position);
            }
            Step::Control(control) => {
                if let Some(before) = self.saved.follow(control, &self.now) {
                    self.now = before;
                }
            }
            Step::Write(_) | Step::Query(_) | Step::Parts(_) => {}
        }
    }
}

/// The statement that brings SQLite to the state of the engine, if it needs one. `open` and `failed` describe the
/// engine's transaction before its statement `sql`.
fn in_sqlite<'a>(control: &Control, sql: &'a str, open: bool, failed: bool) -> (Option<&'a str>, Option<Difference>) {
    match control {
        Control::Begin if !open => (Some(sql), None),
        Control::Begin => (None, Some(Difference::TransactionState)),
        _ if !open => (None, Some(Difference::TransactionState)),
        Control::Commit if failed => (Some("ROLLBACK"), Some(Difference::FailedTransaction)),
        Control::Savepoint(_) | Control::Release(_) if failed => (None, Some(Difference::FailedTransaction)),
        _ => (Some(sql), None),
    }
}

impl Session<'_> {
    /// Runs a statement that controls the transaction, in all databases.
    pub(super) fn control(&mut self, step: &Step, control: &Control) -> Judged {
        use Control::{Begin, Commit, Release, Rollback, RollbackTo, Savepoint};
        let here = self.render(Dialect::Engine, step);
        self.tally.met(here.kinds);
        let (open, failed) = (self.engine.is_open(), self.engine.has_failed());
        let statement = parsed(&here.sql);
        let answer = self.engine.run(&statement, &[]);
        let twin = self.twin.run(&statement, &[]);
        self.failed = answer.state().is_some();
        let error = match control {
            Begin if failed => Some("25P02"),
            Begin | Commit | Rollback => None,
            _ if !open => Some("25P01"),
            Savepoint(_) | Release(_) if failed => Some("25P02"),
            Savepoint(_) => None,
            // The name may be wrong.
            RollbackTo(_) | Release(_) => Some("3B001"),
        };
        self.expected(&here.sql, &answer, false, error.as_slice())?;
        self.agree("transactions: keys", &here.sql, &answer, "with other keys", &twin, Rows::Bag, false)?;
        let (there, difference) = in_sqlite(control, &here.sql, open, failed);
        let Some(sqlite) = &self.sqlite else { return Ok(()) };
        if let Some(difference) = difference {
            self.tally.differs(difference);
        }
        let Some(there) = there else { return Ok(()) };
        let found = sqlite.run(there);
        self.agree("transactions: SQLite", &here.sql, &answer, there, &found, Rows::Bag, false)
    }

    /// Judges a statement in a failed transaction, which must refuse it.
    pub(super) fn refused(&mut self, step: &Step) -> Judged {
        let sql = self.render(Dialect::Engine, step).sql;
        let answer = self.engine.check(&parsed(&sql));
        self.failed = true;
        self.tally.judged("transactions: refused");
        if self.sqlite.is_some() {
            self.tally.differs(Difference::FailedTransaction);
        }
        if answer.state() == Some("25P02") {
            Ok(())
        } else {
            self.mismatch("transactions: refused", vec![(sql, answer)])
        }
    }

    /// Takes over what a statement has changed of the schema and of the transaction. `failed` says whether the
    /// transaction had failed before it. Returns whether the schema is the one that later statements expect.
    pub(super) fn follow(&mut self, case: &Case, position: usize, failed: bool) -> bool {
        let step = &case.steps[position];
        let open = self.engine.is_open();
        if self.failed {
            self.engine.fail();
            self.twin.fail();
        } else if failed && matches!(step, Step::Control(Control::Commit)) {
            self.made.follow(position, &Step::Control(Control::Rollback));
        } else {
            self.made.follow(position, step);
        }
        // Outside of a transaction, a failed statement leaves nothing that could be missing later.
        if open || !self.failed {
            self.planned.follow(position, step);
        }
        self.schema = Schema::default();
        for &made in &self.made.now {
            self.schema.follow(&case.steps[made]);
        }
        let expected = self.engine.has_failed() || self.made == self.planned;
        if !expected {
            self.tally.excuse("a schema that was rolled back");
        }
        expected
    }

    /// Compares all rows in all databases, and with those that each index finds.
    pub(super) fn compare_all(&mut self, step: &Step) -> Judged {
        let sql = self.render(Dialect::Engine, step).sql;
        let names: Vec<String> = self.schema.tables.iter().map(|table| table.name.clone()).collect();
        for name in &names {
            let all = format!("SELECT * FROM {name}");
            let asked = format!("{all} after {sql}");
            let rows = self.engine.ask(&parsed(&all), &[], USUAL);
            let twin = self.twin.ask(&parsed(&all), &[], USUAL);
            self.agree("transactions: keys", &asked, &rows, "with other keys", &twin, Rows::Bag, false)?;
            if let Some(sqlite) = &self.sqlite {
                let there = sqlite.run(&all);
                self.agree("transactions: SQLite", &asked, &rows, "in SQLite", &there, Rows::Bag, false)?;
            }
        }
        self.indexes(&names, &sql)
    }
}
