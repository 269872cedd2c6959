//! `wipe`: a node restarts with an empty disk.
//!
//! With its log, the node has lost its votes. If it votes again, one term can get two leaders.

use super::{Class, Definition, Draft, FaultKind, When, World, kinds};

/// The longest time for which a node is down after a drawn wipe.
const LONGEST_US: u64 = 2_000_000;

/// How many percent of the drawn wipes come with wipes of voters in the middle of elections.
const FORGETFUL_ELECTION: u64 = 40;

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// A node stops, and restarts with an empty disk.
        Wipe = "wipe" {
            node: u8 = node,
            down_us: u64 = duration,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class { weight: 1, heavy: true, draw };

fn draw(draft: &mut Draft<'_>) {
    let Draft { node, for_us, .. } = *draft;
    let when = draft.moment();
    draft.push_when(when, FaultKind::Wipe { node, down_us: for_us.min(LONGEST_US) });
    if draft.record.percent(FORGETFUL_ELECTION) {
        forgetful_elections(draft);
    }
}

/// Wipes voters right after they have granted a vote, so that they might vote for another candidate of the same term.
fn forgetful_elections(draft: &mut Draft<'_>) {
    let (first, times) = (draft.record.range(1, 3), draft.record.range(1, 5));
    // A voter must return while the election still goes on.
    let down_us = draft.record.scale(100, 20_000);
    for node in draft.some_nodes() {
        for count in first..first + times {
            draft.push_when(When::Votes { node, count }, FaultKind::Wipe { node, down_us });
        }
    }
    // Slow messages make elections overlap, so that several candidates ask the same voters.
    if draft.record.percent(60) {
        let factor = draft.record.range(2, 16) as u32;
        draft.push(FaultKind::LatencySpike { factor, for_us: draft.for_us });
    }
}

impl Definition for kinds::Wipe {
    fn text(&self) -> String {
        format!("n{} gets an empty disk, and is down {}", self.node, super::lasting(self.down_us))
    }

    fn for_us(&self) -> Option<u64> {
        Some(self.down_us)
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.wipe(self.node, self.down_us);
        false
    }
}
