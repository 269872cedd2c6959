//! Traces: a run as a file that can be replayed.
//!
//! A trace holds the whole scenario as data, with the digest and the verdict of the run that wrote it. So a replay does
//! not depend on how seeds are turned into scenarios, which may change between versions. Traces of older formats are
//! converted when they are read. The file [names its system](crate::saved).

use std::path::{Path, PathBuf};

use commands::files;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};

use crate::account::Item;
use crate::neighbours::NeighbourCounts;
use crate::report::Report;
use crate::saved::{self, Saved};
use crate::verdict::Verdict;
use crate::{System, digest, program};

/// A scenario, and how its run ended.
#[derive(Clone, Debug, PartialEq, JsonSchema)]
#[schemars(rename = "Trace", bound = "S::Scenario: JsonSchema", deny_unknown_fields, transform = add_stored_fields)]
pub struct Trace<S: System> {
    /// The version of this format.
    pub format: u32,
    /// The revision of the source code that ran the scenario.
    pub revision: String,
    /// How the run ended.
    pub outcome: Verdict,
    /// The digest over all events of the run, in hexadecimal.
    pub digest: String,
    /// What the digest covers. Digests of different versions cannot be compared.
    #[schemars(default = "digest::first_version")]
    pub digest_version: u32,
    /// What the failing run has exercised of the things that its user has written. A repair must still exercise them.
    #[schemars(default)]
    pub needs: Vec<Item>,
    /// Everything that the run depends on.
    pub scenario: S::Scenario,
}

fn add_stored_fields(schema: &mut schemars::Schema) {
    let description = "How many neighbours failed at that revision. `shrink` and `verify --record` write it.";
    let properties = schema.get_mut("properties").expect("a trace has fields");
    properties["neighbours"] = serde_json::json!({ "description": description, "type": "object" });
    properties["system"] =
        serde_json::json!({ "description": "The system that plays the scenario.", "type": "string" });
}

/// How many neighbours failed when a trace was written. All counts are 0 if none were played.
pub(crate) fn neighbours(file: &Saved) -> NeighbourCounts {
    let stored = serde_json::from_slice::<Stored<serde::de::IgnoredAny>>(file.json());
    stored.ok().and_then(|stored| stored.neighbours).unwrap_or_default()
}

/// A trace as it is stored, with the name of its system and the failures of its neighbours.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "struct Trace")]
struct Stored<Scenario> {
    format: u32,
    #[serde(default)]
    system: Option<String>,
    revision: String,
    outcome: Verdict,
    digest: String,
    #[serde(default = "digest::first_version")]
    digest_version: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    neighbours: Option<NeighbourCounts>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    needs: Vec<Item>,
    scenario: Scenario,
}

impl<Scenario: Serialize> Stored<Scenario> {
    fn json(&self) -> Vec<u8> {
        let mut json = serde_json::to_vec_pretty(self).expect("a trace is valid JSON");
        json.push(b'\n');
        json
    }
}

impl<S: System> Serialize for Trace<S> {
    fn serialize<To: Serializer>(&self, serializer: To) -> Result<To::Ok, To::Error> {
        self.stored(None).serialize(serializer)
    }
}

/// Why a trace cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error<S: System> {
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
        "the trace {path:?} has format {format}, but this version reads formats up to {newest}: use a newer version", newest = S::FORMAT
    )]
    TooNew {
        path: PathBuf,
        /// Greater than [`System::FORMAT`].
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
        reason: S::Invalid,
    },
}

/// The fields that every format has. They are read first, to tell a trace of a newer version or of another system from a
/// broken file.
#[derive(Deserialize)]
struct Header {
    format: u32,
    #[serde(default)]
    system: Option<String>,
    #[serde(default)]
    revision: String,
}

impl Header {
    fn read(json: &[u8], system: &str) -> serde_json::Result<Self> {
        let header: Self = serde_json::from_slice(json)?;
        saved::check_field(header.system.as_deref(), system).map(|()| header)
    }
}

/// The lines and columns of a converted trace mean nothing to the user, so its error only names the field.
pub(crate) fn without_position(error: &serde_json::Error) -> serde_json::Error {
    let text = error.to_string();
    serde::de::Error::custom(text.rsplit_once(" at line ").map_or(text.as_str(), |(reason, _)| reason))
}

impl<S: System> Trace<S> {
    /// A trace of a run of this version.
    pub fn new(scenario: S::Scenario, digest: String, outcome: Verdict) -> Self {
        let scenario = S::recorded(scenario, &digest);
        Self {
            format: S::FORMAT,
            revision: program::this().revision.to_string(),
            outcome,
            digest,
            digest_version: digest::VERSION,
            needs: Vec::new(),
            scenario,
        }
    }

    /// The same, with what a repair of its failure [needs](crate::account::Account::needs).
    pub fn of_run<R>(scenario: S::Scenario, report: &Report<R>) -> Self {
        let needs = if report.outcome.is_broken() { report.account.needs() } else { Vec::new() };
        Self { needs, ..Self::new(scenario, report.digest.clone(), report.outcome.clone()) }
    }

    /// Reads a trace and checks its scenario.
    pub fn load(path: &Path) -> Result<Self, Error<S>> {
        Self::parse(&Saved::read(path)?)
    }

    /// Like [`Trace::load`], for a file that was read already.
    pub fn parse(file: &Saved) -> Result<Self, Error<S>> {
        let (path, json) = (file.path(), file.json());
        let malformed = |reason| Error::Malformed { path: path.into(), reason };
        let Header { format, revision, .. } = Header::read(json, S::NAME).map_err(malformed)?;
        // New workloads and faults do not raise the format, so an older version only finds names that it does not know.
        let malformed = |reason: serde_json::Error| {
            if revision != program::this().revision && reason.to_string().starts_with("unknown ") {
                Error::Unknown { path: path.into(), revision: revision.clone(), reason }
            } else {
                malformed(reason)
            }
        };
        if format > S::FORMAT {
            return Err(Error::TooNew { path: path.into(), format });
        }
        let stored: Stored<S::Scenario> = if format == S::FORMAT {
            serde_json::from_slice(json).map_err(malformed)?
        } else {
            let mut value: serde_json::Value = serde_json::from_slice(json).map_err(malformed)?;
            S::migrate(&mut value, format);
            // `from_value` would compile the readers of all workloads and faults a second time.
            serde_json::from_slice(value.to_string().as_bytes()).map_err(|error| malformed(without_position(&error)))?
        };
        let Stored { format, revision, outcome, digest, digest_version, needs, scenario, .. } = stored;
        S::validate(&scenario).map_err(|reason| Error::Invalid { path: path.into(), reason })?;
        Ok(Self { format, revision, outcome, digest, digest_version, needs, scenario })
    }

    /// Writes the trace, and creates missing directories. The file appears complete or not at all.
    pub fn save(&self, path: &Path) -> Result<(), Error<S>> {
        Ok(files::write(path, &self.json())?)
    }

    /// The content of its file.
    pub(crate) fn json(&self) -> Vec<u8> {
        self.stored(None).json()
    }

    pub(crate) fn json_with(&self, neighbours: NeighbourCounts) -> Vec<u8> {
        self.stored(Some(neighbours)).json()
    }

    fn stored(&self, neighbours: Option<NeighbourCounts>) -> Stored<&S::Scenario> {
        Stored {
            format: self.format,
            system: Some(S::NAME.into()),
            revision: self.revision.clone(),
            outcome: self.outcome.clone(),
            digest: self.digest.clone(),
            digest_version: self.digest_version,
            neighbours,
            needs: self.needs.clone(),
            scenario: &self.scenario,
        }
    }
}
