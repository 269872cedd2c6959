//! ALTER SYSTEM. The host stores the value outside of the database, so no rollback can undo it.

use super::{Change, Result};
use crate::error::{Error, SqlState};
use crate::settings::inputs::Inputs;
use crate::settings::{canonical, is_of_session};
use crate::syntax::ast::{Setting, UserSetting};

impl Change<'_> {
    pub(super) fn alter_system(&self, Setting { name, value, .. }: &Setting) -> Result<()> {
        self.session().require_superuser("ALTER SYSTEM")?;
        let variables = self.environment.variables();
        if variables.inputs().is_some_and(Inputs::is_in_transaction) {
            let error = Error::new(SqlState::ACTIVE_TRANSACTION, "ALTER SYSTEM cannot run inside a transaction");
            return Err(error.with_hint("send it as a query of its own").into());
        }
        let server = variables.server("ALTER SYSTEM")?;
        if let Some(name) = name
            && is_of_session(name)
            && (server.session_defaults().is_none() || UserSetting::named(name).is_some())
            && !server.list().iter().any(|setting| setting.name == name)
        {
            let error = Error::unsupported(format!("ALTER SYSTEM for {name}, a setting of sessions,"));
            return Err(error.with_hint("use ALTER ROLE, SET, or the options of the connection").into());
        }
        for notice in server.alter(name.as_deref().map(canonical), value.as_deref())? {
            self.notice(notice);
        }
        Ok(())
    }
}
