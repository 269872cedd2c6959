//! Searches for an image of the data directory that fails the user's check.
//!
//! A run is recorded once, and then gives many images. The check of some images is recorded too, and gives images of a second
//! power loss during the recovery. Failures with the same symptom form one *finding*, so that a frequent one hides no other.

mod check;
mod controls;
mod draw;
mod explain;
mod shrink;

use std::collections::BTreeSet;
use std::hash::{Hash as _, Hasher as _};
use std::time::Duration;

use commands::Progress;
use serde::Serialize;
use sim_hardware::draw::Dice;
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use self::check::Failure;
pub use self::check::{Check, Kind};
use self::explain::Explanation;
pub use self::explain::Fate;
use crate::assertions::Assertions;
use crate::error::Error;
use crate::recording::{Change, Disk, Fault, Model, Names, Pieces, Recording};
use crate::refusal::Refusals;
use crate::run::{Data, Ending, Injection, Outcome, Run};
use crate::sandbox;
use crate::stack::{CoreFile, CoreRequest, Inspection, Moment};
use crate::tree::Tree;

/// How many images a run gives, without and with a fault.
const IMAGES_OF_RUN: usize = 200;
const IMAGES_OF_FAULT: usize = 10;

/// The recovery of the first images is recorded, and then that of one in so many. Each gives further images.
const RECOVERY_EVERY: u64 = 8;
const IMAGES_OF_RECOVERY: usize = 4;

/// The search ends after so many runs in a row without a new image.
const BARREN_RUNS: u32 = 20;

/// The search ends with so many findings of one kind, because each takes many checks to shrink.
const MOST_FINDINGS: usize = 8;

/// The later runs of neighbouring searches have seeds this far apart, or a sweep would play them again and again.
const SEEDS_OF_SEARCH: u64 = 1_000_000;

pub struct Plan<'a> {
    /// The first run. The seeds of the later ones follow from its seed.
    pub run: Run<'a>,
    /// Whether the program may still run at the limit of time, as a server does.
    pub may_go_on: bool,
    pub check: Check<'a>,
    pub images: u64,
    pub model: Model,
    pub faults: &'a [Fault],
    /// The power stays on until so many lines are printed.
    pub after_lines: usize,
    pub allowed: &'a [Kind],
    pub shrinks: bool,
    /// For the run of the first finding. Its failure is the first change that was destroyed.
    pub core: Option<CoreRequest>,
}

#[derive(Default, Serialize)]
pub struct Report {
    pub runs: u64,
    pub runs_with_faults: u64,
    /// No two of them have the same files and lines.
    pub images: u64,
    pub images_during_recovery: u64,
    /// Those that fail in a way that the user allows.
    pub allowed_images: u64,
    pub findings: Vec<Finding>,
    pub warnings: BTreeSet<String>,
    /// The rest covers all recorded runs, and the first check of each image.
    #[serde(skip)]
    pub digest: u64,
    #[serde(skip)]
    pub calls: u64,
    #[serde(skip)]
    pub time: Duration,
    #[serde(skip)]
    pub assertions: Assertions,
    #[serde(skip)]
    pub core: Option<CoreFile>,
}

impl Report {
    fn count(&mut self, outcome: &Outcome) {
        self.digest = xxh3_64_with_seed(&outcome.digest.to_le_bytes(), self.digest);
        self.calls += outcome.calls;
        self.time += outcome.time;
        self.assertions.add(&outcome.assertions);
    }
}

#[derive(Serialize)]
pub struct Finding {
    pub kind: Kind,
    pub symptom: String,
    pub images: u64,
    /// The rest is about the first of these images, after it was shrunk.
    pub seed: u64,
    pub check_output: String,
    /// Whether the check has failed on the image a second time.
    pub is_confirmed: bool,
    pub needs_names: Names,
    /// That of the program, and perhaps one during its recovery.
    pub power_losses: Vec<Explanation>,
    #[serde(skip)]
    pub image: Tree,
    #[serde(skip)]
    pub acknowledged: Vec<u8>,
}

