//! Searches for cliffs among the [logged](super::log) statements of an application, such as the test suite of a framework.
//!
//! The application's tables and indexes are created at both sizes. Its own rows are too few, so a table gets generated ones before its
//! first query. A unique column counts from 1, and any other column has each value five times. So `author_id = 3` selects five rows at
//! both sizes, and joins find partners.
//!
//! The answers are not compared: an application may ask for any ten rows, or for the time.

use std::collections::btree_map::{BTreeMap, Entry};
use std::path::Path;

use anyhow::{Context, Result};
use commands::{Progress, files};

use super::log::{self, Logged};
use super::{COUNTERS, SCHEMAS, Work, measure, must};
use crate::answer::{Difference, Mode, ask};
use crate::run::Runner;

/// The rows of each table. A test suite has hundreds of tables.
const ROWS: [u64; 2] = [500, 5_000];

/// The time for a statement in Orrery and in PostgreSQL. Only a cliff explains such a difference.
const TIME_LIMITS: [&str; 2] = ["20s", "1s"];

/// Asks PostgreSQL's catalog how to fill some tables.
const FILLS: &str = include_str!("fills.sql");

/// For the OID of each table that a query has named, whether it could be filled.
type Filled = BTreeMap<u32, bool>;

impl Runner {
    pub async fn search_cliffs_in_log(&mut self, path: &Path) -> Result<()> {
        let statements = log::statements(&files::read_text(path)?)?;
        if statements.is_empty() {
            eprintln!("warning: {} has no statements; a server needs --log-min-duration-statement 0", path.display());
        }
        self.create_schemas().await?;
        let (progress, mut filled) = (Progress::new(statements.len() as u64, "statements", None), Filled::new());
        for statement in &statements {
            match statement {
                Logged::Definition(sql) => self.report.skipped += u64::from(!self.change_schemas(sql).await?),
                Logged::Query(sql) if self.fill_tables(sql, &mut filled).await? => {
                    self.judge_logged(sql).await.with_context(|| sql.clone())?;
                }
                Logged::Query(_) => self.report.skipped += 1,
            }
            progress.advance(1);
        }
        self.drop_schemas().await
    }

    /// Runs a script at both sizes on both servers. If one of them refuses it, this changes nothing, and returns false.
    async fn change_schemas(&self, script: &str) -> Result<bool> {
        let at_size = |(schema, rows): (&str, u64)| {
            format!("SET LOCAL search_path = {schema}; {}\n;", script.replace("@rows", &rows.to_string()))
        };
        let script = format!("BEGIN; {}", SCHEMAS.into_iter().zip(ROWS).map(at_size).collect::<String>());
        let mut is_accepted = true;
        for client in &self.clients {
            is_accepted &= ask(client, &script, Mode::default()).await?.is_ok();
        }
        for client in &self.clients {
            must(client, if is_accepted { "COMMIT" } else { "ROLLBACK" }).await?;
        }
        Ok(is_accepted)
    }

    /// Returns false if the query names no table, or one whose constraints refuse the generated rows.
    async fn fill_tables(&self, query: &str, filled: &mut Filled) -> Result<bool> {
        let names: Vec<String> = log::words(query).collect();
        let tables = self.clients[1].query(FILLS, &[&names, &SCHEMAS[0]]).await?;
        let mut are_filled = !tables.is_empty();
        for table in tables {
            are_filled &= match filled.entry(table.get(0)) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(new) => *new.insert(self.change_schemas(table.get(1)).await?),
            };
        }
        Ok(are_filled)
    }

    async fn judge_logged(&mut self, sql: &str) -> Result<()> {
        let mut work = [Work::default(); 2];
        self.report.queries += 1;
        // PostgreSQL comes first: what it cannot answer with these rows is no cliff.
        for server in [1, 0] {
            let limited = format!("SET LOCAL statement_timeout = '{}'; {sql}", TIME_LIMITS[server]);
            for (size, schema) in SCHEMAS.into_iter().enumerate() {
                let answer;
                (answer, work[server].0[size]) =
                    measure(&self.clients[server], COUNTERS[server], schema, &limited).await?;
                let Err(error) = answer else { continue };
                if server == 0 && error.contains("not supported") {
                    self.report.queries -= 1;
                    self.report.skipped += 1;
                } else if server == 0 {
                    self.report.succeeded += 1;
                    let sides = [error, "success".to_owned()];
                    self.report.mismatch(sql, sql, Difference { what: "only Orrery fails", sides });
                }
                return Ok(());
            }
        }
        self.report.succeeded += 1;
        self.report_cliff(sql, sql, work);
        Ok(())
    }
}
