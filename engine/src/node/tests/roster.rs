//! The ids of new nodes, removals, and requests without a leader.

use super::cluster::Cluster;
use super::repair::filled;
use super::snapshots::{compact, pass};
use crate::node::protocol::{Body, ReplyBody, Request};
use crate::node::{Input, Roster, RosterChange};
use crate::raft::NodeId;
use crate::sql::SqlState;

const CLUSTER: u64 = 77;

fn change(cluster: &mut Cluster, node: NodeId, change: RosterChange) {
    cluster.node_mut(node).unwrap().change_roster(CLUSTER, change).unwrap();
    pass(cluster, 5);
}

fn roster(cluster: &Cluster, node: NodeId) -> Roster {
    cluster.node(node).unwrap().roster(CLUSTER).unwrap()
}

/// Lets each node do what its host does at a tick. Returns the voters in the end, as node 1 knows them.
fn follow(cluster: &mut Cluster, reachable: &[NodeId]) -> Vec<NodeId> {
    for _ in 0..60 {
        for id in cluster.ids() {
            let roster = roster(cluster, id);
            cluster.node_mut(id).unwrap().follow_roster(&roster, reachable.iter().copied());
            cluster.tick(id);
        }
    }
    cluster.node(1).unwrap().raft().members().voters.iter().copied().collect()
}

#[test]
fn a_token_gets_one_id_and_no_id_is_given_twice() {
    let mut cluster = filled(1);
    for token in [10, 20, 10] {
        change(&mut cluster, 1, RosterChange::Enroll { token });
    }
    change(&mut cluster, 1, RosterChange::Retire { id: 3, after: 0 });
    change(&mut cluster, 1, RosterChange::Enroll { token: 30 });
    assert_eq!([10, 20, 30].map(|token| roster(&cluster, 1).id_of(token)), [Some(2), Some(3), Some(4)]);
    // As after a restore.
    assert_eq!(cluster.node(1).unwrap().roster(CLUSTER + 1).unwrap(), Roster::default());
}

#[test]
fn the_members_follow_the_roster() {
    let mut cluster = filled(1);
    for token in [10, 20] {
        change(&mut cluster, 1, RosterChange::Enroll { token });
    }
    cluster.join(2);
    // Node 3 never comes, and node 9 has not asked for its id.
    assert_eq!(follow(&mut cluster, &[2, 9]), [1, 2]);
    change(&mut cluster, 2, RosterChange::Retire { id: 1, after: 0 });
    assert!(!cluster.node(2).unwrap().has_left(&roster(&cluster, 2), 1));
    assert_eq!(follow(&mut cluster, &[1, 2]), [2]);
    assert!(cluster.node(2).unwrap().has_left(&roster(&cluster, 2), 1));
    // Node 1 has decided this at the same time.
    change(&mut cluster, 2, RosterChange::Retire { id: 2, after: 0 });
    assert!(!roster(&cluster, 2).is_retired(2));
}

/// Lets node 2 join a single node by a snapshot. Stops between two messages, as soon as `is_reached` holds.
fn join_until(is_reached: impl Fn(&Cluster) -> bool) -> Cluster {
    let mut cluster = filled(1);
    change(&mut cluster, 1, RosterChange::Enroll { token: 10 });
    compact(&mut cluster);
    cluster.join(2);
    for id in [2, 1].repeat(200) {
        let roster = roster(&cluster, id);
        cluster.node_mut(id).unwrap().follow_roster(&roster, [1, 2].into_iter());
        cluster.input(id, Input::Tick);
        for _ in 0..10 {
            if is_reached(&cluster) {
                return cluster;
            }
            cluster.deliver();
        }
    }
    panic!("the join does not get so far");
}

#[test]
fn a_new_node_takes_no_vote_before_it_has_its_data() {
    let cluster = join_until(|cluster| !cluster.node(2).unwrap().is_recovering());
    assert!(!cluster.node(2).unwrap().raft().lacks_state());
}

#[test]
fn a_sole_voter_withdraws_a_promotion_that_gets_no_answer() {
    let mut cluster = join_until(|cluster| cluster.node(1).unwrap().raft().members().has_voter(2));
    cluster.isolate(2);
    assert_eq!(follow(&mut cluster, &[]), [1]);
    assert!(cluster.node(1).unwrap().raft().are_members_final());
    cluster.heal();
    assert_eq!(follow(&mut cluster, &[2]), [1, 2]);
}

#[test]
fn without_a_leader_a_request_learns_whether_it_may_have_committed() {
    let mut cluster = filled(3);
    cluster.node_mut(2).unwrap().reconfigure(|tuning| tuning.leaderless_ticks = Some(50));
    let mut ask = |client, statements: &[&str]| {
        cluster.heal();
        cluster.request(2, Request { client, connection: 0, request: 1, body: Body::Connect });
        let ReplyBody::Connected(connection) = cluster.replies.last().unwrap().body else { panic!("not connected") };
        for (position, sql) in statements.iter().enumerate() {
            if position + 1 == statements.len() {
                cluster.isolate(2);
            }
            let body =
                Body::Execute { sql: (*sql).into(), params: vec![], transaction: 1, begun: position > 0, retry: false };
            cluster.request(2, Request { client, connection, request: position as u64 + 2, body });
        }
    };
    ask(101, &["BEGIN", "DELETE FROM t", "COMMIT"]);
    ask(102, &["DELETE FROM t"]);
    cluster.replies.clear();
    pass(&mut cluster, 50);
    assert!(cluster.replies.is_empty());
    pass(&mut cluster, 40);
    let states: Vec<_> = cluster
        .replies
        .iter()
        .map(|reply| match &reply.body {
            ReplyBody::Failed(error) => (reply.client, error.state),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(states, [(101, SqlState::STATEMENT_COMPLETION_UNKNOWN), (102, SqlState::CANNOT_CONNECT_NOW)]);
    assert_eq!(cluster.node(2).unwrap().backlog().queued, 0);
}
