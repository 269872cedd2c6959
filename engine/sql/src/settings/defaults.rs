//! The values that a session starts with, and to which RESET returns.
//!
//! For each setting, the first [`Source`] that has a value decides. All but the server are read once, at the login. The server's
//! defaults can change later, and a session follows them between its transactions, unless it has set the value itself.
//!
//! A session gets its defaults only when its login has succeeded, so no limit among them can make a login fail. The sessions in
//! which a node does its own work never log in, and get none.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{DEFINITIONS, Pending, Setting, Settings, UserSetting, Values, Variables, canonical, texts};
use crate::error::{Error, SqlState};
use crate::names::User;

/// Some values are announced at the login, and libpq gives up on a message of more than 30,000 bytes.
const MAX_VALUE_BYTES: usize = 8 << 10;

/// Where an initial value comes from, in the order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    Client,
    RoleInDatabase,
    Role,
    Database,
    AllRoles,
    /// With the [`SessionDefault::source`].
    Server(&'static str),
}

/// What a session has got from others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Given {
    /// The values without any source.
    pub built_in: Values,
    pub initial: Values,
    /// The maxima of the limits.
    pub most: Settings,
    sources: BTreeMap<String, Source>,
    /// The list that the session has followed last.
    of_server: Option<Arc<[SessionDefault]>>,
}

/// A value that a server gives a setting of its sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionDefault {
    pub name: String,
    pub value: String,
    /// Where the value comes from, for `pg_settings`.
    pub source: &'static str,
}

impl SessionDefault {
    pub fn new(name: &str, value: &str, source: &'static str) -> Self {
        Self { name: name.into(), value: value.into(), source }
    }

    /// The settings that can have a default of the server. So can each name with a dot.
    pub fn names() -> impl Iterator<Item = &'static str> {
        let defined = DEFINITIONS.iter().map(|definition| definition.name);
        defined.filter(|name| UserSetting::named(name).is_none()).chain(texts::names())
    }

    /// Fails unless the value has an effect in a session whose limits have these maxima.
    pub fn check(name: &str, value: &str, most: Settings) -> Result<(), Error> {
        let variables = Variables::new(super::Options::default(), most);
        variables.check_default(name, Some(value))?;
        match texts::holds_instead(name, value) {
            Some(holds) => Err(super::invalid(name, value, &format!("it is always {holds:?}"))),
            None => Ok(()),
        }
    }
}

impl Given {
    pub fn new(values: &Values, most: Settings) -> Self {
        Self { built_in: values.clone(), initial: values.clone(), most, sources: BTreeMap::new(), of_server: None }
    }
}

impl Variables {
    pub(crate) fn has_logged_in(&self) -> bool {
        self.values.lookup.login != User::default()
    }

    /// Fails unless the setting can have this default, or without a value any default.
    pub(crate) fn check_default(&self, name: &str, value: Option<&str>) -> Result<(), Error> {
        if matches!(UserSetting::named(name), Some(UserSetting::Login | UserSetting::Authorization)) {
            let error = Error::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, format!("{name} cannot have a default"));
            return Err(error.with_hint("it is the user name of the connection"));
        }
        if value.is_some_and(|value| value.len() > MAX_VALUE_BYTES || value.contains('\0')) {
            let error = Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("{name} cannot have this default"));
            return Err(error.with_hint(format!("it must have at most {MAX_VALUE_BYTES} bytes, and no zero byte")));
        }
        self.clone().set(&Setting::of_session(name, value))
    }

    /// Notes a SET, or a RESET.
    pub(super) fn note_set(&mut self, name: &str, is_set: bool) {
        let names = Arc::make_mut(self.set_names.get_or_insert_default());
        if is_set {
            names.insert(canonical(name).into());
        } else {
            names.remove(canonical(name));
        }
    }

    fn has_set(&self, name: &str) -> bool {
        self.set_names.as_ref().is_some_and(|names| names.contains(name))
    }

    /// Ends the login. What is set by now comes from the client. `stored` is checked, and in the order of precedence.
    pub(super) fn take_defaults(&mut self, stored: &[(Source, Pending)]) -> Result<(), Error> {
        let of_client = self.set_names.as_deref().into_iter().flatten();
        let mut sources: BTreeMap<_, _> = of_client.map(|name| (name.clone(), Source::Client)).collect();
        for (source, default) in stored {
            if let Some(name) = default.setting.name.as_ref().filter(|name| !sources.contains_key(*name)) {
                self.apply(default)?;
                sources.insert(name.clone(), *source);
            }
        }
        self.set_names = None;
        let given = Arc::make_mut(&mut self.given);
        given.initial.clone_from(&self.values);
        given.sources = sources;
        self.follow_server();
        Ok(())
    }

    /// Takes the defaults of the server, if they have changed.
    #[inline]
    pub(crate) fn follow_server(&mut self) {
        let Some(defaults) = self.inputs().and_then(|inputs| inputs.server.as_ref()?.session_defaults()) else {
            return;
        };
        let is_known = self.given.of_server.as_ref().is_some_and(|known| Arc::ptr_eq(known, &defaults));
        if !is_known && self.has_logged_in() {
            self.replace_server_defaults(defaults);
        }
    }

    fn replace_server_defaults(&mut self, defaults: Arc<[SessionDefault]>) {
        let Given { built_in, initial, most, sources, of_server } = Arc::make_mut(&mut self.given);
        let withdrawn = of_server.iter().flat_map(|old| old.iter()).map(|old| (&old.name, None));
        let changes: BTreeMap<_, _> = withdrawn.chain(defaults.iter().map(|new| (&new.name, Some(new)))).collect();
        // In this session, RESET returns to the built-in value.
        let given = Arc::new(Given::new(built_in, *most));
        let mut fresh = Self { values: initial.clone(), given, set_names: None, inputs: None };
        let mut changed = Vec::new();
        for (name, default) in changes {
            let is_overridden = sources.get(name).is_some_and(|source| !matches!(source, Source::Server(_)));
            // The client has sent its statement in the old encoding.
            if is_overridden || name == "client_encoding" && of_server.is_some() {
                continue;
            }
            if let Err(error) = fresh.set(&Setting::of_session(name, default.map(|default| &*default.value))) {
                tracing::warn!(%error, "a session skips a default of its server");
                continue;
            }
            sources.remove(name);
            sources.extend(default.map(|default| (name.clone(), Source::Server(default.source))));
            changed.push(name.clone());
        }
        *initial = fresh.values;
        *of_server = Some(defaults);
        for name in changed {
            if !self.has_set(&name) {
                self.set(&Setting::of_session(&name, None)).expect("the initial value was set just now");
            }
        }
    }

    /// The column `source` of `pg_settings`.
    pub(super) fn source(&self, name: &str) -> &'static str {
        match self.given.sources.get(name) {
            _ if self.has_set(name) => "session",
            None => "default",
            Some(Source::Client) => "client",
            Some(Source::RoleInDatabase) => "database user",
            Some(Source::Role) => "user",
            Some(Source::Database) => "database",
            Some(Source::AllRoles) => "global",
            Some(Source::Server(source)) => source,
        }
    }
}
