//! A table that is larger than memory: `cargo bench -p bench --bench large -- ROWS DIR`.
//!
//! Loads rows of 100 bytes into a database on files, and then reads and changes them. Each line shows a task, its time, and
//! the most memory that the process has had until then.

#![expect(
    clippy::print_stdout,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a report about files and the time of the host"
)]

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Instant;

use engine::database::{Database, DatabaseOptions, Prepared, Session};
use engine::disk::OsDisk;
use engine::sql::Failure;
use engine::sql::types::Value;
use engine::storage::{AnyStorage, Engine};
use mimalloc::MiMalloc;

/// As in the command `orrery`.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn open(path: &Path) -> std::result::Result<Session<AnyStorage<OsDisk>>, Failure> {
    Ok(Database::open_any(path, Engine::BTree, DatabaseOptions::default())?.session())
}

/// Runs a task, and prints how long it took.
fn timed<T>(name: &str, work: impl FnOnce() -> std::result::Result<T, Failure>) -> Result<T> {
    let start = Instant::now();
    let result = work()?;
    let seconds = start.elapsed().as_secs_f64();
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or("?").trim().to_owned();
    println!("{name:<40} {seconds:>10.3} s   {peak:>12}");
    Ok(result)
}

/// The first value of a query's last row.
fn last(
    session: &mut Session<AnyStorage<OsDisk>>,
    query: &Prepared,
    params: &[Value],
) -> std::result::Result<Value, Failure> {
    let mut found = Value::Null;
    session.query(query, params, |row| {
        found = row[0].clone();
        ControlFlow::Continue(())
    })?;
    Ok(found)
}

fn main() -> Result<()> {
    let (mut rows, mut directory) = (10_000_000, std::env::temp_dir());
    for argument in std::env::args().skip(1).filter(|argument| argument != "--bench") {
        match argument.parse::<i64>() {
            Ok(number) => rows = number,
            Err(_) => directory = PathBuf::from(argument),
        }
    }
    let directory = tempfile::tempdir_in(directory)?;
    let mut session = open(directory.path())?;
    session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER, note TEXT)")?;
    timed("load", || {
        let insert = session.prepare("INSERT INTO t VALUES ($1, $2, $3)")?;
        for first in (0..rows).step_by(10_000) {
            session.execute("BEGIN")?;
            for id in first..rows.min(first + 10_000) {
                session.run(&insert, &[id.into(), (id % 1_000).into(), format!("{id:080}").into()])?;
            }
            session.execute("COMMIT")?;
        }
        Ok(())
    })?;
    timed("close", || {
        drop(session);
        Ok(())
    })?;
    let mut session = timed("open", || open(directory.path()))?;
    let count = session.prepare("SELECT count(*) FROM t")?;
    timed("count(*)", || {
        assert_eq!(last(&mut session, &count, &[])?, rows.into());
        Ok(())
    })?;
    let sum = session.prepare("SELECT sum(n) FROM t")?;
    timed("a sum over all rows", || last(&mut session, &sum, &[]))?;
    let ids = |count: i64| (0..count).map(move |n| n * 7_919_999 % rows);
    let point = session.prepare("SELECT id FROM t WHERE id = $1")?;
    timed("100,000 point reads", || {
        for id in ids(100_000) {
            assert_eq!(last(&mut session, &point, &[id.into()])?, id.into());
        }
        Ok(())
    })?;
    let range = session.prepare("SELECT count(n) FROM t WHERE id BETWEEN $1 AND $1 + 999")?;
    timed("1,000 scans of 1,000 rows", || {
        for id in ids(1_000).map(|id| id.min(rows - 1_000)) {
            assert_eq!(last(&mut session, &range, &[id.into()])?, 1_000.into());
        }
        Ok(())
    })?;
    timed("10,000 updates, each durable", || {
        let update = session.prepare("UPDATE t SET n = n + 1 WHERE id = $1")?;
        ids(10_000).try_for_each(|id| session.run(&update, &[id.into()]).map(drop))
    })?;
    timed("an update of 100,000 rows", || {
        session.execute(&format!("UPDATE t SET n = n + 1 WHERE id < {}", rows.min(100_000)))
    })?;
    let Value::Integer(before) = last(&mut session, &sum, &[])? else { return Err("a sum is an integer".into()) };
    timed("an update of all rows", || session.execute("UPDATE t SET n = n + 1"))?;
    assert_eq!(last(&mut session, &sum, &[])?, (before + rows).into());
    drop(session);
    [1_000, 10_000, 40_000].into_iter().try_for_each(|updates| recover(directory.path(), ids(updates)))
}

/// Updates rows, and opens a copy of the files as a crash would have left them.
fn recover(path: &Path, ids: impl Iterator<Item = i64>) -> Result<()> {
    let mut session = open(path)?;
    let update = session.prepare("UPDATE t SET n = n + 1 WHERE id = $1")?;
    for some in ids.collect::<Vec<_>>().chunks(100) {
        session.execute("BEGIN")?;
        some.iter().try_for_each(|&id| session.run(&update, &[id.into()]).map(drop))?;
        session.execute("COMMIT")?;
    }
    let (copy, mut log) = (tempfile::tempdir_in(path)?, 0);
    std::fs::create_dir(copy.path().join("data"))?;
    for file in std::fs::read_dir(path.join("data"))? {
        let name = Path::new("data").join(file?.file_name());
        let bytes = std::fs::copy(path.join(&name), copy.path().join(&name))?;
        std::fs::File::open(copy.path().join(&name))?.sync_all()?;
        log += if name.ends_with("data") { 0 } else { bytes };
    }
    drop(session);
    timed(&format!("open after a crash, {} MiB of log", log >> 20), || open(copy.path())).map(drop)
}
