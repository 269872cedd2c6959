//! Which fault can cause which error of a built-in engine.
//!
//! A node replaces a store that reports a loss. So a failed write or one wrong read must not pass for a loss, and damage must
//! not pass for anything else. A full disk causes no error but its own.

use engine::disk::{self, ErrorKind, KeyError, READ_TRIES};
use engine::storage::Error;
use sim_core::machine::{Damage, Machine};
use sim_hardware::disk::{Counters, SimDisk};

/// Follows the faults that hit one process.
pub(super) struct Causes<'a> {
    machine: &'a Machine,
    pub disk: SimDisk,
    at_start: Counters,
    at_operation: Counters,
}

impl<'a> Causes<'a> {
    pub fn new(machine: &'a Machine, disk: SimDisk) -> Self {
        Self { machine, at_start: disk.counters(), at_operation: disk.counters(), disk }
    }

    pub fn begin_operation(&mut self) {
        self.at_operation = self.disk.counters();
    }

    pub fn can_cause(&self, error: &Error) -> bool {
        let now = self.disk.counters();
        let in_operation = |count: fn(&Counters) -> u64| count(&now) - count(&self.at_operation);
        if error.is_full() {
            return self.machine.is_short_of_space() || now.no_space > self.at_start.no_space;
        }
        if matches!(error, Error::Disk(disk::Error { kind: ErrorKind::Key(KeyError::Damaged), .. })) {
            // The key has two copies, which only the loss of their common write takes at once.
            return self.machine.damage() == Some(Damage::LostWrite);
        }
        let is_misled = now.evicted_pages > self.at_start.evicted_pages || in_operation(wrong_reads) > 1;
        let failed_reads = in_operation(|disk| disk.eio_reads);
        if error.is_loss() {
            return is_misled || self.machine.damage().is_some() || failed_reads >= READ_TRIES.into();
        }
        // A record that is valid in one read only looks evicted to recovery, so only the next start can report the loss.
        let has_tail_changed = matches!(error, Error::Disk(disk::Error { operation: "recover", .. }));
        is_misled || failed_reads > 0 || self.has_failed_change() || (has_tail_changed && self.may_have_hidden_damage())
    }

    /// Whether a wrong read of this operation may have hidden damage, for example by flipping the damaged bit back.
    pub fn may_have_hidden_damage(&self) -> bool {
        self.machine.damage().is_some() && wrong_reads(&self.disk.counters()) > wrong_reads(&self.at_operation)
    }

    /// Work in the background reports its error later, so the whole life counts.
    pub fn has_failed_change(&self) -> bool {
        let failures = |disk: &Counters| disk.eio_writes + disk.eio_syncs;
        !self.disk.is_running() || failures(&self.disk.counters()) > failures(&self.at_start)
    }
}

fn wrong_reads(disk: &Counters) -> u64 {
    disk.rotten_reads + disk.misdirected_reads
}
