//! `orrery serve` as a process: how it starts, ends, and survives being killed.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use tokio_postgres::{Client, NoTls};

use crate::support::{Served, orrery, run, text};

fn psql(server: &Served, arguments: &[&str]) -> Output {
    let port = server.port.to_string();
    let mut command = Command::new("psql");
    command.args(["-X", "-h", "127.0.0.1", "-p", &port, "-U", "ann", "-d", "any"]).args(arguments);
    command.env("PGCONNECT_TIMEOUT", "20").stdin(Stdio::null());
    command.output().expect("this test needs psql on the PATH")
}

async fn connect(server: &Served) -> Client {
    let settings = format!("host=127.0.0.1 port={} user=ann dbname=any", server.port);
    let (client, connection) = tokio_postgres::connect(&settings, NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

#[tokio::test]
async fn a_server_exits_when_its_disk_fails() {
    let place = tempfile::tempdir().unwrap();
    let short_log = [("ORRERY_RAFT_LOG_SIZE", "64kB"), ("ORRERY_FLUSH_ENTRIES", "5")];
    let mut server = Served::start_with(orrery().envs(short_log), &place.path().join("data"));
    let client = connect(&server).await;
    client.batch_execute("CREATE TABLE t (a text)").await.unwrap();
    // The open files still work, but the node cannot create the next file of its log.
    fs::rename(place.path().join("data"), place.path().join("gone")).unwrap();
    let mut inserted = 0;
    while client.batch_execute("INSERT INTO t VALUES (repeat('x', 100000))").await.is_ok() {
        inserted += 1;
        assert!(inserted < 1000, "the log has never needed another file");
    }
    assert_eq!(server.process.wait().unwrap().code(), Some(1));
}

#[tokio::test]
async fn committed_rows_survive_a_kill() {
    let place = tempfile::tempdir().unwrap();
    let mut server = Served::start(place.path());
    connect(&server).await.batch_execute("CREATE TABLE t (i INTEGER PRIMARY KEY)").await.unwrap();
    for i in 0..20 {
        connect(&server).await.execute("INSERT INTO t VALUES ($1)", &[&i]).await.unwrap();
        if i % 7 == 0 {
            server.kill();
            server = Served::start(place.path());
        }
    }
    let row = connect(&server).await.query_one("SELECT count(*), max(i) FROM t", &[]).await.unwrap();
    assert_eq!((row.get(0), row.get(1)), (20i64, 19i32));
}

#[test]
fn the_server_ends_cleanly_when_it_is_asked_to() {
    let place = tempfile::tempdir().unwrap();
    for signal in ["TERM", "INT"] {
        let mut server = Served::start(place.path());
        let sent = Command::new("kill").args([&format!("-{signal}"), &server.process.id().to_string()]).status();
        assert!(sent.unwrap().success());
        assert!(server.process.wait().unwrap().success(), "{signal}");
    }
}

#[test]
fn what_keeps_a_server_from_starting_is_said() {
    let place = tempfile::tempdir().unwrap();
    let data = place.path().join("data");
    let server = Served::start(&data);
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    fs::create_dir(place.path().join("embedded")).unwrap();
    fs::create_dir(place.path().join("embedded/data")).unwrap();
    let new = place.path().join("new");
    let at = |name: &str| place.path().join(name).display().to_string();
    for (data, listen, wanted) in [
        (at("data"), "127.0.0.1:0", "is in use by another process"),
        (at("embedded"), "127.0.0.1:0", "holds a database that a program embeds"),
        (at("new"), &taken, "Address already in use"),
        (at("new"), "0.0.0.0:0", "without passwords, the server accepts connections from this machine only"),
    ] {
        let output = run(orrery().args(["serve", "--data", &data, "--listen", listen]), "");
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(errors.starts_with("error: ") && errors.contains(wanted), "{errors}");
        assert_eq!(output.status.code(), Some(1));
    }
    assert!(!new.exists(), "a server that cannot start leaves no trace");
    drop(server);
}

/// What `orrery sql` prints is compared with what psql prints for the same data.
#[test]
#[ignore = "needs psql"]
fn results_look_like_those_of_psql() {
    let place = tempfile::tempdir().unwrap();
    let script = "
        CREATE TABLE t (i INTEGER PRIMARY KEY, name TEXT, f FLOAT, b BOOLEAN);
        INSERT INTO t VALUES (1, 'one', 0.5, true), (20, NULL, NULL, false), (-300, E'two\\nlines', 1e20, NULL);
        SELECT * FROM t ORDER BY i;
        SELECT name, i FROM t ORDER BY i;
        SELECT name FROM t WHERE i = 1;
        SELECT 'Zürich' AS \"größter Ort\", '日本' AS x, '' AS e;
        SELECT i FROM t WHERE false;
        UPDATE t SET b = true RETURNING i, b;
        EXPLAIN SELECT i FROM t;
        BEGIN; DELETE FROM t; ROLLBACK;
        COPY t (i) FROM stdin;\n7\n\\.
        COPY t TO STDOUT;
        PREPARE p (int) AS SELECT i FROM t WHERE i = $1; EXECUTE p (7);
        DECLARE c CURSOR WITH HOLD FOR SELECT i FROM t; MOVE c; FETCH 2 c;
        CREATE TABLE u (id SERIAL PRIMARY KEY, i INT NOT NULL REFERENCES t CHECK (i > 0), s VARCHAR(9) UNIQUE DEFAULT 'x');
        CREATE INDEX lowered ON u (lower(s)) WHERE i > 1;
        CREATE VIEW v AS SELECT i FROM t;
        CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
        CREATE TRIGGER g BEFORE INSERT ON u FOR EACH ROW EXECUTE FUNCTION f();
        \\d
        \\dt
        \\d t
        \\d public.U
        \\d v
        DROP VIEW v; DROP TABLE u, t; DROP FUNCTION f;
    ";
    let file = place.path().join("script.sql");
    fs::write(&file, script).unwrap();
    let file = file.to_str().unwrap();
    for style in [&[][..], &["-A"], &["-t"], &["-A", "-t"]] {
        let data = place.path().join("data");
        let server = Served::start(&data);
        let wanted = psql(&server, &[&["-f", file][..], style].concat());
        drop(server);
        let style = if style.is_empty() { &["--table"] } else { style };
        let found = run(orrery().arg("sql").arg(&data).args(["-f", file]).args(style), "");
        assert_eq!(text(&found), text(&wanted), "{style:?}");
    }
}

#[test]
#[ignore = "needs psql"]
fn psql_describes_tables() {
    let place = tempfile::tempdir().unwrap();
    let server = Served::start(place.path());
    let output = psql(&server, &["-c", "CREATE TABLE t (i INTEGER PRIMARY KEY, name TEXT)", "-c", "\\d t"]);
    let described = text(&output);
    assert!(described.contains("name") && described.contains("\"t_pkey\" PRIMARY KEY"), "{described}");
}

/// A directory of each released format must open for good, with each storage engine.
#[test]
fn stored_directories_open() {
    let samples = [
        ("node-1", "bitcask"),
        ("node-1-btree", "btree"),
        ("node-2", "bitcask"),
        ("node-3", "bitcask"),
        ("node-3-btree", "btree"),
        // The second node of a cluster, after the removal of the first.
        ("node-4", "bitcask"),
    ];
    for (name, engine) in samples {
        let place = tempfile::tempdir().unwrap();
        let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored").join(name);
        let copied = Command::new("cp").arg("-r").arg(&stored).arg(place.path()).status().unwrap();
        assert!(copied.success());
        let data = place.path().join(name);
        let found = text(&run(orrery().arg("inspect").arg(&data).arg("--check"), ""));
        assert!(found.starts_with(&format!("engine   {engine}\n")), "{found}");
        let sql = |command: &str| text(&run(orrery().arg("sql").arg(&data).args(["-A", "-t", "-c", command]), ""));
        assert_eq!(sql("SELECT * FROM planets ORDER BY id"), "1|Mercury|0.39\n2|Venus|0.72\n3|Earth|1\n");
        // It can still be written.
        assert_eq!(sql("INSERT INTO planets VALUES (4, 'Mars', 1.52)"), "INSERT 0 1\n");
    }
}

#[test]
fn temporary_tables_do_not_survive_a_kill() {
    let place = tempfile::tempdir().unwrap();
    let mut shell = orrery().arg("sql").arg(place.path()).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    writeln!(shell.stdin.as_mut().unwrap(), "CREATE TEMP TABLE own (i INTEGER); SELECT 1;").unwrap();
    assert_eq!(BufReader::new(shell.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap(), "CREATE TABLE");
    shell.kill().unwrap();
    shell.wait().unwrap();
    let count = "SELECT count(*) FROM pg_class WHERE relname = 'own'";
    assert_eq!(text(&run(orrery().arg("sql").arg(place.path()), count)), "0\n");
}
