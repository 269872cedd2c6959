//! Power losses that wait for an operation on a certain file, such as the first write of a checkpoint.

use super::SimDisk;
use super::decisions::Kind;
use super::state::State;

pub(super) struct Tripwire {
    kind: Kind,
    path: String,
    /// How many operations succeed, from the one that trips on.
    operations: u32,
}

impl SimDisk {
    /// Like [`SimDisk::crash_after`], counted from the next operation of this kind on this path. That can be in a later
    /// process. While one such crash is under way, all others wait.
    pub fn crash_at(&self, kind: Kind, path: &str, operations: u32) {
        self.state.borrow_mut().tripwires.push(Tripwire { kind, path: path.to_owned(), operations });
    }
}

impl State {
    /// An operation is about to begin.
    #[inline]
    pub(super) fn trip(&mut self, epoch: u64, kind: Kind, path: &str) {
        if let Some(place) = self.tripwires.iter().position(|wire| wire.kind == kind && wire.path == path)
            && self.faults
            && self.running
            && self.epoch == epoch
            && self.crash_after.is_none()
        {
            self.crash_after = Some(self.tripwires.remove(place).operations);
        }
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_core::SeedableRng as _;

    use super::super::{Disk as _, DiskOptions, ErrorKind};
    use super::*;

    #[test]
    fn a_crash_waits_for_its_file_across_restarts_and_happens_once() {
        let disk = SimDisk::new(DiskOptions::default(), ChaCha8Rng::seed_from_u64(1));
        disk.crash_at(Kind::Name, "b", 2);
        disk.restart();
        // The names are opened until the power goes.
        let opened = || ["a", "a", "a", "b", "a", "a"].into_iter().take_while(|name| disk.open(name).is_ok()).count();
        assert!(disk.unseen(|| disk.open("b")).is_ok() && disk.exists("b").is_ok());
        assert_eq!(opened(), 5);
        assert_eq!(disk.exists("a").unwrap_err().kind, ErrorKind::PowerLoss);
        disk.restart();
        assert_eq!(opened(), 6);
    }
}
