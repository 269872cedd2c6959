//! LISTEN and NOTIFY on several nodes.

use std::sync::Arc;

use super::cluster::Cluster;
use super::repair::filled;
use super::snapshots::{compact, pass};
use crate::node::protocol::{Body, Message, ReplyBody, Request};
use crate::node::{Command, Input};
use crate::raft::NodeId;
use crate::sql::{Inbox, SqlState};

struct Client {
    node: NodeId,
    id: u64,
    connection: u64,
    /// The number of the last request. A transaction has that of its first one.
    request: u64,
    open: Option<u64>,
    inbox: Arc<Inbox>,
}

impl Client {
    fn connect(cluster: &mut Cluster, node: NodeId) -> Self {
        let id = 1_000 + cluster.replies.len() as u64;
        cluster.request(node, Request { client: id, connection: 0, request: 1, body: Body::Connect });
        let ReplyBody::Connected(connection) = cluster.replies.last().unwrap().body else { panic!("not connected") };
        Self { node, id, connection, request: 1, open: None, inbox: cluster.node(node).unwrap().inbox(id).unwrap() }
    }

    fn listening(cluster: &mut Cluster, node: NodeId) -> Self {
        let mut client = Self::connect(cluster, node);
        client.run(cluster, &["LISTEN c"]);
        client
    }

    fn ask(&mut self, cluster: &mut Cluster, sql: &str) -> Result<(), SqlState> {
        self.request += 1;
        let (transaction, begun) = (self.open.unwrap_or(self.request), self.open.is_some());
        let body = Body::Execute { sql: sql.into(), params: vec![], transaction, begun, retry: false };
        cluster
            .request(self.node, Request { client: self.id, connection: self.connection, request: self.request, body });
        let is_open = (begun || sql.starts_with("BEGIN")) && !matches!(sql, "COMMIT" | "ROLLBACK");
        self.open = is_open.then_some(transaction);
        let reply = cluster.replies.last().filter(|reply| (reply.client, reply.request) == (self.id, self.request));
        match reply.map(|reply| &reply.body) {
            Some(ReplyBody::Executed { .. }) => Ok(()),
            Some(ReplyBody::Failed(error)) => Err(error.state),
            other => panic!("{sql}: {other:?}"),
        }
    }

    fn run(&mut self, cluster: &mut Cluster, statements: &[&str]) {
        for sql in statements {
            assert_eq!(self.ask(cluster, sql), Ok(()), "{sql}");
        }
        pass(cluster, 3);
    }

    /// The payloads since the last call.
    fn heard(&self) -> Vec<String> {
        std::iter::from_fn(|| self.inbox.take().unwrap())
            .map(|delivery| delivery.notification.payload.clone())
            .collect()
    }
}

#[test]
fn listeners_on_all_nodes_hear_what_commits_in_the_order_of_the_commits() {
    let cluster = &mut filled(3);
    let listeners = [1, 2, 3].map(|node| Client::listening(cluster, node));
    let [mut early, mut late] = [2, 3].map(|node| Client::connect(cluster, node));
    early
        .run(cluster, &["BEGIN", "NOTIFY c, 'second'", "NOTIFY other, 'unheard'", "SAVEPOINT s", "NOTIFY c, 'undone'"]);
    late.run(cluster, &["BEGIN", "NOTIFY c, 'rolled back'", "ROLLBACK", "SELECT pg_notify('c', 'first') FROM t"]);
    early.run(cluster, &["ROLLBACK TO s", "NOTIFY c, 'third'", "NOTIFY c, 'second'", "COMMIT"]);
    late.run(cluster, &["BEGIN READ ONLY", "NOTIFY c, 'fourth'", "COMMIT"]);
    assert_eq!(listeners[0].inbox.take().unwrap().unwrap().sender, late.id);
    assert_eq!(listeners[0].heard(), ["second", "third", "fourth"]);
    for listener in &listeners[1..] {
        assert_eq!(listener.heard(), ["first", "second", "third", "fourth"]);
    }
}

