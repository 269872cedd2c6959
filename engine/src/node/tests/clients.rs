//! Clients that are redirected, and outcomes that expire.

use super::cluster::Cluster;
use super::members::change;
use super::panics::{Clients, statement};
use super::snapshots::pass;
use crate::node::protocol::{Body, ReplyBody, Request, Routes, next_transaction};
use crate::raft::Plan;
use crate::sql::{Output, SqlState};

fn routes(reply: ReplyBody) -> Routes {
    let ReplyBody::Redirected(routes) = reply else { panic!("{reply:?}") };
    *routes
}

#[test]
fn a_client_learns_of_members_and_writes_only_on_voters() {
    let mut clients = Clients::of(Cluster::new(1));
    clients.execute(0, "CREATE TABLE t (x INT)", 1, false).unwrap();
    clients.cluster.join(7);
    change(&mut clients.cluster, Plan { observers: [1].into(), ..Plan::of([7]) });
    let told = routes(clients.ask(0, statement("TABLE t", 2, false)));
    assert_eq!((told.voters, told.observers, told.must_leave), ([7].into(), [1].into(), false));
    clients.execute(0, "TABLE t", 3, false).unwrap();
    assert!(routes(clients.ask(0, statement("DELETE FROM t", 4, false))).must_leave);
    assert!(routes(clients.ask(0, statement("BEGIN", 5, true))).must_leave);
    clients.execute(0, "BEGIN READ ONLY", 6, true).unwrap();
    assert_eq!(clients.execute(0, "INSERT INTO t VALUES (1)", 6, true), Err(SqlState::READ_ONLY_TRANSACTION));
    for sql in ["BEGIN READ ONLY", "SET TRANSACTION READ WRITE", "INSERT INTO t VALUES (1)"] {
        clients.execute(0, sql, 7, true).unwrap();
    }
    assert_eq!(clients.execute(0, "COMMIT", 7, true), Err(SqlState::READ_ONLY_TRANSACTION));

    change(&mut clients.cluster, Plan::of([7]));
    let told = routes(clients.ask(0, Body::Connect));
    assert_eq!((told.voters, told.observers, told.must_leave), ([7].into(), [].into(), true));
}

#[test]
fn an_expired_transaction_is_unknown_and_does_not_run_again() {
    const INSERT: &str = "INSERT INTO t VALUES (1)";
    let mut clients = Clients::new();
    clients.cluster.node_mut(1).unwrap().reconfigure(|tuning| tuning.outcome_retention = Some(16));
    clients.execute(0, "CREATE TABLE t (x INT)", 1, false).unwrap();
    clients.execute(0, INSERT, 2, false).unwrap();
    for position in 1..=40 {
        clients.execute(1, "INSERT INTO t VALUES (2)", next_transaction(0, position), false).unwrap();
    }
    pass(&mut clients.cluster, 2);
    clients.cluster.kill(1);
    clients.cluster.replies.clear();
    // The node starts without a retention of its own.
    let mut clients = Clients::of(clients.cluster);
    assert_eq!(clients.cluster.node(1).unwrap().machine().records(0, 9).unwrap(), [(2, next_transaction(0, 40))]);

    for (sql, begun) in [(INSERT, false), ("COMMIT", true)] {
        let reply =
            clients.ask(0, Body::Execute { sql: sql.into(), params: vec![], transaction: 2, begun, retry: true });
        assert!(
            matches!(&reply, ReplyBody::Failed(error) if error.state == SqlState::STATEMENT_COMPLETION_UNKNOWN),
            "{reply:?}"
        );
    }
    let delete = "DELETE FROM t WHERE x = 1";
    let position = routes(clients.ask(0, statement(delete, 3, false))).position;
    assert_eq!(clients.execute(0, delete, next_transaction(3, position), false), Ok(Output::Delete { count: 1 }));
}

#[test]
fn a_late_copy_of_a_connect_does_not_end_its_session() {
    let mut clients = Clients::new();
    clients.execute(0, "BEGIN", 1, true).unwrap();
    clients.cluster.request(1, Request { client: 1, connection: 0, request: 1, body: Body::Connect });
    assert_eq!(clients.execute(0, "COMMIT", 1, true), Ok(Output::Commit));
}
