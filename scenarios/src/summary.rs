//! Describes a scenario in a few lines, for people.

use crate::faults::{FaultKind, Us};
use crate::scenario::{Latency, Mode, Scenario};
use crate::workloads::Operation;
use std::collections::BTreeMap;

impl Scenario {
    /// Returns labels, each with one line of text.
    pub fn summary(&self) -> Vec<(String, String)> {
        let mut lines = vec![
            ("scenario".to_owned(), self.describe_workload()),
            ("clients".to_owned(), self.describe_clients()),
            ("nodes".to_owned(), self.describe_nodes()),
            ("storage".to_owned(), self.describe_storage()),
            ("knobs".to_owned(), self.describe_knobs()),
            ("network".to_owned(), self.describe_network()),
            ("disks".to_owned(), self.describe_disks()),
            ("clocks".to_owned(), self.describe_clocks()),
        ];
        if !self.joiners().is_empty() {
            let joiners: Vec<String> = self.joiners().iter().map(|id| format!("n{id}")).collect();
            lines.push(("joiners".to_owned(), format!("{}, with empty disks", joiners.join(", "))));
        }
        lines.extend(self.ballast().map(|ballast| ("data".to_owned(), ballast.to_string())));
        lines.extend(self.protocol().map(|protocol| ("protocol".to_owned(), protocol.describe())));
        lines.push((format!("faults ({})", self.faults_mode), self.describe_faults()));
        lines.extend(self.branch.map(|branch| ("branch".to_owned(), branch.to_string())));
        lines.extend(self.directions.rows());
        lines.push(("mode".to_owned(), self.describe_mode()));
        lines
    }

    fn describe_knobs(&self) -> String {
        let knobs: Vec<String> = self.knobs.iter().map(|(name, value)| format!("{name} {value}")).collect();
        if knobs.is_empty() { "the defaults".to_owned() } else { knobs.join(", ") }
    }

    fn describe_workload(&self) -> String {
        format!("{}: {}", self.name(), self.workload.definition().describe())
    }

    fn describe_clients(&self) -> String {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for step in self.clients.iter().flat_map(|client| &client.steps) {
            let name = if let Operation::Run { name, .. } = &step.operation { name } else { step.operation.name() };
            *counts.entry(name).or_default() += 1;
        }
        let mut counts: Vec<(&str, usize)> = counts.into_iter().collect();
        counts.sort_by_key(|&(name, count)| (std::cmp::Reverse(count), name));
        let counts: Vec<String> = counts.into_iter().map(|(name, count)| format!("{count} {name}")).collect();
        let timeout = match self.application() {
            Some(_) => format!("give a connection up after {} ms", self.client_timeout_ms),
            None => format!("retry after {} ms, up to {}", self.client_timeout_ms, times(u64::from(self.patience))),
        };
        format!("{} with {} operations ({}); they {timeout}", self.clients.len(), self.operations(), counts.join(", "))
    }

    fn describe_nodes(&self) -> String {
        let engine = &self.engine;
        let election_ms = engine.tick_ms * engine.election_ticks;
        format!(
            "{}; elections after {election_ms} to {} ms, heartbeats every {} ms, at most {} entries a message",
            self.nodes,
            2 * election_ms,
            engine.tick_ms * engine.heartbeat_ticks,
            engine.max_entries_per_append,
        )
    }

