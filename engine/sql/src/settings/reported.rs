//! The settings that a client follows without asking. PostgreSQL's protocol announces each change of them.

use super::Variables;
use crate::error::notice::Severity;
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
}

impl Variables {
    #[doc(hidden)]
    pub fn reported(&self, has_local_settings: bool) -> Reported {
        let value = |name: &str| self.show(&name.to_ascii_lowercase(), self.modes()).expect("the setting exists").1;
        let settings = NAMES.iter().map(|&name| (name, value(name))).collect();
        Reported { settings, least_severity: self.least_severity(), style: self.style(), has_local_settings }
    }
}
