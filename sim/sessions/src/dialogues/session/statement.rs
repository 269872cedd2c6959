//! The statements that the node runs. Cursors, prepared statements and COPY are the connection's own work.

use super::advisory::Advisory;
use super::catalog::Change;
use super::constraints::{CONTEND, Deferred};
use super::model::{Model, Outcome, Stop, assume, require};
use super::notifications::Signal;
use super::routines::Routine;
use super::settings::Setting;
use super::tables::{DIVISION_BY_ZERO, Query};
use super::transactions::{Access, Control};
use crate::said::Said;

#[derive(Clone)]
pub enum Statement {
    Control(Control),
    Query(Query),
    Setting(Setting),
    Change(Change),
    Signal(Signal),
    Advisory(Advisory),
    Deferred(Deferred),
    Routine(Routine),
    NextValue,
    SetValue(usize),
    /// Sets the sequence by what the same statement has read of it.
    SkipValues(usize),
    CurrentValue,
    /// Writes the row that the observer will write next.
    Contend,
    /// It notifies and changes a setting before it fails.
    FailAfterEffects,
    /// LATIN1 lacks the character, so the statement can fail after the node has run it.
    InsertReturningEuro(Query),
}

impl Statement {
    pub fn sql(&self) -> String {
        match self {
            Self::Control(control) => control.sql(),
            Self::Query(query) => query.sql(),
            Self::Setting(setting) => setting.sql(),
            Self::Change(change) => change.sql(),
            Self::Signal(signal) => signal.sql(),
            Self::Advisory(advisory) => advisory.sql(),
            Self::Deferred(deferred) => deferred.sql(),
            Self::Routine(routine) => routine.sql(),
            Self::NextValue => "SELECT nextval('public.numbers')".into(),
            Self::SkipValues(count) => format!(
                "SELECT setval('public.numbers', CASE WHEN is_called THEN last_value ELSE 0 END + {count}) FROM public.numbers"
            ),
            Self::SetValue(value) => format!("SELECT setval('public.numbers', {value})"),
            Self::CurrentValue => "SELECT currval('public.numbers')".into(),
            Self::Contend => CONTEND.into(),
            Self::FailAfterEffects => {
                "SELECT pg_notify('c0', 'failed'), set_config('application_name', 'failed', false), \
                1 / (2 - n) FROM generate_series(1, 2) AS n"
                    .into()
            }
            Self::InsertReturningEuro(insert) => format!("{} RETURNING chr(8364)", insert.sql()),
        }
    }

    fn access(&self) -> Access {
        match self {
            Self::Control(_) => Access::Sets,
            Self::Query(query) => query.access(),
            Self::Setting(setting) => setting.access(),
            Self::Signal(signal) => signal.access(),
            Self::Advisory(advisory) => advisory.access(),
            Self::Deferred(Deferred::SetMode { .. }) => Access::Session,
            Self::CurrentValue => Access::Reads,
            _ => Access::Writes,
        }
    }

    pub fn may_write(&self) -> bool {
        matches!(self.access(), Access::Writes | Access::Notifies)
    }
}

impl Model {
    /// Runs a statement of the client, and returns its tag.
    pub fn statement(&mut self, statement: &Statement, is_last: bool) -> Outcome<String> {
        match statement {
            Statement::Control(control) => self.control(*control, is_last).map(Into::into),
            Statement::Query(query) => self.run_query(*query, None, is_last),
            _ => self.transact(statement.access(), is_last, |model| model.apply(statement)).map(Into::into),
        }
    }

    /// Does the work of a statement in the open transaction, and returns its tag.
    pub fn apply(&mut self, statement: &Statement) -> Outcome<&'static str> {
        match statement {
            Statement::Control(_) => unreachable!("no routine controls its transaction"),
            Statement::Query(insert) => self.evaluate(*insert).map(|_| "INSERT 0 1"),
            Statement::Setting(setting) => self.setting(*setting),
            Statement::Change(change) => self.change(*change),
            Statement::Signal(signal) => self.signal(*signal),
            Statement::Advisory(advisory) => self.advisory(*advisory),
            Statement::Deferred(deferred) => self.deferred(*deferred),
            Statement::Routine(routine) => self.routine(routine),
            Statement::NextValue | Statement::SetValue(_) | Statement::SkipValues(_) => {
                self.check_writable()?;
                self.sequence = match statement {
                    Statement::SetValue(value) => *value,
                    Statement::SkipValues(count) => self.sequence + count,
                    _ => self.sequence + 1,
                };
                self.session.sequence_value = Some(self.sequence);
                Ok(self.select([self.sequence]))
            }
            Statement::CurrentValue => {
                let value = self.session.sequence_value.ok_or(Stop::Error("55000"))?;
                Ok(self.select([value]))
            }
            Statement::Contend => {
                // An older snapshot may conflict at once, with the observer's last change.
                assume(!self.session.transaction.is_repeatable && !self.session.state.is_read_only)?;
                self.session.transaction.has_conflict = true;
                Ok("UPDATE 1")
            }
            Statement::FailAfterEffects => Err(Stop::Error(DIVISION_BY_ZERO)),
            Statement::InsertReturningEuro(insert) => {
                self.evaluate(*insert)?;
                require(!self.session.state.settings.is_latin(), "22P05")?;
                self.answer.push(Said::row(["€"]));
                Ok("INSERT 0 1")
            }
        }
    }
}