/// Why a search has ended early.
pub enum Stop {
    /// The program has broken an assertion of its own. This one is a failure.
    Broken(String),
    GaveUp(String),
    DoesNotRepeat(String),
    Vacuous(&'static str),
    Error(Error),
}

impl Stop {
    /// The program or its check fails although nothing has gone wrong. That is the user's mistake, unless a call was refused.
    fn without_fault(what: &str, output: &str, refusals: &Refusals) -> Self {
        if let Some(excuse) = refusals.excuse(None) {
            return Self::GaveUp(format!("{excuse}: {what}"));
        }
        let note = refusals.note().map(|note| format!("; {note}")).unwrap_or_default();
        Error::Usage(format!("{what}{note}\n{output}")).into()
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

/// A power loss.
#[derive(Clone, Copy)]
struct Loss<'a> {
    disk: &'a Disk<'a>,
    lost: &'a Pieces,
}

pub struct Search<'a> {
    plan: &'a Plan<'a>,
    pub report: Report,
    progress: &'a Progress,
    /// The hashes of the images so far.
    seen: BTreeSet<u64>,
    /// The faults that have hit a call.
    met: Vec<Fault>,
    /// The present run, and its digest.
    run: (Run<'a>, u64),
    /// The refused calls in spite of which the check has passed.
    harmless: Refusals,
    /// Why the search is no pass even if it finds nothing.
    doubt: Option<Stop>,
}

impl<'a> Search<'a> {
    pub fn new(plan: &'a Plan<'a>, progress: &'a Progress) -> Self {
        Self {
            plan,
            report: Report::default(),
            progress,
            seen: BTreeSet::new(),
            met: Vec::new(),
            run: (plan.run, 0),
            harmless: Refusals::default(),
            doubt: None,
        }
    }

    fn warn(&mut self, warning: impl Into<String>) {
        self.report.warnings.insert(warning.into());
    }

    fn is_done(&self) -> bool {
        let Report { images, findings, .. } = &self.report;
        let of_kind = |kind| findings.iter().filter(|finding| finding.kind == kind).count();
        *images >= self.plan.images || findings.last().is_some_and(|last| of_kind(last.kind) >= MOST_FINDINGS)
    }

    pub fn run(&mut self) -> Result<(), Stop> {
        let (first, refusals) = self.record(None)?;
        self.examine(&first, &refusals)?;
        let share = if self.plan.faults.is_empty() { self.plan.images } else { self.plan.images / 4 };
        self.explore(&first, IMAGES_OF_RUN.min(share as usize * 2 / 3 + 1))?;
        let mut first = (!self.plan.faults.is_empty()).then_some(first);
        let mut barren = 0;
        while !self.is_done() && barren < BARREN_RUNS {
            let (before, dice) = (self.report.images, &mut Dice::of([self.run.0.seed, 1, 0, 0]));
            let injection =
                first.as_ref().and_then(|first| draw::injection(first, self.earliest(first), self.plan.faults, dice));
            let (recording, _) = self.record(injection)?;
            self.explore(&recording, if injection.is_some() { IMAGES_OF_FAULT } else { IMAGES_OF_RUN })?;
            barren = if self.report.images == before { barren + 1 } else { 0 };
            // A program that stops at its first error leaves few images after a fault, and may have many more without one.
            if barren == BARREN_RUNS && first.take().is_some() {
                barren = 0;
            }
        }
        for fault in self.plan.faults {
            if !self.met.contains(fault) {
                self.warn(format!("no run met the fault {fault:?}").to_lowercase());
            }
        }
        if barren == BARREN_RUNS {
            self.warn("further runs gave no new image; a longer workload has more");
        } else if self.report.images < self.plan.images {
            self.warn("the search ended early, with eight findings of one kind");
        }
        self.doubt.take().filter(|_| self.report.findings.is_empty()).map_or(Ok(()), Err)
    }

