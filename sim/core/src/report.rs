//! The report of a run, as text for a terminal and as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Write as _};

use serde::{Deserialize, Serialize};

use crate::account::Account;
use crate::hardware::disk;
use crate::pace::Pace;
use crate::story::{LEGEND, Moment, lanes};
use crate::verdict::{Finding, Verdict};
use crate::{Description, System};

/// The width of a line, in characters.
pub(crate) const WIDTH: usize = 100;

/// The width of a node's lane, in characters.
const LANE: usize = 60;

/// The result of one run. `R` is what its system remarks on it.
#[derive(Clone, Debug, Serialize)]
pub struct Report<R = ()> {
    pub seed: u64,
    /// The name of the scenario.
    pub scenario: String,
    pub outcome: Verdict,
    /// The digest over all events, in hexadecimal.
    pub digest: String,
    /// The same for equal scenarios on every machine.
    pub counts: Counts,
    pub pace: Pace,
    pub remarks: R,
    /// The checkers, each with the number of its comparisons.
    pub checks: Vec<(String, u64)>,
    /// How often each thing that the user has written was exercised.
    #[serde(skip_serializing_if = "Account::is_empty")]
    pub account: Account,
    /// The number of nodes, or 0 if the system is no cluster. Then there is no pace and no story either.
    pub nodes: u8,
    pub story: Vec<Moment>,
    /// How often each probe was passed, without those that never were.
    pub probes: BTreeMap<String, u64>,
    /// Hashes of the abstract states that the cluster was in, if they were kept.
    #[serde(skip)]
    pub states: BTreeSet<u64>,
    /// The CPU time of the run, in microseconds.
    pub cpu_us: u64,
}

/// Remarks on a run: what its scenario asked for, and the run did not do.
pub trait Undone: Clone + Debug + Default + Send + Serialize {
    /// Returns labels, each with one line of text. Only the first line of a subject has a label.
    fn lines(&self, counts: &Counts) -> Vec<(&'static str, String)>;
}

impl Undone for () {
    fn lines(&self, _: &Counts) -> Vec<(&'static str, String)> {
        Vec::new()
    }
}

/// What happened in a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Counts {
    /// Events that the digest covers.
    pub events: u64,
    /// The virtual time at the end, in microseconds.
    pub virtual_us: u64,
    /// Operations that have succeeded.
    pub ok: u64,
    /// Operations that certainly had no effect.
    pub failed: u64,
    /// Operations that may have had an effect.
    pub unknown: u64,
    /// Operations of the scenario that no client began.
    pub operations_not_run: u64,
    /// Statements of scripts that ended in errors. Their scripts count as `ok`, because an error is an answer.
    pub failed_statements: u64,
    /// Scheduled faults whose time or event never came.
    pub faults_not_fired: u64,
    /// Transactions that certainly committed writes.
    pub committed: u64,
    /// Those of them that ran while a fault was active.
    pub committed_under_fault: u64,
    /// Delivered messages, between nodes and between clients and nodes.
    pub messages: u64,
    /// Terms that had a leader.
    pub leaders: u64,
    /// Committed log entries.
    pub entries: u64,
    /// Syncs of files on all disks.
    pub syncs: u64,
    /// How often each kind of fault happened.
    pub faults: BTreeMap<String, u64>,
}

impl Counts {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        // Without `..`, the compiler finds a field that is missing here.
        let Self {
            events,
            virtual_us,
            ok,
            failed,
            unknown,
            operations_not_run,
            failed_statements,
            faults_not_fired,
            committed,
            committed_under_fault,
            messages,
            leaders,
            entries,
            syncs,
            faults,
        } = other;
        self.committed_under_fault += committed_under_fault;
        self.events += events;
        self.virtual_us += virtual_us;
        self.ok += ok;
        self.failed += failed;
        self.unknown += unknown;
        self.operations_not_run += operations_not_run;
        self.failed_statements += failed_statements;
        self.faults_not_fired += faults_not_fired;
        self.committed += committed;
        self.messages += messages;
        self.leaders += leaders;
        self.entries += entries;
        self.syncs += syncs;
        for (kind, count) in faults {
            *self.faults.entry(kind.clone()).or_default() += count;
        }
    }
}

