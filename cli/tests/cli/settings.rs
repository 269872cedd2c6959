//! The settings of `orrery serve`: that they reach the server, and how they change while it runs.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls};

use crate::support::{orrery, run, text};

struct Server {
    process: Child,
    client: Client,
}

/// It runs in `place`, with the directory `d`.
fn serve(place: &Path, flags: &str) -> Command {
    let mut command = orrery();
    command.current_dir(place).args(["serve", "--listen", "127.0.0.1:0"]).args(flags.split_whitespace());
    command.env("ORRERY_DATA", "d");
    command
}

fn refusal(place: &Path, flags: &str) -> String {
    let output = run(&mut serve(place, flags), "");
    assert!(!output.status.success());
    String::from_utf8(output.stderr).unwrap()
}

impl Server {
    async fn start(place: &Path, flags: &str) -> Self {
        let mut process = serve(place, flags).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let ready = BufReader::new(process.stdout.take().unwrap()).lines().next().expect("it starts").unwrap();
        let settings = format!("host=127.0.0.1 port={} user=orrery", ready.rsplit(' ').next().unwrap());
        let (client, connection) = tokio_postgres::connect(&settings, NoTls).await.unwrap();
        tokio::spawn(connection);
        Self { process, client }
    }

    async fn run(&self, sql: &str) -> Result<(), SqlState> {
        self.client.batch_execute(sql).await.map_err(|error| error.code().unwrap().clone())
    }

    async fn value(&self, sql: &str) -> String {
        self.client.query_one(sql, &[]).await.unwrap().get(0)
    }

