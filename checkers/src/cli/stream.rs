//! `checkers stream`: judges the positions that a database reports while the test is still running.

use std::rc::Rc;

use anyhow::bail;
use commands::Progress;
use serde::Serialize;

use commands::output::say;

use super::check::BadLine;
use super::{BAD, StreamArguments, exit_code, host, say_json};
use crate::Verdict;
use crate::evidence::{Answer, PositionsReport, count};
use crate::formats::{Stream, is_blank, is_by_line, values};
use crate::history::{Event, HistoryError, Outcome, Transaction};
use crate::transactions::Level;
use crate::versions::{Checker, Kept, Options};

/// How many events are read between two updates of the progress and of the memory statistics.
const BATCH: usize = 1024;

/// The JSON output.
#[derive(Serialize)]
struct Printed {
    version: u32,
    source: String,
    /// An [`Answer`], or `bad-input`.
    verdict: &'static str,
    summary: String,
    level: Level,
    lines: usize,
    transactions: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    positions: Option<PositionsReport>,
    /// The maximum number of snapshots, commits and writers of unknown outcome kept in memory at a time.
    kept: usize,
    cpu_ms: f64,
}

struct Judge {
    stream: Stream,
    checker: Checker<Rc<Transaction>>,
    events: usize,
    transactions: u64,
    /// How many transactions are known to have committed.
    acknowledged: u64,
    /// Whether the stream reports invocations. Without them, the checker can judge only at the end.
    announced: bool,
    /// The maxima of what the checker kept in memory.
    most: Kept,
}

impl Judge {
    /// Reads until the end of the stream or the first violation.
    fn read(&mut self, lines: &mut host::Lines, source: &str) -> anyhow::Result<()> {
        let bad = |error| BadLine::new(source, error);
        let progress = Progress::open_ended("events", None);
        if is_by_line(lines.start()?) {
            while self.checker.violation().is_none() {
                let Some((line, text)) = lines.next()? else { return Ok(self.stream.end().map_err(bad)?) };
                if !is_blank(text) {
                    self.take(line, text, &progress).map_err(bad)?;
                }
            }
        // Values that span several lines can only be separated once all of them are there.
        } else {
            for (line, text) in values(&lines.rest()?).map_err(bad)? {
                self.take(line, text.as_bytes(), &progress).map_err(bad)?;
                if self.checker.violation().is_some() {
                    return Ok(());
                }
            }
            self.stream.end().map_err(bad)?;
        }
        Ok(())
    }

    /// Passes the event of one line to the checker.
    fn take(&mut self, line: usize, text: &[u8], progress: &Progress) -> Result<(), HistoryError> {
        match self.stream.read_at(line, text)? {
            Event::Invoked { id, time } => {
                self.announced = true;
                self.checker.invoked(id, time);
            }
            Event::Over(transaction) => {
                self.transactions += 1;
                self.acknowledged += u64::from(transaction.outcome == Outcome::Ok && !transaction.initial);
                self.checker.push(Rc::new(transaction));
            }
        }
        self.events += 1;
        if self.events.is_multiple_of(BATCH) {
            let kept = self.look();
            progress.advance(BATCH as u64);
            let (running, waiting) = (kept.running, kept.waiting);
            progress.say(format!("{} transactions, {running} running, {waiting} events buffered", self.transactions));
        }
        Ok(())
    }

    fn look(&mut self) -> Kept {
        let kept = self.checker.kept();
        self.most.waiting = self.most.waiting.max(kept.waiting);
        self.most.unknown = self.most.unknown.max(kept.unknown);
        kept
    }
}

/// Returns the exit code.
pub(super) fn run(arguments: &StreamArguments) -> anyhow::Result<u8> {
    let level = arguments.level;
    let Some(options) = Options::of(level) else {
        bail!("positions do not decide {level}: choose snapshot-isolation or a stronger level");
    };
    let source = arguments.file.display().to_string();
    let mut lines = host::Lines::open(&arguments.file)?;
    let mut judge = Judge {
        stream: Stream::new(),
        checker: Checker::new(options),
        events: 0,
        transactions: 0,
        acknowledged: 0,
        announced: false,
        most: Kept::default(),
    };
    let began = host::thread_cpu();
    let read = judge.read(&mut lines, &source);
    judge.look();
    let Judge { stream, checker, transactions, acknowledged, announced, most, .. } = judge;
    let what = count(transactions as usize, "transaction");
    let (code, verdict, summary, positions) = match read {
        Err(error) if arguments.json => (BAD, "bad-input", format!("{error:#}"), None),
        Err(error) => return Err(error),
        Ok(()) => {
            // Only a violation found before `finish` belongs to the last line that was read.
            let early = checker.violation().is_some();
            let verdict = checker.finish();
            let mut report = PositionsReport::new(level, &verdict, stream.names());
            let summary = match &verdict {
                Verdict::Pass { .. } if acknowledged == 0 => {
                    report.verdict = Answer::Vacuous;
                    format!("{what}: vacuous, as none is known to have committed")
                }
                Verdict::Pass { comparisons } => {
                    format!("{what}: {level} holds, {} compared", count(*comparisons as usize, "observation"))
                }
                Verdict::Fail(violation) => {
                    let when = if early { format!("in line {}", stream.lines()) } else { "at the end".to_owned() };
                    format!("{what}: {level} is violated by {}, detected {when}", violation.anomaly)
                }
                Verdict::GaveUp { .. } => format!("{what}: {level} is undecided"),
            };
            (exit_code(report.verdict), report.verdict.word(), summary, Some(report))
        }
    };
    let cpu_ms = (host::thread_cpu().saturating_sub(began).as_secs_f64() * 1e6).round() / 1e3;
    let kept = most.waiting + most.unknown;
    if arguments.json {
        let lines = stream.lines();
        say_json(&Printed {
            version: 1,
            source,
            verdict,
            summary,
            level,
            lines,
            transactions,
            positions,
            kept,
            cpu_ms,
        });
        return Ok(code);
    }
    let mut lines = vec![format!("{source}: {summary}")];
    lines.extend(positions.iter().flat_map(PositionsReport::evidence_lines).map(|line| format!("  {line}")));
    lines.push(format!("  at most {kept} events buffered at a time; {cpu_ms:.0} ms of CPU time"));
    if !announced && transactions > 0 && verdict == Answer::Holds.word() {
        lines.push("  no line announces an invocation, so the stream was judged at its end".to_owned());
    }
    say(&(lines.join("\n") + "\n"));
    Ok(code)
}
