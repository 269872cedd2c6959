//! Scripts whose results are those of PostgreSQL 15: `isolation` for several sessions, `semantics` for types and queries.
//!
//! In a script, `a: SQL` sends a statement of session `a`, and the indented lines have what follows from it: its answer or
//! `waits`, and the answers of sessions that have waited. `a: ...` waits for the answer. An error shows as its SQLSTATE.
//!
//! With `POSTGRES="host=... dbname=..."`, the scripts run on that database instead, and **remove its schema `public`**. Only
//! then does `UPDATE_GOLDENFILES=1` write the results.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use crate::support::Running;

struct Session {
    client: Arc<Client>,
    /// The query that tells whether the session waits.
    is_blocked: String,
    running: Option<JoinHandle<String>>,
}

struct Runner {
    settings: String,
    is_postgres: bool,
    observer: Client,
    sessions: BTreeMap<String, Session>,
}

async fn connect(settings: &str) -> Client {
    let (client, connection) = tokio_postgres::connect(settings, NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

/// The rows of a query, or the number of rows of another statement.
async fn answer(client: &Client, sql: &str) -> String {
    let messages = match client.simple_query(sql).await {
        Ok(messages) => messages,
        Err(error) => return format!("error {}", error.code().unwrap_or_else(|| panic!("{sql}: {error}")).code()),
    };
    let (mut rows, mut count) = (Vec::new(), 0);
    for message in messages {
        match message {
            SimpleQueryMessage::Row(row) => {
                let values: Vec<&str> = (0..row.len()).map(|column| row.get(column).unwrap_or("NULL")).collect();
                rows.push(format!("({})", values.join(", ")));
            }
            SimpleQueryMessage::CommandComplete(rows) => count = rows,
            _ => {}
        }
    }
    if rows.is_empty() { format!("ok {count}") } else { rows.join(" ") }
}

impl Runner {
    async fn new(settings: &str, is_postgres: bool) -> Self {
        let observer = connect(settings).await;
        if is_postgres {
            observer.batch_execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public").await.unwrap();
        }
        Self { settings: settings.to_owned(), is_postgres, observer, sessions: BTreeMap::new() }
    }

    async fn open(&self) -> Session {
        let client = connect(&self.settings).await;
        if self.is_postgres {
            client.batch_execute("SET deadlock_timeout = 10").await.unwrap();
        }
        let is_blocked = format!("SELECT pg_blocking_pids{}", answer(&client, "SELECT pg_backend_pid()").await);
        Session { client: Arc::new(client), is_blocked, running: None }
    }

    /// Sends a statement. Returns the answers by session, once all other statements wait for locks.
    async fn step(&mut self, name: &str, sql: &str) -> BTreeMap<String, String> {
        if !self.sessions.contains_key(name) {
            self.sessions.insert(name.to_owned(), self.open().await);
        }
        let session = self.sessions.get_mut(name).unwrap();
        let mut answers = BTreeMap::new();
        if let Some(running) = session.running.take() {
            assert_eq!(sql, "...", "session {name} still waits");
            answers.insert(name.to_owned(), running.await.unwrap());
        } else {
            let (client, sql) = (Arc::clone(&session.client), sql.to_owned());
            session.running = Some(tokio::spawn(async move { answer(&client, &sql).await }));
        }
        while !self.all_wait(&mut answers).await {}
        answers
    }

    async fn all_wait(&mut self, answers: &mut BTreeMap<String, String>) -> bool {
        // PostgreSQL looks for a deadlock only after a while.
        let patience = Duration::from_millis(if self.is_postgres { 100 } else { 5 });
        for (name, session) in &mut self.sessions {
            let Some(running) = &mut session.running else { continue };
            if let Ok(answer) = timeout(patience, running).await {
                answers.insert(name.clone(), answer.unwrap());
                session.running = None;
                return false;
            }
            if answer(&self.observer, &session.is_blocked).await == "({})" {
                return false;
            }
        }
        true
    }

    /// Returns the script with the results that it had.
    async fn run(&mut self, script: &str) -> String {
        let mut text = String::new();
        for line in script.lines().filter(|line| !line.starts_with(' ')) {
            writeln!(text, "{line}").unwrap();
            let Some((name, sql)) = line.split_once(": ").filter(|_| !line.starts_with('#')) else { continue };
            let step = timeout(Duration::from_mins(1), self.step(name, sql));
            let mut answers = step.await.unwrap_or_else(|_| panic!("no answer after:\n{text}"));
            writeln!(text, "    {}", answers.remove(name).as_deref().unwrap_or("waits")).unwrap();
            for (name, answer) in answers {
                writeln!(text, "    {name}: {answer}").unwrap();
            }
        }
        text
    }
}

#[test]
fn scripts_have_the_results_of_postgres() {
    let (postgres, mut differences) = (std::env::var("POSTGRES").ok(), Vec::new());
    let files = |folder| std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(folder)).unwrap();
    let paths: Vec<_> = files("isolation").chain(files("semantics")).map(|entry| entry.unwrap().path()).collect();
    assert!(!paths.is_empty());
    for path in paths {
        let (script, running) = (std::fs::read_to_string(&path).unwrap(), Running::start());
        let settings = postgres.clone().unwrap_or_else(|| settings(&running));
        let found = Runtime::new()
            .unwrap()
            .block_on(async { Runner::new(&settings, postgres.is_some()).await.run(&script).await });
        if postgres.is_some() && std::env::var("UPDATE_GOLDENFILES").is_ok() {
            std::fs::write(&path, found).unwrap();
        } else if found != script {
            let line = found.lines().zip(script.lines()).take_while(|(found, expected)| found == expected).count();
            let [found, expected] = [&found, &script].map(|text| text.lines().nth(line));
            differences.push(format!("{}:{}: {found:?} instead of {expected:?}", path.display(), line + 1));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

fn settings(running: &Running) -> String {
    format!("host=127.0.0.1 port={} user=ann", running.address.port())
}

#[test]
fn an_error_names_the_domain_and_its_constraint() {
    let running = Running::start();
    Runtime::new().unwrap().block_on(async {
        let settings = std::env::var("POSTGRES").unwrap_or_else(|_| settings(&running));
        let client = connect(&settings).await;
        let schema = "BEGIN; CREATE SCHEMA shop; CREATE DOMAIN shop.price AS int CONSTRAINT positive CHECK (VALUE > 0);
            CREATE DOMAIN shop.fee AS shop.price NOT NULL CONSTRAINT even CHECK (VALUE % 2 = 0);
            CREATE TABLE shop.t (a shop.fee CHECK (a > 0)); SAVEPOINT created";
        client.batch_execute(schema).await.unwrap();
        for place in
            ["SELECT (?)::shop.fee", "INSERT INTO shop.t VALUES (?)", "DO 'DECLARE a shop.fee := ?; BEGIN END'"]
        {
            for (value, code, constraint) in
                [("NULL", "23502", None), ("-1", "23514", Some("positive")), ("1", "23514", Some("even"))]
            {
                let error = client.batch_execute(&place.replace('?', value)).await.unwrap_err();
                let error = error.as_db_error().unwrap();
                let found = (error.code().code(), error.schema(), error.datatype(), error.constraint(), error.table());
                assert_eq!(found, (code, Some("shop"), Some("fee"), constraint, None), "{place} with {value}");
                client.batch_execute("ROLLBACK TO created").await.unwrap();
            }
        }
    });
}

#[test]
fn fifty_clients_count_without_an_error() {
    let running = Running::start();
    Runtime::new().unwrap().block_on(async {
        let first = connect(&settings(&running)).await;
        first.batch_execute("CREATE TABLE c (n INTEGER); INSERT INTO c VALUES (0)").await.unwrap();
        let count = async |settings: String| {
            let client = connect(&settings).await;
            for sql in ["UPDATE c SET n = n + 1", "BEGIN; UPDATE c SET n = n + 1; COMMIT"].repeat(5) {
                client.batch_execute(sql).await.unwrap();
            }
        };
        for client in [(); 50].map(|()| tokio::spawn(count(settings(&running)))) {
            client.await.unwrap();
        }
        assert_eq!(answer(&first, "SELECT n FROM c").await, "(500)");
    });
}

#[test]
fn a_wait_ends_when_it_is_cancelled_or_the_holder_disconnects() {
    let running = Running::start();
    Runtime::new().unwrap().block_on(async {
        let mut runner = Runner::new(&settings(&running), false).await;
        runner.run("a: SELECT pg_advisory_lock(1)\nb: SELECT pg_advisory_lock(1)\nc: SELECT pg_advisory_lock(1)").await;
        runner.sessions["b"].client.cancel_token().cancel_query(NoTls).await.unwrap();
        assert_eq!(runner.step("b", "...").await["b"], "error 57014");
        while answer(&runner.observer, "SELECT max(waited_ms) > 0 FROM pg_locks").await != "(t)" {
            sleep(Duration::from_millis(10)).await;
        }
        runner.sessions.remove("a");
        assert_eq!(runner.step("c", "...").await["c"], "()");
    });
}
