//! Compacted logs, and nodes that need the store of a peer.

use super::cluster::Cluster;
use super::repair::{damage, execute, filled, open, used};
use crate::disk::{Disk, File};
use crate::node::protocol::Message;
use crate::node::{Input, Ready, Repair};
use crate::raft::{self, Append, Entry, Envelope, NodeId, Payload};

pub(super) fn pass(cluster: &mut Cluster, ticks: usize) {
    for _ in 0..ticks {
        cluster.ids().into_iter().for_each(|id| cluster.tick(id));
    }
}

/// Lets all running nodes drop their logs, after a write that takes several chunks.
pub(super) fn compact(cluster: &mut Cluster) {
    execute(cluster, 1, &["CREATE TABLE big AS SELECT repeat('x', 9999) FROM generate_series(1, 70)", "DELETE FROM t"]);
    for id in cluster.ids() {
        cluster.node_mut(id).into_iter().for_each(|node| node.limit_log(0));
    }
    pass(cluster, 30);
    assert!(cluster.disk(1).open("raft/log").unwrap().len().unwrap() < 200);
}

pub(super) fn digest(cluster: &Cluster, id: NodeId) -> u64 {
    cluster.node(id).unwrap().machine().store().digest().unwrap()
}

#[test]
fn a_node_that_was_away_gets_a_snapshot_whenever_it_crashes() {
    let mut was_installing = false;
    for ticks in 0..12 {
        let mut cluster = filled(3);
        cluster.kill(3);
        compact(&mut cluster);
        cluster.start(3);
        pass(&mut cluster, ticks);
        was_installing |= cluster.node(3).unwrap().raft().lacks_state();
        cluster.kill(3);
        cluster.start(3);
        for row in 0..25 {
            execute(&mut cluster, 1, &[&format!("INSERT INTO t VALUES ({row}, 0)")]);
            pass(&mut cluster, 1);
        }
        assert_eq!(digest(&cluster, 3), digest(&cluster, 1), "after {ticks} ticks");
        assert!(!cluster.disk(3).exists("raft/snapshot").unwrap());
    }
    assert!(was_installing);
}

#[test]
fn a_node_with_a_damaged_store_keeps_its_vote() {
    let mut cluster = filled(3);
    compact(&mut cluster);
    execute(&mut cluster, 1, &["INSERT INTO t VALUES (1, 1)"]);
    cluster.kill(1);
    cluster.kill(3);
    damage(cluster.disk(3), "store/data");
    cluster.start(3);
    let node = cluster.node(3).unwrap();
    assert!(!node.serves_clients() && !node.is_recovering());
    pass(&mut cluster, 80);
    execute(&mut cluster, 3, &["DELETE FROM t"]);
    assert_eq!(digest(&cluster, 3), digest(&cluster, 2));
}

#[test]
fn the_only_copy_is_not_set_aside() {
    let mut cluster = filled(1);
    compact(&mut cluster);
    execute(&mut cluster, 1, &["INSERT INTO t VALUES (1, 1)"]);
    cluster.kill(1);
    damage(cluster.disk(1), "store/data");
    cluster.try_start(1).unwrap_err();
    // The same flip repairs the bit.
    damage(cluster.disk(1), "store/data");
    cluster.start(1);
    cluster.elect();
    execute(&mut cluster, 1, &["TABLE big"]);
}

#[test]
fn a_message_with_a_wrong_bit_does_not_decode() {
    let message = Message::Version { from: 1, to: 2, version: 3 };
    let bytes = message.encode().unwrap();
    assert_eq!(Message::decode(&bytes), Ok(message));
    for bit in 0..bytes.len() * 8 {
        let mut wrong = bytes.clone();
        wrong[bit / 8] ^= 1 << (bit % 8);
        Message::decode(&wrong).unwrap_err();
    }
}

/// One node fetches a snapshot, and the other compacts its own log. Both lose power as soon as the log has its base.
#[test]
fn nothing_is_lost_with_the_power() {
    let learn = |node: &mut super::repair::OnFaulty, last| {
        let entries = (7..=last).map(|index| Entry { index, term: 2, payload: Payload::Empty }).collect();
        let message =
            raft::Message::Append(Append { prev_index: 6, prev_term: 2, entries, commit: last, round: 0, matched: 0 });
        node.step(Input::Peer(Message::Raft(Envelope { from: 2, to: 1, term: 2, message }))).unwrap();
    };
    let turn = |node: &mut super::repair::OnFaulty, input| {
        let mut ready = Ready::default();
        node.step(input).and_then(|()| node.ready(&mut ready)).unwrap();
        ready
            .messages
            .into_iter()
            .find(|message| matches!(message, Message::Snapshot(_)))
            .map_or(Input::Tick, Input::Peer)
    };
    let disks = [used(), used()];
    let [mut source, mut node] = disks.each_ref().map(|disk| open(disk, 1).unwrap());
    learn(&mut source, 7);
    source.limit_log(0);
    while source.raft().base_index() == 0 {
        turn(&mut source, Input::Tick);
    }
    let message = raft::Message::Compacted { index: 7, index_term: 2 };
    let mut input = Input::Peer(Message::Raft(Envelope { from: 2, to: 1, term: 2, message }));
    while node.raft().base_index() == 0 {
        input = turn(&mut source, turn(&mut node, input));
    }
    drop((source, node));
    for disk in disks {
        disk.crash(|| false);
        let mut node = open(&disk, 2).unwrap();
        (0..3).for_each(|_| _ = turn(&mut node, Input::Tick));
        assert_eq!((node.repaired(), node.machine().applied()), (&Repair::Nothing, 7));
    }
}

#[test]
fn only_the_latest_request_of_a_turn_gets_a_chunk() {
    let turn = |cluster: &mut Cluster, id, inputs: Vec<Input>| {
        let (node, mut ready) = (cluster.node_mut(id).unwrap(), Ready::default());
        inputs.into_iter().try_for_each(|input| node.step(input)).and_then(|()| node.ready(&mut ready)).unwrap();
        let of_snapshot = |message| if let Message::Snapshot(message) = message { Some(message) } else { None };
        ready.messages.into_iter().filter_map(of_snapshot).collect::<Vec<_>>()
    };
    let mut cluster = filled(3);
    cluster.kill(3);
    compact(&mut cluster);
    cluster.start(3);
    while cluster.node(3).unwrap().raft().wanted_snapshot().is_none() {
        cluster.tick(1);
    }
    let request = turn(&mut cluster, 3, vec![Input::Tick]).pop().unwrap();
    let attempt = |transfer| {
        let mut request = request.clone();
        request.transfer = transfer;
        Input::Peer(Message::Snapshot(request))
    };
    let answers = turn(&mut cluster, request.to, (1..=3).map(attempt).collect());
    assert_eq!(answers.iter().map(|answer| answer.transfer).collect::<Vec<_>>(), [3]);
}