    fn describe_storage(&self) -> String {
        let log =
            self.engine.log_margin.map_or(String::new(), |bytes| format!("; the log is compacted to {bytes} bytes"));
        let outcomes =
            self.engine.outcome_retention.map_or(String::new(), |n| format!("; outcomes expire after {n} positions"));
        let files = if self.engine.earlier_files { "; files of an earlier revision" } else { "" };
        let dialect = if self.has_postgres_dialect() { "; PostgreSQL's dialect" } else { "" };
        let retention = match self.engine.retention {
            None => "all versions kept".to_owned(),
            Some(positions) => match self.engine.upkeep {
                None => format!("versions kept for {positions} positions"),
                Some(upkeep) => {
                    let time = upkeep.history_ms.map_or(String::new(), |ms| format!(" or {ms} ms"));
                    let size = upkeep.history_bytes.map_or(String::new(), |bytes| format!(" or {bytes} bytes"));
                    let ticks = upkeep.reader_ticks;
                    let statistics = if upkeep.analyze_ticks.is_some() { "; statistics renew themselves" } else { "" };
                    let cache = upkeep.result_cache_bytes.map(|bytes| format!("; {bytes} bytes of results cached"));
                    let indexes = if upkeep.advisor_ticks.is_some() { "; automatic indexes" } else { "" };
                    let tuning = format!("{statistics}{}{indexes}", cache.unwrap_or_default());
                    let readers = format!("and for readers up to {ticks} ticks");
                    format!("versions kept for {positions} positions{time}{size}, {readers}{tuning}")
                }
            },
        };
        let others = self.engine.node_storage.iter().map(|(node, store)| format!("; on n{node} {store}"));
        let encrypted = self.engine.encrypted.iter().map(|node| format!("; n{node} encrypted"));
        let layouts = self.engine.layouts.iter().map(|(node, layout)| format!("; n{node} {layout}"));
        let others = others.chain(layouts).chain(encrypted).collect::<Vec<_>>().concat();
        format!(
            "{}{others}; flushed every {}; {retention}{log}{outcomes}{files}; {} parsed statements kept{}{dialect}",
            self.engine.storage,
            entries(self.engine.flush_every),
            self.engine.cached_statements,
            if self.engine.locks { "; transactions wait for locks" } else { "" }
        )
    }

    fn describe_network(&self) -> String {
        let network = &self.network;
        let mut parts = vec![latency(network.latency)];
        for (name, ppm) in [
            ("lost", network.loss_ppm),
            ("duplicated", network.duplicate_ppm),
            ("reordered", network.reorder_ppm),
            ("replayed late", network.replay_ppm),
        ] {
            if ppm > 0 {
                parts.push(format!("{} {name}", percent(ppm)));
            }
        }
        parts.join(", ")
    }

    fn describe_disks(&self) -> String {
        let disk = &self.disk;
        let mut parts = vec![format!("sectors of {} bytes, sync {}", disk.sector, latency(disk.sync))];
        for (name, ppm) in [
            ("of reads fail", disk.eio_read_ppm),
            ("of writes fail", disk.eio_write_ppm),
            ("of syncs fail", disk.eio_sync_ppm),
            ("stall", disk.stall_ppm),
            ("of reads return a wrong bit", disk.rot_read_ppm),
            ("of reads return data from another place", disk.misdirect_read_ppm),
            ("of failed syncs drop their pages", if disk.eio_sync_ppm > 0 { disk.drop_on_sync_failure_ppm } else { 0 }),
            ("of operations with writes in flight lose power", disk.crash_in_flight_ppm),
        ] {
            if ppm > 0 {
                parts.push(format!("{} {name}", percent(ppm)));
            }
        }
        let mut lost = Vec::new();
        for (name, ppm) in [("of unsynced sectors", disk.lose_unsynced_ppm), ("of unsynced names", disk.lose_dir_ppm)] {
            if ppm > 0 {
                lost.push(format!("{} {name}", percent(ppm)));
            }
        }
        if !lost.is_empty() {
            parts.push(format!("a power failure loses {}", lost.join(" and ")));
        }
        if disk.tear_ppm > 0 {
            parts.push("a write can survive in part".to_owned());
        }
        parts.join(", ")
    }

    fn describe_clocks(&self) -> String {
        let skew = self.clocks.iter().map(|clock| clock.skew_us.unsigned_abs()).max().unwrap_or(0);
        let drift = self.clocks.iter().map(|clock| clock.drift_ppm.unsigned_abs()).max().unwrap_or(0);
        match (skew, drift) {
            (0, 0) => "exact".to_owned(),
            (_, 0) => format!("off by up to {}", duration(skew)),
            (0, _) => format!("up to {} fast or slow", percent(drift)),
            _ => format!("off by up to {}, and up to {} fast or slow", duration(skew), percent(drift)),
        }
    }

