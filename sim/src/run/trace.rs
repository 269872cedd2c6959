//! Traces: a run as a file that can be replayed.
//!
//! A trace holds the whole scenario as data, with the digest and the verdict of the run that wrote it. So a replay does
//! not depend on how seeds are turned into scenarios, which may change between versions. Traces of older formats are
//! converted when they are read. [`schema`] describes the newest format as JSON Schema.

use std::path::{Path, PathBuf};

use commands::files;
use scenarios::Scenario;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::run::digest;
use crate::run::migrate::migrate;
use crate::run::verdict::{REVISION, Verdict};

/// The newest format that this version can read. It writes the same.
pub const FORMAT: u32 = 3;

/// A scenario, and how its run ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Trace {
    /// The version of this format.
    pub format: u32,
    /// The revision of the source code that ran the scenario.
    pub revision: String,
    /// How the run ended.
    pub outcome: Verdict,
    /// The digest over all events of the run, in hexadecimal.
    pub digest: String,
    /// What the digest covers. Digests of different versions cannot be compared.
    #[serde(default = "digest::first_version")]
    pub digest_version: u32,
    /// Everything that the run depends on.
    pub scenario: Scenario,
}

/// The newest format, as JSON Schema.
pub fn schema() -> serde_json::Value {
    schemars::schema_for!(Trace).to_value()
}

/// Why a trace cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    File(#[from] files::Error),
    /// The file is no trace.
    #[error("{path:?} is not a trace: {reason}")]
    Malformed {
        path: PathBuf,
        /// What is wrong. It includes the line and the column.
        reason: serde_json::Error,
    },
    /// A newer version has written the file.
    #[error(
        "the trace {path:?} has format {format}, but this version reads formats up to {FORMAT}: use a newer version"
    )]
    TooNew {
        path: PathBuf,
        /// Greater than [`FORMAT`].
        format: u32,
    },
    /// The trace names a workload, a fault or a field that this version does not have.
    #[error("the trace {path:?} was written by revision {revision}, which may be newer than this version: {reason}")]
    Unknown { path: PathBuf, revision: String, reason: serde_json::Error },
    /// The file is a trace, but its scenario is invalid.
    #[error("the trace {path:?} cannot be played: {reason}")]
    Invalid {
        path: PathBuf,
        /// Which field is wrong, and why.
        reason: scenarios::Error,
    },
}

/// Removes the byte order mark that some editors put before JSON.
pub(crate) fn without_mark(json: &[u8]) -> &[u8] {
    json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json)
}

/// The lines and columns of a converted trace mean nothing to the user, so its error only names the field.
fn without_position(error: &serde_json::Error) -> serde_json::Error {
    let text = error.to_string();
    serde::de::Error::custom(text.rsplit_once(" at line ").map_or(text.as_str(), |(reason, _)| reason))
}

impl Trace {
    /// A trace of a run of this version.
    pub fn new(scenario: Scenario, digest: String, outcome: Verdict) -> Self {
        Self {
            format: FORMAT,
            revision: REVISION.to_string(),
            outcome,
            digest,
            digest_version: digest::VERSION,
            scenario,
        }
    }

    /// Reads a trace and checks its scenario.
    pub fn load(path: &Path) -> Result<Self, Error> {
        /// Every format has this field. It is read first, to tell a trace of a newer version from a broken file.
        #[derive(Deserialize)]
        struct Header {
            format: u32,
            #[serde(default)]
            revision: String,
        }
        let bytes = files::read(path)?;
        let json = without_mark(&bytes);
        let malformed = |reason| Error::Malformed { path: path.into(), reason };
        let Header { format, revision } = serde_json::from_slice(json).map_err(malformed)?;
        // New workloads and faults do not raise the format, so an older version only finds names that it does not know.
        let malformed = |reason: serde_json::Error| {
            if revision != REVISION && reason.to_string().starts_with("unknown ") {
                Error::Unknown { path: path.into(), revision: revision.clone(), reason }
            } else {
                malformed(reason)
            }
        };
        if format > FORMAT {
            return Err(Error::TooNew { path: path.into(), format });
        }
        let trace: Self = if format == FORMAT {
            serde_json::from_slice(json).map_err(malformed)?
        } else {
            let mut value: serde_json::Value = serde_json::from_slice(json).map_err(malformed)?;
            migrate(&mut value, format);
            // `from_value` would compile the readers of all workloads and faults a second time.
            serde_json::from_slice(value.to_string().as_bytes()).map_err(|error| malformed(without_position(&error)))?
        };
        trace.scenario.validate().map_err(|reason| Error::Invalid { path: path.into(), reason })?;
        Ok(trace)
    }

    /// Writes the trace, and creates missing directories. The file appears complete or not at all.
    pub fn save(&self, path: &Path) -> Result<(), Error> {
        let mut json = serde_json::to_vec_pretty(self).expect("a trace is valid JSON");
        json.push(b'\n');
        Ok(files::write(path, &json)?)
    }

    /// Checks whether a trace can be written to this path, so that a long run does not fail at its end.
    pub fn check_writable(path: &Path) -> Result<(), Error> {
        Ok(files::check_writable(path)?)
    }
}
