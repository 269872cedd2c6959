//! The metrics, the log and the audit log of `orrery serve`.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Stdio;

use bytes::BytesMut;
use engine_postgres::message::{Bind, Frontend, Greeting};
use serde_json::Value;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls};

use crate::nodes::eventually;
use crate::support::{Served, orrery, run};

/// Starts a server whose log goes to the file `log`. Returns the rest of its standard output too.
pub fn serve(place: &Path, flags: &[&str]) -> (Served, impl Iterator<Item = String> + use<>) {
    let mut command = orrery();
    command.current_dir(place).env_remove("RUST_LOG").args(["serve", "--data", "data", "--listen", "127.0.0.1:0"]);
    command.args(flags).stdout(Stdio::piped()).stderr(File::create(place.join("log")).unwrap());
    let mut process = command.spawn().unwrap();
    let mut lines = BufReader::new(process.stdout.take().unwrap()).lines().map(Result::unwrap);
    let ready = lines.next().unwrap_or_else(|| panic!("{}", fs::read_to_string(place.join("log")).unwrap()));
    (Served { process, port: ready.rsplit(' ').next().unwrap().parse().unwrap() }, lines)
}

pub async fn connect(server: &Served, login: &str) -> Result<Client, tokio_postgres::Error> {
    let (client, connection) =
        tokio_postgres::connect(&format!("host=127.0.0.1 port={} {login}", server.port), NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

/// The status and the body of the response to a request such as `GET /health`.
pub fn http(address: &str, request: &str) -> (u16, String) {
    let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    write!(stream, "{request} HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.into())
}

fn records(file: &Path) -> Vec<Value> {
    let text = fs::read_to_string(file).unwrap();
    assert!(!text.contains("sesame"), "{text}");
    // The server may be writing the last line.
    let lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    lines.map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{line}: {error}"))).collect()
}

#[tokio::test]
async fn metrics_count_what_clients_do() {
    let place = tempfile::tempdir().unwrap();
    let (server, mut lines) = serve(place.path(), &["--metrics-listen", "127.0.0.1:0"]);
    let line = lines.next().unwrap();
    let address = line.strip_prefix("metrics: http://").and_then(|rest| rest.strip_suffix("/metrics")).unwrap();
    assert_eq!(http(address, "GET /health"), (200, "ok\n".into()));
    assert_eq!(http(address, "GET /ready?probe"), (200, "ready\n".into()));
    assert_eq!((http(address, "GET /").0, http(address, "POST /metrics").0), (404, 405));

    let client = connect(&server, "user=orrery").await.unwrap();
    client.batch_execute("CREATE TABLE t (n int PRIMARY KEY)").await.unwrap();
    client.execute("INSERT INTO t SELECT generate_series(1, $1)", &[&6_000_i64]).await.unwrap();
    client.execute("INSERT INTO t VALUES (1)", &[]).await.unwrap_err();
    client.batch_execute("BEGIN; SELECT 1; ROLLBACK; BEGIN").await.unwrap();
    let (status, metrics) = http(address, "GET /metrics");
    assert_eq!(status, 200);
    let value = |name: &str| -> f64 {
        let found = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        found.unwrap_or_else(|| panic!("{name} is not in {metrics}")).parse().unwrap()
    };
    for (name, expected) in [
        (r#"orrery_statement_duration_seconds_count{category="definition"}"#, 1),
        (r#"orrery_statement_duration_seconds_count{category="write"}"#, 2),
        (r#"orrery_statement_duration_seconds_count{category="read"}"#, 1),
        (r#"orrery_statement_duration_seconds_count{category="control"}"#, 3),
        (r#"orrery_errors_total{class="23"}"#, 1),
        (r#"orrery_sessions{state="idle_in_transaction"}"#, 1),
        ("orrery_commits_total", 2),
        ("orrery_rollbacks_total", 1),
        ("orrery_deadlocks_total", 0),
        ("orrery_logins_total", 1),
        ("orrery_raft_is_leader", 1),
        ("orrery_ready", 1),
        ("orrery_replica_differs", 0),
    ] {
        assert_eq!(value(name), f64::from(expected), "{name}");
    }
    assert!(value("orrery_turn_cpu_seconds_count") >= 7.0 && value("orrery_turn_cpu_seconds_sum") > 0.0);
    assert!(value("orrery_sync_duration_seconds_count") >= 2.0 && value("orrery_sync_duration_seconds_sum") > 0.0);
    assert!(value("orrery_store_keys") > 6_000.0);
    for name in ["orrery_pool_hits_total", "orrery_raft_applied_index", "process_cpu_seconds_total"] {
        assert!(value(name) > 0.0, "{name}");
    }
}

#[test]
fn each_alert_has_its_metrics_and_its_remedy() {
    let read = |file: &str| fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file)).unwrap();
    let (rules, manual) = (read("tools/deploy/database/alerts.yaml"), read("docs/database/alerts.md"));
    let place = tempfile::tempdir().unwrap();
    let succeeds = |arguments: &[&str]| run(orrery().current_dir(place.path()).args(arguments), "").status.success();
    assert!(succeeds(&["certs", "certs"]));
    let (_server, mut lines) = serve(place.path(), &["--metrics-listen", "127.0.0.1:0", "--certificates", "certs"]);
    assert!(succeeds(&["backup", "data", "backup"]));
    let (_, metrics) = http(lines.next().unwrap().split('/').nth(2).unwrap(), "GET /metrics");
    let names: Vec<&str> = metrics.lines().filter_map(|line| line.split([' ', '{']).next()).collect();
    for word in rules.split(|c: char| !c.is_alphanumeric() && c != '_') {
        assert!(!word.starts_with("orrery_") || names.contains(&word), "{word} is not in {metrics}");
        assert!(!word.starts_with("Orrery") || manual.contains(&format!("| `{word}` |")), "{word} has no remedy");
    }
    assert!(metrics.contains("orrery_backups_total 1\n"), "{metrics}");
    assert!(!metrics.contains("orrery_backup_last_success_timestamp_seconds 0\n"), "{metrics}");
}

#[tokio::test]
async fn a_node_tells_of_its_cluster() {
    let places = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (first, mut lines) =
        serve(places[0].path(), &["--peer-listen", "127.0.0.1:0", "--metrics-listen", "127.0.0.1:0"]);
    let (peers, metrics) = (lines.next().unwrap(), lines.next().unwrap());
    let (peer, address) = (peers.split([' ', ',']).nth(1).unwrap(), metrics.split('/').nth(2).unwrap());
    let (mut second, _) = serve(places[1].path(), &["--peer-listen", "127.0.0.1:0", "--join", peer]);
    let remote = connect(&second, "user=orrery").await.unwrap();
    let pid: String = remote.query_one("SELECT pg_backend_pid()::text", &[]).await.unwrap().get(0);

    let (port, signal) = (first.port, format!("SELECT pg_terminate_backend({pid})"));
    let output = run(orrery().args(["sql", &format!("postgres://orrery@127.0.0.1:{port}"), "-c", &signal]), "");
    let warning = String::from_utf8(output.stderr).unwrap();
    assert!(
        warning.contains(&format!("belongs to node 2: connect to that node at 127.0.0.1:{}", second.port)),
        "{warning}"
    );
    let members = "SELECT string_agg(id || ' ' || state, ', ' ORDER BY id) FROM orrery_members";
    assert_eq!(remote.query_one(members, &[]).await.unwrap().get::<_, &str>(0), "1 voter, 2 voter");

    second.kill();
    for attempt in 0.. {
        if http(address, "GET /ready") == (503, "not ready: the node knows no leader\n".into()) {
            break;
        }
        assert!(attempt < 1_000, "the node stays ready without a quorum");
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    assert_eq!(http(address, "GET /health").0, 200);
    assert!(http(address, "GET /metrics").1.contains("orrery_member_connected{member=\"2\"} 0"));
}

#[tokio::test]
async fn the_log_follows_its_settings_and_has_no_passwords() {
    let place = tempfile::tempdir().unwrap();
    let (server, _) = serve(place.path(), &["--log-format", "json"]);
    let client = connect(&server, "user=orrery").await.unwrap();
    let logged = |message: &str| {
        records(&place.path().join("log")).into_iter().filter(|record| record["message"] == message).collect::<Vec<_>>()
    };
    client.batch_execute("CREATE TABLE t (n int PRIMARY KEY)").await.unwrap();
    client.batch_execute("SELECT 1 / 0").await.unwrap_err();
    assert_eq!(records(&place.path().join("log")), [] as [Value; 0]);

    client.batch_execute("ALTER SYSTEM SET log_min_duration_statement = 0").await.unwrap();
    client.batch_execute("ALTER SYSTEM SET log_level = debug").await.unwrap();
    client.batch_execute("SELECT pg_reload_conf()").await.unwrap();
    for attempt in 0.. {
        client.batch_execute("SELECT 1 / 0").await.unwrap_err();
        if !logged("statement failed").is_empty() {
            break;
        }
        assert!(attempt < 10_000, "the level never changes");
    }
    let failed = logged("statement failed").remove(0);
    assert!(
        failed["state"] == "22012" && failed["statement"] == "SELECT 1 / 0" && failed["user"] == "orrery",
        "{failed}"
    );

    client.batch_execute("SELECT n FROM t WHERE n = 7").await.unwrap();
    eventually(|| logged("slow statement").iter().any(|slow| slow["statement"] == "SELECT n FROM t WHERE n = 7"));
    let slow = logged("slow statement").pop().unwrap();
    assert!(slow["plan"].as_str().unwrap().contains("Key lookup: t (n = 7)"), "{slow}");
    assert!(slow["span"]["name"] == "statement" && slow["span"]["pid"] == slow["pid"], "{slow}");

    client.batch_execute("CREATE USER ann PASSWORD 'open' 'sesame'").await.unwrap_err();
    client.batch_execute("SELECT format('ALTER ROLE ann PASSWORD %L', 'sesame')").await.unwrap();
    client.batch_execute("CREATE USER ann PASSWORD 'sesame'").await.unwrap();
    eventually(|| logged("slow statement").pop().unwrap()["statement"] == "CREATE USER ann PASSWORD '********'");
}

#[tokio::test]
async fn the_audit_log_keeps_what_was_tried() {
    let place = tempfile::tempdir().unwrap();
    let (server, _) = serve(place.path(), &["--audit-log", "audit", "--audit-statements", "mod"]);
    let (file, rotated) = (place.path().join("audit"), place.path().join("audit.1"));
    let owner = connect(&server, "user=orrery").await.unwrap();
    owner.batch_execute("CREATE TABLE t (n int); CREATE USER ann PASSWORD 'sesame'; SELECT n FROM t").await.unwrap();
    owner.batch_execute("BEGIN; PREPARE p AS INSERT INTO t VALUES ($1); EXECUTE p (1); ROLLBACK").await.unwrap();
    owner.batch_execute("INSERT INTO t VALUES (1 / 0)").await.unwrap_err();
    connect(&server, "user=ann password=wrong").await.unwrap_err();
    let ann = connect(&server, "user=ann password=sesame").await.unwrap();
    ann.batch_execute("SELECT n FROM t").await.unwrap_err();
    let summary = |record: &Value| {
        let fields = ["event", "user", "statement", "prepared", "sqlstate"];
        fields.iter().filter_map(|field| record[field].as_str()).collect::<Vec<_>>().join(" | ")
    };
    let mut found = records(&file).iter().map(summary).collect::<Vec<_>>();
    // The client can learn of the refusal before it is recorded.
    found.retain(|line| !line.starts_with("refused"));
    let expected = [
        "login | orrery",
        "statement | orrery | CREATE TABLE t (n int);",
        "statement | orrery | CREATE USER ann PASSWORD '********';",
        "statement | orrery | EXECUTE p (1); | INSERT INTO t VALUES ($1);",
        "statement | orrery | INSERT INTO t VALUES (1 / 0)",
        "failed | orrery | INSERT INTO t VALUES (1 / 0) | 22012",
        "login | ann",
        "denied | ann | SELECT n FROM t | 42501",
    ];
    assert_eq!(found, expected);
    assert!(records(&file).iter().any(|record| summary(record) == "refused | ann | 28P01"));

    // What cannot be recorded does not happen.
    fs::rename(&file, &rotated).unwrap();
    fs::create_dir(&file).unwrap();
    let refused = owner.batch_execute("INSERT INTO t VALUES (2)").await.unwrap_err();
    assert_eq!(refused.code(), Some(&SqlState::IO_ERROR));
    assert!(owner.query("SELECT n FROM t", &[]).await.unwrap().is_empty());
    let refused = connect(&server, "user=ann password=sesame").await.unwrap_err();
    assert_eq!(refused.code(), Some(&SqlState::IO_ERROR));
    eventually(|| fs::read_to_string(place.path().join("log")).unwrap().contains("cannot write the audit log"));
    fs::remove_dir(&file).unwrap();
    owner.batch_execute("INSERT INTO t VALUES (3)").await.unwrap();
    assert!(records(&file).iter().any(|record| record["statement"] == "INSERT INTO t VALUES (3)"));
}

#[test]
fn a_write_is_audited_if_fetch_starts_it() {
    let place = tempfile::tempdir().unwrap();
    let (server, _) = serve(place.path(), &["--audit-log", "audit", "--audit-statements", "mod"]);
    let mut bytes = BytesMut::new();
    Greeting::Startup { minor: 0, settings: [("user".into(), "orrery".into())].into() }.encode(&mut bytes);
    let (param_formats, params, result_formats) = Default::default();
    for message in [
        Frontend::Query("CREATE TABLE t (n int); BEGIN".into()),
        Frontend::Parse { name: String::new(), sql: "DELETE FROM t RETURNING n".into(), oids: Vec::new() },
        Frontend::Bind(Bind { portal: "p".into(), statement: String::new(), param_formats, params, result_formats }),
        Frontend::Query("FETCH p".into()),
        Frontend::Terminate,
    ] {
        message.encode(&mut bytes);
    }
    let mut stream = TcpStream::connect(("127.0.0.1", server.port)).unwrap();
    stream.write_all(&bytes).unwrap();
    stream.read_to_end(&mut Vec::new()).unwrap();
    let records = records(&place.path().join("audit"));
    let fetch = records.iter().find(|record| record["statement"] == "FETCH p");
    assert_eq!(fetch.expect("FETCH is audited")["prepared"], "DELETE FROM t RETURNING n");
}

#[test]
fn a_server_without_its_audit_log_does_not_start() {
    let place = tempfile::tempdir().unwrap();
    let arguments = ["serve", "--data", "data", "--listen", "127.0.0.1:0", "--audit-log", "missing/audit"];
    let output = run(orrery().current_dir(place.path()).args(arguments), "");
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(errors.starts_with("error: cannot open the audit log missing/audit: "), "{errors}");
}
