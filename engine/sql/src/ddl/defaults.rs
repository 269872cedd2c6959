//! SET and RESET in ALTER ROLE and ALTER DATABASE.
//!
//! They do not write the role, which would abort its running transactions. A concurrent DROP ROLE still conflicts, because each
//! of the two reads what the other one writes.

use super::{Change, Result};
use crate::catalog::{Defaults, EVERYBODY};
use crate::error::{Error, SqlState, fail};
use crate::settings::canonical;
use crate::syntax::ast::Setting;
use crate::system::DATABASE;

impl Change<'_> {
    pub(super) fn set_session_default(
        &mut self,
        role: Option<&str>,
        database: Option<&str>,
        setting: &Setting,
    ) -> Result<()> {
        let role = self.role_for_defaults(role)?;
        let mut defaults = self.catalog().session_defaults(role)?;
        let list = match database {
            None => &mut defaults.anywhere,
            Some(DATABASE) => &mut defaults.in_database,
            Some(other) => {
                let error = Error::new(SqlState::INVALID_CATALOG_NAME, format!("there is no database {other:?}"));
                return Err(error
                    .with_hint(format!("the only one is {DATABASE}, whatever name a client connects to"))
                    .into());
            }
        };
        if let Some(name) = &setting.name {
            self.change_default(list, canonical(name), setting)?;
        } else {
            let is_superuser = self.session().is_superuser()?;
            list.retain(|(name, _)| needs_superuser(name) && !is_superuser);
        }
        defaults.put(role, self.txn)
    }

    pub(super) fn drop_session_defaults(&mut self, role: u32) -> Result<()> {
        let none = Defaults::default();
        if self.catalog().session_defaults(role)? == none { Ok(()) } else { none.put(role, self.txn) }
    }

    /// The number of a role whose defaults the user may change.
    fn role_for_defaults(&self, name: Option<&str>) -> Result<u32> {
        let Some(name) = name else {
            return self.session().require_superuser("a default for all roles").map(|()| EVERYBODY);
        };
        let role = self.role(name)?;
        role.check_not_predefined()?;
        if role.is_dropped {
            return fail(SqlState::UNDEFINED_OBJECT, format!("the role {:?} has been dropped", role.name));
        }
        if role.id != self.session().user()?.id {
            self.session().require_superuser("a default for another role")?;
        }
        Ok(role.id)
    }

    fn change_default(&self, list: &mut Vec<(String, String)>, name: &str, setting: &Setting) -> Result<()> {
        if needs_superuser(name) {
            self.session().require_superuser(&format!("a default for {name}"))?;
        }
        let variables = self.environment.variables();
        let place = list.iter().position(|(other, _)| other == name);
        let Some(value) = &setting.value else {
            // A stored name needs no check: it may come from another release.
            match place {
                Some(place) => _ = list.remove(place),
                None => variables.check_default(name, None)?,
            }
            return Ok(());
        };
        variables.check_default(name, Some(value))?;
        // For the setting `role`, the role must exist.
        self.catalog().identify(setting)?;
        variables.tell_if_ignored(setting);
        if !variables.has_logged_in() {
            self.notice("defaults apply only at a login: to a server, or with SET login".into());
        }
        match place {
            Some(place) => list[place].1.clone_from(value),
            None => list.push((name.into(), value.clone())),
        }
        Ok(())
    }
}

/// As in PostgreSQL, that holds for the settings of applications.
fn needs_superuser(name: &str) -> bool {
    name.contains('.')
}
