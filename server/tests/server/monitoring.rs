//! What SQL shows of the server, and how one session ends the work of another.

use std::time::Duration;

use bytes::BytesMut;
use engine_postgres::message::{Frontend, Greeting};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use crate::support::Running;

/// Returns the client and its pid.
async fn connect(server: &Running, user: &str) -> (Client, String) {
    let settings = format!("host=127.0.0.1 port={} user={user} application_name=test", server.address.port());
    let (client, connection) = tokio_postgres::connect(&settings, NoTls).await.unwrap();
    tokio::spawn(connection);
    let pid = table(&client, "SELECT pg_backend_pid()").await;
    (client, pid)
}

/// The rows of a query, as `psql -At` prints them.
async fn table(client: &Client, sql: &str) -> String {
    let messages = client.simple_query(sql).await.unwrap_or_else(|error| panic!("{sql}: {error:?}"));
    let line = |message| match message {
        SimpleQueryMessage::Row(row) => {
            Some((0..row.len()).map(|at| row.get(at).unwrap_or("")).collect::<Vec<_>>().join("|"))
        }
        _ => None,
    };
    messages.into_iter().filter_map(line).collect::<Vec<_>>().join("\n")
}

/// Repeats a query until it has this result.
async fn until(client: &Client, sql: &str, expected: &str) {
    for _ in 0..3_000 {
        if table(client, sql).await == expected {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(table(client, sql).await, expected, "{sql}");
}

fn state<T: std::fmt::Debug>(result: Result<T, tokio_postgres::Error>) -> SqlState {
    result.unwrap_err().code().expect("the server has sent an error").clone()
}

#[tokio::test]
async fn an_operator_finds_and_ends_a_blocker() {
    let server = Running::start();
    let (operator, _) = connect(&server, "orrery").await;
    let ((holder, holder_pid), (waiter, waiter_pid)) =
        (connect(&server, "orrery").await, connect(&server, "orrery").await);
    table(&operator, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)").await;
    table(&holder, "CREATE TEMP TABLE notes (n int)").await;
    table(&holder, "BEGIN; DELETE FROM t").await;
    let waits = "SELECT pid, state, query, pg_blocking_pids(pid) FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
    let waiting = format!("{waiter_pid}|active|UPDATE t SET id = 2|{{{holder_pid}}}");

    let cancel = async {
        until(&operator, waits, &waiting).await;
        assert_eq!(table(&operator, &format!("SELECT pg_cancel_backend({waiter_pid})")).await, "t");
    };
    let (updated, ()) = tokio::join!(waiter.execute("UPDATE t SET id = 2", &[]), cancel);
    assert_eq!(state(updated), SqlState::QUERY_CANCELED);

    let about_holder = format!(
        "SELECT state, query, wait_event, application_name, client_addr, backend_start < xact_start AND xact_start < query_start
         FROM pg_stat_activity WHERE pid = {holder_pid}"
    );
    assert_eq!(table(&operator, &about_holder).await, "idle in transaction|DELETE FROM t|ClientRead|test|127.0.0.1|t");
    let terminate = async {
        until(&operator, waits, &waiting).await;
        let sql = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE state = 'idle in transaction'";
        assert_eq!(table(&operator, sql).await, "t");
    };
    let (updated, ()) = tokio::join!(waiter.execute("UPDATE t SET id = 2", &[]), terminate);
    assert_eq!(updated.unwrap(), 1);
    until(&operator, &about_holder, "").await;
    assert_eq!(table(&operator, "SELECT count(*) FROM pg_class WHERE relname = 'notes'").await, "0");
    assert!(holder.simple_query("COMMIT").await.is_err());
}

#[tokio::test]
async fn a_session_ends_while_its_job_runs() {
    let server = Running::start();
    let ((operator, own), (worker, pid)) = (connect(&server, "orrery").await, connect(&server, "orrery").await);
    let terminate = async {
        until(&operator, &format!("SELECT state FROM pg_stat_activity WHERE pid = {pid}"), "active").await;
        assert_eq!(table(&operator, &format!("SELECT pg_terminate_backend({pid})")).await, "t");
    };
    let (counted, ()) =
        tokio::join!(worker.simple_query("SELECT count(*) FROM generate_series(1, 1000000000000)"), terminate);
    assert_eq!(state(counted), SqlState::ADMIN_SHUTDOWN);
    assert_eq!(
        state(operator.simple_query(&format!("SELECT pg_cancel_backend({own})")).await),
        SqlState::QUERY_CANCELED
    );
    assert_eq!(table(&operator, "SELECT pg_terminate_backend(77)").await, "f");
}

#[tokio::test]
async fn a_session_ends_although_its_client_does_not_read() {
    let server = Running::start();
    let (operator, _) = connect(&server, "orrery").await;
    let mut bytes = BytesMut::new();
    let settings = [("user".into(), "orrery".into()), ("application_name".into(), "deaf".into())].into();
    Greeting::Startup { minor: 0, settings }.encode(&mut bytes);
    let endless = "SELECT repeat('x', 100000) FROM generate_series(1, 1000000000)";
    Frontend::Query(endless.into()).encode(&mut bytes);
    let mut deaf = TcpStream::connect(server.address).await.unwrap();
    deaf.write_all(&bytes).await.unwrap();
    let from = "FROM pg_stat_activity WHERE application_name = 'deaf'";
    // By then the buffers of the socket are full.
    until(&operator, &format!("SELECT now() - query_start > '1 s' {from}"), "t").await;
    assert_eq!(table(&operator, &format!("SELECT pg_terminate_backend(pid) {from}")).await, "t");
    until(&operator, &format!("SELECT count(*) {from}"), "0").await;
}

#[tokio::test]
async fn a_statement_counts_once_however_often_it_runs() {
    let server = Running::start();
    let (mut client, _) = connect(&server, "orrery").await;
    table(&client, "CREATE EXTENSION pg_stat_statements; CREATE TABLE t (id serial PRIMARY KEY, n int)").await;
    table(&client, "SELECT pg_stat_statements_reset()").await;
    // The node runs it again for its sequence, as a job, and for the facts.
    for count in [6_000, 2] {
        table(&client, &format!("INSERT INTO t (n) SELECT g FROM generate_series(1, {count}) g, orrery_node")).await;
    }
    let transaction = client.transaction().await.unwrap();
    let portal = transaction.bind("SELECT n FROM t LIMIT 5", &[]).await.unwrap();
    while !transaction.query_portal(&portal, 2).await.unwrap().is_empty() {}
    transaction.commit().await.unwrap();
    table(&client, "COMMENT ON TABLE t IS 'secret'").await;
    let totals = "SELECT query, calls, rows, 0 < min_exec_time AND max_exec_time <= total_exec_time
                  FROM pg_stat_statements WHERE query ~ '\\mt\\M' ORDER BY query";
    let expected = [
        "COMMENT ON TABLE t IS $1|1|0|t",
        "INSERT INTO t (n) SELECT g FROM generate_series($1, $2) g, orrery_node|2|6002|t",
        "SELECT n FROM t LIMIT $1|1|5|t",
    ];
    assert_eq!(table(&client, totals).await, expected.join("\n"));
}

#[tokio::test]
async fn sql_shows_the_node_and_the_position_of_a_commit() {
    let server = Running::start();
    let (client, _) = connect(&server, "orrery").await;
    assert_eq!(table(&client, "SELECT orrery_last_commit() IS NULL").await, "t");
    table(&client, "CREATE TABLE t (n int); INSERT INTO t VALUES (1)").await;
    let position = table(&client, "SELECT orrery_last_commit()").await;
    let node = "SELECT id, role, leader, applied_index, sessions, is_ready FROM orrery_node";
    assert_eq!(table(&client, node).await, format!("1|leader|1|{position}|1|t"));
    assert_eq!(table(&client, "SELECT id, state, is_connected FROM orrery_members").await, "1|voter|t");
    table(&client, "UPDATE t SET n = 2").await;
    assert_eq!(table(&client, &format!("SELECT n FROM t AS OF SYSTEM TIME {position}")).await, "1");
    assert!(table(&client, "EXPLAIN ANALYZE SELECT n FROM t").await.contains(" ms)"));

    // Views and routines stop for the facts too, and no handler of errors notices that.
    let setup = "CREATE VIEW others AS SELECT pid FROM pg_stat_activity;
        CREATE FUNCTION term() RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN
            INSERT INTO t VALUES (3); RETURN (SELECT term FROM orrery_node);
        EXCEPTION WHEN OTHERS THEN RETURN -1; END $$";
    table(&client, setup).await;
    assert_eq!(table(&client, "SELECT count(*), term() > 0 FROM others").await, "1|t");
    assert_eq!(table(&client, "SELECT n FROM t ORDER BY n").await, "2\n3");
    let columns = "SELECT column_name FROM information_schema.columns WHERE table_name = 'others'";
    assert_eq!(table(&client, columns).await, "pid");
}
