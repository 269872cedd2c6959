//! Compacted logs, and nodes that need the store of a peer.

use super::cluster::Cluster;
use super::repair::{damage, execute, filled, open, used};
use crate::disk::{Disk, File};
use crate::node::protocol::{Message, SnapshotMessage};
use crate::node::{Input, Ready, Repair};
use crate::raft::{self, Append, Entry, Envelope, NodeId, Payload};
use crate::storage::Compression::{Lz4, None as Plain};

pub(super) fn pass(cluster: &mut Cluster, ticks: usize) {
    for _ in 0..ticks {
        cluster.ids().into_iter().for_each(|id| cluster.tick(id));
    }
}

/// Lets all running nodes drop their logs, after a write that takes several chunks.
pub(super) fn compact(cluster: &mut Cluster) {
    execute(cluster, 1, &["CREATE TABLE big AS SELECT repeat('x', 9999) FROM generate_series(1, 70)", "DELETE FROM t"]);
    for id in cluster.ids() {
        cluster.node_mut(id).into_iter().for_each(|node| node.reconfigure(|tuning| tuning.log_margin = Some(0)));
    }
    pass(cluster, 30);
    assert!(cluster.disk(1).open("raft/log").unwrap().len().unwrap() < 200);
}

pub(super) fn digest(cluster: &Cluster, id: NodeId) -> u64 {
    cluster.node(id).unwrap().machine().store().digest().unwrap()
}

#[test]
fn a_node_that_was_away_gets_a_snapshot_whenever_it_crashes() {
    for (before, after) in [(Plain, Plain), (Lz4, Plain), (Plain, Lz4)] {
        let mut was_installing = false;
        for ticks in 0..12 {
            let mut cluster = filled(3);
            cluster.kill(3);
            compact(&mut cluster);
            cluster.compression = before;
            cluster.start(3);
            pass(&mut cluster, ticks);
            was_installing |= cluster.node(3).unwrap().raft().lacks_state();
            cluster.kill(3);
            cluster.compression = after;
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
    let learn = |node: &mut crate::node::Node, last| {
        let entries = (7..=last).map(|index| Entry { index, term: 2, payload: Payload::Empty }).collect();
        let message =
            raft::Message::Append(Append { prev_index: 6, prev_term: 2, entries, commit: last, round: 0, matched: 0 });
        node.step(Input::Peer(Message::Raft(Envelope { from: 2, to: 1, term: 2, message }))).unwrap();
    };
    let turn = |node: &mut crate::node::Node, input| {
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
    source.reconfigure(|tuning| tuning.log_margin = Some(0));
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

/// One turn of a node. Returns its messages about snapshots.
fn turn(cluster: &mut Cluster, id: NodeId, inputs: Vec<Input>) -> Vec<SnapshotMessage> {
    let (node, mut ready) = (cluster.node_mut(id).unwrap(), Ready::default());
    inputs.into_iter().try_for_each(|input| node.step(input)).and_then(|()| node.ready(&mut ready)).unwrap();
    let of_snapshot = |message| if let Message::Snapshot(message) = message { Some(*message) } else { None };
    ready.messages.into_iter().filter_map(of_snapshot).collect()
}

fn inputs(messages: impl IntoIterator<Item = SnapshotMessage>) -> Vec<Input> {
    messages.into_iter().map(|message| Input::Peer(Message::Snapshot(Box::new(message)))).collect()
}

/// Node 3 has just learnt that it needs a snapshot.
fn behind() -> Cluster {
    let mut cluster = filled(3);
    cluster.kill(3);
    compact(&mut cluster);
    cluster.start(3);
    while cluster.node(3).unwrap().raft().wanted_snapshot().is_none() {
        cluster.tick(1);
    }
    cluster
}

#[test]
fn only_the_latest_request_of_a_turn_gets_a_chunk() {
    let mut cluster = behind();
    let request = turn(&mut cluster, 3, vec![Input::Tick]).pop().unwrap();
    let attempt = |transfer| {
        let mut request = request.clone();
        request.transfer = transfer;
        Input::Peer(Message::Snapshot(Box::new(request)))
    };
    let answers = turn(&mut cluster, request.to, (1..=3).map(attempt).collect());
    assert_eq!(answers.iter().map(|answer| answer.transfer).collect::<Vec<_>>(), [3]);
}

#[test]
fn chunks_are_compressed_if_the_sender_hears_the_wish_and_a_turn_installs_as_much() {
    // Returns the size of the file, and the turns of its installation.
    let fetch = |compression, is_sender_old: bool| {
        let mut cluster = behind();
        cluster.node_mut(3).unwrap().reconfigure(|tuning| tuning.compression = compression);
        while !cluster.node(3).unwrap().raft().lacks_state() {
            let mut requests = turn(&mut cluster, 3, vec![Input::Tick]);
            while let Some(source) = requests.first().map(|request| request.to) {
                requests.retain(|request| !(is_sender_old && request.to_string().contains("compressed")));
                let answers = turn(&mut cluster, source, inputs(requests));
                requests = turn(&mut cluster, 3, inputs(answers));
            }
        }
        let (size, mut turns) = (cluster.disk(3).open("raft/snapshot").unwrap().len().unwrap(), 0);
        while cluster.node(3).unwrap().raft().lacks_state() {
            turn(&mut cluster, 3, Vec::new());
            turns += 1;
        }
        pass(&mut cluster, 5);
        assert_eq!(digest(&cluster, 3), digest(&cluster, 1));
        (size, turns)
    };
    let (plain, packed) = (fetch(Plain, false), fetch(Lz4, false));
    assert!(packed.0 < plain.0 / 10 && packed.1 == plain.1 && plain.1 > 2, "{packed:?} and {plain:?}");
    assert_eq!(fetch(Lz4, true), plain);
}

/// The receiver may have been replaced by an older program in between.
#[test]
fn the_wish_for_compression_ends_with_its_transfer() {
    let mut cluster = behind();
    cluster.node_mut(3).unwrap().reconfigure(|tuning| tuning.compression = Lz4);
    let requests = turn(&mut cluster, 3, vec![Input::Tick]);
    let mut later = requests.last().unwrap().clone();
    later.transfer += 1;
    let source = later.to;
    let [packed, plain] = [requests, vec![later]].map(|requests| {
        let chunk = turn(&mut cluster, source, inputs(requests)).remove(0);
        Message::Snapshot(Box::new(chunk)).encode().unwrap().len()
    });
    assert!(packed < plain / 10, "{packed} and {plain} bytes");
}

/// The entries are in memory too, where they are not compressed.
#[test]
fn a_compressed_log_is_compacted_as_early_as_a_plain_one() {
    let [plain, packed] = [Plain, Lz4].map(|compression| {
        let mut cluster = filled(1);
        cluster.node_mut(1).unwrap().reconfigure(|tuning| tuning.compression = compression);
        cluster.node_mut(1).unwrap().reconfigure(|tuning| tuning.log_margin = Some(20_000));
        execute(&mut cluster, 1, &["CREATE TABLE big (x text)"]);
        let write = |_| {
            execute(&mut cluster, 1, &["INSERT INTO big VALUES (repeat('x', 9999))"]);
            pass(&mut cluster, 3);
            cluster.node(1).unwrap().raft().base_index()
        };
        let bases: Vec<_> = (0..11).map(write).collect();
        (bases, cluster.disk(1).open("raft/log").unwrap().len().unwrap())
    });
    assert_eq!(packed.0, plain.0);
    assert!(plain.0.last() > Some(&0) && packed.1 < plain.1, "{packed:?} and {plain:?}");
}