    fn record(&mut self, injection: Option<Injection>) -> Result<(Recording, Refusals), Stop> {
        let first = self.plan.run;
        let seed = match self.report.runs {
            0 => first.seed,
            runs => first.seed.wrapping_mul(SEEDS_OF_SEARCH).wrapping_add(runs),
        };
        let run = Run { seed, data: first.data.map(|data| Data { is_recorded: true, injection, ..data }), ..first };
        let outcome = sandbox::play(&run)?;
        self.report.count(&outcome);
        let Outcome { ending, digest, last_output, refusals, recording, .. } = outcome;
        let recording = recording.expect("the run is recorded");
        let has_fault = draw::first_fault(&recording).is_some();
        self.report.runs += 1;
        self.report.runs_with_faults += u64::from(has_fault);
        self.run = (run, digest);
        self.met.extend(injection.filter(|_| has_fault).map(|injection| injection.fault));
        self.report.warnings.extend(refusals.note());
        match ending {
            _ if ending.is_undecided() => {
                return Err(Stop::GaveUp(format!("in the program with seed {seed}, {ending}")));
            }
            Ending::Broken(_) => return Err(Stop::Broken(format!("in the program with seed {seed}, {ending}"))),
            Ending::Exited(0) => {}
            Ending::TimeIsUp | Ending::Stuck(_) if self.plan.may_go_on => {}
            // To stop is a right answer to a disk that fails.
            Ending::Exited(_) if has_fault => {}
            _ if has_fault => {
                self.warn(format!("after a fault of the disk, {}", check::without_numbers(&ending.to_string())));
            }
            _ => {
                let what = format!("the program fails without any fault, with seed {seed}: {ending}");
                return Err(Stop::without_fault(&what, &last_output, &refusals));
            }
        }
        Ok((recording, refusals))
    }

    /// The first moment at which the power may fail. It is behind the end if the run has printed too few lines.
    fn earliest(&self, recording: &Recording) -> usize {
        let Some(nth) = self.plan.after_lines.checked_sub(1) else { return recording.start };
        let mut lines =
            recording.events.iter().zip(1..).filter(|(event, _)| matches!(event.change, Change::Acknowledged(_)));
        lines.nth(nth).map_or(recording.events.len() + 1, |(_, moment)| moment)
    }

    /// Makes sure that the program and its check fit together, and can show anything.
    fn examine(&mut self, recording: &Recording, refusals: &Refusals) -> Result<(), Stop> {
        let end = recording.events.len();
        let is_change = |&at: &usize| recording.events[at].change.alters();
        let Some(last_change) = (self.earliest(recording)..end).rfind(is_change) else {
            return Err(Stop::Vacuous("the program changes nothing in the data directory while the power may fail"));
        };
        let lines = recording.acknowledged(end).collect::<Vec<_>>();
        if lines.is_empty() {
            self.warn("the program prints no line, so the check cannot tell whether a write is lost");
        } else if lines.len() > 1 && recording.acknowledged(last_change).next().is_none() {
            self.warn("all lines come after the last write: does the program flush its standard output?");
        }
        let whole = Disk::at(recording, self.plan.model, end).image(&Pieces::new());
        let mut outcome = self.plan.check.play(recording.next_boot, &whole, &lines.concat(), false)?;
        if let Some(Failure { output, .. }) = Failure::of(&outcome) {
            outcome.refusals.0.extend(refusals.0.iter().cloned());
            return Err(Stop::without_fault("the check fails although nothing is lost", &output, &outcome.refusals));
        }
        self.harmless = outcome.refusals;
        self.doubt = self.run_controls(recording, &whole)?.map(Stop::Vacuous);
        Ok(())
    }

