//! `checkers check`: judges files, and writes the evidence.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use commands::{Progress, files};
use serde::Serialize;
use serde_json::Value;

use commands::output::say;

use super::host::Deadline;
use super::{BAD, CheckArguments, How, exit_code, host, say_json, workload};
use crate::budget::OUT_OF_TIME;
use crate::evidence::{self, Answer, PositionsReport, Report, dot, page, svg};
use crate::formats::{Decided, Judged, Objects, ReadOptions, Reading, Recorded, judge_until, read_with};
use crate::history::{History, HistoryError};
use crate::linearizability;
use crate::transactions::{self, Judgement};
use crate::workloads;

pub(super) struct Checked {
    pub report: Report,
    /// CPU time of reading.
    pub read: Duration,
    /// CPU time of judging.
    pub judged: Duration,
    pub about: Judgements,
    /// What was assumed, and which option changes that.
    notes: Vec<String>,
}

/// The result of one file.
enum Finding {
    Recorded(Box<Checked>),
    Workload { report: Box<workloads::Report>, read: Duration, judged: Duration },
}

fn milliseconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e6).round() / 1e3
}

pub(super) enum Judgements {
    Objects(Arc<Objects>, Judged),
    Transactions(Arc<History>, Judgement),
}

/// The part of the JSON output that describes one file.
#[derive(Serialize)]
struct FileResult<'a, R> {
    #[serde(flatten)]
    report: &'a R,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    notes: &'a [String],
    read_cpu_ms: f64,
    judge_cpu_ms: f64,
}

#[derive(Serialize)]
struct Failed {
    source: String,
    verdict: &'static str,
    summary: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<usize>,
}

/// The JSON output.
#[derive(Serialize)]
struct Printed<'a> {
    version: u32,
    verdict: &'static str,
    results: &'a [Value],
}

/// Returns the exit code.
pub(super) fn run(arguments: &CheckArguments) -> anyhow::Result<u8> {
    let outputs: Vec<&Path> = [&arguments.html, &arguments.svg, &arguments.dot]
        .into_iter()
        .flatten()
        .map(std::path::PathBuf::as_path)
        .collect();
    if arguments.files.len() > 1 && !outputs.is_empty() {
        bail!("--html, --svg and --dot take one history: judge the files one by one");
    }
    for out in &outputs {
        for file in &arguments.files {
            host::check_output(file, out)?;
        }
    }
    let progress = Progress::new(arguments.files.len() as u64, "histories", None);
    // `None` once a file could not be judged, which outweighs every answer.
    let mut verdict = Some(Answer::Holds);
    let mut results = Vec::new();
    for (at, file) in arguments.files.iter().enumerate() {
        let source = file.display().to_string();
        let how = How { explain: true, ..arguments.how.clone() };
        match check(file, &source, &how, &progress) {
            Ok(Finding::Workload { report, read, judged }) => {
                workload::draw(arguments, &report)?;
                verdict = verdict.map(|verdict| verdict.max(report.verdict));
                if arguments.json {
                    let (read_cpu_ms, judge_cpu_ms) = (milliseconds(read), milliseconds(judged));
                    results.push(serde_json::to_value(FileResult {
                        report: &*report,
                        notes: &[],
                        read_cpu_ms,
                        judge_cpu_ms,
                    })?);
                } else {
                    progress.aside(|| say(&report.text()));
                }
            }
            Ok(Finding::Recorded(checked)) => {
                draw(arguments, &checked)?;
                verdict = verdict.map(|verdict| verdict.max(checked.report.verdict));
                if arguments.json {
                    results.push(serde_json::to_value(FileResult {
                        report: &checked.report,
                        notes: &checked.notes,
                        read_cpu_ms: milliseconds(checked.read),
                        judge_cpu_ms: milliseconds(checked.judged),
                    })?);
                } else {
                    let notes: Vec<String> = checked.notes.iter().map(|note| format!("  note: {note}\n")).collect();
                    progress.aside(|| say(&(checked.report.text() + &notes.concat())));
                }
                // The end of the process frees a long history much faster.
                if at + 1 == arguments.files.len() {
                    std::mem::forget(checked);
                }
            }
            Err(error) => {
                verdict = None;
                if arguments.json {
                    let line = error.downcast_ref::<BadLine>().map(|bad| bad.line);
                    let summary = format!("{error:#}");
                    results.push(serde_json::to_value(Failed { source, verdict: "bad-input", summary, line })?);
                } else {
                    progress.aside(|| commands::note!("error: {error:#}"));
                }
            }
        }
        progress.advance(1);
    }
    drop(progress);
    if arguments.json {
        let verdict = verdict.map_or("bad-input", Answer::word);
        say_json(&Printed { version: 1, verdict, results: &results });
    }
    Ok(verdict.map_or(BAD, exit_code))
}

