//! Dates, NUMERIC, JSON and window functions, beside PostgreSQL.
//!
//! `POSTGRES="host=... user=postgres" cargo bench -p bench --bench types` needs a superuser of a server on Linux, which reports
//! its own CPU time. The table is temporary, and both databases keep it in memory. Each query returns one row, which must be the
//! same in both.

#![expect(clippy::print_stdout, clippy::disallowed_methods, reason = "a program that reports times")]

use bench::cpu_seconds;
use engine::Database;
use engine::sql::Output;
use mimalloc::MiMalloc;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const SETUP: &str = "SET timezone = 'UTC'; SET work_mem = '1GB';
    CREATE TEMP TABLE sales (id int PRIMARY KEY, shop int, at timestamp, price numeric(9, 2), extra jsonb);
    INSERT INTO sales SELECT n, n % 100, timestamp '2020-01-01' + n * interval '7 minutes', n * 997 % 100003 / 100.0,
        jsonb_build_object('kind', n % 7, 'tag', 'x') FROM generate_series(1, 300000) AS n;
    ANALYZE sales";

const QUERIES: [(&str, &str); 8] = [
    ("dates: a range", "SELECT count(*) FROM sales WHERE at >= '2021-01-01' AND at < '2021-07-01'"),
    ("dates: by month", "SELECT max(n) FROM (SELECT count(*) AS n FROM sales GROUP BY date_trunc('month', at)) AS s"),
    ("dates: arithmetic", "SELECT max(at + interval '1 month') FROM sales"),
    ("NUMERIC: a sum", "SELECT sum(price) FROM sales"),
    ("NUMERIC: arithmetic", "SELECT sum(round(price * 1.19 / 3, 2)) FROM sales"),
    ("JSONB: a field", "SELECT count(*) FROM sales WHERE extra ->> 'kind' = '3'"),
    (
        "windows: a rank",
        "SELECT sum(n) FROM (SELECT rank() OVER (PARTITION BY shop ORDER BY price) AS n FROM sales) AS s",
    ),
    (
        "windows: a moving sum",
        "SELECT max(n) FROM (SELECT sum(price) OVER (ORDER BY at ROWS 9 PRECEDING) AS n FROM sales) AS s",
    ),
];

async fn value(client: &Client, sql: &str) -> Result<String> {
    let messages = client.simple_query(sql).await?;
    let value =
        messages.iter().find_map(|message| if let SimpleQueryMessage::Row(row) = message { row.get(0) } else { None });
    Ok(value.ok_or("PostgreSQL has returned no value")?.to_owned())
}

async fn their_milliseconds(client: &Client) -> Result<f64> {
    Ok(value(client, "SELECT split_part(pg_read_file('/proc/self/schedstat'), ' ', 1)::float8 / 1e6").await?.parse()?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let Ok(settings) = std::env::var("POSTGRES") else {
        eprintln!("skipped: set POSTGRES to the connection of a PostgreSQL server");
        return Ok(());
    };
    let (client, connection) = tokio_postgres::connect(&settings, NoTls).await?;
    tokio::spawn(connection);
    client.batch_execute(&format!("SET jit = off; SET temp_buffers = '256MB'; {SETUP}")).await?;
    let mut session = Database::in_memory().session();
    session.execute(&format!("SET dialect = postgresql; {SETUP}"))?;
    println!("{:<24} {:>10} {:>14} {:>6}", "300,000 rows", "engine ms", "PostgreSQL ms", "ratio");
    for (name, sql) in QUERIES {
        let (mut ours, mut theirs) = (f64::MAX, f64::MAX);
        for _ in 0..5 {
            let start = cpu_seconds();
            let Some(Output::Select { rows, .. }) = session.execute(sql)?.pop() else { unreachable!("it is a query") };
            ours = ours.min((cpu_seconds() - start) * 1e3);
            let start = their_milliseconds(&client).await?;
            assert_eq!(rows[0][0].to_string(), value(&client, sql).await?, "{name}");
            theirs = theirs.min(their_milliseconds(&client).await? - start);
        }
        println!("{name:<24} {ours:>10.1} {theirs:>14.1} {:>6.2}", ours / theirs);
    }
    Ok(())
}
