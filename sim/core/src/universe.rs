//! A scenario without the types of its system, so that one sweep can play the universes of several systems.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use commands::files;
use serde::Serialize;

use crate::account::Item;
use crate::branch::Branch;
use crate::directed::Ability;
use crate::report::{Counts, Report, Undone, moment};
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

    pub fn system(&self) -> &'static str {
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
        self.trace_with(report, Vec::new())
    }

    /// The same, with further things that its failure needs.
    pub(crate) fn trace_with(&self, report: &Report, needs: Vec<Item>) -> Vec<u8> {
        self.0.trace(report, needs)
    }

    /// Saves the trace of a run that has ended with this report.
    pub fn save(&self, report: &Report, path: &Path) -> Result<(), files::Error> {
        files::write(path, &self.trace(report))
    }

    /// Each single fault in words, and the universe without it.
    pub(crate) fn without_each_fault(&self) -> Vec<(String, Self)> {
        self.0.without_each_fault()
    }

    /// Whether [`Self::with_fault`] can add any.
    pub(crate) fn takes_faults(&self) -> bool {
        self.0.takes_faults()
    }

    /// Adds a fault from a line with the keys of a `[[fault]]`, and also returns it in words. Its time is one of the story, in which the
    /// faults begin at `begin_us`.
    pub(crate) fn with_fault(&self, line: &str, begin_us: u64) -> anyhow::Result<(String, Self)> {
        self.0.with_fault(line, begin_us)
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

    fn trace(&self, report: &Report, needs: Vec<Item>) -> Vec<u8>;

    fn without_each_fault(&self) -> Vec<(String, Universe)>;

    fn takes_faults(&self) -> bool;

    fn with_fault(&self, line: &str, begin_us: u64) -> anyhow::Result<(String, Universe)>;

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

    fn trace(&self, report: &Report, needs: Vec<Item>) -> Vec<u8> {
        let mut trace = Trace::<S>::of_run(self.0.clone(), report);
        trace.needs.extend(needs);
        trace.json()
    }

    fn without_each_fault(&self) -> Vec<(String, Universe)> {
        let mut all = S::without_each_fault(&self.0);
        for place in 0.. {
            let mut scenario = self.0.clone();
            let Some(directions) = S::directions(&mut scenario).filter(|it| place < it.faults.len()) else { break };
            all.push((directions.faults.remove(place).to_string(), scenario));
        }
        all.into_iter().map(|(fault, scenario)| (fault, Universe::of::<S>(scenario))).collect()
    }

    fn takes_faults(&self) -> bool {
        S::directions(&mut self.0.clone()).is_some()
    }

    fn with_fault(&self, line: &str, begin_us: u64) -> anyhow::Result<(String, Universe)> {
        let mut scenario = self.0.clone();
        let directions = S::directions(&mut scenario)
            .with_context(|| format!("no fault can be added to a trace of `{}`", S::NAME))?;
        let mut fault = Ability::of::<S>().parse_fault("--with", line)?;
        let text = fault.to_string();
        if fault.cue.is_none() {
            let after_us = u64::from(fault.after_us).checked_sub(begin_us);
            fault.after_us =
                after_us.with_context(|| format!("faults can come only from {} on", moment(begin_us * 1_000)))? as u32;
        }
        directions.faults.push(fault);
        // A run without faults of its own has left no time for any.
        directions.duration_us = directions.duration_us.max(directions.implied_duration_us());
        Ok((text, Universe::of::<S>(scenario)))
    }

    fn past(&self, excused: &Verdict) -> Option<Universe> {
        S::past(&self.0, excused).map(Universe::of::<S>)
    }

    fn opened_files(&self, digest: &str) -> Vec<PathBuf> {
        S::opened_files(digest)
    }
}
