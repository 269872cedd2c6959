//! Sequences across nodes, and how each wait hears a cancellation and a timeout.

use super::cluster::Cluster;
use super::repair::{execute, filled};
use super::snapshots::{compact, pass};
use crate::node::Input;
use crate::node::protocol::{Body, ReplyBody, Request};
use crate::raft::NodeId;
use crate::sql::Output;

/// A client of one node.
pub(super) struct Client {
    node: NodeId,
    id: u64,
    connection: u64,
    request: u64,
    /// The number of its open transaction.
    open: Option<u64>,
}

impl Client {
    pub fn new(cluster: &mut Cluster, node: NodeId) -> Self {
        let id = 1_000 + cluster.replies.len() as u64;
        cluster.request(node, Request { client: id, connection: 0, request: 1, body: Body::Connect });
        let ReplyBody::Connected(connection) = cluster.replies.last().unwrap().body else { panic!("not connected") };
        Self { node, id, connection, request: 1, open: None }
    }

    /// Gives the node a statement, and delivers no messages.
    fn begin(&mut self, cluster: &mut Cluster, sql: &str) {
        self.request += 1;
        let (transaction, begun) = (self.open.unwrap_or(self.request), self.open.is_some());
        if sql.starts_with("BEGIN") {
            self.open = Some(transaction);
        }
        let body = Body::Execute { sql: sql.into(), params: vec![], transaction, begun, retry: false };
        let request = Request { client: self.id, connection: self.connection, request: self.request, body };
        cluster.input(self.node, Input::Client(request));
    }

    /// The first value of the answer, or its SQLSTATE.
    fn answer(&self, cluster: &Cluster) -> Option<String> {
        let reply = cluster.replies.iter().find(|reply| (reply.client, reply.request) == (self.id, self.request))?;
        Some(match &reply.body {
            ReplyBody::Executed { output: Output::Select { rows, .. }, .. } => rows[0][0].to_string(),
            ReplyBody::Executed { .. } => "ok".into(),
            ReplyBody::Failed(error) => error.state.code().into(),
            other => panic!("{other:?}"),
        })
    }

    pub fn run(&mut self, cluster: &mut Cluster, sql: &str) -> String {
        self.begin(cluster, sql);
        cluster.settle();
        for _ in 0..100 {
            if let Some(answer) = self.answer(cluster) {
                return answer;
            }
            pass(cluster, 1);
        }
        panic!("no answer to {sql}");
    }
}

/// A cluster led by node 1, with a sequence `q`, and a client of each node.
fn with_sequence() -> (Cluster, [Client; 3]) {
    let mut cluster = filled(3);
    execute(&mut cluster, 1, &["CREATE SEQUENCE q"]);
    let clients = [1, 2, 3].map(|node| Client::new(&mut cluster, node));
    (cluster, clients)
}

const NEXT: &str = "SELECT nextval('q')";

#[test]
fn setval_voids_the_blocks_of_all_nodes() {
    let (cluster, [one, two, three]) = &mut with_sequence();
    assert_eq!([two.run(cluster, NEXT), three.run(cluster, NEXT)], ["1", "33"]);
    one.run(cluster, "SELECT setval('q', 700)");
    assert_eq!([three.run(cluster, NEXT), two.run(cluster, NEXT)], ["701", "733"]);
    // A mere reservation voids nothing.
    assert_eq!(three.run(cluster, NEXT), "702");
}

#[test]
fn a_transaction_with_an_old_snapshot_follows_a_setval_that_its_node_has_missed() {
    let (cluster, [one, two, _]) = &mut with_sequence();
    two.run(cluster, "BEGIN ISOLATION LEVEL REPEATABLE READ");
    assert_eq!(two.run(cluster, NEXT), "1");
    cluster.isolate(2);
    one.run(cluster, "SELECT setval('q', 700)");
    cluster.heal();
    assert_eq!(two.run(cluster, NEXT), "701");
}

