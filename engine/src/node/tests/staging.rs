//! Commits that go through the log in parts.

use std::cell::Cell;

use super::budget::{finish, run, start};
use super::cluster::Cluster;
use super::panics::{Clients, statement};
use crate::encoding::keycode::prefix_range;
use crate::knob;
use crate::node::protocol::ReplyBody;
use crate::node::{GatewayOptions, Input, Ready};
use crate::sql::types::Value;
use crate::sql::{Locking, Output, SqlState};
use crate::storage::Storage as _;

const LOAD: &str = "INSERT INTO t SELECT n, n FROM generate_series(1, 500) AS s (n)";

/// Clients of a node that takes no entry of more than 300 bytes, and whose jobs spill every few rows.
fn clients() -> Clients {
    knob::all().into_iter().find(|knob| knob.name == "mvcc.write_buffer").unwrap().set(4_000);
    let mut cluster = Cluster::new(1);
    let (commit_part_bytes, max_commit_bytes) = (100, 300);
    cluster.gateway = GatewayOptions { steps_at_once: 10, commit_part_bytes, max_commit_bytes, ..cluster.gateway };
    cluster.retention = Some(8);
    let mut clients = Clients::of(cluster);
    clients.execute(0, "CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER)", 1, false).unwrap();
    clients
}

fn count(clients: &mut Clients, transaction: u64) -> Value {
    let Ok(Output::Select { rows, .. }) = clients.execute(1, "SELECT count(*) FROM t", transaction, false) else {
        panic!("the rows cannot be counted")
    };
    rows[0][0].clone()
}

/// Loads the table in a transaction, and takes the node through the first ten turns of its commit. Returns the request.
fn commit_some_parts(clients: &mut Clients) -> u64 {
    clients.execute(0, "BEGIN", 2, true).unwrap();
    clients.execute(0, LOAD, 2, true).unwrap();
    let request = clients.request(0, statement("COMMIT", 2, true));
    let (number, node) = (request.request, clients.cluster.node_mut(1).unwrap());
    node.step(Input::Client(request)).unwrap();
    (0..10).for_each(|_| assert!(node.ready(&mut Ready::default()).unwrap()));
    assert_eq!(node.machine().store().open_stages().map(|(_, stage)| stage.parts).collect::<Vec<_>>(), [10]);
    number
}

fn keys(clients: &Clients) -> u64 {
    clients.cluster.node(1).unwrap().machine().store().storage().status().keys
}

#[test]
fn a_transaction_is_not_limited_by_the_size_of_an_entry() {
    let mut clients = clients();
    for sql in ["BEGIN", LOAD, "SAVEPOINT s", "DELETE FROM t", "ROLLBACK TO s", "DELETE FROM t WHERE v > 400", "COMMIT"]
    {
        clients.execute(0, sql, 2, true).unwrap();
    }
    assert_eq!(count(&mut clients, 1), Value::Integer(400));
    let store = clients.cluster.node(1).unwrap().machine().store();
    assert_eq!(
        [2, 3].map(|space| store.storage().scan_keys(prefix_range(&[space])).count()),
        [0; 2],
        "spilled writes are left"
    );
}

#[test]
fn others_see_no_part_and_the_first_committer_wins() {
    for (key, expected) in [(0, 501), (1, 1), (500, 1)] {
        let mut clients = clients();
        let commit = commit_some_parts(&mut clients);
        clients.execute(1, &format!("INSERT INTO t VALUES ({key}, 0)"), 1, false).unwrap();
        let answer = clients.answer(0, commit).unwrap();
        let has_lost = matches!(answer, ReplyBody::Failed(error) if error.state == SqlState::SERIALIZATION_FAILURE);
        assert_eq!((has_lost, count(&mut clients, 2)), (key > 0, Value::Integer(expected)), "key {key}");
    }
}

