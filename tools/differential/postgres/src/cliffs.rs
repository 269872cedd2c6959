//! Searches for *cliffs*: statements whose work grows with the table in Orrery, and far less in PostgreSQL.
//!
//! Each statement runs on indexed tables of two sizes, in a transaction that is rolled back. Its work is the number of rows and index
//! entries that it reads, as the servers count them, so no clock decides. The statements come from
//! `cliffs.txt`, whose answers are compared too, or from an [`application`].
//!
//! ```text
//!              small    large
//! Orrery       2,000   20,000     grows 10 times: a cliff
//! PostgreSQL      10       10
//! ```

mod application;
mod log;

use anyhow::{Context, Result, anyhow};
use commands::Progress;
use tokio_postgres::Client;

use crate::answer::{Answer, Difference, Mode, Table, ask, compare};
use crate::run::Runner;
use crate::templates::TEMPLATES;
use sql_programs::grammar::{Fragment, Generator, Grammar, statements};

const SCHEMAS: [&str; 2] = ["dp_small", "dp_large"];

/// The rows of the larger table of `cliffs.txt`, in each schema.
const ORDERS: [u64; 2] = [2_000, 20_000];

/// At a cliff, Orrery's work grows so many times as much as PostgreSQL's, and ends so many times as high.
const FACTOR: f64 = 4.0;

/// Counts as read by each statement, so that a few rows more or less decide nothing.
const SLACK: f64 = 100.0;

/// How many rows and entries the session has read, in Orrery and in PostgreSQL.
const COUNTERS: [&str; 2] = [
    "SELECT (SELECT sum(seq_tup_read) FROM pg_stat_user_tables) + (SELECT coalesce(sum(idx_tup_read), 0) FROM pg_stat_user_indexes)",
    "SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relnamespace = (SELECT to_regnamespace(current_schema))",
];

/// The rows that one server has read for a statement, by the size of the tables.
#[derive(Clone, Copy, Default)]
struct Work([u64; 2]);

impl Work {
    fn is_cliff_beside(self, peer: Self) -> bool {
        let [[small, large], [peer_small, peer_large]] =
            [self, peer].map(|work| work.0.map(|rows| rows as f64 + SLACK));
        large / small > FACTOR * (peer_large / peer_small).max(1.0) && large > FACTOR * peer_large
    }
}

impl Runner {
    pub async fn search_cliffs(&mut self, seed: u64, queries: u64) -> Result<()> {
        let grammar = Grammar::load(TEMPLATES);
        let mut generator = Generator::new(&grammar, seed, 0);
        let setup = generator.statement("cliff_setup").whole.sql;
        self.create_schemas().await?;
        for client in &self.clients {
            for (schema, rows) in SCHEMAS.into_iter().zip(ORDERS) {
                must(client, &format!("SET search_path = {schema}")).await?;
                for sql in statements(&setup.replace("@rows", &rows.to_string())) {
                    must(client, &sql).await?;
                }
            }
        }
        let progress = Progress::new(queries, "statements", None);
        for _ in 0..queries {
            let statement = generator.statement("cliff").whole;
            self.judge_growth(&statement).await.with_context(|| statement.sql.clone())?;
            progress.advance(1);
        }
        self.drop_schemas().await
    }

    async fn create_schemas(&self) -> Result<()> {
        self.drop_schemas().await?;
        for client in &self.clients {
            // Workers keep their counts to themselves.
            must(client, "SET max_parallel_workers_per_gather = 0").await?;
            for schema in SCHEMAS {
                must(client, &format!("CREATE SCHEMA {schema}")).await?;
            }
        }
        Ok(())
    }

    async fn drop_schemas(&self) -> Result<()> {
        for client in &self.clients {
            must(client, &format!("DROP SCHEMA IF EXISTS {} CASCADE", SCHEMAS.join(", "))).await?;
        }
        Ok(())
    }

    async fn judge_growth(&mut self, Fragment { sql, template }: &Fragment<'_>) -> Result<()> {
        let ([mut own, mut peer], mut has_succeeded) = ([Work::default(); 2], true);
        for (size, schema) in SCHEMAS.into_iter().enumerate() {
            let (answer, peer_answer);
            (answer, own.0[size]) = measure(&self.clients[0], COUNTERS[0], schema, sql).await?;
            (peer_answer, peer.0[size]) = measure(&self.clients[1], COUNTERS[1], schema, sql).await?;
            has_succeeded &= peer_answer.is_ok();
            if let Some(difference) = compare([answer, peer_answer], Mode::default()) {
                self.report.mismatch(template, sql, difference);
            }
        }
        self.report.queries += 1;
        self.report.succeeded += u64::from(has_succeeded);
        if has_succeeded {
            self.report_cliff(template, sql, [own, peer]);
        }
        Ok(())
    }

    fn report_cliff(&mut self, template: &str, sql: &str, [own, peer]: [Work; 2]) {
        if own.is_cliff_beside(peer) {
            let sides = [own, peer].map(|Work([small, large])| format!("reads {small} rows, and then {large}"));
            self.report.mismatch(template, sql, Difference { what: "cliff", sides });
        }
    }
}

/// The answer to a statement, and the rows that it has read. A failed statement has read none.
async fn measure(client: &Client, counter: &str, schema: &str, sql: &str) -> Result<(Answer, u64)> {
    let count =
        async || must(client, counter).await?.number().context("the server does not count the rows that it reads");
    must(client, &format!("BEGIN; SET LOCAL search_path = {schema}")).await?;
    let before = count().await?;
    let answer = ask(client, sql, Mode::default()).await?;
    let rows = if answer.is_ok() { count().await? - before } else { 0 };
    must(client, "ROLLBACK").await?;
    Ok((answer, rows))
}

async fn must(client: &Client, sql: &str) -> Result<Table> {
    ask(client, sql, Mode::default()).await?.map_err(|error| anyhow!("{sql}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_work_that_grows_faster_and_ends_higher_is_a_cliff() {
        let is_cliff = |own, peer| Work(own).is_cliff_beside(Work(peer));
        assert!(is_cliff([2_000, 20_000], [10, 10]));
        assert!(is_cliff([400_000, 40_000_000], [2_200, 22_000]));
        assert!(!is_cliff([2_000, 20_000], [200, 2_000]));
        assert!(!is_cliff([10, 200], [2_000, 10]));
    }
}