/// Separates the digits by commas, like `1,000,000`.
pub fn number(n: u64) -> String {
    let digits = n.to_string();
    let mut grouped = String::new();
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// Formats microseconds as seconds.
pub fn seconds(us: u64) -> String {
    format!("{}.{:03} s", us / 1_000_000, us / 1_000 % 1_000)
}

/// Formats nanoseconds of virtual time as seconds.
pub fn moment(ns: u64) -> String {
    format!("{}.{:06} s", ns / 1_000_000_000, ns / 1_000 % 1_000_000)
}

/// The part of a report that describes the scenario.
pub fn draw<S: System>(scenario: &S::Scenario) -> String {
    described(S::seed(scenario), &S::describe(scenario))
}

pub(crate) fn described(seed: u64, description: &Description) -> String {
    let mut text = format!("universe {seed}: scenario {}\n", description.name);
    rows(&mut text, "drawn", description.rows.iter().map(|(label, value)| (label.as_str(), value.as_str())));
    text
}

impl<R: Undone> Report<R> {
    /// The report of a run that has passed without doing anything.
    pub fn new(seed: u64, scenario: &str) -> Self {
        Self {
            seed,
            scenario: scenario.to_string(),
            outcome: Verdict::Pass,
            digest: String::new(),
            counts: Counts::default(),
            pace: Pace::default(),
            remarks: R::default(),
            checks: Vec::new(),
            account: Account::default(),
            nodes: 0,
            story: Vec::new(),
            probes: BTreeMap::new(),
            states: BTreeSet::new(),
            cpu_us: 0,
        }
    }

    /// The rest of the report: what happened, what was checked, and what was found.
    pub fn text(&self) -> String {
        self.clone().without_remarks().text_with(&self.remarks.lines(&self.counts))
    }
}

impl<R> Report<R> {
    /// What qualifies a pass. A failure ends its run early, so its gaps mean nothing.
    pub fn gaps(&self) -> Vec<String> {
        if self.outcome.is_pass() { self.account.gaps() } else { Vec::new() }
    }

    /// The part that is the same for all systems.
    pub fn without_remarks(self) -> Report {
        self.with_remarks(())
    }

    pub(crate) fn with_remarks<T>(self, remarks: T) -> Report<T> {
        let Self {
            seed,
            scenario,
            outcome,
            digest,
            counts,
            pace,
            checks,
            account,
            nodes,
            story,
            probes,
            states,
            cpu_us,
            ..
        } = self;
        Report {
            seed,
            scenario,
            outcome,
            digest,
            counts,
            pace,
            remarks,
            checks,
            account,
            nodes,
            story,
            probes,
            states,
            cpu_us,
        }
    }
}

impl Report {
    fn text_with(&self, undone: &[(&'static str, String)]) -> String {
        let mut text = String::new();
        rows(&mut text, "happened", self.happened().iter().map(|(label, value)| (*label, value.as_str())));
        if self.nodes > 0 {
            rows(&mut text, "nodes", self.lanes().iter().map(|(label, value)| (label.as_str(), value.as_str())));
        }
        let checks: Vec<(String, String)> =
            self.checks.iter().map(|(name, n)| (name.clone(), format!("{} comparisons", number(*n)))).collect();
        rows(&mut text, "checked", checks.iter().map(|(label, value)| (label.as_str(), value.as_str())));
        for (title, lines) in [("account", self.account.lines()), ("untested", self.gaps())] {
            for (place, line) in lines.iter().enumerate() {
                row(&mut text, &format!("  {:<9} ", if place == 0 { title } else { "" }), line);
            }
        }
        rows(&mut text, "not done", undone.iter().map(|(label, value)| (*label, value.as_str())));
        for line in crate::caveats::lines(&self.probes).filter(|_| self.outcome.is_pass()) {
            row(&mut text, &format!("{}: ", crate::caveats::LABEL), &line);
        }
        if let Some(finding) = self.outcome.finding() {
            text.push_str(&evidence(finding));
        }
        text
    }

    fn happened(&self) -> Vec<(&'static str, String)> {
        let counts = &self.counts;
        let [ok, failed, unknown, committed] = [counts.ok, counts.failed, counts.unknown, counts.committed].map(number);
        let [messages, leaders, entries, syncs] =
            [counts.messages, counts.leaders, counts.entries, counts.syncs].map(number);
        let mut happened = vec![
            ("time", format!("{} virtual in {} of CPU", seconds(counts.virtual_us), seconds(self.cpu_us))),
            ("operations", format!("{ok} ok, {failed} failed, {unknown} unknown; {committed} committed writes")),
        ];
        if self.nodes > 0 {
            let cluster =
                format!("{messages} messages, {leaders} leaders, {entries} log entries committed, {syncs} disk syncs");
            happened.extend([("cluster", cluster), ("pace", self.pace.to_string())]);
        } else {
            happened.push(("disk", format!("{syncs} syncs")));
        }
        happened.push(("faults", faults(&counts.faults)));
        happened
    }

    /// The lanes of the nodes, below their legend and the axis of time.
    pub(crate) fn lanes(&self) -> Vec<(String, String)> {
        let lanes = lanes(&self.story, self.nodes, self.counts.virtual_us, LANE);
        let lanes = (1..).zip(lanes).map(|(node, lane)| (format!("node {node}"), lane));
        let end = seconds(self.counts.virtual_us);
        let axis = format!("0 s{end:>width$}", width = LANE - 3);
        [("signs".into(), LEGEND.into()), ("time".into(), axis)].into_iter().chain(lanes).collect()
    }
}

/// A finding in a few lines, which leave room on the first screen.
#[doc(hidden)]
pub fn headline(finding: &Finding) -> String {
    format!("found by {}: {}\n{}", finding.checker, finding.anomaly, short_message(finding))
}

/// The start of the message of a finding, indented to stand below a heading.
pub(crate) fn short_message(Finding { message, .. }: &Finding) -> String {
    const SHOWN: usize = 5 * WIDTH;
    let mut text = String::new();
    let rest = if message.chars().count() > SHOWN { " …" } else { "" };
    row(&mut text, "  ", &format!("{message:.SHOWN$}{rest}").replace('\n', " "));
    text
}

/// A finding with all its lines.
pub fn evidence(finding: &Finding) -> String {
    let Finding { checker, anomaly, message, evidence, .. } = finding;
    let mut text = format!("\nfound by {checker}: {anomaly}\n  {message}\n");
    for line in evidence {
        let _ = writeln!(text, "    {line}");
    }
    text.push('\n');
    text
}

/// The faults that disks count themselves, by their names in reports.
pub fn disk_faults(disks: &disk::Counters) -> impl Iterator<Item = (&'static str, u64)> + use<> {
    [
        ("read error", disks.eio_reads),
        ("write error", disks.eio_writes),
        ("sync error", disks.eio_syncs),
        ("slow disk operation", disks.stalls),
        ("write lost", disks.lost_pieces),
        ("write torn", disks.torn_writes),
        ("directory entry lost", disks.lost_entries),
        ("rotten read", disks.rotten_reads),
        ("misdirected read", disks.misdirected_reads),
        ("pages dropped by a failed sync", disks.dropped_pages),
        ("dropped page evicted", disks.evicted_pages),
        ("old block shown", disks.old_blocks),
        ("no space", disks.no_space),
        ("power loss in flight", disks.crashes_in_flight),
    ]
    .into_iter()
}

/// Lists faults with their counts, the most frequent first.
pub fn faults(faults: &BTreeMap<String, u64>) -> String {
    let mut fired: Vec<_> = faults.iter().filter(|(_, count)| **count > 0).collect();
    fired.sort_by_key(|(kind, count)| (std::cmp::Reverse(**count), kind.as_str()));
    if fired.is_empty() {
        return "none".to_string();
    }
    fired.iter().map(|(kind, count)| format!("{kind} {}", number(**count))).collect::<Vec<_>>().join(", ")
}

/// Writes lines with labels. Only the first line has the title.
fn rows<'a>(text: &mut String, title: &str, rows: impl Iterator<Item = (&'a str, &'a str)>) {
    let mut title = title;
    for (label, value) in rows {
        row(text, &format!("  {title:<9} {label:<24} "), value);
        title = "";
    }
}

/// Writes a value after its label. A long value continues in the next lines, aligned with its start.
pub fn row(text: &mut String, label: &str, value: &str) {
    let indent = label.chars().count();
    let mut line = label.to_string();
    let mut column = indent;
    for (position, word) in value.split(' ').enumerate() {
        let width = word.chars().count();
        if position > 0 && column + 1 + width > WIDTH {
            line.push('\n');
            line.extend(std::iter::repeat_n(' ', indent));
            column = indent;
        } else if position > 0 {
            line.push(' ');
            column += 1;
        }
        line.push_str(word);
        column += width;
    }
    text.push_str(line.trim_end());
    text.push('\n');
}