    fn explore(&mut self, recording: &Recording, count: usize) -> Result<(), Stop> {
        let dice = &mut Dice::of([self.run.0.seed, 0, 0, 0]);
        let earliest = self.earliest(recording).max(draw::first_fault(recording).map_or(0, |event| event + 1));
        let mut disk = Disk::at(recording, self.plan.model, 0);
        for moment in draw::moments(recording, earliest, count, dice) {
            disk.advance(moment);
            let loss = Loss { disk: &disk, lost: &disk.draw_lost(dice) };
            let lines = recording.acknowledged(moment).collect::<Vec<_>>().concat();
            if let Some(recovery) = self.try_image(loss, None, &lines)? {
                for moment in draw::moments(&recovery, recovery.start + 1, IMAGES_OF_RECOVERY, dice) {
                    let disk = Disk::at(&recovery, self.plan.model, moment);
                    self.try_image(Loss { disk: &disk, lost: &disk.draw_lost(dice) }, Some(loss), &lines)?;
                }
                self.try_failing_read(loss, &recovery, &lines, dice)?;
            }
            if self.is_done() {
                break;
            }
        }
        Ok(())
    }

    /// Lets a read of a recovery fail. That recovery may end in any way, but must leave files that pass the next check.
    fn try_failing_read(
        &mut self,
        loss: Loss<'_>,
        recovery: &Recording,
        lines: &[u8],
        dice: &mut Dice,
    ) -> Result<(), Stop> {
        if !self.plan.faults.contains(&Fault::Read) || self.is_done() {
            return Ok(());
        }
        let Some(injection) = draw::failing_read(recovery, 0, dice) else { return Ok(()) };
        let (check, contents) = (&self.plan.check, &loss.disk.image(loss.lost));
        let data = Some(Data { path: check.data, contents, is_recorded: true, injection: Some(injection) });
        let outcome = sandbox::play(&Run { boot: loss.disk.recording().next_boot, input: lines, data, ..check.run })?;
        self.report.count(&outcome);
        let Some(recording) = outcome.recording.filter(|_| !outcome.ending.is_undecided()) else { return Ok(()) };
        self.met.push(Fault::Read);
        let disk = Disk::at(&recording, self.plan.model, recording.events.len());
        self.try_image(Loss { disk: &disk, lost: &Pieces::new() }, Some(loss), lines).map(drop)
    }

    /// Checks an image, unless it is known. For some of those that pass, returns what the check has done to them.
    fn try_image(
        &mut self,
        loss: Loss<'_>,
        earlier: Option<Loss<'_>>,
        lines: &[u8],
    ) -> Result<Option<Recording>, Stop> {
        let (image, mut hasher) = (loss.disk.image(loss.lost), Xxh3::new());
        (&image, lines).hash(&mut hasher);
        if self.is_done() || !self.seen.insert(hasher.finish()) {
            return Ok(None);
        }
        self.report.images += 1;
        self.report.images_during_recovery += u64::from(earlier.is_some());
        self.progress.advance(1);
        let nth = self.report.images - self.report.images_during_recovery;
        let is_recorded = earlier.is_none() && (nth < RECOVERY_EVERY || nth.is_multiple_of(RECOVERY_EVERY));
        let outcome = self.plan.check.play(loss.disk.recording().next_boot, &image, lines, is_recorded)?;
        self.report.count(&outcome);
        let Some(failure) = Failure::of(&outcome) else {
            self.harmless.0.extend(outcome.refusals.0);
            return Ok(outcome.recording);
        };
        self.report.warnings.extend(outcome.refusals.note());
        let is_same = |finding: &&mut Finding| (finding.kind, &finding.symptom) == (failure.kind, &failure.symptom);
        if let Some(excuse) = outcome.refusals.without(&self.harmless).excuse(None) {
            self.doubt = Some(Stop::GaveUp(format!("in the check of an image, {excuse}")));
        } else if self.plan.allowed.contains(&failure.kind) {
            self.report.allowed_images += 1;
        } else if let Some(known) = self.report.findings.iter_mut().find(is_same) {
            known.images += 1;
        } else {
            let finding = self.finding(loss, earlier, lines, &failure)?;
            self.report.findings.push(finding);
            self.progress.say(format!("findings: {}", self.report.findings.len()));
        }
        Ok(None)
    }

