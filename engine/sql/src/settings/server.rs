//! The settings of the server that a session runs in. The host keeps them, and SQL shows and changes them through it.

use std::fmt::Debug;
use std::sync::Arc;

use super::{SessionDefault, Variables};
use crate::error::{Error, SqlState};

/// What a host lets SQL do with its settings. A statement can run twice, so a second call must do no harm.
pub trait ServerSettings: Debug + Send + Sync {
    /// All settings of the host with their present values, for SHOW and `pg_settings`.
    fn list(&self) -> Vec<ServerSetting>;

    /// ALTER SYSTEM. Without a value it is RESET, and also without a name RESET ALL. Returns notices for the client.
    fn alter(&self, name: Option<&str>, value: Option<&str>) -> Result<Vec<String>, Error>;

    /// `pg_reload_conf`. Returns notices for the client.
    fn reload(&self) -> Result<Vec<String>, Error>;

    /// `None` if the host keeps no defaults of sessions. Each transaction asks, so return the same `Arc` until they change.
    fn session_defaults(&self) -> Option<Arc<[SessionDefault]>> {
        None
    }
}

/// A setting of the server. The fields are columns of `pg_settings`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerSetting {
    pub name: &'static str,
    pub value: String,
    pub default: String,
    pub about: &'static str,
    /// Where the value comes from.
    pub source: &'static str,
    /// Whether a new value takes effect without a restart.
    pub is_reloadable: bool,
    /// Whether a restart would change the value.
    pub awaits_restart: bool,
}

impl Variables {
    /// The settings of the server, for a superuser's statement about them.
    pub(crate) fn server(&self, what: &str) -> Result<&dyn ServerSettings, Error> {
        self.inputs().and_then(|inputs| inputs.server.as_deref()).ok_or_else(|| {
            Error::unsupported(format!("{what} without a server")).with_hint("connect to `orrery serve`")
        })
    }

    /// A session's own setting hides one of the server with the same name.
    pub(crate) fn of_server(&self) -> Vec<ServerSetting> {
        let server = self.inputs().and_then(|inputs| inputs.server.as_deref());
        let mut settings = server.map(ServerSettings::list).unwrap_or_default();
        settings.retain(|setting| !super::is_of_session(setting.name));
        settings
    }

    pub(super) fn find_of_server(&self, name: &str) -> Option<ServerSetting> {
        self.of_server().into_iter().find(|setting| setting.name == name)
    }
}

/// The error for SET of a setting of the server.
pub(super) fn cannot_set(name: &str) -> Error {
    Error::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, format!("{name} is a setting of the server, not of a session"))
        .with_hint("change it with ALTER SYSTEM, or in the configuration")
}
