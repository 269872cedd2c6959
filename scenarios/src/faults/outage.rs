//! `outage`: all nodes of a zone lose power in the same moment, so they can all lose the same unsynced data.

use super::{Class, Definition, FaultKind, Us, World, kinds};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// Several nodes lose power together, and start again together.
        Outage = "outage" {
            nodes: Vec<u8> = nodes,
            for_us: u64 = duration,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class {
    weight: 1,
    heavy: true,
    draw: |draft| {
        let (when, zones) = (draft.moment(), draft.record.choose(&[1, 2, 3, 3]));
        let nodes = (1..=draft.size.nodes).filter(|node| node % zones == draft.node % zones).collect();
        draft.push_when(when, FaultKind::Outage { nodes, for_us: draft.for_us.min(1_000_000) });
    },
};

impl Definition for kinds::Outage {
    fn text(&self) -> String {
        format!("the zone of the nodes {:?} has no power for {}", self.nodes, Us(self.for_us))
    }

    fn for_us(&self) -> Option<u64> {
        Some(self.for_us)
    }

    fn strike(&self, world: &dyn World) -> bool {
        for &node in &self.nodes {
            world.crash(node, true);
            world.later(self.for_us, Box::new(move |world| world.restart(node)));
        }
        true
    }
}
