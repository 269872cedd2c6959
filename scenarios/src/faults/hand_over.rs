//! `hand_over`: the leader changes without a timeout, so the old one must stop its reads at once.

use super::{Class, Definition, FaultKind, World, kinds};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// The leader hands over to a node. If that node leads, it chooses a successor.
        HandOver = "hand over" {
            node: u8 = node,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class {
    weight: 1,
    heavy: false,
    draw: |draft| {
        let when = draft.moment();
        draft.push_when(when, FaultKind::HandOver { node: draft.node });
    },
};

impl Definition for kinds::HandOver {
    fn text(&self) -> String {
        format!("n{} is to take the lead, or to give it up", self.node)
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.hand_over(self.node);
        true
    }
}
