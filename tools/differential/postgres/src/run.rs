//! Runs rounds on both servers.
//!
//! A round creates tables, and then alternates between a pipelined batch of queries and a write. It ends early if the
//! tables may differ, because all later mismatches would have that cause. Its second half changes a schema step by step, and
//! compares the tables and the catalog after each step. Last, it compares how often statements evaluate their expressions.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::task::JoinHandle;
use tokio_postgres::{Client, NoTls};

use crate::answer::{Answer, Difference, Mode, ask, compare};
use crate::report::Report;
use sql_programs::grammar::{Fragment, Generator, Statement, statements};

const BATCHES: u64 = 10;
const BATCH: u64 = 50;
pub const QUERIES_PER_ROUND: u64 = BATCHES * BATCH;
/// One of so many queries is also explained.
const EXPLAINED: u64 = 8;
/// The steps that change the schema in each round.
const SCHEMA_STEPS: usize = 80;
/// The statements of each round whose evaluations are counted.
const COUNTED: usize = 40;
const TIMEOUT: Duration = Duration::from_mins(2);

type Pending = [JoinHandle<Result<Answer>>; 2];

pub struct Runner {
    /// Orrery and PostgreSQL.
    pub clients: [Arc<Client>; 2],
    /// Whether to print the statements that change something.
    pub echo: bool,
    pub report: Report,
}

pub async fn connect(connection: &str) -> Result<Arc<Client>> {
    let (client, connection) = tokio::time::timeout(TIMEOUT, tokio_postgres::connect(connection, NoTls)).await??;
    tokio::spawn(connection);
    Ok(Arc::new(client))
}

async fn receive([orrery, postgres]: Pending, sql: &str) -> Result<[Answer; 2]> {
    let wait = async |task: JoinHandle<Result<Answer>>| tokio::time::timeout(TIMEOUT, task).await??;
    Ok([
        wait(orrery).await.with_context(|| format!("Orrery has not answered {sql}"))?,
        wait(postgres).await.with_context(|| format!("PostgreSQL has not answered {sql}"))?,
    ])
}

impl Runner {
    pub async fn round(&mut self, mut generator: Generator<'_>) -> Result<()> {
        if self.script("setup", &mut generator).await? {
            for _ in 0..BATCHES {
                self.batch(&mut generator).await?;
                if !self.script("change", &mut generator).await? {
                    break;
                }
            }
        }
        self.script("cleanup", &mut generator).await?;
        self.change_schema(&mut generator).await?;
        self.script("schema_cleanup", &mut generator).await?;
        if self.script("counting_setup", &mut generator).await? {
            self.count_evaluations(&mut generator).await?;
        }
        self.script("counting_cleanup", &mut generator).await.map(drop)
    }

    /// Compares the rows of statements that call `nextval`, and then how far each has advanced the sequence.
    async fn count_evaluations(&mut self, generator: &mut Generator<'_>) -> Result<()> {
        for _ in 0..COUNTED {
            let Fragment { sql, template } = generator.statement("counting").whole;
            let answers = receive(self.send(&sql, Mode::default()), &sql).await?;
            self.report.other_statements += 1;
            self.report.others_succeeded += u64::from(answers[1].is_ok());
            let counts = receive(self.send("SELECT nextval('dp_calls')", Mode::default()), &sql).await?;
            let of_counts = compare(counts, Mode::default()).map(|found| Difference { what: "evaluations", ..found });
            if let Some(difference) = compare(answers, Mode::default()).or(of_counts) {
                self.report.mismatch(template, &sql, difference);
                break;
            }
        }
        Ok(())
    }

    async fn change_schema(&mut self, generator: &mut Generator<'_>) -> Result<()> {
        let steps = ["schema_step", "inspection", "inspection"].repeat(SCHEMA_STEPS);
        for rule in std::iter::once("schema_setup").chain(steps) {
            if !self.script(rule, generator).await? {
                break;
            }
        }
        Ok(())
    }

    fn send(&self, sql: &str, mode: Mode) -> Pending {
        self.clients.clone().map(|client| {
            let sql = sql.to_owned();
            tokio::spawn(async move { ask(&client, &sql, mode).await })
        })
    }

    /// Runs statements one by one, and returns whether the servers agree on all.
    async fn script(&mut self, rule: &str, generator: &mut Generator<'_>) -> Result<bool> {
        for sql in &statements(&generator.statement(rule).whole.sql) {
            if self.echo {
                eprintln!("{sql};");
            }
            let answers = receive(self.send(sql, Mode::default()), sql).await?;
            self.report.other_statements += 1;
            self.report.others_succeeded += u64::from(answers[1].is_ok());
            if let Some(difference) = compare(answers, Mode::default()) {
                let command = sql.split(' ').take(3).collect::<Vec<_>>().join(" ");
                self.report.mismatch(&command, sql, difference);
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn batch(&mut self, generator: &mut Generator<'_>) -> Result<()> {
        let mut sent = Vec::new();
        for _ in 0..BATCH {
            let rules = ["ordered", "query", "query", "projection", "projection", "projection", "spelled_query"];
            let rule = rules[generator.below(rules.len())];
            let mode = Mode { ordered: rule == "ordered", binary: generator.below(8) == 0 };
            let statement = generator.statement(rule);
            sent.push((self.send(&statement.whole.sql, mode), statement, mode));
        }
        for (pending, Statement { whole, parts, .. }, mode) in sent {
            let answers = receive(pending, &whole.sql).await?;
            self.report.queries += 1;
            self.report.binary += u64::from(mode.binary);
            self.report.succeeded += u64::from(answers[1].is_ok());
            if let (Ok(table), 0) = (&answers[0], self.report.queries % EXPLAINED) {
                self.explain(&whole, table.len()).await?;
            }
            if let Some(difference) = compare(answers, mode)
                && !self.narrow(&parts, Mode { ordered: false, ..mode }).await?
            {
                self.report.mismatch(whole.template, &whole.sql, difference);
            }
        }
        Ok(())
    }

    /// Orrery's plans are its own. But EXPLAIN ANALYZE must count as many rows at the top as the query has returned.
    async fn explain(&mut self, query: &Fragment<'_>, rows: usize) -> Result<()> {
        let (sql, counted) = (format!("EXPLAIN ANALYZE {}", query.sql), format!("(rows {rows}, "));
        let top =
            ask(&self.clients[0], &sql, Mode::default()).await?.map_or_else(|error| error, |plan| plan.top_of_plan());
        if !top.contains(&counted) {
            self.report.mismatch(query.template, &sql, Difference { what: "plan", sides: [top, counted] });
        }
        Ok(())
    }

    /// Reports the innermost expression that differs on its own. Returns whether there is one.
    async fn narrow(&mut self, parts: &[Fragment<'_>], mode: Mode) -> Result<bool> {
        for part in parts {
            let sql = format!("SELECT {} FROM dp_a a", part.sql);
            let Some(difference) = compare(receive(self.send(&sql, mode), &sql).await?, mode) else { continue };
            // With its inputs, a row explains itself. Both servers refuse this for an aggregate.
            let words = part.sql.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let inputs: Vec<_> = std::iter::once("id").chain(words.filter(|word| word.starts_with("c_"))).collect();
            let wider = format!("SELECT {}, {} FROM dp_a a", inputs.join(", "), part.sql);
            match compare(receive(self.send(&wider, mode), &wider).await?, mode) {
                Some(difference) => self.report.mismatch(part.template, &wider, difference),
                None => self.report.mismatch(part.template, &sql, difference),
            }
            return Ok(true);
        }
        Ok(false)
    }
}
