//! Whether a store can still be used.
//!
//! After a failed write or sync, the contents of a file are unknown. So the first error ends the use of the store, which
//! then has to be opened again. A full disk is the exception: the store has undone what did not fit, and goes on.

use std::sync::OnceLock;

use crate::Error;
use engine_base::disk::{self, ErrorKind};

pub(crate) struct Health {
    path: String,
    first: OnceLock<Error>,
}

impl Health {
    /// `path` is the one to name in errors.
    pub fn new(path: String) -> Self {
        Self { path, first: OnceLock::new() }
    }

    /// Fails if an earlier error has ended the use of the store.
    pub fn check(&self) -> Result<(), Error> {
        let Some(first) = self.first.get() else { return Ok(()) };
        let kind = ErrorKind::Other(format!("the store must be opened again after an error: {first}"));
        Err(disk::Error::new("use", self.path.clone(), kind).into())
    }

    /// Ends the use of the store if the result is an error other than a full disk.
    pub fn note<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        result.map_err(|error| if is_full(&error) { error } else { self.end(error) })
    }

    /// Ends the use of the store. Returns the error as a [`fatal`] one, because a batch may be durable by now.
    pub fn end(&self, error: Error) -> Error {
        tracing::warn!(target: "engine::storage::health", path = self.path, %error, "the store failed");
        self.first.get_or_init(|| error.clone());
        fatal(error)
    }
}

/// Whether there was no space on the disk for something new. A sync that finds none has lost what was written before.
pub(crate) fn is_full(error: &Error) -> bool {
    matches!(error, Error::Disk(disk::Error { kind: ErrorKind::NoSpace, operation, .. }) if !operation.starts_with("sync"))
}

/// The same error, but one that does not pass for a full disk, which promises the caller that nothing has changed. For example,
/// a sync of the log that finds no space drops its pages.
pub(crate) fn fatal(error: impl Into<Error>) -> Error {
    let mut error = error.into();
    if let Error::Disk(disk::Error { kind: kind @ ErrorKind::NoSpace, .. }) = &mut error {
        *kind = ErrorKind::Other(kind.to_string());
    }
    error
}
