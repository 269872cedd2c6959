//! Checks that `orrery rescue` would save all that a node has applied.

use sim_core::in_words;
use std::ops::Bound::Unbounded;

use checkers::Violation;
use engine::disk::{AnyDisk, MemDisk};
use engine::node::{self, Rescued};
use engine::storage::{AnyStorage, Batch, Storage};

use super::node::OrreryNode;

/// Rescues a node whose files are whole, without changing it. If its log begins at the first entry, the rescue gets an empty
/// store and must apply the whole log. Otherwise it gets a copy of the store.
pub fn check(OrreryNode { node, disk, files, .. }: &OrreryNode) -> Option<Violation> {
    let rescue = || -> Result<Rescued, node::Error> {
        let (mut copy, mut pairs) = (AnyStorage::in_memory(), Batch::default());
        if node.raft().base_index() > 0 {
            for pair in node.machine().store().storage().scan((Unbounded, Unbounded)) {
                let (key, value) = pair?;
                pairs.set(key, value);
            }
            copy.apply(pairs)?;
        }
        node::rescue(files, &AnyDisk::local(MemDisk::new()), copy, |_| 0)
    };
    let (applied, last) = (node.machine().applied(), node.raft().last_index());
    let message = match disk.unseen(rescue) {
        Ok(rescued) if (applied..=last).contains(&rescued.applied) && rescued.logged == rescued.applied => return None,
        Ok(rescued) => in_words!("a rescue gives {rescued:?}, but the node has applied {applied} of {last} entries"),
        Err(error) => format!("a rescue fails, though the files are whole: {error}"),
    };
    let anomaly = "failed-rescue".into();
    Some(Violation { checker: "consistency", anomaly, message, evidence: Vec::new(), at: None, operations: Vec::new() })
}