#[test]
fn a_gateway_that_dies_while_it_stages_leaves_nothing_behind() {
    let mut clients = clients();
    let before = keys(&clients);
    commit_some_parts(&mut clients);
    clients.cluster.kill(1);
    let mut clients = Clients::of(clients.cluster);
    assert_eq!(count(&mut clients, 1), Value::Integer(0));
    (0..400).for_each(|_| clients.cluster.tick(1));
    for transaction in 3..40 {
        clients
            .execute(0, "INSERT INTO t VALUES (0, 0) ON CONFLICT (id) DO UPDATE SET v = 1", transaction, false)
            .unwrap();
        (0..20).for_each(|_| clients.cluster.tick(1));
    }
    assert!(keys(&clients) < before + 25, "{} keys instead of about {before}", keys(&clients));
}

#[test]
fn a_cancellation_ends_a_statement_between_the_rows_that_it_writes() {
    let mut clients = clients();
    clients.execute(0, "CREATE TABLE u (id INTEGER PRIMARY KEY, v INTEGER)", 2, false).unwrap();
    let mut number = 2;
    for sql in ["INSERT INTO {} SELECT generate_series(1, 500), 0", "UPDATE {} SET v = 1", "DELETE FROM {}"] {
        // Returns how often the job has paused, which it does at each spill, and how it has ended.
        let mut run_on = |table: &str, cancels_at: usize| {
            number += 1;
            let (request, job) = start(&mut clients, &sql.replace("{}", table), number);
            let pauses = Cell::new(0);
            let done = run(&mut clients, job, |clients| {
                if pauses.replace(pauses.get() + 1) == cancels_at {
                    clients.cluster.node_mut(1).unwrap().cancel(1);
                }
            });
            (pauses.get(), finish(&mut clients, request, done).map_err(|error| error.state))
        };
        let (all, result) = run_on("t", usize::MAX);
        assert!(all > 20 && result.is_ok(), "{sql}: {all} pauses, {result:?}");
        // The last pauses come after all rows were read. The row that is under way may have a few more.
        let (pauses, result) = run_on("u", all - 12);
        assert!(pauses <= all - 6, "{sql}: {pauses} of {all} pauses");
        assert_eq!(result, Err(SqlState::QUERY_CANCELED), "{sql}");
        assert_eq!(run_on("u", usize::MAX).1, Ok(()), "{sql}");
    }
}

#[test]
fn a_commit_can_be_cancelled_until_its_last_part() {
    let mut clients = clients();
    let commit = commit_some_parts(&mut clients);
    clients.cluster.node_mut(1).unwrap().cancel(1);
    assert_eq!(count(&mut clients, 1), Value::Integer(0));
    assert!(
        matches!(clients.answer(0, commit), Some(ReplyBody::Failed(error)) if error.state == SqlState::QUERY_CANCELED)
    );
    assert_eq!(clients.cluster.node(1).unwrap().machine().store().open_stages().count(), 0);
}

#[test]
fn a_large_statement_keeps_to_the_memory_of_a_transaction() {
    // One lock stands for all rows of an upsert. A load locks only its first ones.
    check_memory_of(&format!("{LOAD} ON CONFLICT DO NOTHING"), 10);
    check_memory_of(LOAD, 70);
}

fn check_memory_of(sql: &str, most_locks: usize) {
    // Without bundles, each spilled row is a key.
    knob::all().into_iter().find(|knob| knob.name == "mvcc.spill_run").unwrap().set(1_000);
    let mut cluster = Cluster::new(1);
    let (steps_at_once, commit_part_bytes, transaction_memory, locking) = (10, 1_000, 30_000, Locking::On);
    cluster.gateway =
        GatewayOptions { locking, commit_part_bytes, transaction_memory, steps_at_once, ..cluster.gateway };
    let mut clients = Clients::of(cluster);
    clients.execute(0, "CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER)", 1, false).unwrap();
    clients.execute(0, "BEGIN", 2, true).unwrap();
    clients.execute(0, sql, 2, true).unwrap();
    assert!(keys(&clients) > 450, "at most 50 rows are in memory");
    let Ok(Output::Select { rows, .. }) =
        clients.execute(0, &format!("SELECT count(*) < {most_locks} FROM pg_locks"), 2, true)
    else {
        panic!("the locks cannot be counted")
    };
    assert_eq!(rows, [[true.into()]], "the locks of {sql}");
    clients.execute(0, "COMMIT", 2, true).unwrap();
    assert_eq!(count(&mut clients, 1), Value::Integer(500));
}
