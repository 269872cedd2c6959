//! Read-ahead: the disk fetches the next leaves of a scan in the background.
//!
//! The operating system reads ahead only where a file is read in order, and after random insertions the leaves are in no
//! order. Their parent knows them. Readers search from the root for each leaf, so a scan shows as searches that take the
//! children of a branch one after the other. Two scans that take turns are not recognised.

use super::page::{Page, PageNo};
use super::pages::Pages;
use engine_base::disk::Disk;

knob! {
    /// How many leaves in a row are a scan.
    AFTER = "btree.read_ahead_after", 6, at least 1
}

knob! {
    /// How many leaves are read ahead.
    WINDOW = "btree.read_ahead", 64, at least 0
}

/// The leaves that the last searches have come to.
#[derive(Default)]
pub(super) struct Streak {
    /// The number of children before the last leaf in its branch, in the direction of the scan.
    passed: usize,
    length: usize,
    /// The children before this one, counted like `passed`, were requested.
    requested: usize,
}

impl<D: Disk> Pages<D> {
    /// Notes that a scan may have come to a leaf of this branch. Returns the leaves to read ahead, in the order of the file.
    pub fn leaves_ahead(&mut self, branch: &Page, position: usize, reverse: bool) -> Vec<PageNo> {
        let count = branch.count();
        let directed = |position: usize| if reverse { count - 1 - position } else { position };
        let (passed, streak) = (directed(position), &mut self.streak);
        if self.is_watched || passed == streak.passed {
            return Vec::new();
        }
        *streak = match passed {
            0 => Streak { passed, length: streak.length + 1, requested: 0 },
            _ if passed == streak.passed + 1 => Streak { passed, length: streak.length + 1, ..*streak },
            _ => Streak { passed, length: 0, requested: 0 },
        };
        // The window grows with the scan, so a short scan wastes little.
        let window = WINDOW.get().min(streak.length);
        if streak.length < AFTER.get() || streak.requested > passed + 1 + window / 2 {
            return Vec::new();
        }
        let next = streak.requested.max(passed + 1)..count.min(passed + 1 + window);
        streak.requested = next.end;
        let children = next.map(|passed| branch.cell(directed(passed)).child());
        let mut missing: Vec<PageNo> = children.filter(|&child| self.pool.peek(child).is_none()).collect();
        missing.sort_unstable();
        missing
    }
}
