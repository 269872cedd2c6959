//! Tells whether the faults of a run could have mattered. If not, the run is vacuous, however good its history is.
//!
//! A fault matters if a client looks at its effect, and a fault of the disk also needs data on that disk. A seed draws many faults,
//! and some always miss. So one that matters is enough, unless the run shows that the scenario file is wrong.

use checkers::history::Outcome as Answer;
use sim_clients::Promise;
use sim_supervisor::cluster::{OutsideFile, Storage};

use crate::cluster::name;
use crate::faults::Kind;
use crate::timeline::{Entry, Timeline, What};

/// A cache, such as that of Python's modules, takes fewer writes. Data changes again and again.
const WRITES_OF_DATA: u64 = 3;

pub(crate) struct Vacuity {
    pub anomaly: &'static str,
    pub message: String,
}

/// A fault that has begun.
struct Fault {
    kind: Kind,
    since_us: u64,
    until_us: u64,
}

/// `nodes` tells where each has kept its data. A run without faults tests only concurrency, and needs none of this.
pub(crate) fn of(promise: Promise, nodes: &[Storage], timeline: &Timeline) -> Option<Vacuity> {
    let fault = |entry: &Entry| match entry.what {
        What::Fault { kind, until_us, .. } => Some(Fault { kind, since_us: entry.at_us, until_us }),
        _ => None,
    };
    let faults: Vec<Fault> = timeline.entries.iter().filter_map(fault).collect();
    if faults.is_empty() {
        return None;
    }
    unobserved(promise, &faults, timeline).or_else(|| without_data(&faults, nodes))
}

fn unobserved(promise: Promise, faults: &[Fault], timeline: &Timeline) -> Option<Vacuity> {
    let needs_crash = promise == Promise::Durable && faults.iter().any(|fault| fault.kind.is_crash());
    let relevant = faults.iter().filter(|fault| fault.kind.is_crash() || !needs_crash);
    let observed: Vec<_> = relevant.filter(|fault| timeline.entries.iter().any(|it| fault.shows_in(it))).collect();
    if observed.is_empty() {
        let fault = if needs_crash { "crash" } else { "fault" };
        let message = format!("nothing was read after a {fault}: give [client] a command `after` that reads all data");
        return Some(Vacuity { anomaly: "no-read-after-fault", message });
    }
    let is_met = observed.iter().any(|fault| timeline.entries.iter().any(|entry| fault.can_affect(entry)));
    (!is_met).then(|| Vacuity {
        anomaly: "no-call-before-fault",
        message: "the clients made their first call after the faults: start them sooner, or raise `duration`".into(),
    })
}

impl Fault {
    /// Only a read shows what a crash has destroyed. Under other faults, the right answer may be none at all.
    fn shows_in(&self, entry: &Entry) -> bool {
        let What::Operation { answer, observes, .. } = entry.what else { return false };
        entry.at_us >= self.since_us && if answer == Answer::Ok { observes } else { !self.kind.is_crash() }
    }

    /// An operation that was printed in one piece may have begun at any earlier time.
    fn can_affect(&self, entry: &Entry) -> bool {
        matches!(entry.what, What::Operation { since_us, .. } if since_us <= self.until_us || since_us == entry.at_us)
    }
}

fn without_data(faults: &[Fault], nodes: &[Storage]) -> Option<Vacuity> {
    if !faults.iter().any(|fault| fault.kind.needs_disk()) {
        return None;
    }
    let is_disk_changed = nodes.iter().any(|node| node.changes_disk);
    let is_disk_synced = nodes.iter().any(|node| node.syncs_disk);
    for (place, node) in nodes.iter().enumerate() {
        let is_data = |file: &&OutsideFile| {
            let is_busy = file.writes >= WRITES_OF_DATA;
            if file.is_recovered {
                is_busy || file.syncs > 0 || !node.syncs_disk
            } else {
                is_busy && !is_disk_changed || file.syncs > 0 && !is_disk_synced
            }
        };
        if let Some(OutsideFile { path, .. }) = node.outside.iter().find(is_data) {
            let message =
                format!("{} writes to {path}, which no fault of the disk can hit: keep its data in $DATA", name(place));
            return Some(Vacuity { anomaly: "data-outside-disk", message });
        }
    }
    (!is_disk_changed && faults.iter().all(|fault| fault.kind.needs_disk())).then(|| Vacuity {
        anomaly: "no-data-on-disk",
        message:
            "all faults were of the disk, but no node wrote to its disk while it served: keep the data in $DATA, or \
                  list other `faults`"
                .into(),
    })
}
