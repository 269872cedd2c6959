//! What a statement tells its client without failing. The setting `client_min_messages` selects the notices by severity.

use std::fmt;

/// In ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Severity {
    Debug,
    Log,
    Notice,
    Warning,
    /// No notice has it, so as `client_min_messages` it lets only [`Severity::Info`] pass.
    Error,
    /// Reaches the client under every setting.
    Info,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notice {
    pub severity: Severity,
    pub text: String,
}

impl Severity {
    /// The least severity that passes a value of `client_min_messages`; `None` if the value is invalid.
    pub(crate) fn of_setting(value: &str) -> Option<Self> {
        Some(match value.to_ascii_lowercase().as_str() {
            "debug" | "debug1" | "debug2" | "debug3" | "debug4" | "debug5" => Self::Debug,
            "log" => Self::Log,
            "info" | "notice" => Self::Notice,
            "warning" => Self::Warning,
            "error" | "fatal" | "panic" => Self::Error,
            _ => return None,
        })
    }

    /// The name in PostgreSQL's protocol.
    pub fn name(self) -> &'static str {
        match self {
            Self::Debug => "DEBUG",
            Self::Log => "LOG",
            Self::Notice => "NOTICE",
            Self::Warning => "WARNING",
            Self::Error => "ERROR",
            Self::Info => "INFO",
        }
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
