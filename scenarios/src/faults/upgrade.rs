//! `upgrade`: the nodes get the program of the next version one after the other, and some go back.

use super::{Class, Definition, Draft, FaultKind, World, kinds};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// A node restarts with another program. If that is too old for the cluster, the node gets the new one.
        Upgrade = "upgrade" "downgrade" {
            node: u8 = node,
            /// Whether it gets the old program.
            back: bool,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class { weight: 1, heavy: true, draw };

fn draw(draft: &mut Draft<'_>) {
    if draft.record.percent(60) {
        let (when, back) = (draft.moment(), draft.record.percent(60));
        return draft.push_when(when, FaultKind::Upgrade { node: draft.node, back });
    }
    let nodes = draft.size.nodes;
    for node in 1..=nodes {
        draft.push_after(draft.for_us * u64::from(node) / u64::from(nodes), FaultKind::Upgrade { node, back: false });
    }
}

impl Definition for kinds::Upgrade {
    fn variant(&self) -> usize {
        self.back.into()
    }

    fn text(&self) -> String {
        format!("n{} restarts with the {} program", self.node, if self.back { "old" } else { "new" })
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.crash(self.node, false);
        world.install(self.node, !self.back);
        world.restart(self.node);
        true
    }
}
