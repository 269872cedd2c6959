//! What a function knows of the session that calls it.

use crate::catalog::Catalog;
use crate::error::{Error, Failure, SqlState, no_session};
use crate::settings::inputs::Inputs;
use crate::settings::{Pending, Variables};
use crate::syntax::ast::{Setting, UserSetting};
use crate::types::{CastContext, Style, TimestampTz, Value, Zone};
use engine_mvcc::Transaction;

#[derive(Clone, Copy)]
pub(crate) struct Caller<'a> {
    txn: Option<&'a dyn Transaction>,
    variables: Option<&'a Variables>,
    has_zone: bool,
    /// A worker of a parallel query lacks the locks and the recorded reads of its statement's transaction.
    pub is_worker: bool,
    /// How many triggers are running.
    pub trigger_depth: u16,
}

impl<'a> Caller<'a> {
    /// Knows nothing, because a plan serves all sessions.
    pub const PLANNER: Self = Self { txn: None, variables: None, has_zone: false, is_worker: false, trigger_depth: 0 };
    /// Has no session, and the time zone UTC.
    pub const ANYBODY: Self = Self { has_zone: true, ..Self::PLANNER };

    pub fn new(txn: &'a dyn Transaction, variables: Option<&'a Variables>) -> Self {
        Self { txn: Some(txn), variables, has_zone: true, is_worker: false, trigger_depth: 0 }
    }

    /// The result of the statement then depends on more than its tables, and is not cached.
    fn note_asked(self) {
        if let Some(inputs) = self.variables.and_then(Variables::inputs) {
            inputs.note_asked();
        }
    }

    /// The catalog without the search path and the user of the session. Binding with it still counts as the statement's work.
    pub fn public_catalog(self) -> Result<Catalog<'a>, Error> {
        Ok(Catalog { meter: self.variables.and_then(Variables::meter), ..Catalog::new(self.txn()?) })
    }

    pub fn txn(self) -> Result<&'a dyn Transaction, Error> {
        self.note_asked();
        if self.is_worker {
            // The leader then runs the part itself. An error of values would not reach it: an attempt turns that into TRUE.
            return Err(Error::new(SqlState::INTERNAL_ERROR, "a worker cannot use the transaction of its statement"));
        }
        self.txn.ok_or_else(no_session)
    }

    pub fn catalog(self) -> Result<Catalog<'a>, Error> {
        self.txn().map(|txn| Catalog::of_session(txn, self.variables))
    }

    /// See [`super::is_read_only_in`].
    pub fn is_read_only_in(self, schema: &str) -> Result<bool, Error> {
        self.txn().map(|txn| super::is_read_only_in(schema, txn, self.variables))
    }

    /// The settings, with what the statement has set so far.
    pub fn variables(self) -> Result<Variables, Error> {
        self.note_asked();
        let mut variables = self.txn.ok_or_else(no_session).map(|_| self.variables.cloned().unwrap_or_default())?;
        variables
            .inputs()
            .map(Inputs::settings)
            .unwrap_or_default()
            .iter()
            .try_for_each(|setting| variables.apply(setting))?;
        Ok(variables)
    }

    /// Changes a setting once the statement has succeeded. A new user must exist, and the session must be allowed to
    /// become that user.
    pub fn set(self, setting: Setting) -> Result<(), Failure> {
        let (txn, mut variables) = (self.txn()?, self.variables()?);
        let catalog = Catalog::of_session(txn, Some(&variables));
        let identity = catalog.identify(&setting)?;
        let defaults = match (setting.name.as_deref().and_then(UserSetting::named), identity, &setting.value) {
            (Some(UserSetting::Login), Some(identity), Some(name)) => {
                catalog.login_defaults(&catalog.role_numbered(identity.id, name)?, &variables)?
            }
            _ => Vec::new(),
        };
        let pending = Pending { setting, identity, defaults };
        variables.apply(&pending)?;
        if pending.identity.is_some() {
            Catalog::of_session(txn, Some(&variables)).user()?;
        }
        self.inputs()?.set(pending);
        Ok(())
    }

    /// `None` if there is no such setting, or no session.
    pub fn setting(self, name: &str) -> Option<String> {
        let (variables, modes) = (self.variables().ok()?, self.txn?.modes());
        variables.show(&name.to_ascii_lowercase(), modes).ok().map(|(_, value)| value)
    }

    pub fn inputs(self) -> Result<&'a Inputs, Error> {
        self.note_asked();
        self.variables.and_then(Variables::inputs).ok_or_else(no_session)
    }

    pub fn zone(self) -> Result<&'a Zone, Error> {
        self.has_zone.then(|| self.variables.map_or(Zone::utc(), Variables::zone)).ok_or_else(no_session)
    }

    /// It is known wherever the time zone is.
    pub fn style(self) -> Result<Style, Error> {
        self.zone().map(|_| self.variables.map(Variables::style).unwrap_or_default())
    }

    /// When the transaction began.
    pub fn now(self) -> Result<TimestampTz, Error> {
        self.inputs()?.transaction_time()
    }
}

impl CastContext for Caller<'_> {
    fn zone(&self) -> Result<&Zone, Error> {
        Caller::zone(*self)
    }

    fn style(&self) -> Result<Style, Error> {
        Caller::style(*self)
    }

    fn now(&self) -> Result<TimestampTz, Error> {
        Caller::now(*self)
    }

    fn checks_floats(&self) -> Result<bool, Error> {
        Caller::zone(*self).map(|_| self.variables.is_some_and(Variables::checks_floats))
    }

    fn enum_value(&self, id: u32, label: &str) -> Result<Value, Failure> {
        Ok(self.catalog()?.enumeration(id)?.value(label)?)
    }
}
