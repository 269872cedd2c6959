//! Compares the engine with SQLite, both in memory and with prepared statements: `cargo bench -p bench --bench sql`.
//!
//! Each line shows one statement at one size: the CPU time of the thread for the engine and for SQLite, and their
//! ratio. Both get the same text, choose their own plan, and have every value of every row read. The engine's tables
//! are multi-versioned and each statement is a transaction, which is not true of SQLite.
//!
//! The last lines compare two threads, each with its own session, with one: how much work they do in the same time, at
//! the largest size. This needs two idle cores, because it counts time and not CPU time.
//!
//! `-- ROWS` sets the largest size, and `-- naive` disables the optimizer. Any other word selects the statements whose
//! names contain it.

#![expect(clippy::print_stdout, reason = "a report")]

use std::ops::ControlFlow;

use bench::{Numbers, clock_seconds, cpu_seconds};
use engine::database::{Database, DatabaseOptions, Prepared, Session};
use engine::sql::types::Value;
use engine::sql::{Failure, Options};
use engine::storage::Memory;
use mimalloc::MiMalloc;
use rusqlite::Connection;
use rustix::time::ClockId;

/// As in the command `orrery`.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The same tables in the engine and in SQLite.
struct Both {
    database: Database<Memory>,
    session: Session<Memory>,
    sqlite: Connection,
}

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const SCHEMA: &str =
    "CREATE TABLE facts (id INTEGER PRIMARY KEY, customer INTEGER, product INTEGER, amount INTEGER, note TEXT);
     CREATE TABLE customers (id INTEGER PRIMARY KEY, region INTEGER);
     CREATE TABLE products (id INTEGER PRIMARY KEY, kind INTEGER);";

/// The number of rows per transaction.
const CHUNK: usize = 10_000;

impl Both {
    /// Creates `rows` facts, a tenth as many customers, and a hundred products.
    fn new(rows: u64, statements: Options) -> Result<Self> {
        let options = DatabaseOptions { statements, ..DatabaseOptions::default() };
        let database = Database::on(Memory::new(), options)?;
        let mut both = Self { session: database.session(), database, sqlite: Connection::open_in_memory()? };
        both.session.execute(SCHEMA)?;
        both.sqlite.execute_batch(SCHEMA)?;
        let mut numbers = Numbers(1);
        let mut number = |n: u64| Value::Integer(numbers.below(n) as i64);
        let customers = (rows / 10).max(1);
        let facts = (0..rows as i64).map(|id| {
            let note = Value::from(format!("note {}", id % 1000));
            vec![Value::Integer(id), number(customers), number(100), number(1_000_000_000), note]
        });
        let facts: Vec<_> = facts.collect();
        both.load("facts", &facts)?;
        let pair = |id: u64, groups: u64| vec![Value::Integer(id as i64), Value::Integer((id % groups) as i64)];
        both.load("customers", &(0..customers).map(|id| pair(id, 50)).collect::<Vec<_>>())?;
        both.load("products", &(0..100).map(|id| pair(id, 10)).collect::<Vec<_>>())?;
        both.session.execute("ANALYZE")?;
        both.sqlite.execute_batch("ANALYZE")?;
        Ok(both)
    }

    fn load(&mut self, table: &str, rows: &[Vec<Value>]) -> Result<()> {
        let width = rows.first().map_or(0, Vec::len);
        let marks = (1..=width).map(|n| format!("${n}")).collect::<Vec<_>>().join(", ");
        let sql = format!("INSERT INTO {table} VALUES ({marks})");
        let ours = self.session.prepare(&sql)?;
        let transaction = self.sqlite.transaction()?;
        {
            let mut theirs = transaction.prepare(&sql)?;
            for chunk in rows.chunks(CHUNK) {
                self.session.execute("BEGIN")?;
                for row in chunk {
                    self.session.run(&ours, row)?;
                    theirs.execute(rusqlite::params_from_iter(row.iter().map(to_sqlite)))?;
                }
                self.session.execute("COMMIT")?;
            }
        }
        Ok(transaction.commit()?)
    }
}

