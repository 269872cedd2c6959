//! What a run has done and found, as text and as JSON.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::path::{Path, PathBuf};

use checkers::formats::{self, Format, Recorded};
use checkers::history::History;
use commands::files;
use serde::Serialize;
use sim_core::account::Account;
use sim_core::verdict::{Finding, Verdict};

use super::finding;
use super::round::Round;

/// With fewer commits, a run has tested nothing.
const LEAST_COMMITS: u64 = 10;

#[derive(Serialize)]
pub(super) struct Report {
    pub seed: u64,
    pub outcome: Verdict,
    /// The round that has failed.
    pub failed_round: Option<FailedRound>,
    /// The folder with the history and the logs, if the run has failed.
    pub saved: Option<PathBuf>,
    pub seconds: f64,
    pub total: Counts,
    pub workloads: BTreeMap<&'static str, Counts>,
    /// How often each fault has happened.
    pub faults: BTreeMap<&'static str, u64>,
    /// For each kill of a leader, the time until a new write was acknowledged.
    pub failovers_ms: Vec<u64>,
    /// The comparisons of each checker.
    pub checkers: BTreeMap<&'static str, u64>,
    /// Of scenario files.
    #[serde(skip_serializing_if = "Account::is_empty")]
    account: Account,
    pub gave_up: Vec<String>,
    pub left_out: LeftOut,
}

#[derive(Serialize)]
pub(super) struct FailedRound {
    pub number: u32,
    pub workload: &'static str,
    pub isolation: String,
    pub expected: String,
}

/// Each name has its reason.
#[derive(Default, Serialize)]
pub(super) struct LeftOut {
    pub checkers: BTreeMap<&'static str, &'static str>,
    pub workloads: BTreeMap<&'static str, &'static str>,
    /// Of scenario files.
    pub keys: BTreeMap<&'static str, &'static str>,
}

#[derive(Default, Serialize)]
pub(super) struct Counts {
    pub rounds: u64,
    pub rounds_without_commit: u64,
    /// Successes that have written, and all successes of a scenario file.
    pub commits: u64,
    /// The other successes.
    pub reads: u64,
    pub failed: u64,
    pub unknown: u64,
}

impl Counts {
    fn add(&mut self, round: &Self) {
        self.rounds += round.rounds;
        self.rounds_without_commit += u64::from(round.commits == 0);
        self.commits += round.commits;
        self.reads += round.reads;
        self.failed += round.failed;
        self.unknown += round.unknown;
    }
}

