//! Nodes that lose power: what they have promised is on their disks, and their stores never get ahead of their logs.

use super::repair::{open, used};
use crate::node::Node;
use crate::node::protocol::Message;
use crate::node::{Input, Ready, Repair};
use crate::raft::{self, Append, Entry, Envelope, Index, Payload};

/// Gives a node the entries from 7 to `last`, as the leader of its term would.
fn append(node: &mut Node, last: Index, commit: Index) {
    let entries = (7..=last).map(|index| Entry { index, term: 2, payload: Payload::Empty }).collect();
    let append = Append { prev_index: 6, prev_term: 2, entries, commit, round: 0, matched: 0 };
    let message = raft::Message::Append(append);
    node.step(Input::Peer(Message::Raft(Envelope { from: 2, to: 1, term: 2, message }))).unwrap();
}

#[test]
fn an_acknowledged_entry_is_durable() {
    let disk = used();
    let mut node = open(&disk, 1).unwrap();
    append(&mut node, 7, 6);
    let mut ready = Ready::default();
    node.ready(&mut ready).unwrap();
    let [Message::Raft(Envelope { message: raft::Message::AppendAccepted { matched: 7, .. }, .. })] =
        ready.messages[..]
    else {
        panic!("{:?}", ready.messages)
    };
    drop(node);
    disk.crash(|| false);
    assert_eq!(open(&disk, 2).unwrap().raft().last_index(), 7);
}

/// The entries are committed when they arrive, and so many that the store is flushed once they are applied.
#[test]
fn an_entry_is_applied_once_it_is_durable() {
    let disk = used();
    let mut node = open(&disk, 1).unwrap();
    append(&mut node, 10, 10);
    drop(node);
    disk.crash(|| false);
    assert_eq!(*open(&disk, 2).unwrap().repaired(), Repair::Nothing);
}
