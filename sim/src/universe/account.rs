//! Sums up what has happened in a universe, for the report.

use std::collections::BTreeMap;

use scenarios::file::caveats;
use scenarios::{Recorder, Scenario};
use sim_core::account::{Account, ItemKind, WRITES};
use sim_core::report::disk_faults;

use super::phases::{Played, Record};
use super::{Universe, tasks, translate};
use crate::hardware::disk;
use crate::run::remarks::{DELAYED, Remarks};
use crate::run::report::Counts;
use crate::run::verdict::Verdict;

impl Universe {
    /// Sums up the run.
    pub(super) fn account(&self, outcome: Verdict, mut record: Record) -> Played {
        let stats = record.merge().stats();
        let network = self.network.borrow();
        let mut disks = disk::Counters::default();
        for slot in &self.nodes {
            disks.merge(&slot.disk.counters());
        }
        let mut faults: BTreeMap<String, u64> =
            self.faults.borrow().iter().map(|(kind, count)| ((*kind).to_string(), *count)).collect();
        let counters = network.counters();
        // Scheduled faults are counted when they happen. The network and the disks count those that come at a rate.
        let fired = [
            ("message lost", counters.lost),
            ("message duplicated", counters.duplicated),
            ("message reordered", counters.reordered),
            ("message replayed", counters.replayed),
            ("message cut off", counters.partitioned.values().sum()),
            (DELAYED, counters.tail),
        ];
        faults.extend(
            fired.into_iter().chain(disk_faults(&disks)).filter(|(_, n)| *n > 0).map(|(kind, n)| (kind.to_string(), n)),
        );
        let monitor = self.monitor.borrow();
        let (mut probes, mut account) = (engine::probe::counts(), Account::default());
        if let Some(application) = self.scenario.application() {
            account = record.account.take().unwrap_or_else(|| application.account(&record.all));
            self.count_written_faults(&mut account);
            // This comes after the verdict: a count of 0 makes only a whole sweep vacuous.
            let writes = account.items().filter(|(item, _)| item.kind == ItemKind::Write);
            let writes = writes.map(|(_, count)| count.succeeded).reduce(|sum, more| sum + more);
            record.checks.extend(writes.map(|sum| (WRITES.to_owned(), sum)));
            probes.extend(caveats(&record.all));
        }
        account.extend(self.director.account());
        let remarks = Remarks {
            faults_not_fired: self.faults_not_fired(),
            faults_ended_us: self.peace.get().map(|ns| ns / 1_000),
            failed_statements: record.all.failed_statements(),
            is_of_file: self.scenario.application().is_some(),
        };
        let counts = Counts {
            events: self.digest.borrow().events(),
            virtual_us: tasks::now_ns() / 1_000,
            ok: stats.ok,
            failed: stats.failed,
            unknown: stats.unknown,
            operations_not_run: self.scenario.operations() as u64 - record.all.steps_begun(),
            failed_statements: remarks.failed_statements.len() as u64,
            faults_not_fired: remarks.faults_not_fired.len() as u64,
            committed: stats.commits,
            committed_under_fault: self.committed_under_fault(&record.all),
            messages: counters.delivered,
            leaders: self.leaders.borrow().len() as u64,
            entries: monitor.highest_committed(),
            syncs: disks.syncs,
            faults,
        };
        let digest = format!("{:016x}", self.digest.borrow().value());
        let messages = network.decisions().iter().map(|(name, fate)| translate::message_fate(name, fate));
        let disks = (1..).zip(&self.nodes).flat_map(|(id, slot)| translate::disk_fates(id, &slot.disk));
        let decisions = messages.chain(disks).collect();
        Played {
            outcome,
            digest,
            counts,
            pace: record.pace,
            remarks,
            checks: record.checks,
            account,
            story: self.story.take(),
            probes,
            record: record.all,
            // Added when the cluster has come to rest.
            film: Vec::new(),
            steps: Vec::new(),
            log: Vec::new(),
            decisions,
            states: self.states.take().unwrap_or_default(),
        }
    }

    /// How many transactions committed while a fault was active.
    fn committed_under_fault(&self, record: &Recorder) -> u64 {
        let peace = self.peace.get().unwrap_or(u64::MAX);
        let Scenario { network, .. } = &*self.scenario;
        let rates = [network.loss_ppm, network.duplicate_ppm, network.reorder_ppm, network.replay_ppm];
        // Faults with a rate can hit any message, so the network counts as faulty all the time.
        let always = rates.iter().any(|&ppm| ppm > 0);
        let troubles = self.troubles.borrow();
        let troubled = |from: u64, to: u64| always || troubles.iter().any(|&(begin, end)| begin <= to && from <= end);
        let history = record.history();
        let commits = history.iter().filter(|t| t.commit.is_some() && t.invoke < peace);
        commits.filter(|t| troubled(t.invoke, t.complete.unwrap_or(peace).min(peace))).count() as u64
    }
}