impl Report {
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            outcome: Verdict::Pass,
            failed_round: None,
            saved: None,
            seconds: 0.0,
            total: Counts::default(),
            workloads: BTreeMap::new(),
            faults: BTreeMap::new(),
            failovers_ms: Vec::new(),
            checkers: BTreeMap::new(),
            account: Account::default(),
            gave_up: Vec::new(),
            left_out: LeftOut::default(),
        }
    }

    pub fn add_round(&mut self, workload: &'static str, counts: &Counts) {
        self.total.add(counts);
        self.workloads.entry(workload).or_default().add(counts);
    }

    pub fn compare(&mut self, checker: &'static str, comparisons: u64) {
        *self.checkers.entry(checker).or_default() += comparisons;
    }

    pub fn add_account(&mut self, account: &Account) {
        self.compare("invariants", account.checks());
        self.account.add(account);
        let why = "`never` is queried in each burst, and not after each commit";
        self.left_out.checkers.insert("invariants", why);
    }

    /// The verdict of a run in which no checker has found anything.
    pub fn verdict_without_finding(&self) -> Verdict {
        let Counts { rounds, rounds_without_commit, commits, .. } = self.total;
        if commits < LEAST_COMMITS || rounds_without_commit * 2 > rounds {
            let message = format!(
                "{commits} transactions have committed, and none in {rounds_without_commit} of {rounds} rounds"
            );
            return Verdict::Vacuous(finding("clients", "too-few-commits", message));
        }
        if let [first, others @ ..] = &self.account.missing()[..] {
            return Verdict::Vacuous(Finding {
                evidence: others.to_vec(),
                ..finding("scripts", "untested", first.clone())
            });
        }
        match self.gave_up.first() {
            Some(first) => Verdict::GaveUp(finding("checkers", "undecided", first.clone())),
            None => Verdict::Pass,
        }
    }

    /// Writes the history of a round into the folder of the run.
    pub fn save(&mut self, round: &Round<'_>, folder: &Path) -> anyhow::Result<()> {
        self.failed_round = Some(FailedRound {
            number: round.number,
            workload: round.scenario.name(),
            isolation: round.session.isolation.to_string(),
            expected: round.promised.to_string(),
        });
        let mut text = String::new();
        for told in round.recorder.told() {
            let seconds = |ns: u64| format!("{:.6}", ns as f64 / 1e9);
            let (from, to) = (seconds(told.invoke), told.complete.map_or("?".to_owned(), seconds));
            writeln!(
                text,
                "T{} client {} [{from}, {to}] {:?} {}: {}",
                told.id, told.client, told.outcome, told.name, told.text
            )?;
        }
        files::write(&folder.join("history.txt"), text.as_bytes())?;
        if round.scenario.application().is_none() {
            let history = History { transactions: round.recorder.history(), timed: true, ..History::default() };
            let written =
                formats::write(&Recorded::Transactions(history), Format::Jsonl).map_err(anyhow::Error::msg)?;
            files::write(&folder.join("history.jsonl"), written.text.as_bytes())?;
        }
        Ok(())
    }

    fn write_finding(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(found) = self.outcome.finding() else { return writeln!(f, "{}", self.outcome.line(self.seed)) };
        if let Some(FailedRound { number, workload, isolation, expected }) = &self.failed_round {
            let expected = if *workload == "file" { String::new() } else { format!(", expecting {expected}") };
            writeln!(f, "round {number}: {workload} under {isolation}{expected}")?;
        }
        writeln!(f, "found by {}: {}\n  {}", found.checker, found.anomaly, found.message)?;
        found.evidence.iter().try_for_each(|line| writeln!(f, "    {line}"))?;
        if let Some(folder) = &self.saved {
            writeln!(f, "saved in {}", folder.display())?;
            if let (Some(round), "isolation" | "append") = (&self.failed_round, found.checker.as_str()) {
                let history = folder.join("history.jsonl");
                writeln!(f, "judge it again: checkers check {} --level {}", history.display(), round.expected)?;
            }
        }
        writeln!(f, "FAIL {} seed={} t={:.1}s", self.outcome.signature(), self.seed, self.seconds)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\nworkload     rounds  commits    reads   failed  unknown")?;
        for (name, counts) in self.workloads.iter().chain([(&"total", &self.total)]) {
            let Counts { rounds, commits, reads, failed, unknown, .. } = counts;
            writeln!(f, "{name:<12} {rounds:>6} {commits:>8} {reads:>8} {failed:>8} {unknown:>8}")?;
        }
        writeln!(f, "\ntime         {:.1} s", self.seconds)?;
        let listed = |counts: &BTreeMap<&str, u64>| {
            let counts: Vec<String> = counts.iter().map(|(name, count)| format!("{name} {count}")).collect();
            if counts.is_empty() { "none".to_owned() } else { counts.join(", ") }
        };
        writeln!(f, "faults       {}", listed(&self.faults))?;
        let mut failovers = self.failovers_ms.clone();
        failovers.sort_unstable();
        if let Some(longest) = failovers.last() {
            let median = failovers[failovers.len() / 2];
            writeln!(
                f,
                "failover     from a kill of the leader to a commit: median {median} ms, longest {longest} ms"
            )?;
        }
        writeln!(f, "comparisons  {}", listed(&self.checkers))?;
        self.gave_up.iter().try_for_each(|reason| writeln!(f, "gave up      {reason}"))?;
        self.account.tolerated().iter().try_for_each(|gap| writeln!(f, "untested     {gap}"))?;
        let LeftOut { checkers, workloads, keys } = &self.left_out;
        for (what, reasons) in [("checker", checkers), ("workload", workloads), ("key", keys)] {
            let mut names: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
            for (name, reason) in reasons {
                names.entry(reason).or_default().push(name);
            }
            for (reason, names) in names {
                writeln!(f, "left out     {what} {}: {reason}", names.join(", "))?;
            }
        }
        writeln!(f)?;
        self.write_finding(f)
    }
}
