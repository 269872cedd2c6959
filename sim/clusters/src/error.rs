//! Why a cluster cannot be played. What its programs do wrong is no error, but a verdict.

use std::io;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("cannot find the program {}: install it, and add its directory to PATH.{hint}", scenarios::file::quoted(.name))]
    Missing { name: String, hint: String },
    #[error("cannot read {path:?}: {cause}")]
    Unreadable { path: PathBuf, cause: io::Error },
    #[error("the process that plays the run has failed: {0}")]
    Worker(io::Error),
    #[error(transparent)]
    Supervisor(#[from] sim_supervisor::Error),
    #[error(transparent)]
    Client(#[from] sim_clients::Error),
}
