//! `old blocks` and `evictions`: disks show older data in place of writes that they have lost.
//!
//! Neither fault loses anything by itself. They change what a node reads after a power loss or a failed sync, and they last
//! until all faults end. So a seed draws them with the rates of its disks, and schedules them before all other faults.

use super::{Definition, World, kinds};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// From now on, a file that grew can show bytes of a removed file in the sectors that a power loss destroys.
        OldBlocks = "old blocks" {
            /// How many such files do.
            ppm: u32 = rate,
        }
        /// From now on, page caches can evict what a failed sync has dropped. Reads then return the older data.
        Evictions = "evictions" {
            /// How many reads of such data find it evicted.
            ppm: u32 = rate,
        }
    ; } };
}
pub(super) use declaration;

impl Definition for kinds::OldBlocks {
    fn text(&self) -> String {
        format!(
            "from now on, {} of the files show old blocks where a power loss destroys sectors",
            super::percent(self.ppm)
        )
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.show_old_blocks(self.ppm);
        false
    }
}

impl Definition for kinds::Evictions {
    fn text(&self) -> String {
        format!(
            "from now on, {} of the reads find pages evicted that a failed sync has dropped",
            super::percent(self.ppm)
        )
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.evict_dropped_pages(self.ppm);
        false
    }
}
