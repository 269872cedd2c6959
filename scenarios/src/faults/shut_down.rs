//! `shut_down`: a node hands over the lead and closes its store, while other faults go on.

use super::{Class, Definition, FaultKind, World, kinds};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// A node shuts down cleanly, and starts again after the scenario's `restart_us`.
        ShutDown = "shut down" {
            node: u8 = node,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class {
    weight: 1,
    heavy: true,
    draw: |draft| {
        let when = draft.moment();
        draft.push_when(when, FaultKind::ShutDown { node: draft.node });
    },
};

impl Definition for kinds::ShutDown {
    fn text(&self) -> String {
        format!("n{} is to shut down cleanly", self.node)
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.shut_down(self.node);
        true
    }
}
