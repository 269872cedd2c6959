//! Why a command could not do its work. What a program does wrong is no error, but a verdict.

use std::fmt::Display;

use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error("this machine does not allow {what} ({cause}). {remedy}")]
    Machine { what: String, cause: String, remedy: String },
    #[error("cannot {action}: {cause}")]
    Failed { action: String, cause: String },
    #[error("{0}")]
    Usage(String),
}

pub(crate) trait Context<T> {
    fn doing(self, action: impl Display) -> Result<T, Error>;

    /// For a feature of the kernel that some machines lack or forbid.
    fn needing(self, what: &str, remedy: &str) -> Result<T, Error>;
}

impl<T, E: Display> Context<T> for Result<T, E> {
    fn doing(self, action: impl Display) -> Result<T, Error> {
        self.map_err(|cause| Error::Failed { action: action.to_string(), cause: cause.to_string() })
    }

    fn needing(self, what: &str, remedy: &str) -> Result<T, Error> {
        self.map_err(|cause| Error::Machine { what: what.into(), cause: cause.to_string(), remedy: remedy.into() })
    }
}