#[test]
fn a_node_follows_a_setval_that_a_snapshot_has_skipped() {
    let (cluster, [one, two, _]) = &mut with_sequence();
    assert_eq!(two.run(cluster, NEXT), "1");
    cluster.isolate(2);
    one.run(cluster, "SELECT setval('q', 700)");
    compact(cluster);
    cluster.heal();
    pass(cluster, 100);
    assert_eq!(Client::new(cluster, 2).run(cluster, NEXT), "701");
}

#[test]
fn a_setval_happens_once_although_its_node_learns_of_it_late() {
    let (cluster, [one, two, _]) = &mut with_sequence();
    two.begin(cluster, "SELECT setval('q', 700)");
    let last = |cluster: &Cluster| cluster.node(1).unwrap().raft().last_index();
    let before = last(cluster);
    while last(cluster) == before {
        cluster.deliver();
    }
    cluster.isolate(2);
    cluster.settle();
    assert_eq!(one.run(cluster, NEXT), "701");
    cluster.heal();
    pass(cluster, 20);
    assert_eq!(two.answer(cluster).unwrap(), "700");
    assert_eq!(one.run(cluster, NEXT), "702");
}

/// Lets a statement wait, by `block`, and expects that both a cancellation and the timeout end it without an effect.
fn assert_hears(sql: &str, block: impl Fn(&mut Cluster), unblock: impl Fn(&mut Cluster)) {
    for cancels in [true, false] {
        let (cluster, [one, two, _]) = &mut with_sequence();
        if !cancels {
            two.run(cluster, &format!("SET statement_timeout = {}", 3 * cluster.gateway.tick_ms));
        }
        block(cluster);
        two.begin(cluster, sql);
        cluster.settle();
        pass(cluster, 1);
        assert_eq!(two.answer(cluster), None, "{sql}");
        if cancels {
            cluster.node_mut(2).unwrap().cancel(two.id);
        }
        pass(cluster, if cancels { 1 } else { 4 });
        assert_eq!(two.answer(cluster).as_deref(), Some("57014"), "{sql}");
        unblock(cluster);
        pass(cluster, 30);
        assert_eq!(one.run(cluster, "SELECT count(*) FROM t"), "10");
        assert_eq!(cluster.node(2).unwrap().backlog().queued, 0);
    }
}

const INSERT: &str = "INSERT INTO t VALUES (100, nextval('q'))";

#[test]
fn the_wait_for_a_snapshot_ends() {
    for sql in [INSERT, "BEGIN"] {
        assert_hears(sql, |cluster| cluster.isolate(2), Cluster::heal);
    }
}

#[test]
fn the_wait_for_a_handover_ends() {
    let hold = |holds| move |cluster: &mut Cluster| cluster.node_mut(2).unwrap().hold_transactions(holds);
    assert_hears(INSERT, hold(true), hold(false));
}

#[test]
fn the_wait_for_a_sequence_ends() {
    let lose = |loses| move |cluster: &mut Cluster| cluster.lose_proposals = loses;
    for sql in [INSERT, "INSERT INTO t VALUES (100, setval('q', 5))", "SELECT txid_current()"] {
        assert_hears(sql, lose(true), lose(false));
    }
}

#[test]
fn a_cancellation_is_not_lost_when_the_wait_ends_before_the_next_tick() {
    let (cluster, [_, two, _]) = &mut with_sequence();
    cluster.node_mut(2).unwrap().hold_transactions(true);
    two.begin(cluster, "DELETE FROM t");
    let node = cluster.node_mut(2).unwrap();
    node.cancel(two.id);
    node.hold_transactions(false);
    // Any input but a tick lets the node end its turn.
    cluster.request(2, Request { client: 999, connection: 0, request: 1, body: Body::Connect });
    assert_eq!(two.answer(cluster).unwrap(), "57014");
}
