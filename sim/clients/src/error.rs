//! Bad input. What a database does wrong is no error, but a [`Verdict`](crate::Verdict).

use checkers::history::HistoryError;
use scenarios::file::Mistake;

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The value of this key is out of range, or does not fit the other keys.
    #[error("`{key}`: {reason}")]
    Option { key: &'static str, reason: String },
    #[error(
        "{0} describes a cluster of programs, and no SQL scenario: play it with `sim --scenario FILE --seed 1` or \
         `sim sweep --scenario FILE`, on Linux, and not from a pipe"
    )]
    Cluster(String),
    #[error(transparent)]
    File(#[from] commands::files::Error),
    #[error(transparent)]
    Scenario(#[from] Mistake),
    #[error(transparent)]
    History(#[from] HistoryError),
}

pub(crate) fn refuse<T>(key: &'static str, reason: impl Into<String>) -> Result<T, Error> {
    Err(Error::Option { key, reason: reason.into() })
}