    fn describe_mode(&self) -> String {
        let mode = match self.mode {
            Mode::Recoverable => "recoverable: good copies stay on a quorum, and the cluster has to recover",
            Mode::Unrestricted => "unrestricted: any disk may be destroyed, and no answer may be wrong",
        };
        let core = if self.core.len() < usize::from(self.nodes) {
            let core: Vec<String> = self.core.iter().map(|node| format!("n{node}")).collect();
            format!("; only {} run after the faults", core.join(" "))
        } else {
            String::new()
        };
        let buggify = if self.buggify == 0 { "" } else { "; the engine deliberately takes rare but legal paths" };
        format!("{mode}{core}{buggify}")
    }

    fn describe_faults(&self) -> String {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for fault in &self.faults {
            // A restart only ends a crash, which is counted already.
            if !matches!(fault.kind, FaultKind::Restart { .. }) {
                *counts.entry(fault.kind.name()).or_default() += 1;
            }
        }
        let mut parts: Vec<String> = counts.into_iter().map(|(name, count)| format!("{count} {name}")).collect();
        if !self.fates.is_empty() {
            parts.push(format!("{} single decisions", self.fates.len()));
        }
        if parts.is_empty() {
            return "none scheduled".to_owned();
        }
        let last = self.faults.iter().filter_map(|fault| fault.when.us()).max().unwrap_or(0);
        let waiting = self.faults.iter().filter(|fault| fault.when.us().is_none()).count();
        let waiting = if waiting > 0 { format!("; {waiting} of them wait for an event") } else { String::new() };
        format!("{}, over {}{waiting}", parts.join(", "), duration(last))
    }
}

fn times(count: u64) -> String {
    match count {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        _ => format!("{count} times"),
    }
}

fn entries(count: u32) -> String {
    if count == 1 { "entry".to_owned() } else { format!("{count} entries") }
}

fn latency(latency: Latency) -> String {
    format!("takes {} at least and {} on average", duration(latency.min_us), duration(latency.mean_us))
}

/// Formats parts per million as a percentage, like "12.3 %" or "0.004 %".
pub(crate) fn percent(ppm: u32) -> String {
    let digits = format!("{}.{:04}", ppm / 10_000, ppm % 10_000);
    let first = digits.find(|digit| ('1'..='9').contains(&digit)).unwrap_or(0);
    let point = digits.find('.').unwrap_or(digits.len());
    let end = if first < point { point + 2 } else { first + 2 };
    let digits = digits[..end.min(digits.len())].trim_end_matches('0').trim_end_matches('.');
    format!("{digits} %")
}

fn duration(us: u64) -> String {
    Us(us).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Overrides;

    #[test]
    fn numbers_read_well() {
        for (ppm, text) in [
            (1_000_000, "100 %"),
            (123_456, "12.3 %"),
            (50_000, "5 %"),
            (12_000, "1.2 %"),
            (1_234, "0.12 %"),
            (40, "0.004 %"),
            (1, "0.0001 %"),
            (0, "0 %"),
        ] {
            assert_eq!(percent(ppm), text);
        }
        for (us, text) in [
            (0, "0 µs"),
            (999, "999 µs"),
            (1_250, "1.2 ms"),
            (25_999, "25 ms"),
            (1_000_000, "1.0 s"),
            (61_500_000, "61.5 s"),
        ] {
            assert_eq!(duration(us), text);
        }
    }

    #[test]
    fn a_summary_has_a_text_for_each_label() {
        for seed in 0..200 {
            let scenario = Scenario::draw(seed, &Overrides::default());
            for (label, text) in scenario.summary() {
                assert!(!label.is_empty() && !text.is_empty() && !text.contains('\n'), "{label}: {text:?}");
            }
        }
    }
}
