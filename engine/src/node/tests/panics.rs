//! A panic in a statement becomes an error for its client. The node and its other clients continue.

use super::cluster::Cluster;
use crate::node::Input;
use crate::node::protocol::{Body, ReplyBody, Request};
use crate::sql::{Output, SqlState};

/// Two clients of one node.
pub(super) struct Clients {
    pub cluster: Cluster,
    connections: [u64; 2],
    requests: u64,
}

impl Clients {
    pub fn new() -> Self {
        Self::of(Cluster::new(1))
    }

    pub fn of(mut cluster: Cluster) -> Self {
        cluster.replies.clear();
        cluster.start(1);
        cluster.elect();
        let mut clients = Self { cluster, connections: [0; 2], requests: 0 };
        for client in 0..2 {
            let ReplyBody::Connected(connection) = clients.ask(client, Body::Connect) else { panic!("not connected") };
            clients.connections[client] = connection;
        }
        clients
    }

    /// The next request of a client.
    pub fn request(&mut self, client: usize, body: Body) -> Request {
        self.requests += 1;
        Request { client: client as u64 + 1, connection: self.connections[client], request: self.requests, body }
    }

    /// Sends a request, and returns its number.
    pub fn send(&mut self, client: usize, body: Body) -> u64 {
        let request = self.request(client, body);
        self.cluster.request(1, request);
        self.requests
    }

    pub fn answer(&self, client: usize, request: u64) -> Option<ReplyBody> {
        let mut replies = self.cluster.replies.iter();
        let reply = replies.find(|reply| reply.client == client as u64 + 1 && reply.request == request)?;
        Some(reply.body.clone())
    }

    /// Sends a request, runs the jobs that come from it, and waits for the answer.
    pub fn ask(&mut self, client: usize, body: Body) -> ReplyBody {
        let request = self.send(client, body);
        for _ in 0..100 {
            while let Some((id, job)) = self.cluster.jobs.pop() {
                let done = job.run(&self.cluster.node(id).unwrap().replica(), &|| {});
                self.cluster.input(id, Input::Done(Box::new(done)));
                self.cluster.settle();
            }
            if let Some(answer) = self.answer(client, request) {
                return answer;
            }
            self.cluster.tick(1);
        }
        panic!("no answer");
    }

    /// Runs a statement. If `begun` is set, it belongs to the transaction with this number.
    pub fn execute(&mut self, client: usize, sql: &str, transaction: u64, begun: bool) -> Result<Output, SqlState> {
        match self.ask(client, statement(sql, transaction, begun)) {
            ReplyBody::Executed { output, .. } => Ok(output),
            ReplyBody::Failed(error) => Err(error.state),
            other => panic!("{other:?}"),
        }
    }
}

pub(super) fn statement(sql: &str, transaction: u64, begun: bool) -> Body {
    Body::Execute { sql: sql.into(), params: Vec::new(), transaction, begun, retry: false }
}

#[test]
fn a_panic_of_a_statement_is_an_error_for_its_client() {
    let mut clients = Clients::new();
    let bug = Err(SqlState::INTERNAL_ERROR);
    clients.execute(0, "CREATE TABLE t (a TEXT)", 1, false).unwrap();
    clients.execute(0, "INSERT INTO t VALUES ('bug')", 2, false).unwrap();
    assert_eq!(clients.execute(0, "SELECT panics_at(a) FROM t", 3, false), bug);
    assert_eq!(clients.execute(0, "INSERT INTO t SELECT a FROM t WHERE NOT panics_at(a)", 4, false), bug);

    clients.execute(0, "BEGIN", 5, true).unwrap();
    clients.execute(0, "INSERT INTO t VALUES ('gone')", 5, true).unwrap();
    clients.execute(0, "SAVEPOINT s", 5, true).unwrap();
    assert_eq!(clients.execute(0, "UPDATE t SET a = panics_at(a)", 5, true), bug);
    assert_eq!(clients.execute(0, "SELECT a FROM t", 5, true), Err(SqlState::IN_FAILED_TRANSACTION));
    assert_eq!(clients.execute(0, "ROLLBACK TO s", 5, true), Err(SqlState::INVALID_SAVEPOINT));
    assert_eq!(clients.execute(0, "COMMIT", 5, true), Ok(Output::Rollback));

    for client in 0..2 {
        let output = clients.execute(client, "SELECT a FROM t", 6, false);
        assert!(matches!(output, Ok(Output::Select { rows, .. }) if rows == [["bug".into()]]));
        clients.execute(client, "UPDATE t SET a = 'bug'", 7, false).unwrap();
    }

    // The node has kept the statement and its plan.
    clients.execute(1, "UPDATE t SET a = 'fine'", 8, false).unwrap();
    assert!(clients.execute(1, "SELECT panics_at(a) FROM t", 9, false).is_ok());
}
