//! `change_members`: nodes leave, join, are replaced or lose their vote, while other faults go on.

use super::{Class, Definition, Draft, FaultKind, World, kinds};

macro_rules! declaration {
    ($($before:tt)*) => { collect! { $($before)*
        /// An operator asks for other members. Nodes that are not named leave the cluster, but keep running.
        ChangeMembers = "change members" {
            voters: Vec<u8> = nodes,
            /// Those that are voters too count as voters.
            observers: Vec<u8> = nodes,
            /// These have a higher priority as leaders.
            preferred: Vec<u8> = nodes,
        }
    ; } };
}
pub(super) use declaration;

pub(super) static CLASS: Class = Class { weight: 3, heavy: true, draw };

fn draw(draft: &mut Draft<'_>) {
    let Draft { node, for_us, .. } = *draft;
    let all: Vec<u8> = (1..=draft.size.nodes).collect();
    let plain = |voters| FaultKind::ChangeMembers { voters, observers: Vec::new(), preferred: Vec::new() };
    if all.len() > 1 && draft.record.percent(30) {
        // A new machine takes the place of a node.
        draft.push(plain(all.iter().copied().filter(|&other| other != node).collect()));
        draft.push_after(for_us / 2, FaultKind::Wipe { node, down_us: for_us / 4 + 1 });
        return draft.push_after(for_us, plain(all));
    }
    let (when, voters, mut observers) = (draft.moment(), draft.some_nodes(), draft.some_nodes());
    observers.retain(|observer| !voters.contains(observer));
    let preferred = if draft.record.percent(30) { vec![voters[0]] } else { Vec::new() };
    draft.push_when(when, FaultKind::ChangeMembers { voters, observers, preferred });
    let next = if draft.record.percent(60) { all } else { draft.some_nodes() };
    draft.push_after(for_us, plain(next));
}

impl Definition for kinds::ChangeMembers {
    fn text(&self) -> String {
        let lists = [("voters", &self.voters), ("observers", &self.observers), ("preferred leaders", &self.preferred)];
        let named =
            lists.iter().filter(|(_, nodes)| !nodes.is_empty()).map(|(name, nodes)| format!("{name} {nodes:?}"));
        format!("the operator asks for {}", named.collect::<Vec<_>>().join(", "))
    }

    fn check(&self) -> Result<(), (String, String)> {
        if self.voters.is_empty() { Err(("voters".into(), "a cluster needs a voter".into())) } else { Ok(()) }
    }

    fn strike(&self, world: &dyn World) -> bool {
        world.change_members(&self.voters, &self.observers, &self.preferred);
        true
    }
}
