//! Writes the summary of a sweep to a file, so that it can be merged with those of other shards.
//!
//! The file also contains the traces of the first failures, so nothing else must be copied between machines. It is JSON
//! with a version, and takes about 30 bytes per seed for the digests. Files are checked when they are read: one that
//! contradicts itself is refused, and the error names the field.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use commands::files;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize, Serializer};

use super::{Failure, Summary, trace_name};
use crate::System;
use crate::account::Account;
use crate::saved::{self, Saved};
use crate::trace::{self, Trace};

/// The format that this version writes. It also reads older ones.
pub const FORMAT: u32 = 3;

/// How many traces one sweep puts into its results. Those of the smallest seeds come first.
const MAX_TRACES: usize = 100;

#[derive(Clone, Debug, PartialEq)]
pub struct Results<S: System> {
    /// The version of this format.
    pub format: u32,
    pub summary: Summary<S>,
    /// The traces of the first failures, by seed.
    pub traces: BTreeMap<u64, Trace<S>>,
    /// The same for the seeds that have drawn [another system](super::sweep_of).
    pub other_traces: OtherTraces,
}

type OtherTraces = BTreeMap<u64, serde_json::Value>;

/// Results as they are stored, with the name of their system.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "struct Results")]
struct Stored<Summary, Traces> {
    format: u32,
    #[serde(default)]
    system: Option<String>,
    summary: Summary,
    traces: Traces,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    other_traces: OtherTraces,
}

/// The fields that all formats have. They tell a newer file, or one of another system, from a malformed one. Traces have a
/// format too, but no summary.
#[derive(Deserialize)]
struct Header {
    format: u32,
    #[serde(default)]
    system: Option<String>,
    #[serde(rename = "summary")]
    _summary: IgnoredAny,
}

impl<S: System> Serialize for Results<S> {
    fn serialize<To: Serializer>(&self, serializer: To) -> Result<To::Ok, To::Error> {
        let Self { format, summary, traces, other_traces } = self;
        let (system, other_traces) = (Some(S::NAME.into()), other_traces.clone());
        Stored { format: *format, system, summary, traces, other_traces }.serialize(serializer)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Error<S: System> {
    #[error(transparent)]
    File(#[from] files::Error),
    /// The file does not contain results.
    #[error("{path:?} does not hold the results of a sweep: {reason}")]
    Malformed {
        path: PathBuf,
        /// Contains line and column.
        reason: serde_json::Error,
    },
    /// The file was written by a newer version.
    #[error(
        "the results {path:?} have format {format}, but this version reads formats up to {FORMAT}: use a newer version"
    )]
    TooNew { path: PathBuf, format: u32 },
    /// The file contradicts itself.
    #[error("the results {path:?} do not add up: {reason}")]
    Invalid {
        path: PathBuf,
        /// Where, and why.
        reason: String,
    },
    /// The file cannot be merged with those before it.
    #[error("the results {path:?} cannot be merged: {reason}")]
    Unfit {
        path: PathBuf,
        /// Why not.
        reason: String,
    },
    #[error(transparent)]
    Trace(#[from] trace::Error<S>),
}

impl<S: System> Results<S> {
    /// Reads the traces that a sweep has saved, and adds them to its summary.
    pub fn new(summary: Summary<S>) -> Result<Self, Error<S>> {
        let (mut traces, mut other_traces) = (BTreeMap::new(), BTreeMap::new());
        for Failure { seed, trace: path, .. } in summary.failures.iter().take(MAX_TRACES) {
            let file = Saved::read(path)?;
            if file.system() == S::NAME {
                traces.insert(*seed, Trace::parse(&file)?);
            } else {
                let malformed = |reason| trace::Error::Malformed { path: path.clone(), reason };
                other_traces.insert(*seed, serde_json::from_slice(file.json()).map_err(malformed)?);
            }
        }
        Ok(Self { format: FORMAT, summary, traces, other_traces })
    }

    pub fn load(path: &Path) -> Result<Self, Error<S>> {
        Self::parse(&Saved::read(path)?)
    }

    /// Like [`Results::load`], for a file that was read already.
    pub fn parse(file: &Saved) -> Result<Self, Error<S>> {
        let (path, json) = (file.path(), file.json());
        let malformed = |reason| Error::Malformed { path: path.into(), reason };
        // The format comes first. Otherwise, a newer file would only be reported as malformed.
        let Header { format, system, .. } = serde_json::from_slice(json).map_err(malformed)?;
        if format > FORMAT {
            return Err(Error::TooNew { path: path.into(), format });
        }
        saved::check_field(system.as_deref(), S::NAME)
            .map_err(|reason: serde_json::Error| Error::Unfit { path: path.into(), reason: reason.to_string() })?;
        let Stored::<Summary<S>, OtherTraces> { mut summary, traces, other_traces, .. } =
            serde_json::from_slice(json).map_err(malformed)?;
        if format < 3 {
            summary.account = Account::of_sums(&summary.checks);
        }
        // A trace within the results has a format of its own.
        let parse = |(seed, trace): (u64, serde_json::Value)| match Trace::parse(&Saved::in_memory(&trace.to_string()))
        {
            Ok(trace) => Ok((seed, trace)),
            Err(error) => Err(Error::Invalid { path: path.into(), reason: format!("traces.{seed}: {error}") }),
        };
        let traces = traces.into_iter().map(parse).collect::<Result<_, _>>()?;
        let results = Self { format, summary, traces, other_traces };
        results.check().map_err(|reason| Error::Invalid { path: path.into(), reason })?;
        Ok(Self { format: FORMAT, ..results })
    }

    fn check(&self) -> Result<(), String> {
        if self.format == 0 {
            return Err("format: formats count from 1".into());
        }
        self.summary.figures().check().map_err(|reason| format!("summary.{reason}"))?;
        // The check of the summary made sure that the failures are sorted.
        let failure_of = |field: &str, seed: &u64| {
            let place = self.summary.failures.binary_search_by_key(seed, |failure| failure.seed);
            place.map(|place| &self.summary.failures[place]).map_err(|_| format!("{field}: seed {seed} has not failed"))
        };
        for seed in self.other_traces.keys() {
            failure_of("other_traces", seed)?;
        }
        for (seed, trace) in &self.traces {
            let failure = failure_of("traces", seed)?;
            if (S::seed(&trace.scenario) != *seed && !failure.guided) || trace.outcome != failure.outcome {
                return Err(format!("traces: the trace of seed {seed} is not that of its failure"));
            }
        }
        Ok(())
    }

    /// Writes the results to a file, and creates its directory if necessary. The file appears as a whole or not at all.
    pub fn save(&self, path: &Path) -> Result<(), Error<S>> {
        let mut json = serde_json::to_vec(self).expect("results are valid JSON");
        json.push(b'\n');
        Ok(files::write(path, &json)?)
    }

    /// Writes the traces to a directory, and changes their paths in the failures.
    pub fn unpack(&mut self, directory: &Path) -> Result<(), Error<S>> {
        for failure in &mut self.summary.failures {
            let other = || self.other_traces.get(&failure.seed).map(|trace| format!("{trace:#}\n").into_bytes());
            if let Some(json) = self.traces.get(&failure.seed).map(Trace::json).or_else(other) {
                failure.trace = directory.join(trace_name(S::NAME, failure.seed, failure.guided));
                files::write(&failure.trace, &json)?;
            }
        }
        Ok(())
    }
}
