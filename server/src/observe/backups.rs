//! The metrics of the backups that operators have taken from this node.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::Observation;

#[derive(Default)]
pub(super) struct Backups {
    sent: Counter,
    failed: Counter,
    /// In seconds since 1970.
    last_sent: Gauge,
}

impl Backups {
    pub fn register(&self, registry: &mut Registry) {
        registry.register("backups", "Backups that this node has sent to their end", self.sent.clone());
        registry.register("backup_failures", "Backups that have ended early", self.failed.clone());
        let help = "When this node has last sent a whole backup; 0 if it has not since its start";
        registry.register("backup_last_success_timestamp_seconds", help, self.last_sent.clone());
    }
}

impl Observation {
    pub fn count_backup(&self, is_whole: bool) {
        let backups = &self.recorder.counters.backups;
        if is_whole {
            backups.sent.inc();
            backups.last_sent.set((self.recorder.runtime.time() / 1_000) as i64);
        } else {
            backups.failed.inc();
        }
    }
}