#[test]
fn a_commit_that_loses_a_conflict_neither_notifies_nor_listens() {
    let cluster = &mut filled(3);
    let listener = Client::listening(cluster, 1);
    let [mut loser, mut winner] = [2, 3].map(|node| Client::connect(cluster, node));
    loser.run(cluster, &["BEGIN", "UPDATE t SET x = 1", "LISTEN c", "NOTIFY c, 'lost'"]);
    winner.run(cluster, &["BEGIN", "NOTIFY c, 'won'", "UPDATE t SET x = 2", "LISTEN c", "COMMIT"]);
    assert_eq!(loser.ask(cluster, "COMMIT"), Err(SqlState::SERIALIZATION_FAILURE));
    loser.run(cluster, &["NOTIFY c, 'after'"]);
    assert_eq!(listener.heard(), ["won", "after"]);
    assert_eq!(winner.heard(), ["won", "after"]);
    assert!(loser.heard().is_empty());
}

#[test]
fn a_command_that_is_in_the_log_twice_notifies_once() {
    let cluster = &mut filled(3);
    let mut listener = Client::listening(cluster, 2);
    listener.run(cluster, &["NOTIFY c, 'once'"]);
    let raft = cluster.node(1).unwrap().raft();
    let last = raft.last_index();
    let command = Arc::clone(raft.entries(last, last)[0].payload.command().unwrap());
    // What the log stores must stay readable.
    assert!(command.ends_with(b"\x01\x01c\x04once\0"));
    assert!(matches!(Command::decode(&command), Ok(Command::CommitExtended { .. })) && command[..2] == [1, 9]);
    cluster.input(1, Input::Peer(Message::Propose { from: 2, to: 1, command }));
    pass(cluster, 3);
    assert_eq!(cluster.node(2).unwrap().machine().applied(), last + 1);
    assert_eq!(listener.heard(), ["once"]);
}

#[test]
fn a_listener_that_was_cut_off_catches_up_or_learns_that_it_cannot() {
    let cluster = &mut filled(3);
    let (listener, mut sender) = (Client::listening(cluster, 3), Client::connect(cluster, 1));
    cluster.isolate(3);
    sender.run(cluster, &["NOTIFY c, 'late'"]);
    assert!(listener.heard().is_empty());
    cluster.heal();
    pass(cluster, 10);
    assert_eq!(listener.heard(), ["late"]);

    cluster.isolate(3);
    sender.run(cluster, &["NOTIFY c, 'skipped'"]);
    compact(cluster);
    cluster.heal();
    pass(cluster, 40);
    assert_eq!(listener.inbox.take().unwrap_err().state, SqlState::CONNECTION_FAILURE);
}

#[test]
fn a_listener_that_does_not_read_holds_up_nobody_and_gets_an_error() {
    let cluster = &mut filled(1);
    let [deaf, mut reader] = [1, 1].map(|node| Client::listening(cluster, node));
    for round in 0..4 {
        assert_eq!(deaf.inbox.waiting(), 800 * round);
        reader.run(cluster, &["SELECT pg_notify('c', repeat('x', 7990) || n) FROM generate_series(1, 800) AS n"]);
        assert_eq!(reader.heard().len(), 800);
    }
    assert_eq!(deaf.inbox.take().unwrap_err().state, SqlState::PROGRAM_LIMIT_EXCEEDED);
}

#[test]
fn what_cannot_be_sent_is_refused() {
    let cluster = &mut filled(1);
    let mut client = Client::listening(cluster, 1);
    client.run(
        cluster,
        &[
            "CREATE FUNCTION stable() RETURNS text STABLE LANGUAGE sql AS $$ SELECT pg_notify('c', 'lost') $$",
            "SELECT pg_notify('c', NULL), pg_notify('c', repeat('x', 7999))",
        ],
    );
    assert_eq!(client.heard(), [String::new(), "x".repeat(7999)]);
    for arguments in ["'c', repeat('x', 8000)", "'', ''", "NULL, ''", "repeat('c', 129), ''"] {
        let sql = format!("SELECT pg_notify({arguments})");
        assert_eq!(client.ask(cluster, &sql), Err(SqlState::INVALID_PARAMETER_VALUE), "{sql}");
    }
    assert_eq!(client.ask(cluster, "SELECT stable()"), Err(SqlState::FEATURE_NOT_SUPPORTED));
    client.run(cluster, &["BEGIN READ ONLY"]);
    assert_eq!(client.ask(cluster, "SELECT stable()"), Err(SqlState::FEATURE_NOT_SUPPORTED));
}
