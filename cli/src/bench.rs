//! `orrery bench`: the throughput and latency of four simple statements, on the files of a database or on a server.
//!
//! It creates one table under a new name, fills it, runs each [`Test`] for a fixed time, and drops the table. Each client is a
//! thread that sends its next statement when it has the last answer. Clients write different rows, so none waits for a lock.

use std::fmt;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, bail, ensure};
use clap::{Args, value_parser};
use commands::Progress;
use engine::plugin::Plugins;
use engine::storage::Engine;
use serde::Serialize;
use server::Event;
use signal_hook::consts::{SIGINT, SIGTERM};

use crate::key::KeyFlag;
use crate::sql::{self, Database};
use crate::store::StoreFlags;

/// The rows that one statement loads.
const LOADED_ROWS: u64 = 1_000;
/// The rows that one statement of [`Test::Scan`] returns.
const SCANNED_ROWS: u64 = 100;
/// A prime above the most rows, so that its multiples visit each row once, in a scattered order.
const STRIDE: u64 = 2_654_435_761;

#[derive(Args)]
#[command(after_help = "It works in a new table named orrery_bench_..., and drops it in the end, also after Ctrl-C.")]
pub struct Arguments {
    /// The directory of a database, which is created if it is missing. Or the URL of a server, as for `orrery sql`
    #[arg(value_name = "DIRECTORY|URL")]
    target: PathBuf,
    /// How many rows of about 100 bytes the table begins with
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = value_parser!(u64).range(SCANNED_ROWS..=1_000_000_000))]
    rows: u64,
    /// How many connections work at once. A directory has only one
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u64).range(1..=100))]
    clients: u64,
    /// How long each of the four tests runs
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = duration)]
    duration: Duration,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// The storage engine of a new directory: btree (the default), lsm, bitcask, or that of a plugin
    #[arg(long, value_parser = server::settings::parse_engine)]
    engine: Option<Engine>,
    #[command(flatten)]
    flags: StoreFlags,
    #[command(flatten)]
    key: KeyFlag,
}

/// It has a limit because a test keeps all its latencies.
fn duration(text: &str) -> anyhow::Result<Duration> {
    let duration = humantime::parse_duration(text)?;
    ensure!((Duration::from_millis(1)..=Duration::from_mins(5)).contains(&duration), "it must be from 1ms to 5min");
    Ok(duration)
}

pub fn run(arguments: &Arguments, plugins: &Plugins) -> anyhow::Result<ExitCode> {
    let Arguments { target, clients, engine, flags, key, .. } = arguments;
    ensure!(
        *clients == 1 || sql::is_url(target),
        "a directory takes one client: for more, start `orrery serve` and give its URL"
    );
    let open = |_| sql::open(target, *engine, flags, key, plugins);
    let mut sessions = (0..*clients).map(open).collect::<anyhow::Result<Vec<_>>>()?;
    let table = format!("orrery_bench_{}_{}", SystemTime::UNIX_EPOCH.elapsed()?.as_millis(), std::process::id());
    let bench = Bench { arguments, table: &table, is_interrupted: Arc::default() };
    for signal in [SIGINT, SIGTERM] {
        // The second signal does not wait for a server that hangs.
        signal_hook::flag::register_conditional_default(signal, Arc::clone(&bench.is_interrupted))?;
        signal_hook::flag::register(signal, Arc::clone(&bench.is_interrupted))?;
    }
    // This fails if the name is taken, so the table that is dropped is always ours.
    let create = format!("CREATE TABLE {table} (id BIGINT PRIMARY KEY, n BIGINT NOT NULL, body TEXT NOT NULL)");
    execute(&mut *sessions[0], &create, "CREATE TABLE")?;
    let report = bench.run(&mut sessions);
    if let Err(error) = execute(&mut *sessions[0], &format!("DROP TABLE {table}"), "DROP TABLE") {
        crate::complain(&format!("warning: the table {table} may be left, so drop it yourself: {error:#}"));
    }
    let text = if arguments.json { serde_json::to_string_pretty(&report?)? } else { report?.to_string() };
    writeln!(io::stdout(), "{text}")?;
    Ok(ExitCode::SUCCESS)
}

/// Runs a statement, which must complete with this tag. So one that misses its rows does not pass for a fast one.
fn execute(session: &mut dyn Database, sql: &str, tag: &str) -> anyhow::Result<()> {
    session.query(sql.as_bytes())?;
    let mut answer = Ok(String::new());
    while let Some(event) = session.event()? {
        match event {
            Event::Complete(found) => answer = Ok(found),
            Event::Error(error) => answer = Err(error),
            _ => {}
        }
    }
    match answer {
        Ok(found) if found == tag => Ok(()),
        Ok(found) => bail!("`{sql}` has answered {found:?} instead of {tag:?}"),
        Err(error) => {
            bail!(
                "`{sql}` has failed: {}{}",
                error.message,
                error.hint.map(|hint| format!("; {hint}")).unwrap_or_default()
            )
        }
    }
}

#[derive(Clone, Copy)]
enum Test {
    Read,
    Scan,
    Update,
    Insert,
}

const TESTS: [(Test, &str); 4] =
    [(Test::Read, "reads"), (Test::Scan, "scans"), (Test::Update, "updates"), (Test::Insert, "inserts")];