/// An error at a line of an input file.
#[derive(Debug, thiserror::Error)]
#[error("{source_name}:{line}: {reason}")]
pub(super) struct BadLine {
    source_name: String,
    line: usize,
    reason: String,
}

impl BadLine {
    pub(super) fn new(source: &str, error: HistoryError) -> Self {
        Self { source_name: source.to_owned(), line: error.line, reason: error.reason }
    }
}

/// Judges a history of operations or transactions.
pub(super) fn check_recorded(file: &Path, source: &str, how: &How, progress: &Progress) -> anyhow::Result<Checked> {
    match check(file, source, how, progress)? {
        Finding::Recorded(checked) => Ok(*checked),
        Finding::Workload { report, .. } => {
            bail!("{source} is a history of the {} workload: use `check`", report.workload)
        }
    }
}

fn check(file: &Path, source: &str, how: &How, progress: &Progress) -> anyhow::Result<Finding> {
    progress.say(format!("judging {source}"));
    let initial: Option<Value> = match &how.initial {
        Some(json) => match serde_json::from_str(json) {
            Ok(value) => Some(value),
            Err(_) => bail!("--initial {json} is not valid JSON: write a string as '\"text\"'"),
        },
        None => None,
    };
    let bytes = host::read(file)?;
    let bad = |error: HistoryError| BadLine::new(source, error);
    let began = host::thread_cpu();
    let reading = if bytes.is_empty() && how.may_be_empty {
        Reading::Recorded(Recorded::Objects(Objects::default()), Vec::new())
    } else {
        let workload::Test { workload, strict_nil, pairs, .. } = how.test;
        read_with(&bytes, ReadOptions { format: how.format, workload, strict_nil, pairs }).map_err(bad)?
    };
    let read = host::thread_cpu().saturating_sub(began);
    // The text may be as large as the history, and judging does not need it.
    drop(bytes);
    // For a history that can be read in two ways: its calls with keys, if they have any.
    let mut other_reading = None;
    let (recorded, mut notes) = match reading {
        Reading::Workload(history) => {
            let (report, judged) = workload::judge(source, &history, initial.as_ref(), how)?;
            return Ok(Finding::Workload { report: Box::new(report), read, judged });
        }
        _ if how.test.needs_workload() => {
            bail!("--total, --allow and --forbid are for workloads: name that of {source} with --workload")
        }
        Reading::Recorded(recorded, notes) => (recorded, notes),
        Reading::Ambiguous { values, keys, notes } => {
            other_reading = Some(keys);
            (Recorded::Objects(values), notes)
        }
    };
    match recorded {
        Recorded::Objects(objects) => {
            if !how.level.is_empty() {
                bail!("{source} is a history of operations, which are only checked for linearizability: omit --level");
            }
            let deadline = Deadline::after(how.time_limit);
            let (objects, judged, time) = judge_objects(objects, initial.clone(), how, deadline, progress)?;
            let judged = judged.map_err(bad)?;
            let report = evidence::objects(source, &objects, &judged);
            if let Some(keys) = other_reading.filter(|_| report.verdict == Answer::Violated) {
                let keys = keys.map(|keys| judge_objects(keys, initial, how, deadline, progress)).transpose()?;
                if !matches!(keys, Some((_, Ok(Judged { decided: Decided::Illegal(..), .. }), _))) {
                    bail!(
                        "{source} is not linearizable if its pairs are values, but they may be [key value]: \
                         add --pairs values or --pairs keys"
                    );
                }
            }
            if report.verdict >= Answer::Unknown && how.model.is_none() {
                notes.extend(workload::weaker(judged.model).map(String::from));
            }
            let about = Judgements::Objects(objects, judged);
            Ok(Finding::Recorded(Box::new(Checked { report, read, judged: time, about, notes })))
        }
        Recorded::Transactions(history) => {
            if how.model.is_some() || how.initial.is_some() || how.no_partition {
                bail!(
                    "{source} is a history of transactions: --model, --initial and --no-partition are for operations"
                );
            }
            let (history, judgement, positions, time) = judge_transactions(history, how, progress)?;
            let mut report = evidence::transactions(source, &history, &judgement);
            report.add_positions(positions);
            let about = Judgements::Transactions(history, judgement);
            Ok(Finding::Recorded(Box::new(Checked { report, read, judged: time, about, notes })))
        }
    }
}

type JudgedObjects = (Arc<Objects>, Result<Judged, HistoryError>, Duration);

