//! Nodes whose log or data differ from those of their peers.

use super::cluster::Cluster;
use super::repair::{DATA, LOG, copy, execute, filled};
use super::snapshots::{digest, pass};
use crate::node::ReplicaState::{self, Disputed, Outvoted, Sound};
use crate::node::protocol::Message;
use crate::node::{BackupError, Error, Input, Retention};
use crate::raft::{self, Append, Envelope, NodeId};
use crate::storage::{Batch, Storage};

fn restart(cluster: &mut Cluster, id: NodeId) {
    cluster.node_mut(id).unwrap().machine.flush().unwrap();
    cluster.kill(id);
    cluster.start(id);
}

fn insert(cluster: &mut Cluster, id: NodeId, rows: std::ops::Range<u32>) {
    rows.for_each(|row| execute(cluster, id, &[&format!("INSERT INTO t VALUES ({row}, 0)")]));
}

/// Node 1 is cut off with three commits that the others have forgotten. They have made `later` commits instead.
fn forked(has_equal_terms: bool, later: u32) -> Cluster {
    let mut cluster = filled(3);
    let images = [2, 3].map(|id| (id, copy(cluster.disk(id), &[LOG, DATA])));
    if has_equal_terms {
        (1..=3).for_each(|id| restart(&mut cluster, id));
        (0..30).for_each(|_| cluster.tick(1));
    }
    insert(&mut cluster, 1, 20..23);
    cluster.isolate(1);
    for (id, image) in images {
        cluster.kill(id);
        *cluster.disk(id) = image;
        cluster.start(id);
    }
    (0..30).for_each(|_| cluster.tick(2));
    insert(&mut cluster, 2, 30..30 + later);
    let [first, second] = [1, 2].map(|id| cluster.node(id).unwrap().raft().term());
    assert_eq!(first == second, has_equal_terms);
    pass(&mut cluster, 40);
    cluster
}

/// Node 1 must end before it serves a read, and then recover.
fn demand_end_and_recovery(cluster: &mut Cluster, case: &str) {
    cluster.stopped = Some(Vec::new());
    pass(cluster, 5);
    cluster.node_mut(1).into_iter().for_each(|node| node.gateway.reads.add((0, 0)));
    pass(cluster, 1);
    let stopped = cluster.stopped.take().unwrap();
    assert!(matches!(stopped[..], [(1, Error::Forgot(_))]), "{case}: {stopped:?}");
    cluster.start(1);
    pass(cluster, 30);
    assert_eq!(digest(cluster, 1), digest(cluster, 2), "{case}");
}

#[test]
fn a_node_that_its_leader_contradicts_ends_and_recovers() {
    for (has_equal_terms, compacts) in [(false, false), (false, true), (true, false)] {
        for (later, restarts) in [(0, false), (0, true), (2, true), (6, false), (6, true)] {
            let mut cluster = forked(has_equal_terms, later);
            if compacts {
                cluster.node_mut(1).unwrap().reconfigure(|tuning| tuning.log_margin = Some(0));
                pass(&mut cluster, 10);
                let raft = cluster.node(1).unwrap().raft();
                assert_eq!(raft.base_index(), raft.last_index());
            }
            if restarts {
                restart(&mut cluster, 1);
            }
            cluster.heal();
            demand_end_and_recovery(&mut cluster, &format!("{:?}", (has_equal_terms, compacts, later, restarts)));
        }
    }
}

/// A third leader sends none of the entries that differ.
#[test]
fn fingerprints_tell_two_leaders_of_an_earlier_term_apart() {
    let mut cluster = forked(true, 3);
    cluster.node_mut(2).unwrap().transfer_leadership(Some(3)).unwrap();
    pass(&mut cluster, 5);
    cluster.heal();
    cluster.connect(&[1, 2, 3]);
    demand_end_and_recovery(&mut cluster, "a third leader");
}

#[test]
fn a_follower_stores_a_term_before_it_applies_what_that_term_has_committed() {
    let mut cluster = filled(3);
    let node = cluster.node_mut(3).unwrap();
    let last = node.raft().last_index();
    let append = |from, term, commit| {
        let entries = vec![raft::Entry { index: last + 1, term: 1, payload: raft::Payload::Empty }];
        let append = Append { prev_index: last, prev_term: 1, entries, commit, round: 0, matched: 0 };
        Input::Peer(Message::Raft(Envelope { from, to: 3, term, message: raft::Message::Append(append) }))
    };
    node.step(append(1, 1, last)).unwrap();
    node.ready(&mut Default::default()).unwrap();
    node.step(append(2, 5, last + 1)).unwrap();
    assert_eq!(node.machine().applied(), last);
    node.ready(&mut Default::default()).unwrap();
    assert_eq!(node.machine().applied(), last + 1);
}