struct Bench<'a> {
    arguments: &'a Arguments,
    table: &'a str,
    is_interrupted: Arc<AtomicBool>,
}

impl Bench<'_> {
    fn run(&self, sessions: &mut [Box<dyn Database>]) -> anyhow::Result<Report> {
        let Arguments { rows, clients, .. } = *self.arguments;
        let load_seconds = self.load(&mut *sessions[0])?.as_secs_f64();
        let tests = TESTS.into_iter().map(|(test, name)| self.measure(test, name, sessions));
        Ok(Report { rows, clients, load_seconds, tests: tests.collect::<anyhow::Result<_>>()? })
    }

    fn execute(&self, session: &mut dyn Database, (sql, tag): &(String, String)) -> anyhow::Result<()> {
        ensure!(!self.is_interrupted.load(Ordering::Relaxed), "interrupted");
        execute(session, sql, tag)
    }

    fn load(&self, session: &mut dyn Database) -> anyhow::Result<Duration> {
        let (table, rows) = (self.table, self.arguments.rows);
        let (progress, start) = (Progress::new(rows, "rows", None), Instant::now());
        for first in (0..rows).step_by(LOADED_ROWS as usize) {
            let count = LOADED_ROWS.min(rows - first);
            let series = format!("generate_series({first}, {})", first + count - 1);
            let sql = format!("INSERT INTO {table} SELECT id, 0, repeat(md5(id::text), 3) FROM {series} id");
            self.execute(session, &(sql, format!("INSERT 0 {count}")))?;
            progress.advance(count);
        }
        Ok(start.elapsed())
    }

    /// The text and the tag of a client's statement. Clients and steps count from 0.
    fn statement(&self, test: Test, client: u64, step: u64) -> (String, String) {
        let (table, Arguments { rows, clients, .. }) = (self.table, self.arguments);
        let share = rows / clients;
        let id = client * share + step % share * STRIDE % share;
        match test {
            Test::Read => (format!("SELECT * FROM {table} WHERE id = {id}"), "SELECT 1".into()),
            Test::Scan => {
                let first = id.min(rows - SCANNED_ROWS);
                let sql = format!("SELECT * FROM {table} WHERE id >= {first} AND id < {}", first + SCANNED_ROWS);
                (sql, format!("SELECT {SCANNED_ROWS}"))
            }
            Test::Update => (format!("UPDATE {table} SET n = n + 1 WHERE id = {id}"), "UPDATE 1".into()),
            Test::Insert => {
                let id = rows + step * clients + client;
                (format!("INSERT INTO {table} VALUES ({id}, 0, repeat(md5('{id}'), 3))"), "INSERT 0 1".into())
            }
        }
    }

    fn measure(
        &self,
        test: Test,
        name: &'static str,
        sessions: &mut [Box<dyn Database>],
    ) -> anyhow::Result<Measurement> {
        let duration = self.arguments.duration;
        let (progress, start) = (Progress::open_ended(name, Some(duration)), Instant::now());
        let work = &|client: u64, session: &mut dyn Database| {
            let mut latencies = Vec::new();
            while latencies.is_empty() || start.elapsed() < duration {
                let statement = self.statement(test, client, latencies.len() as u64);
                let sent = Instant::now();
                self.execute(session, &statement)?;
                latencies.push(sent.elapsed());
                progress.advance(1);
            }
            anyhow::Ok(latencies)
        };
        let latencies = std::thread::scope(|scope| {
            let mut threads = Vec::new();
            for (client, session) in (0..).zip(sessions) {
                let builder = std::thread::Builder::new().stack_size(server::STACK);
                let thread = builder.spawn_scoped(scope, move || work(client, &mut **session));
                threads.push(thread.context("cannot start a thread for each client")?);
            }
            let mut latencies = Vec::new();
            for thread in threads {
                latencies.extend(thread.join().ok().context("a client has panicked")??);
            }
            anyhow::Ok(latencies)
        })?;
        Ok(Measurement::new(name, latencies, start.elapsed()))
    }
}

#[derive(Serialize)]
struct Report {
    rows: u64,
    clients: u64,
    load_seconds: f64,
    tests: Vec<Measurement>,
}

#[derive(Serialize)]
struct Measurement {
    name: &'static str,
    statements: usize,
    per_second: f64,
    median_ms: f64,
    p99_ms: f64,
    max_ms: f64,
}

impl Measurement {
    /// There is at least one latency.
    fn new(name: &'static str, mut latencies: Vec<Duration>, time: Duration) -> Self {
        latencies.sort_unstable();
        let statements = latencies.len();
        let percentile = |percent: usize| latencies[(statements * percent).div_ceil(100) - 1].as_nanos() as f64 / 1e6;
        let per_second = statements as f64 / time.as_secs_f64();
        Self {
            name,
            statements,
            per_second,
            median_ms: percentile(50),
            p99_ms: percentile(99),
            max_ms: percentile(100),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "rows     {}, loaded in {:.2} s\nclients  {}\n", self.rows, self.load_seconds, self.clients)?;
        write!(f, "test     statements  per second  median ms    p99 ms    max ms")?;
        for Measurement { name, statements, per_second, median_ms, p99_ms, max_ms } in &self.tests {
            write!(f, "\n{name:<8} {statements:>10} {per_second:>11.0} {median_ms:>10.3} {p99_ms:>9.3} {max_ms:>9.3}")?;
        }
        Ok(())
    }
}
