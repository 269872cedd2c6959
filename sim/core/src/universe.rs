//! A scenario without the types of its system, so that one sweep can play the universes of several systems.

use std::path::{Path, PathBuf};

use commands::files;
use serde::Serialize;

use crate::branch::Branch;
use crate::report::{Counts, Report, Undone};
use crate::trace::Trace;
use crate::verdict::Verdict;
use crate::{Description, Played, Purpose, System, shrink};

pub struct Universe(Box<dyn Erased>);

impl Universe {
    pub fn of<S: System>(scenario: S::Scenario) -> Self {
        Self(Box::new(Typed::<S>(scenario)))
    }

    pub fn play(&self) -> Report {
        self.0.play()
    }

    /// Like [`Universe::play`], but keeps the remarks, and what the purpose asks for.
    pub fn play_for(&self, purpose: Purpose) -> Played<Remarks> {
        self.0.play_for(purpose)
    }

    pub fn seed(&self) -> u64 {
        self.0.seed()
    }

    pub fn describe(&self) -> Description {
        self.0.describe()
    }

    pub(crate) fn system(&self) -> &'static str {
        self.0.system()
    }

    pub(crate) fn branched(self, branch: Branch) -> Self {
        self.0.branched(branch)
    }

    pub(crate) fn with_seed(self, seed: u64) -> Self {
        self.0.with_seed(seed)
    }

    /// Returns the report of the small scenario, and the content of its trace.
    pub(crate) fn shrunk(&self, options: &shrink::Options) -> anyhow::Result<(Report, Vec<u8>)> {
        self.0.shrunk(options)
    }

    /// The content of the file that [`Universe::save`] writes.
    pub(crate) fn trace(&self, report: &Report) -> Vec<u8> {
        self.0.trace(report)
    }

    /// Saves the trace of a run that has ended with this report.
    pub(crate) fn save(&self, report: &Report, path: &Path) -> Result<(), files::Error> {
        files::write(path, &self.0.trace(report))
    }

    /// See [`System::past`].
    pub(crate) fn past(&self, excused: &Verdict) -> Option<Self> {
        self.0.past(excused)
    }

    /// See [`System::opened_files`].
    pub(crate) fn opened_files(&self, digest: &str) -> Vec<PathBuf> {
        self.0.opened_files(digest)
    }
}

/// The remarks of any system.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(transparent)]
pub struct Remarks {
    json: serde_json::Value,
    #[serde(skip)]
    lines: Vec<(&'static str, String)>,
}

impl Undone for Remarks {
    fn lines(&self, _: &Counts) -> Vec<(&'static str, String)> {
        self.lines.clone()
    }
}

trait Erased {
    fn play(&self) -> Report;

    fn play_for(&self, purpose: Purpose) -> Played<Remarks>;

    fn seed(&self) -> u64;

    fn system(&self) -> &'static str;

    fn branched(self: Box<Self>, branch: Branch) -> Universe;

    fn with_seed(self: Box<Self>, seed: u64) -> Universe;

    fn shrunk(&self, options: &shrink::Options) -> anyhow::Result<(Report, Vec<u8>)>;

    fn describe(&self) -> Description;

    fn trace(&self, report: &Report) -> Vec<u8>;

    fn past(&self, excused: &Verdict) -> Option<Universe>;

    fn opened_files(&self, digest: &str) -> Vec<PathBuf>;
}

struct Typed<S: System>(S::Scenario);

impl<S: System> Erased for Typed<S> {
    fn play(&self) -> Report {
        S::play(&self.0, Purpose::Verdict).report.without_remarks()
    }

    fn play_for(&self, purpose: Purpose) -> Played<Remarks> {
        let Played { report, idle, story, log } = S::play(&self.0, purpose);
        let json = serde_json::to_value(&report.remarks).expect("remarks are valid JSON");
        let lines = report.remarks.lines(&report.counts);
        Played { report: report.with_remarks(Remarks { json, lines }), idle, story, log }
    }

    fn seed(&self) -> u64 {
        S::seed(&self.0)
    }

    fn system(&self) -> &'static str {
        S::NAME
    }

    fn branched(self: Box<Self>, branch: Branch) -> Universe {
        Universe::of::<S>(S::branched(self.0, branch))
    }

    fn with_seed(self: Box<Self>, seed: u64) -> Universe {
        Universe::of::<S>(S::with_seed(self.0, seed))
    }

    fn shrunk(&self, options: &shrink::Options) -> anyhow::Result<(Report, Vec<u8>)> {
        let small = shrink::shrink::<S>(&self.0, options)?;
        let trace = small.json();
        Ok((small.report.without_remarks(), trace))
    }

    fn describe(&self) -> Description {
        S::describe(&self.0)
    }

    fn trace(&self, report: &Report) -> Vec<u8> {
        Trace::<S>::of_run(self.0.clone(), report).json()
    }

    fn past(&self, excused: &Verdict) -> Option<Universe> {
        S::past(&self.0, excused).map(Universe::of::<S>)
    }

    fn opened_files(&self, digest: &str) -> Vec<PathBuf> {
        S::opened_files(digest)
    }
}