/// Runs a query once. Returns the number of rows and a checksum of their values.
fn run(session: &mut Session<Memory>, query: &Prepared, params: &[Value]) -> std::result::Result<(u64, i64), Failure> {
    let (mut count, mut sum) = (0, 0i64);
    session.query(query, params, |row| {
        count += 1;
        for value in row {
            sum = sum.wrapping_add(match value {
                Value::Integer(n) => *n,
                Value::Text(text) => text.len() as i64,
                _ => 0,
            });
        }
        ControlFlow::Continue(())
    })?;
    Ok((count, sum))
}

fn to_sqlite(value: &Value) -> rusqlite::types::Value {
    match value {
        Value::Integer(n) => (*n).into(),
        Value::Float(x) => (*x).into(),
        Value::Boolean(b) => (*b).into(),
        Value::Null => rusqlite::types::Value::Null,
        text => text.to_string().into(),
    }
}

/// Like [`run`], for SQLite.
fn run_sqlite(statement: &mut rusqlite::Statement<'_>, params: impl rusqlite::Params) -> rusqlite::Result<(u64, i64)> {
    let width = statement.column_count();
    let mut rows = statement.query(params)?;
    let (mut count, mut sum) = (0, 0i64);
    while let Some(row) = rows.next()? {
        count += 1;
        for column in 0..width {
            sum = sum.wrapping_add(match row.get_ref(column)? {
                rusqlite::types::ValueRef::Integer(n) => n,
                rusqlite::types::ValueRef::Text(text) => text.len() as i64,
                _ => 0,
            });
        }
    }
    Ok((count, sum))
}

fn report(name: &str, rows: u64, (ours, theirs): (f64, f64), unit: (f64, &str)) {
    let (scale, unit) = unit;
    println!("{name:<34} {rows:>9} {:>10.3} {:>10.3} {unit:<3} {:>6.2}", ours * scale, theirs * scale, ours / theirs);
}

/// The name and text of each query, with the largest number of facts at which it is run without the optimizer. Larger
/// runs would take too long.
const QUERIES: [(&str, &str, u64); 12] = [
    ("scan with a filter", "SELECT id, amount FROM facts WHERE amount < 10000000", u64::MAX),
    ("group by, 100 groups", "SELECT product, COUNT(*), SUM(amount) FROM facts GROUP BY product", u64::MAX),
    ("group by, many groups", "SELECT customer, COUNT(*), SUM(amount) FROM facts GROUP BY customer", u64::MAX),
    ("group by the key", "SELECT id, COUNT(*) FROM facts GROUP BY id", u64::MAX),
    ("sort by an integer", "SELECT id, amount FROM facts ORDER BY amount", u64::MAX),
    ("sort by a text", "SELECT id, note FROM facts ORDER BY note", u64::MAX),
    ("first ten of a sort", "SELECT id, amount FROM facts ORDER BY amount LIMIT 10", u64::MAX),
    ("last ten by the key", "SELECT id, amount FROM facts ORDER BY id DESC LIMIT 10", u64::MAX),
    ("greatest key", "SELECT MAX(id) FROM facts", u64::MAX),
    (
        "join of three with groups",
        "SELECT c.region, COUNT(*), SUM(f.amount) FROM facts f JOIN customers c ON f.customer = c.id
         JOIN products p ON f.product = p.id GROUP BY c.region",
        0,
    ),
    (
        "join of three, few rows",
        "SELECT p.kind, c.region, f.amount FROM products p, customers c, facts f
         WHERE f.customer = c.id AND f.product = p.id AND f.id BETWEEN 100 AND 199",
        0,
    ),
    (
        "customers with a small fact",
        "SELECT id, region FROM customers c
         WHERE EXISTS (SELECT 1 FROM facts f WHERE f.customer = c.id AND f.amount < 50000000)",
        0,
    ),
];

/// The minimum total time of all runs of a statement, in seconds. Short statements may find the processor at a low
/// frequency at first.
const ENOUGH: f64 = 0.1;

