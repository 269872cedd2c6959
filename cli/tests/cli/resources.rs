//! A real server at the limits of its open files, its memory and its log.

use std::io::Read;
use std::net::TcpStream;
use std::process::{Command, Stdio};

use tokio_postgres::error::SqlState;

use crate::monitoring::{connect, serve};
use crate::support::{Served, orrery};

#[tokio::test]
async fn idle_clients_leave_the_node_its_files() {
    let place = tempfile::tempdir().unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"ulimit -n 96 && exec "$0" "$@""#]).arg(orrery().get_program()).stderr(Stdio::null());
    let server = Served::start_with(&mut shell, place.path());
    let client = connect(&server, "user=orrery").await.unwrap();
    let _idle: Vec<_> = (0..96).map(|_| TcpStream::connect(("127.0.0.1", server.port)).unwrap()).collect();
    let mut refusal = Vec::new();
    TcpStream::connect(("127.0.0.1", server.port)).unwrap().read_to_end(&mut refusal).unwrap();
    assert!(String::from_utf8_lossy(&refusal).contains("53300"));
    let groups =
        "SET work_mem = '64kB'; SELECT count(*) FROM (SELECT DISTINCT md5(g::text) FROM generate_series(1, 5000) g) d";
    client.batch_execute(groups).await.unwrap();
    client.batch_execute("CREATE TABLE t (n int); CHECKPOINT").await.unwrap();
}

#[tokio::test]
async fn the_writes_of_a_transaction_count_as_memory() {
    let place = tempfile::tempdir().unwrap();
    let (server, _) = serve(place.path(), &["--max-client-memory", "4MB"]);
    let client = connect(&server, "user=orrery").await.unwrap();
    client.batch_execute("CREATE TABLE t (s text)").await.unwrap();
    let inserts = |count| "INSERT INTO t VALUES (repeat('x', 100000));".repeat(count);
    assert_eq!(client.batch_execute(&inserts(40)).await.unwrap_err().code(), Some(&SqlState::OUT_OF_MEMORY));
    client.batch_execute(&inserts(3)).await.unwrap();
}

#[tokio::test]
async fn a_log_that_nobody_reads_holds_up_no_client() {
    let place = tempfile::tempdir().unwrap();
    let server = Served::start_with(orrery().env("RUST_LOG", "server=info").stderr(Stdio::piped()), place.path());
    let client = connect(&server, "user=orrery").await.unwrap();
    let logged = format!("SELECT 1 / 0, '{}'", "x".repeat(10_000));
    for _ in 0..30 {
        assert_eq!(client.batch_execute(&logged).await.unwrap_err().code(), Some(&SqlState::DIVISION_BY_ZERO));
    }
}