/// Removes the last row from the store of one node.
fn lose_row(cluster: &mut Cluster, id: NodeId) {
    cluster.node_mut(id).unwrap().machine.replace(|store| {
        let rows = crate::encoding::keycode::prefix_range(&[1, crate::mvcc::ROWS]);
        let key = store.storage().scan_keys(rows).next_back().unwrap().unwrap();
        store.storage_mut().apply(Batch { operations: vec![(key, None)] }).unwrap();
    });
}

/// Lets the nodes compare all their data, and returns their states.
fn compare(cluster: &mut Cluster, ids: &[NodeId]) -> Vec<ReplicaState> {
    cluster.connect(ids);
    pass(cluster, 400);
    let state = |id: &NodeId| {
        let node = cluster.node(*id).unwrap();
        assert_eq!(node.serves_clients(), node.replica_state() == Sound);
        node.replica_state()
    };
    ids.iter().map(state).collect()
}

#[test]
fn an_outvoted_node_stops_serving_until_a_restart_replaces_its_data() {
    for (odd, states) in [(1, [Outvoted, Sound, Sound]), (3, [Sound, Sound, Outvoted])] {
        let mut cluster = filled(3);
        lose_row(&mut cluster, odd);
        assert_eq!(compare(&mut cluster, &[1, 2, 3]), states);
        assert_ne!(cluster.elect(), odd);
        assert!(cluster.node(2).unwrap().peer_states().any(|peer| peer == (odd, Outvoted)));
        let node = cluster.node_mut(odd).unwrap();
        let mut backup = node.begin_backup(0, true);
        assert_eq!(node.continue_backup(&mut backup), Err(BackupError::Differs));
        restart(&mut cluster, odd);
        assert_eq!(compare(&mut cluster, &[1, 2, 3]), [Sound; 3]);
        assert_eq!(digest(&cluster, odd), digest(&cluster, 2));
    }
}

#[test]
fn an_outvoted_node_gives_no_snapshot() {
    let mut cluster = filled(3);
    lose_row(&mut cluster, 2);
    assert_eq!(compare(&mut cluster, &[1, 2, 3]), [Sound, Outvoted, Sound]);
    cluster.kill(3);
    insert(&mut cluster, 1, 20..25);
    cluster.node_mut(1).unwrap().reconfigure(|tuning| tuning.log_margin = Some(0));
    pass(&mut cluster, 30);
    cluster.start(3);
    pass(&mut cluster, 100);
    assert!(cluster.node(3).unwrap().raft().base_index() > 0);
    assert_eq!(digest(&cluster, 3), digest(&cluster, 1));
}

/// At first node 3 sends no signals, like an earlier release.
#[test]
fn without_a_majority_the_follower_waits_with_its_data() {
    let mut cluster = filled(3);
    lose_row(&mut cluster, 1);
    assert_eq!(compare(&mut cluster, &[1, 2]), [Sound, Disputed]);
    restart(&mut cluster, 2);
    assert_eq!(cluster.node(2).unwrap().replica_state(), Disputed);
    assert_eq!(compare(&mut cluster, &[1, 2, 3]), [Outvoted, Sound, Sound]);
}

#[test]
fn a_disputed_node_serves_when_its_only_peer_is_removed() {
    let mut cluster = filled(2);
    lose_row(&mut cluster, 1);
    assert_eq!(compare(&mut cluster, &[1, 2]), [Sound, Disputed]);
    cluster.node_mut(1).unwrap().change_members(raft::Plan::of([2])).unwrap();
    assert_eq!(compare(&mut cluster, &[2]), [Sound]);
}

#[test]
fn commits_and_garbage_collection_raise_no_alarm() {
    let mut cluster = filled(3);
    (cluster.retention, cluster.limits) = (Some(8), Some(Retention::default()));
    (1..=3).for_each(|id| restart(&mut cluster, id));
    cluster.connect(&[1, 2, 3]);
    cluster.elect();
    // This keeps all garbage on one node.
    let _export = cluster.node(3).unwrap().machine().store().export().unwrap();
    for sql in ["CREATE TABLE u AS TABLE t", "UPDATE t SET x = x + 1", "DROP TABLE u"].repeat(30) {
        execute(&mut cluster, 1, &[sql]);
        pass(&mut cluster, 5);
    }
    assert_eq!(compare(&mut cluster, &[1, 2, 3]), [Sound; 3]);
    let node = cluster.node(3).unwrap();
    assert!(node.machine().store().uncollected().unwrap() > 0);
    assert_eq!(node.compared_index(), Some(node.machine().applied()));
}
