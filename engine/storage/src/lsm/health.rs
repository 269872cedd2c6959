//! Whether a store can still be used.
//!
//! After a failed write or sync, the contents of a file are unknown. So the first error ends the use of the store.
//!
//! ```text
//! usable --- any error but a full disk ---> failed --- open ---> usable
//! ```
//!
//! A full disk promises the caller that nothing has changed. Where that does not hold, for example if the sync of the log
//! finds no space and drops its pages, the error is made [`fatal`] first.

use std::sync::OnceLock;

use crate::Error;
use engine_base::disk::{self, ErrorKind};

pub(super) struct Health {
    /// The path to name in errors.
    path: String,
    first: OnceLock<Error>,
}

impl Health {
    pub fn new(path: String) -> Self {
        Self { path, first: OnceLock::new() }
    }

    /// Fails if an earlier error has ended the use of the store.
    pub fn check(&self) -> Result<(), Error> {
        let Some(first) = self.first.get() else { return Ok(()) };
        let kind = ErrorKind::Other(format!("the store must be opened again after an error: {first}"));
        Err(disk::Error::new("use", self.path.clone(), kind).into())
    }

    /// Ends the use of the store, unless the error is a full disk.
    pub fn note(&self, error: &Error) {
        if !error.is_full() {
            tracing::warn!(target: "engine::storage::lsm::health", path = self.path, %error, "the store failed");
            self.first.get_or_init(|| error.clone());
        }
    }
}

/// The same error, but one that does not pass for a full disk.
pub(super) fn fatal(mut error: disk::Error) -> Error {
    if error.kind == ErrorKind::NoSpace {
        error.kind = ErrorKind::Other(error.kind.to_string());
    }
    error.into()
}