fn judge_objects(
    objects: Objects,
    initial: Option<Value>,
    how: &How,
    deadline: Deadline,
    progress: &Progress,
) -> anyhow::Result<JudgedObjects> {
    let mut options = linearizability::Options { split: !how.no_partition, ..linearizability::Options::default() };
    if let Some(budget) = how.budget {
        options.configurations = budget;
    }
    let (model, explain) = (how.model, how.explain);
    let objects = Arc::new(objects);
    let decided = Decided::Unknown { why: OUT_OF_TIME.to_owned() };
    let undecided = objects.model(model).map(|model| Judged { model, decided, explored: 0 });
    let shared = Arc::clone(&objects);
    let (judged, time) = host::within(deadline, progress, undecided, move |hand_in| {
        hand_in(judge_until(&shared, model, initial.as_ref(), &options, explain, &mut || deadline.has_passed()));
    })?;
    Ok((objects, judged, time))
}

type JudgedTransactions = (Arc<History>, Judgement, Result<Vec<PositionsReport>, String>, Duration);

fn judge_transactions(history: History, how: &How, progress: &Progress) -> anyhow::Result<JudgedTransactions> {
    // Without --level, the history is judged against every level that it can tell about.
    let levels = if how.level.is_empty() { evidence::default_levels(&history) } else { how.level.clone() };
    let mut options = transactions::Options { levels, ..transactions::Options::default() };
    if let Some(budget) = how.budget {
        options.budget = budget;
    }
    let (deadline, history) = (Deadline::after(how.time_limit), Arc::new(history));
    let mut positions = Ok(if how.explain { PositionsReport::out_of_time(&history, &how.level) } else { Vec::new() });
    let undecided = (Judgement::out_of_time(&options.levels), positions.clone());
    let (shared, or_serial) = (Arc::clone(&history), how.level.is_empty());
    let ((judgement, positions), time) = host::within(deadline, progress, undecided, move |hand_in| {
        // A search may use up all time, so the positions come first. They get half of it, and what the levels leave.
        judge_positions(&shared, &mut positions, or_serial, deadline.half());
        let mut listener = |judgement: &Judgement| hand_in((judgement.clone(), positions.clone()));
        listener(&Judgement::out_of_time(&options.levels));
        let judgement = transactions::judge_aloud(&shared, &options, &mut || deadline.has_passed(), &mut listener);
        listener(&judgement);
        judge_positions(&shared, &mut positions, or_serial, deadline);
        hand_in((judgement, positions));
    })?;
    Ok((history, judgement, positions, time))
}

/// Judges the positions at those levels for which there was no time so far.
fn judge_positions(
    history: &History,
    positions: &mut Result<Vec<PositionsReport>, String>,
    or_serial: bool,
    deadline: Deadline,
) {
    let Ok(reports) = positions else { return };
    let judged =
        reports.iter_mut().filter(|report| report.message.as_deref() == Some(OUT_OF_TIME)).try_for_each(|report| {
            *report = PositionsReport::judge(history, report.level, or_serial, &mut || deadline.has_passed())?;
            Ok(())
        });
    if let Err(missing) = judged {
        *positions = Err(missing);
    }
}

/// Writes the requested pictures.
fn draw(arguments: &CheckArguments, checked: &Checked) -> anyhow::Result<()> {
    if let Some(out) = &arguments.html {
        let page = match &checked.about {
            Judgements::Objects(objects, judged) => page::objects(&checked.report, objects, judged),
            Judgements::Transactions(history, judgement) => page::transactions(&checked.report, history, judgement),
        };
        files::write(out, page.as_bytes())?;
    }
    let nothing = |out: &Path| commands::note!("no violation to draw: {} was not written", out.display());
    if let Some(out) = &arguments.svg {
        match &checked.about {
            Judgements::Objects(objects, judged) => {
                files::write(out, svg::document::timeline(objects, judged).as_bytes())?;
            }
            Judgements::Transactions(history, judgement) => match judgement.anomalies.first() {
                Some(anomaly) => files::write(out, svg::document::anomaly(history, anomaly).as_bytes())?,
                None => nothing(out),
            },
        }
    }
    if let Some(out) = &arguments.dot {
        match &checked.about {
            Judgements::Objects(..) => {
                bail!("--dot draws cycles of transactions, but this is a history of operations: use --svg")
            }
            Judgements::Transactions(history, judgement) => match judgement.anomalies.first() {
                Some(anomaly) => files::write(out, dot::anomaly(history, anomaly).as_bytes())?,
                None => nothing(out),
            },
        }
    }
    Ok(())
}
