//! The settings that a client follows without asking. PostgreSQL's protocol announces each change of them.

use std::time::Duration;

use super::Variables;
use crate::error::notice::Severity;
use crate::names::User;
use crate::types::Style;

/// As PostgreSQL spells them.
const NAMES: &[&str] = &[
    "application_name",
    "client_encoding",
    "DateStyle",
    "default_transaction_read_only",
    "integer_datetimes",
    "IntervalStyle",
    "is_superuser",
    "server_encoding",
    "server_version",
    "session_authorization",
    "standard_conforming_strings",
    "TimeZone",
];

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reported {
    /// Names and values, always in the same order.
    pub settings: Vec<(&'static str, String)>,
    /// The client wants no notices below this.
    pub least_severity: Severity,
    /// How the client wants the values that it gets as texts.
    pub style: Style,
    /// Whether a SET LOCAL is in effect.
    pub has_local_settings: bool,
    /// The number of the role that has logged in.
    pub login_role: u32,
    /// The number of the role whose privileges the session has now.
    pub current_role: u32,
    /// `idle_in_transaction_session_timeout`.
    pub idle_timeout: Option<Duration>,
}

impl Variables {
    #[doc(hidden)]
    pub fn reported(&self, has_local_settings: bool) -> Reported {
        let value = |name: &str| self.show(&name.to_ascii_lowercase(), self.modes()).expect("the setting exists").1;
        let settings = NAMES.iter().map(|&name| (name, value(name))).collect();
        let number = |user: &User| user.identity.map_or(0, |identity| identity.id);
        let lookup = self.lookup();
        let idle_timeout = Some(self.values.idle_timeout).filter(|ms| *ms < u64::MAX).map(Duration::from_millis);
        Reported {
            settings,
            least_severity: self.least_severity(),
            style: self.style(),
            has_local_settings,
            login_role: number(&lookup.login),
            current_role: lookup.user().map_or(0, number),
            idle_timeout,
        }
    }
}
