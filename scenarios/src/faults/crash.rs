//! `crash` and `restart`: a node stops, and starts again. A power loss can hit several nodes at once.

use super::{Class, Definition, Draft, FaultKind, World, kinds};
use crate::FaultsMode;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// A node stops. If it is down already, nothing happens.
        Crash = "crash" {
            node: u8 = node,
            /// After how many more disk operations the machine loses power, which may be in the middle of a step. 0 is
            /// right before the next operation. `None` stops the node at once, between two steps.
            after_disk_ops: Option<u32>,
            /// Whether the machine loses power, which can destroy unsynced data. Otherwise only the process dies, and
            /// all its writes persist.
            power_loss: bool,
        }
        /// A node starts again. If it is up, this only cancels a crash that still waits for disk operations.
        Restart = "restart" {
            node: u8 = node,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class { weight: 2, heavy: false, draw };

fn draw(draft: &mut Draft<'_>) {
    let Draft { node, at_us, for_us, mode, .. } = *draft;
    let power_loss = draft.record.percent(60);
    let counted = draft.record.percent(60);
    let after_disk_ops = draft.record.below(40) as u32;
    // One node, some nodes, or all nodes.
    let extent = draft.record.weighted(&[80, 12, 8]);
    let mask = draft.record.byte();
    let overlaps = |&(from, to): &(u64, u64)| from <= at_us + for_us && at_us <= to;
    // With light faults, at most one node is down at a time.
    if mode == FaultsMode::Light && draft.down.iter().any(overlaps) {
        return;
    }
    draft.down.push((at_us, at_us + for_us));
    let crashing = |other: u8| match extent {
        _ if other == node => true,
        0 => false,
        _ if mode == FaultsMode::Light => false,
        1 => mask & (1 << (other % 8)) != 0,
        _ => true,
    };
    for other in (1..=draft.size.nodes).filter(|&other| crashing(other)) {
        // Only the drawn node can crash in the middle of a step. All others crash at the same fixed time.
        let after_disk_ops = (counted && other == node).then_some(after_disk_ops);
        draft.push(FaultKind::Crash { node: other, after_disk_ops, power_loss });
        draft.push_after(for_us, FaultKind::Restart { node: other });
    }
}

/// The verb for a crash in texts.
pub(super) fn verb(power_loss: bool) -> &'static str {
    if power_loss { "loses power" } else { "crashes" }
}

impl Definition for kinds::Crash {
    fn text(&self) -> String {
        match self.after_disk_ops {
            None => format!("n{} {}", self.node, verb(self.power_loss)),
            Some(count) => format!("n{} loses power after {count} more disk operations", self.node),
        }
    }

    fn strike(&self, world: &dyn World) -> bool {
        match self.after_disk_ops {
            None => world.crash(self.node, self.power_loss),
            Some(count) => world.crash_after(self.node, count),
        }
        false
    }
}

impl Definition for kinds::Restart {
    fn text(&self) -> String {
        format!("n{} starts again", self.node)
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.restart(self.node);
        false
    }
}
