//! The settings that name the session's user: `login`, `session_authorization` and `role`.
//!
//! `login` is set once, as the last step of a connection's start. The settings at that moment and the
//! [defaults](super::defaults) become the initial ones, to which RESET returns.

use std::sync::Arc;

use super::{Setting, Source, Variables};
use crate::error::{Error, SqlState};
use crate::names::{Identity, Lookup, User};
use crate::syntax::ast::UserSetting;

/// A change that a statement has checked, and that waits for the statement to succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pending {
    pub setting: Setting,
    /// The role that its value names, if it is a [`UserSetting`].
    pub identity: Option<Identity>,
    /// For a login, the defaults from the catalog.
    pub defaults: Vec<(Source, Pending)>,
}

impl Pending {
    pub(super) fn memory(&self) -> usize {
        let texts = [&self.setting.name, &self.setting.value].into_iter().flatten();
        size_of::<Self>() + texts.map(String::len).sum::<usize>()
    }
}

impl From<Setting> for Pending {
    fn from(setting: Setting) -> Self {
        Self { setting, identity: None, defaults: Vec::new() }
    }
}

impl Variables {
    /// Like [`Variables::set`], and keeps the identity of a user.
    pub(crate) fn apply(&mut self, pending: &Pending) -> Result<(), Error> {
        let setting = &pending.setting;
        match setting.name.as_deref().and_then(UserSetting::named) {
            Some(which) => self.set_user(which, pending),
            None => self.set(setting),
        }
    }

    pub(super) fn set_user(&mut self, which: UserSetting, pending: &Pending) -> Result<(), Error> {
        let user = pending.setting.value.clone().map(|name| User { name, identity: pending.identity });
        if which == UserSetting::Authorization {
            self.note_set("session_authorization", user.is_some());
        }
        if which != UserSetting::Login {
            self.note_set("role", user.is_some());
        }
        let Lookup { authorization, role, .. } = &*self.given.initial.lookup;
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
                self.take_defaults(&pending.defaults)?;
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