/// Runs a query alternately in both databases. The best run counts, out of at least three.
fn compare(both: &mut Both, name: &str, rows: u64, sql: &str) -> Result<()> {
    let query = both.session.prepare(sql)?;
    let mut statement = both.sqlite.prepare(sql)?;
    let (mut ours, mut theirs) = (f64::MAX, f64::MAX);
    let (begin, mut runs) = (cpu_seconds(), 0);
    while runs < 3 || cpu_seconds() - begin < ENOUGH {
        let start = cpu_seconds();
        let given = run(&mut both.session, &query, &[])?;
        let middle = cpu_seconds();
        let expected = run_sqlite(&mut statement, [])?;
        let end = cpu_seconds();
        assert_eq!(given, expected, "{name}");
        // On a busy virtual machine, the clock of a thread can stand still.
        if start < middle && middle < end {
            (ours, theirs, runs) = (ours.min(middle - start), theirs.min(end - middle), runs + 1);
        }
    }
    report(name, rows, (ours, theirs), (1e3, "ms"));
    Ok(())
}

/// Statements that take microseconds are run this many times.
const COUNT: u64 = 100_000;

const POINT_SELECT: &str = "point select";
const SELECT: &str = "SELECT id, amount, note FROM facts WHERE id = $1";
const POINT_INSERT: &str = "point insert";
const THREADS: &str = "two threads";

fn point_select(both: &mut Both, rows: u64) -> Result<()> {
    let query = both.session.prepare(SELECT)?;
    let mut statement = both.sqlite.prepare(SELECT)?;
    let mut numbers = Numbers(7);
    let ids: Vec<i64> = (0..COUNT).map(|_| numbers.below(rows) as i64).collect();
    let (mut a, mut b) = (0i64, 0i64);
    let start = cpu_seconds();
    for &id in &ids {
        a = a.wrapping_add(run(&mut both.session, &query, &[Value::Integer(id)])?.1);
    }
    let ours = cpu_seconds() - start;
    let start = cpu_seconds();
    for &id in &ids {
        b = b.wrapping_add(run_sqlite(&mut statement, [id])?.1);
    }
    let theirs = cpu_seconds() - start;
    assert_eq!(a, b);
    report(POINT_SELECT, rows, (ours / COUNT as f64, theirs / COUNT as f64), (1e6, "us"));
    Ok(())
}

fn point_insert(both: &mut Both, rows: u64) -> Result<()> {
    let new = |id: u64| rows as i64 + id as i64;
    let sql = "INSERT INTO facts VALUES ($1, $2, $3, $4, $5)";
    let insert = both.session.prepare(sql)?;
    let mut statement = both.sqlite.prepare(sql)?;
    let (mut ours, mut theirs) = (0.0, 0.0);
    // In turns, so that a change in the speed of the machine meets both.
    for ids in (0..10).map(|turn| turn * COUNT / 10..(turn + 1) * COUNT / 10) {
        let start = cpu_seconds();
        for id in ids.clone() {
            let [id, customer, product, amount] = [new(id), 1, 2, 3].map(Value::Integer);
            both.session.run(&insert, &[id, customer, product, amount, Value::from("note")])?;
        }
        let middle = cpu_seconds();
        for id in ids {
            statement.execute((new(id), 1, 2, 3, "note"))?;
        }
        (ours, theirs) = (ours + middle - start, theirs + cpu_seconds() - middle);
    }
    report(POINT_INSERT, rows, (ours / COUNT as f64, theirs / COUNT as f64), (1e6, "us"));
    Ok(())
}

/// Transactions that read one row and update two. Nobody else uses these rows, so this shows what locks cost.
fn transactions(both: &mut Both, rows: u64, name: &str, begin: &str) -> Result<()> {
    const UPDATE: &str = "UPDATE facts SET amount = amount + 1 WHERE id = $1";
    let mut statements = Vec::new();
    for (ours, theirs) in [(begin, "BEGIN"), (SELECT, SELECT), (UPDATE, UPDATE), (UPDATE, UPDATE), ("COMMIT", "COMMIT")]
    {
        statements.push((both.session.prepare(ours)?, both.sqlite.prepare(theirs)?));
    }
    let mut times = [0.0; 2];
    for turn in 0..200 {
        let (start, mut numbers) = (cpu_seconds(), Numbers(turn / 2));
        for _ in 0..COUNT / 100 {
            for (ours, theirs) in &mut statements {
                let id = (theirs.parameter_count() > 0).then(|| numbers.below(rows) as i64);
                if turn % 2 == 0 {
                    run(&mut both.session, ours, id.map(Value::Integer).as_slice())?;
                } else {
                    run_sqlite(theirs, rusqlite::params_from_iter(id))?;
                }
            }
        }
        times[turn as usize % 2] += (cpu_seconds() - start) / COUNT as f64;
    }
    report(name, rows, times.into(), (1e6, "us"));
    Ok(())
}

