//! Changes of the members, of the leader and of the version.

use super::cluster::Cluster;
use super::repair::{execute, filled};
use super::snapshots::{compact, digest, pass};
use crate::node::{Error, NEXT_VERSION, VERSION};
use crate::raft::{Options, Plan, Refused};

pub(super) fn change(cluster: &mut Cluster, plan: Plan) {
    let leader = cluster.elect();
    cluster.node_mut(leader).unwrap().change_members(plan).unwrap();
    pass(cluster, 60);
}

#[test]
fn new_nodes_take_the_place_of_the_only_one() {
    let mut cluster = filled(1);
    compact(&mut cluster);
    for id in [7, 8, 9] {
        cluster.join(id);
    }
    change(&mut cluster, Plan::of([7, 8, 9]));
    assert!(!cluster.node(1).unwrap().serves_clients());
    cluster.kill(1);
    execute(&mut cluster, 8, &["DELETE FROM big"]);
    assert_eq!(digest(&cluster, 7), digest(&cluster, 9));
}

#[test]
fn a_learner_that_never_comes_blocks_nothing() {
    let mut cluster = filled(1);
    cluster.join(2);
    cluster.kill(2);
    change(&mut cluster, Plan::of([1, 2]));
    execute(&mut cluster, 1, &["DELETE FROM t"]);
    assert!(!cluster.node(1).unwrap().raft().are_members_final());
    change(&mut cluster, Plan::of([1]));
    assert!(cluster.node(1).unwrap().raft().are_members_final());
    assert_eq!(cluster.node_mut(1).unwrap().change_members(Plan::default()), Err(Refused::InvalidPlan));
}

#[test]
fn an_observer_serves_clients_and_never_leads() {
    let mut cluster = filled(3);
    change(&mut cluster, Plan { observers: [2, 3].into(), ..Plan::of([1]) });
    execute(&mut cluster, 3, &["TABLE t"]);
    assert_eq!(cluster.node_mut(1).unwrap().transfer_leadership(Some(2)), Err(Refused::InvalidSuccessor));
    cluster.kill(1);
    pass(&mut cluster, 100);
    assert_eq!([2, 3].map(|id| cluster.node(id).unwrap().raft().leader()), [None; 2]);
}

#[test]
fn the_lead_moves_without_a_timeout_and_by_priority() {
    let mut cluster = filled(3);
    cluster.node_mut(1).unwrap().transfer_leadership(Some(2)).unwrap();
    cluster.tick(1);
    assert_eq!(cluster.node(3).unwrap().raft().leader(), Some(2));
    change(&mut cluster, Plan { priorities: [(3, 1)].into(), ..Plan::of(1..=3) });
    pass(&mut cluster, 150);
    assert_eq!(cluster.elect(), 3);
}

#[test]
fn the_version_rises_with_the_last_node() {
    let mut cluster = filled(3);
    let restart = |cluster: &mut Cluster, id, is_new| {
        cluster.kill(id);
        cluster.version = if is_new { NEXT_VERSION } else { VERSION };
        cluster.start(id);
        pass(cluster, 100);
        execute(cluster, 1, &["UPDATE t SET x = x + 1"]);
        cluster.node(1).unwrap().machine().version()
    };
    for (id, is_new) in [(1, true), (2, true), (2, false), (3, true)] {
        assert_eq!(restart(&mut cluster, id, is_new), VERSION);
    }
    assert_eq!(restart(&mut cluster, 2, true), NEXT_VERSION);
    cluster.stopped = Some(Vec::new());
    restart(&mut cluster, 2, false);
    assert_eq!(cluster.stopped.unwrap(), [(2, Error::TooOld { cluster: NEXT_VERSION, supported: VERSION })]);
}

#[test]
fn a_shutdown_hands_over_and_does_not_wait_for_ever() {
    let mut cluster = filled(3);
    for _ in 0..2 {
        assert_eq!(cluster.node_mut(1).unwrap().shut_down(), Ok(false));
        cluster.tick(1);
    }
    assert_eq!(cluster.node_mut(1).unwrap().shut_down(), Ok(true));
    cluster.kill(1);
    let successor = cluster.node(2).unwrap().raft().leader().unwrap();
    cluster.isolate(successor);
    assert_eq!(cluster.node_mut(successor).unwrap().shut_down(), Ok(false));
    pass(&mut cluster, Options::default().election_ticks as usize);
    assert_eq!(cluster.node_mut(successor).unwrap().shut_down(), Ok(true));
}

#[test]
fn a_new_node_applies_every_entry_of_a_long_log() {
    let mut cluster = filled(1);
    execute(&mut cluster, 1, &["UPDATE t SET x = x + 1"; 40]);
    cluster.join(2);
    change(&mut cluster, Plan::of([1, 2]));
    assert_eq!(digest(&cluster, 1), digest(&cluster, 2));
}
