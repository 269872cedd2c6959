//! The settings that name the session's user: `login`, `session_authorization` and `role`.
//!
//! `login` is set once, as the last step of a connection's start. The settings at that moment become the initial ones, to
//! which RESET returns.

use std::sync::Arc;

use super::{Setting, Variables};
use crate::error::{Error, SqlState};
use crate::names::{Identity, Lookup, User};
use crate::syntax::ast::UserSetting;

/// A change that a statement has checked, and that waits for the statement to succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pending {
    pub setting: Setting,
    /// The role that its value names, if it is a [`UserSetting`].
    pub identity: Option<Identity>,
}

impl From<Setting> for Pending {
    fn from(setting: Setting) -> Self {
        Self { setting, identity: None }
    }
}

impl Variables {
    /// Like [`Variables::set`], and keeps the identity of a user.
    pub(crate) fn apply(&mut self, Pending { setting, identity }: &Pending) -> Result<(), Error> {
        match setting.name.as_deref().and_then(UserSetting::named) {
            Some(which) => self.set_user(which, setting.value.as_deref(), *identity),
            None => self.set(setting),
        }
    }

    pub(super) fn set_user(
        &mut self,
        which: UserSetting,
        name: Option<&str>,
        identity: Option<Identity>,
    ) -> Result<(), Error> {
        let user = name.map(|name| User { name: name.into(), identity });
        let Lookup { authorization, role, .. } = &*self.given.0.lookup;
        let lookup = Arc::make_mut(&mut self.values.lookup);
        match (which, user) {
            (UserSetting::Role, Some(user)) if user.name == "none" => lookup.role = User::default(),
            (UserSetting::Role, user) => lookup.role = user.unwrap_or_else(|| role.clone()),
            (UserSetting::Authorization, Some(user)) => (lookup.authorization, lookup.role) = (user, User::default()),
            (UserSetting::Authorization, None) => {
                (lookup.authorization, lookup.role) = (authorization.clone(), role.clone());
            }
            // A routine applies its pending changes more than once.
            (UserSetting::Login, user) if user.as_ref().unwrap_or(&User::default()) == &lookup.login => {}
            (UserSetting::Login, Some(user)) if lookup.login == User::default() => {
                lookup.login = user;
                Arc::make_mut(&mut self.given).0 = self.values.clone();
            }
            (UserSetting::Login, _) => {
                let error = Error::new(SqlState::INVALID_PARAMETER_VALUE, "the login of a session cannot change");
                return Err(error.with_hint("connect again, or use SET ROLE"));
            }
        }
        Ok(())
    }

    /// What SHOW says about the users, where that is not the value that was set.
    pub(super) fn show_user(&self, name: &str) -> Option<&str> {
        let lookup = &*self.values.lookup;
        match name {
            "is_superuser" => {
                let is = lookup.user().and_then(|user| user.identity).is_none_or(|identity| identity.was_superuser);
                Some(if is { "on" } else { "off" })
            }
            "session_authorization" if lookup.authorization.name.is_empty() => Some(&lookup.login.name),
            "role" if lookup.role.name.is_empty() && !lookup.login.name.is_empty() => Some("none"),
            _ => None,
        }
    }
}
