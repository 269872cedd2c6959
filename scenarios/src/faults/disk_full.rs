//! `disk full` and `wait for space`: a disk has little space left for a while.

use super::{Class, Definition, Draft, FaultKind, World, kinds};

/// The longest duration that is drawn.
const LONGEST_US: u64 = 4_000_000;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// A node's disk has little space left.
        DiskFull = "disk full" {
            node: u8 = node,
            /// How many bytes can still be written.
            free: u64,
            for_us: u64 = duration,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class { weight: 1, heavy: true, draw };

fn draw(draft: &mut Draft<'_>) {
    // In one case of three, no space is left at all.
    let free = draft.record.below(3) * draft.record.scale(16, 16_384);
    draft.push(FaultKind::DiskFull { node: draft.node, free, for_us: draft.for_us.min(LONGEST_US) });
}

impl Definition for kinds::DiskFull {
    fn text(&self) -> String {
        format!("n{}'s disk has {} bytes left, {}", self.node, self.free, super::lasting(self.for_us))
    }

    fn for_us(&self) -> Option<u64> {
        Some(self.for_us)
    }

    fn strike(&self, world: &dyn World) -> bool {
        let node = self.node;
        world.fill_disk(node, Some(self.free));
        world.later(self.for_us, Box::new(move |world| world.fill_disk(node, None)));
        true
    }
}
