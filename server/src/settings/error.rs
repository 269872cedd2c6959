//! What can be wrong with settings.

use std::io;
use std::path::PathBuf;

use super::sources::Origin;

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error("cannot read {}: {reason}", path.display())]
    Unreadable { path: PathBuf, reason: io::Error },
    #[error("cannot write {}: {reason}", path.display())]
    Unwritable { path: PathBuf, reason: engine::disk::Error },
    /// `hint` says what to do instead.
    #[error("{origin}: {problem}; {hint}")]
    Wrong { origin: Origin, problem: String, hint: String },
    /// The values do not fit together.
    #[error("{0}")]
    Contradiction(&'static str),
}

impl Error {
    pub(super) fn wrong(origin: &Origin, problem: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Wrong { origin: origin.clone(), problem: problem.into(), hint: hint.into() }
    }
}