    /// Sends SIGHUP, and waits until the log has these words.
    fn hang_up(&mut self, words: &str) {
        assert!(Command::new("kill").args(["-HUP", &self.process.id().to_string()]).status().unwrap().success());
        let mut log = BufReader::new(self.process.stderr.as_mut().unwrap()).lines();
        assert!(log.any(|line| line.unwrap().contains(words)), "{words}");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[tokio::test]
async fn alter_system_outlives_a_kill() {
    let place = tempfile::tempdir().unwrap();
    let server = Server::start(place.path(), "--flush-entries 7").await;
    server.client.execute("ALTER SYSTEM SET max_connections = 50", &[]).await.unwrap();
    server.run("ALTER SYSTEM SET lock_timeout = '2s'").await.unwrap();
    server.run("ALTER SYSTEM SET pool_size TO '8MB'").await.unwrap();
    assert_eq!(server.value("SHOW max_connections").await, "50");
    assert_eq!(
        server.value("SELECT name || ' ' || setting FROM pg_settings WHERE pending_restart").await,
        "pool_size 64MB"
    );
    for (sql, state) in [
        ("ALTER SYSTEM SET pool_sise = 1", SqlState::UNDEFINED_OBJECT),
        ("ALTER SYSTEM SET pool_size = 'much'", SqlState::INVALID_PARAMETER_VALUE),
        ("ALTER SYSTEM SET require_tls = on", SqlState::INVALID_PARAMETER_VALUE),
        ("ALTER SYSTEM SET sync = off", SqlState::CANT_CHANGE_RUNTIME_PARAM),
        ("ALTER SYSTEM SET flush_entries = 8", SqlState::CANT_CHANGE_RUNTIME_PARAM),
        ("SET max_connections = 8", SqlState::CANT_CHANGE_RUNTIME_PARAM),
        ("ALTER SYSTEM SET role = orrery", SqlState::FEATURE_NOT_SUPPORTED),
        ("SELECT 1; ALTER SYSTEM RESET ALL", SqlState::ACTIVE_SQL_TRANSACTION),
        ("DO 'BEGIN EXECUTE ''ALTER SYSTEM RESET ALL''; END'", SqlState::ACTIVE_SQL_TRANSACTION),
    ] {
        assert_eq!(server.run(sql).await, Err(state), "{sql}");
    }
    server.run("BEGIN").await.unwrap();
    assert_eq!(server.run("ALTER SYSTEM RESET ALL").await, Err(SqlState::ACTIVE_SQL_TRANSACTION));
    server.run("ROLLBACK; CREATE ROLE ann; SET ROLE ann").await.unwrap();
    for sql in ["ALTER SYSTEM RESET ALL", "SELECT pg_reload_conf()"] {
        assert_eq!(server.run(sql).await, Err(SqlState::INSUFFICIENT_PRIVILEGE), "{sql}");
    }
    drop(server);

    let server = Server::start(place.path(), "").await;
    let both = "SELECT current_setting('pool_size') || ' ' || current_setting('max_connections')";
    assert_eq!(server.value(both).await, "8MB 50");
    assert_eq!(server.value("SHOW lock_timeout").await, "2s");
    server.run("ALTER SYSTEM RESET ALL").await.unwrap();
    assert_eq!(server.value("SHOW max_connections").await, "1000");
    assert_eq!(server.value("SHOW lock_timeout").await, "0");
}

#[tokio::test]
async fn a_hangup_reads_the_file_again() {
    let place = tempfile::tempdir().unwrap();
    let write = |text: &str| fs::write(place.path().join("o.toml"), text).unwrap();
    write("max_connections = 10");
    let mut server = Server::start(place.path(), "--config o.toml").await;
    write("max_connections = 20\nretention = 500");
    server.hang_up("needs a restart");
    // It waits for the reload that has written to the log.
    assert_eq!(server.value("SELECT setting FROM pg_settings WHERE name = 'max_connections'").await, "20");
    write("max_connections = 30\nretension = 500");
    server.hang_up("o.toml:2: there is no setting");
    assert_eq!(server.run("SELECT pg_reload_conf()").await, Err(SqlState::CONFIG_FILE_ERROR));
    assert_eq!(server.value("SHOW max_connections").await, "20");
    write("max_connections = 40");
    server.run("SELECT pg_reload_conf()").await.unwrap();
    assert_eq!(server.value("SHOW max_connections").await, "40");
}

#[tokio::test]
async fn a_directory_keeps_its_engine_and_pages_until_it_is_converted() {
    let place = tempfile::tempdir().unwrap();
    let place = place.path();
    Server::start(place, "--engine bitcask --sync off").await.run("CREATE TABLE t AS SELECT 'kept'").await.unwrap();
    assert!(refusal(place, "--engine btree").contains("`orrery convert DIRECTORY NEW-DIRECTORY --engine btree`"));
    assert!(refusal(place, "--pool-size 1GB").contains("pool_size is for the engine btree"));
    text(&run(orrery().current_dir(place).args("convert d e --engine btree --page-size 16kB".split(' ')), ""));
    assert!(refusal(place, "--data e --page-size 8kB").contains("the directory has pages of 16kB"));
    assert!(refusal(place, "--data e --compaction tiered").contains("compaction is for the engine lsm"));
    text(&run(orrery().current_dir(place).args("convert d f --engine lsm".split(' ')), ""));
    assert!(refusal(place, "--data f --checkpoint-size 1MB").contains("but the directory has lsm"));
    let lsm = "--data f --engine lsm --pool-size 1MB --memtable-size 64kB --compaction tiered --compression none";
    for flags in ["--data e --page-size 16kB --sync data", "--data e", lsm, "--data f"] {
        assert_eq!(Server::start(place, flags).await.value("TABLE t").await, "kept");
    }
}

#[tokio::test]
async fn compression_shrinks_the_log_with_any_engine_and_can_change_at_each_start() {
    for engine in ["btree", "lsm", "bitcask"] {
        let place = tempfile::tempdir().unwrap();
        let place = place.path();
        let log_size = || fs::metadata(place.join("d/raft/log")).unwrap().len();
        for (compression, is_compressed, format) in [("auto", false, 4), ("lz4", true, 5), ("none", false, 5)] {
            let server = Server::start(place, &format!("--engine {engine} --compression {compression}")).await;
            let before = log_size();
            server.run(&format!("CREATE TABLE t_{compression} AS SELECT repeat('x', 100000) AS x")).await.unwrap();
            assert_eq!(log_size() - before < 10_000, is_compressed, "{engine}, {compression}");
            let description = fs::read_to_string(place.join("d/node.json")).unwrap();
            assert!(description.contains(&format!("\"format\": {format}")), "{description}");
        }
        let lengths = "SELECT sum(length(x))::text FROM (TABLE t_auto UNION ALL TABLE t_lz4 UNION ALL TABLE t_none) t";
        assert_eq!(Server::start(place, "").await.value(lengths).await, "300000");
    }
}

#[test]
fn the_other_commands_take_compression_and_the_heap_where_they_have_an_effect() {
    let place = tempfile::tempdir().unwrap();
    let command = |line: &str, input: &str| run(orrery().current_dir(place.path()).args(line.split(' ')), input);
    text(&command("sql d --compression lz4 --heap", "CREATE TABLE t AS SELECT repeat('x', 100000) AS x"));
    assert!(fs::metadata(place.path().join("d/raft/log")).unwrap().len() < 10_000);
    text(&command("convert d e --engine btree --compression lz4 --heap", ""));
    assert_eq!(text(&command("sql e", "SELECT length(x) FROM t")), "100000\n");
    for (line, reason) in [
        ("sql f --engine lsm --heap", "--heap is for the engine btree"),
        ("convert d f --engine bitcask --compression lz4", "bitcask does not compress"),
        ("restore backup f --engine lsm --heap", "--heap is for the engine btree"),
    ] {
        assert!(String::from_utf8(command(line, "").stderr).unwrap().contains(reason), "{line}");
        assert!(!place.path().join("f").exists());
    }
}

#[tokio::test]
async fn the_retention_bounds_the_past() {
    let place = tempfile::tempdir().unwrap();
    let server = Server::start(place.path(), "--retention 10 --sync off").await;
    server.run("CREATE TABLE t (n int)").await.unwrap();
    // The default would need 200,000 commits.
    for _ in 0..5_000 {
        server.run("INSERT INTO t VALUES (1)").await.unwrap();
        if server.run("SELECT * FROM pg_database AS OF SYSTEM TIME 2").await == Err(SqlState::SNAPSHOT_TOO_OLD) {
            return;
        }
    }
    panic!("the past is still there");
}

#[test]
fn the_shell_shows_notifications_and_has_no_settings_of_a_server() {
    let place = tempfile::tempdir().unwrap();
    let script = "LISTEN c; NOTIFY c, 'hi';\nALTER SYSTEM RESET ALL;";
    let said = String::from_utf8(run(orrery().arg("sql").arg(place.path()), script).stderr).unwrap();
    assert!(said.contains(r#"NOTIFICATION:  "hi" on the channel "c""#), "{said}");
    assert!(said.contains("ALTER SYSTEM without a server is not supported"), "{said}");
}

#[tokio::test]
async fn the_files_stay_within_their_limit_and_can_be_emptied() {
    let place = tempfile::tempdir().unwrap();
    let server = Server::start(place.path(), "--max-directory-size 16MB").await;
    server.run("CREATE TABLE notes (note text)").await.unwrap();
    let insert = "INSERT INTO notes SELECT repeat(md5(g::text), 100) FROM generate_series(1, 100) g";
    let mut inserts = 0;
    while server.run(insert).await != Err(SqlState::DISK_FULL) {
        inserts += 1;
        assert!(inserts * 320_000 < 16 << 20);
    }
    assert!(inserts >= 5, "{inserts}");
    for statement in ["TRUNCATE notes", "VACUUM FULL", "CHECKPOINT", insert] {
        server.run(statement).await.unwrap();
    }
}

#[tokio::test]
async fn a_limit_on_the_data_holds_for_the_very_next_commit() {
    let place = tempfile::tempdir().unwrap();
    let server = Server::start(place.path(), "").await;
    server.run("CREATE TABLE notes AS SELECT repeat(md5(g::text), 100) FROM generate_series(1, 400) g").await.unwrap();
    for _ in 0..5 {
        server.run("ALTER SYSTEM SET max_data_size = '1MB'").await.unwrap();
        assert_eq!(server.run("INSERT INTO notes VALUES ('more')").await, Err(SqlState::DISK_FULL));
        server.run("ALTER SYSTEM RESET max_data_size").await.unwrap();
        server.run("INSERT INTO notes VALUES ('more')").await.unwrap();
    }
}
