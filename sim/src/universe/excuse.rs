//! For how long a fault of the disk excuses a node that finds its data damaged, or whose log is not durable.
//!
//! An excuse that lasted for the rest of the run would hide each later bug of that node. So it ends with its cause:
//!
//! | the fault | is no excuse any more when |
//! | --- | --- |
//! | damage to the log, an empty disk, an older image | the node has opened again, and has applied all that it had before |
//! | damage to the store | the same, and it has replaced the store. A damaged page can stay unread for any time |
//! | reads that failed, or returned wrong bytes | the process ends, after it has applied all that it had before |

use scenarios::Target;

use crate::hardware::disk::Counters;

#[derive(Default)]
pub(super) struct Excuse {
    /// Whether a fault has damaged durable data, and the node has not got over it.
    is_hurt: bool,
    has_hurt_store: bool,
    /// The longest log that the node had before a start. Damage may have taken a part of it.
    had_index: u64,
    /// Whether the present process has everything that the node ever had.
    is_whole: bool,
    /// The counts of wrong and of failed reads that explain nothing any more.
    past_reads: (u64, u64),
    /// The last loss that was reported for the present process.
    pub last_loss: Option<String>,
}

fn bad_reads(counters: &Counters) -> (u64, u64) {
    (counters.rotten_reads + counters.misdirected_reads, counters.eio_reads)
}

impl Excuse {
    pub fn is_hurt(&self) -> bool {
        self.is_hurt
    }

    pub fn wrong_reads(&self, counters: &Counters) -> u64 {
        bad_reads(counters).0 - self.past_reads.0
    }

    pub fn failed_reads(&self, counters: &Counters) -> u64 {
        bad_reads(counters).1 - self.past_reads.1
    }

    pub fn strike(&mut self, target: Target) {
        self.is_hurt = true;
        self.has_hurt_store |= target == Target::Store;
        self.is_whole = false;
    }

    /// A process starts.
    pub fn begin_life(&mut self, counters: &Counters) {
        if std::mem::take(&mut self.is_whole) {
            self.past_reads = bad_reads(counters);
        }
        self.last_loss = None;
    }

    /// The process has recovered from a disk whose log had been durable up to `had_index`.
    pub fn opened(&mut self, had_index: u64, has_new_store: bool) {
        self.had_index = self.had_index.max(had_index);
        self.has_hurt_store &= !has_new_store;
    }

    /// The process has ended a turn. `applied` is `None` if the node still lacks a part of its data.
    pub fn turned(&mut self, applied: Option<u64>) {
        self.is_whole = !self.has_hurt_store && applied.is_some_and(|applied| applied >= self.had_index);
        self.is_hurt &= !self.is_whole;
    }

    /// The process has found damage, and ends.
    pub fn found_damage(&mut self) {
        self.is_whole = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_is_an_excuse_until_the_node_has_everything_again() {
        let mut excuse = Excuse::default();
        excuse.strike(Target::Store);
        excuse.opened(7, false);
        excuse.turned(Some(9));
        assert!(excuse.is_hurt(), "the damaged store is still in use");
        excuse.opened(9, true);
        excuse.turned(Some(8));
        assert!(excuse.is_hurt(), "entry 9 is missing");
        excuse.turned(Some(9));
        assert!(!excuse.is_hurt());
    }

    #[test]
    fn wrong_reads_excuse_a_later_process_only_if_they_did_harm() {
        let counters = Counters { rotten_reads: 2, ..Counters::default() };
        let mut excuse = Excuse::default();
        excuse.turned(Some(3));
        excuse.found_damage();
        excuse.begin_life(&counters);
        assert_eq!(excuse.wrong_reads(&counters), 2);
        excuse.turned(Some(3));
        excuse.begin_life(&counters);
        assert_eq!(excuse.wrong_reads(&counters), 0);
    }
}
