//! Power failures right after a node has promised something, or while it applies an entry. All unsynced data is lost,
//! or any part of it.

use super::cluster::open_store;
use super::repair::open;
use crate::disk::AnyDisk;
use crate::mvcc::{Commit, Store};
use crate::node::Node;
use crate::node::protocol::Message;
use crate::node::{self, Command, Freshness, Input, Machine, Ready};
use crate::raft::{self, Append, Entry, Envelope, Index, NodeId, Payload, Term};
use crate::sql::Output;
use engine_testing::faulty::{Fault, FaultyDisk, Random};

/// Node 1 of a new cluster of three.
fn start() -> (FaultyDisk, Node) {
    let disk = FaultyDisk::default();
    node::format(&disk).unwrap();
    let node = open(&disk, 1).unwrap();
    (disk, node)
}

/// Gives a node an input, and returns the messages that leave when the turn ends.
fn turn(node: &mut Node, input: Input) -> Vec<raft::Message> {
    node.step(input).unwrap();
    let (mut ready, mut sent) = (Ready::default(), Vec::new());
    let mut more = true;
    while more {
        more = node.ready(&mut ready).unwrap();
        sent.append(&mut ready.messages);
    }
    let message = |message| match message {
        Message::Raft(envelope) => envelope.message,
        Message::Propose { .. }
        | Message::Locks(_)
        | Message::Snapshot(_)
        | Message::Version { .. }
        | Message::Readers { .. } => {
            panic!("nothing was proposed")
        }
    };
    sent.into_iter().map(message).collect()
}

fn message(from: NodeId, term: Term, message: raft::Message) -> Input {
    Input::Peer(Message::Raft(Envelope { from, to: 1, term, message }))
}

/// Cuts the power, which loses everything that is not synced, and starts the node again.
fn lose_power(disk: &FaultyDisk, node: Node) -> Node {
    drop(node);
    disk.crash(|| false);
    open(disk, 2).unwrap()
}

#[test]
fn a_vote_survives() {
    let (disk, mut node) = start();
    let sent = turn(&mut node, message(2, 1, raft::Message::Vote { last_index: 0, last_term: 0 }));
    assert_eq!(sent, [raft::Message::VoteGranted]);
    let node = lose_power(&disk, node);
    assert_eq!((node.raft().term(), node.raft().vote()), (1, Some(2)));
}

#[test]
fn a_candidacy_survives() {
    let (disk, mut node) = start();
    while turn(&mut node, Input::Tick).is_empty() {}
    let sent = turn(&mut node, message(2, 1, raft::Message::PreVoteGranted));
    assert!(matches!(sent[..], [raft::Message::Vote { .. }, raft::Message::Vote { .. }]), "{sent:?}");
    let node = lose_power(&disk, node);
    assert_eq!((node.raft().term(), node.raft().vote()), (1, Some(1)));
}

/// A new leader replaces entries at indexes that were durable before.
#[test]
fn replaced_entries_survive() {
    let (disk, mut node) = start();
    let append = |term, count| {
        let entries = (1..=count).map(|index| Entry { index, term, payload: Payload::Empty }).collect();
        raft::Message::Append(Append { prev_index: 0, prev_term: 0, entries, commit: 0, round: 0, matched: 0 })
    };
    for (leader, term, count) in [(2, 1, 3), (3, 2, 0), (3, 2, 2)] {
        let sent = turn(&mut node, message(leader, term, append(term, count)));
        assert_eq!(sent, [raft::Message::AppendAccepted { matched: count, round: 0, recovering: None }]);
    }
    let node = lose_power(&disk, node);
    assert_eq!((node.raft().last_index(), node.raft().last_term()), (2, 2));
}

fn machine(disk: &FaultyDisk) -> Result<Machine, crate::mvcc::Error> {
    Ok(Machine::new(Store::new(open_store(&AnyDisk::local(disk.clone()), Freshness::Kept)?)?, 1))
}

/// A commit of client `index` that writes a key of its own.
fn commit(index: Index, snapshot: Index) -> Entry {
    let writes = vec![(vec![index as u8], Some(vec![1; 600]))];
    let commit = Commit { snapshot, writes, read_keys: vec![], read_ranges: vec![] };
    let command = Command::Commit { client: index, transaction: 1, output: Output::Commit, commit };
    Entry { index, term: 1, payload: Payload::Command(command.encode().unwrap()) }
}

/// The power fails at any operation. Afterwards the machine continues from its applied index, and reaches the same
/// state as one that never stopped.
#[test]
fn entries_are_applied_once_and_whole() {
    // Each transaction began before the previous one committed.
    let entries: Vec<Entry> = (1..=4).map(|index| commit(index, index.saturating_sub(2))).collect();
    let run = |disk: &FaultyDisk| -> Result<u64, crate::mvcc::Error> {
        let mut machine = machine(disk)?;
        for entry in &entries[machine.applied() as usize..] {
            machine.apply(entry)?;
        }
        machine.store().digest()
    };
    let disk = FaultyDisk::default();
    let expected = run(&disk).unwrap();
    let operations = disk.operations();
    for at in 0..=operations {
        for seed in 0..4 {
            let disk = FaultyDisk::default();
            disk.fault_at(at, Fault::PowerLoss);
            assert!(run(&disk).is_err() || at == operations);
            disk.lose_power(&mut Random(seed << 32 | at as u64));
            assert_eq!(run(&disk).unwrap(), expected, "after a power failure at operation {at}");
        }
    }
}