/// How often a second a session runs a query, over a short time.
fn rate(database: &Database<Memory>, rows: u64, sql: &str, seed: u64) -> std::result::Result<f64, Failure> {
    let (mut session, mut numbers) = (database.session(), Numbers(seed));
    let (query, params) = (session.prepare(sql)?, usize::from(sql.contains("$1")));
    let (start, mut runs, mut elapsed) = (clock_seconds(ClockId::Monotonic), 0, 0.0);
    while elapsed < ENOUGH {
        // The clock is read less often as the runs add up.
        for _ in 0..=runs / 16 {
            run(&mut session, &query, &[Value::Integer(numbers.below(rows) as i64)][..params])?;
            runs += 1;
        }
        elapsed = clock_seconds(ClockId::Monotonic) - start;
    }
    Ok(f64::from(runs) / elapsed)
}

/// Reports how much more work two threads do than one: 2 is perfect. Two threads on separate databases share nothing, so they
/// show what the machine allows. The three cases take turns.
fn threads([database, separate]: [&Database<Memory>; 2], name: &str, rows: u64, sql: &str) -> Result<()> {
    let (mut one, mut two) = (0.0, [0.0; 2]);
    for seed in 0..12 {
        one += rate(database, rows, sql, seed)?;
        for (sum, second) in two.iter_mut().zip([database, separate]) {
            *sum += std::thread::scope(|scope| {
                let other = scope.spawn(|| rate(second, rows, sql, seed + 100));
                Ok::<_, Failure>(rate(database, rows, sql, seed)? + other.join().expect("a query does not panic")?)
            })?;
        }
    }
    let [shared, apart] = two.map(|two| two / one);
    println!("{name:<34} {rows:>9} {shared:>10.2} times the work of one thread, {apart:.2} on separate databases");
    Ok(())
}

fn main() -> Result<()> {
    let most = std::env::args().find_map(|arg| arg.parse::<u64>().ok()).unwrap_or(1_000_000);
    let naive = std::env::args().any(|arg| arg == "naive");
    // Cargo adds `--bench` to the arguments.
    let is_word = |arg: &String| arg != "naive" && !arg.starts_with('-') && arg.parse::<u64>().is_err();
    let words: Vec<String> = std::env::args().skip(1).filter(is_word).collect();
    let wanted = |name: &str| words.is_empty() || words.iter().any(|word| name.contains(word));
    let options = Options { optimize: !naive, ..Options::default() };
    println!("{:<34} {:>9} {:>10} {:>10} {:<3} {:>6}", "statement", "rows", "engine", "SQLite", "", "ratio");
    for rows in [10_000, 100_000, 1_000_000].into_iter().filter(|rows| *rows <= most) {
        let mut both = Both::new(rows, options)?;
        for (name, sql, most_naive) in QUERIES {
            if wanted(name) && (!naive || rows <= most_naive) {
                compare(&mut both, name, rows, sql)?;
            }
        }
        if wanted(POINT_SELECT) {
            point_select(&mut both, rows)?;
        }
        if wanted(POINT_INSERT) {
            point_insert(&mut both, rows)?;
        }
        if wanted(THREADS) && !naive && rows * 10 > most.min(1_000_000) {
            let separate = Both::new(rows, options)?.database;
            for (name, sql, _) in QUERIES.into_iter().chain([(POINT_SELECT, SELECT, 0)]) {
                threads([&both.database, &separate], name, rows, sql)?;
            }
        }
        // Last, because they leave old versions behind.
        for (name, begin) in
            [("transaction", "BEGIN"), ("transaction, read committed", "BEGIN ISOLATION LEVEL READ COMMITTED")]
        {
            if wanted(name) {
                transactions(&mut both, rows, name, begin)?;
            }
        }
    }
    Ok(())
}