    /// Plays a run again for the stacks of the calls that explain its power loss. Returns the digest.
    fn add_stacks(&mut self, run: &Run<'_>, explanation: &mut Explanation) -> Result<u64, Stop> {
        let Explanation { calls, after_call, .. } = explanation;
        let destroyed = calls.iter().find(|mention| matches!(mention.fate, Fate::Lost | Fate::Torn));
        let core = self.plan.core.clone().filter(|_| self.report.core.is_none()).map(|request| match request.moment {
            Moment::Failure(_) => CoreRequest {
                moment: destroyed.map_or(Moment::Call(*after_call), |it| Moment::Change(it.change)),
                ..request
            },
            _ => request,
        });
        let inspection =
            Inspection { changes: calls.iter().map(|mention| mention.change).collect(), core, sends: false };
        let Outcome { digest, mut sightings, .. } = sandbox::play(&Run { inspection: Some(&inspection), ..*run })?;
        for mention in calls {
            mention.stack = sightings.changes.remove(&mention.change).unwrap_or_default();
        }
        self.report.core = self.report.core.take().or(sightings.core);
        Ok(digest)
    }

    fn finding(
        &mut self,
        loss: Loss<'_>,
        earlier: Option<Loss<'_>>,
        lines: &[u8],
        failure: &Failure,
    ) -> Result<Finding, Stop> {
        let boot = loss.disk.recording().next_boot;
        let same = |image: &Tree| Ok(self.plan.check.judge(boot, image, lines)?.filter(|other| other.is_like(failure)));
        let mut shrunk = if self.plan.shrinks {
            shrink::shrink(loss, &|image| same(image).map(|failure: Option<Failure>| failure.is_some()))?
        } else {
            shrink::Shrunk { lost: loss.lost.clone(), needed: None }
        };
        let smallest = same(&loss.disk.image(&shrunk.lost))?;
        // A check that does not repeat has misled the shrinking. Then the image is shown as it was drawn.
        if smallest.is_none() {
            shrunk.lost.clone_from(loss.lost);
            shrunk.needed = None;
        }
        let last = Loss { lost: &shrunk.lost, ..loss };
        let image = last.disk.image(last.lost);
        let is_confirmed = smallest.is_some() || self.plan.check.judge(boot, &image, lines)?.is_some();
        let Failure { kind, symptom, output } = smallest.unwrap_or_else(|| failure.clone());
        let model = Model { names: Names::Ordered, ..self.plan.model };
        let ordered = |Loss { disk, lost }| Disk::at(disk.recording(), model, disk.moment()).image(lost);
        let is_ordered = earlier.is_none_or(|first| ordered(first) == first.disk.image(first.lost))
            && (ordered(last) == image || same(&ordered(last))?.is_some());
        let mut power_losses = Vec::from_iter(earlier.map(Explanation::brief));
        power_losses.push(Explanation::of(last, shrunk.needed.as_ref(), earlier.is_none()));
        if let Some(first) = earlier {
            let (check, contents) = (&self.plan.check, &first.disk.image(first.lost));
            let data = Some(Data { path: check.data, contents, is_recorded: true, injection: None });
            // A recovery in which a read has failed makes other calls, so its stacks stay unknown.
            if draw::first_fault(loss.disk.recording()).is_none() {
                let recovery = Run { boot: first.disk.recording().next_boot, input: lines, data, ..check.run };
                self.add_stacks(&recovery, &mut power_losses[1])?;
            }
        }
        let (run, digest) = self.run;
        // The recorded run has happened all the same, and so its image counts.
        if self.add_stacks(&run, &mut power_losses[0])? != digest {
            power_losses[0].calls.iter_mut().for_each(|mention| mention.stack.0.clear());
            self.warn(
                "the program does not repeat, so keep its images with --save; `exec --twice` shows where it differs",
            );
        }
        Ok(Finding {
            kind,
            symptom,
            images: 1,
            seed: run.seed,
            check_output: output,
            is_confirmed,
            needs_names: if is_ordered { Names::Ordered } else { Names::Strict },
            power_losses,
            image,
            acknowledged: lines.to_vec(),
        })
    }
}
