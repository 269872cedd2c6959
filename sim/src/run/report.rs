//! The report of a run, as text for a terminal and as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use scenarios::{FaultKind, Scenario};
use serde::{Deserialize, Serialize};

use crate::run::pace::Pace;
use crate::run::remarks::Remarks;
use crate::run::story::{LEGEND, Moment, lanes};
use crate::run::verdict::{Finding, Verdict};

/// The width of a node's lane, in characters.
const LANE: usize = 60;

/// The result of one run.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub seed: u64,
    /// The name of the scenario.
    pub scenario: String,
    pub outcome: Verdict,
    /// The digest over all events, in hexadecimal.
    pub digest: String,
    /// The same for equal scenarios on every machine.
    pub counts: Counts,
    pub pace: Pace,
    pub remarks: Remarks,
    /// The checkers, each with the number of its comparisons.
    pub checks: Vec<(String, u64)>,
    /// The number of nodes.
    pub nodes: u8,
    pub story: Vec<Moment>,
    /// How often each probe of the engine was passed, without those that never were.
    pub probes: BTreeMap<String, u64>,
    /// Hashes of the abstract states that the cluster was in, if they were kept.
    #[serde(skip)]
    pub states: BTreeSet<u64>,
    /// The CPU time of the run, in microseconds.
    pub cpu_us: u64,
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

/// The part of a report that describes the scenario.
pub fn draw(scenario: &Scenario) -> String {
    let mut text = format!("universe {}: scenario {}\n", scenario.seed, scenario.name());
    rows(&mut text, "drawn", scenario.summary().iter().map(|(label, value)| (label.as_str(), value.as_str())));
    text
}

impl Report {
    /// The rest of the report: what happened, what was checked, and what was found.
    pub fn text(&self) -> String {
        let counts = &self.counts;
        let mut text = String::new();
        let happened = [
            ("time", format!("{} virtual in {} of CPU", seconds(counts.virtual_us), seconds(self.cpu_us))),
            (
                "operations",
                format!(
                    "{} ok, {} failed, {} unknown; {} committed writes",
                    number(counts.ok),
                    number(counts.failed),
                    number(counts.unknown),
                    number(counts.committed)
                ),
            ),
            (
                "cluster",
                format!(
                    "{} messages, {} leaders, {} log entries committed, {} disk syncs",
                    number(counts.messages),
                    number(counts.leaders),
                    number(counts.entries),
                    number(counts.syncs)
                ),
            ),
            ("pace", self.pace.to_string()),
            ("faults", faults(&counts.faults)),
        ];
        rows(&mut text, "happened", happened.iter().map(|(label, value)| (*label, value.as_str())));
        let lanes = lanes(&self.story, self.nodes, counts.virtual_us, LANE);
        let lanes = (1..).zip(lanes).map(|(node, lane)| (format!("node {node}"), lane));
        let end = seconds(counts.virtual_us);
        let axis = format!("0 s{end:>width$}", width = LANE - 3);
        let heads = [("signs".into(), LEGEND.into()), ("time".into(), axis)];
        let lanes: Vec<(String, String)> = heads.into_iter().chain(lanes).collect();
        rows(&mut text, "nodes", lanes.iter().map(|(label, value)| (label.as_str(), value.as_str())));
        let checks: Vec<(String, String)> =
            self.checks.iter().map(|(name, n)| (name.clone(), format!("{} comparisons", number(*n)))).collect();
        rows(&mut text, "checked", checks.iter().map(|(label, value)| (label.as_str(), value.as_str())));
        rows(&mut text, "not done", self.remarks.lines(counts).iter().map(|(label, value)| (*label, value.as_str())));
        if let Some(finding) = self.outcome.finding() {
            text.push_str(&evidence(finding));
        }
        text
    }
}

fn evidence(finding: &Finding) -> String {
    let Finding { checker, anomaly, message, evidence, .. } = finding;
    let mut text = format!("\nfound by {checker}: {anomaly}\n  {message}\n");
    for line in evidence {
        let _ = writeln!(text, "    {line}");
    }
    text.push('\n');
    text
}

/// The kinds of faults that are counted by their effects instead of their names.
const BY_EFFECT: [&str; 11] = [
    "clock jump",
    "crash",
    "evictions",
    "lose kind",
    "lose sector",
    "misdirect",
    "old blocks",
    "restore image",
    "rot",
    "save image",
    "wipe",
];

/// Everything that can be counted as a fault.
pub fn countable() -> impl Iterator<Item = &'static str> {
    let others = FaultKind::NAMES.into_iter().filter(|name| !FAULTS.contains(name) && !BY_EFFECT.contains(name));
    // The length of `FAULTS` is part of its released type.
    FAULTS.into_iter().chain(others).chain([
        "message corrupted",
        "message dropped by a full link",
        "stop on old version",
        "clean stop",
        "old block shown",
        "dropped page evicted",
    ])
}

/// The names of faults and of what nodes do about them, as they are counted. See also [`countable`].
pub const FAULTS: [&str; 56] = [
    "clock jump ahead",
    "clock jump back",
    "crash loop",
    "crash mid-step",
    "directory entry lost",
    "disk errors",
    "disk full",
    "disk stall",
    "disk wiped",
    "heal",
    "held back by the atlas",
    "latency spike",
    "log given up",
    "log rotten",
    "log sector lost",
    "log write misdirected",
    "message cut off",
    "message delayed",
    "message duplicated",
    "message lost",
    "message of a kind lost",
    "message reordered",
    "message replayed",
    "misdirected read",
    "no space",
    "node gone for good",
    "older image",
    "pages dropped by a failed sync",
    "partition bridge",
    "partition client-side",
    "partition flapping",
    "partition halves",
    "partition isolate",
    "partition one-way",
    "partition ring",
    "pause",
    "power loss",
    "power loss in flight",
    "process crash",
    "read error",
    "reinstated",
    "restart",
    "rotten read",
    "short reigns",
    "slow disk operation",
    "stop on damage",
    "stop on disk error",
    "store rebuilt",
    "store rotten",
    "store sector lost",
    "store write misdirected",
    "swizzle",
    "sync error",
    "write error",
    "write lost",
    "write torn",
];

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
    /// In characters.
    const WIDTH: usize = 100;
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
