//! `pause`: a node freezes for a while. When it continues, it may still believe that it is the leader.

use super::{Class, Definition, FaultKind, World, kinds};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// A node freezes for a while, like a stalled virtual machine. Messages to it wait.
        Pause = "pause" {
            node: u8 = node,
            for_us: u64 = duration,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class {
    weight: 1,
    heavy: false,
    draw: |draft| draft.push(FaultKind::Pause { node: draft.node, for_us: draft.for_us }),
};

impl Definition for kinds::Pause {
    fn text(&self) -> String {
        format!("n{} stands still {}", self.node, super::lasting(self.for_us))
    }

    fn for_us(&self) -> Option<u64> {
        Some(self.for_us)
    }

    fn strike(&self, world: &dyn World) -> bool {
        let node = self.node;
        world.pause(node);
        world.later(self.for_us, Box::new(move |world| world.resume(node)));
        false
    }
}
