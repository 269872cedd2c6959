//! Counts queries, and keeps the shortest example of each kind of mismatch.
//!
//! Two mismatches are of one kind if they come from the same template and differ in the same way.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value, json};

use crate::answer::Difference;

#[derive(Default)]
pub struct Report {
    /// The current round. The search for cliffs has none.
    pub round: Option<u64>,
    pub queries: u64,
    /// The queries that succeeded on PostgreSQL.
    pub succeeded: u64,
    pub binary: u64,
    pub other_statements: u64,
    /// Those of them that succeeded on PostgreSQL.
    pub others_succeeded: u64,
    /// The statements of a log that could not be tried with generated rows.
    pub skipped: u64,
    kinds: BTreeMap<(&'static str, String), Example>,
}

#[derive(Default)]
struct Example {
    count: u64,
    round: Option<u64>,
    sql: String,
    sides: [String; 2],
}

impl Report {
    pub fn mismatch(&mut self, template: &str, sql: &str, Difference { what, sides }: Difference) {
        let example = self.kinds.entry((what, template.to_owned())).or_default();
        example.count += 1;
        if example.count == 1 || sql.len() < example.sql.len() {
            *example = Example { count: example.count, round: self.round, sql: sql.to_owned(), sides };
        }
    }

    pub fn mismatches(&self) -> u64 {
        self.kinds.values().map(|example| example.count).sum()
    }

    pub fn percent_succeeded(&self) -> f64 {
        100.0 * self.succeeded as f64 / self.queries.max(1) as f64
    }

    pub fn json(&self) -> Value {
        let kinds = self.kinds.iter().map(|((what, template), Example { count, round, sql, sides })| {
            json!({
                "what": what, "template": template, "count": count, "round": round,
                "sql": sql, "orrery": sides[0], "postgres": sides[1],
            })
        });
        json!({
            "queries": self.queries,
            "succeeded_on_postgres": self.succeeded,
            "binary": self.binary,
            "other_statements": self.other_statements,
            "others_succeeded_on_postgres": self.others_succeeded,
            "skipped": self.skipped,
            "mismatches": self.mismatches(),
            "kinds": kinds.collect::<Vec<_>>(),
        })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for ((what, _), Example { count, round, sql, sides: [orrery, postgres] }) in &self.kinds {
            let hint = round.map(|round| format!(" (--round {round})")).unwrap_or_default();
            writeln!(f, "-- {what}, {count} times{hint}\n{sql};")?;
            writeln!(f, "--   Orrery:     {orrery}\n--   PostgreSQL: {postgres}")?;
        }
        let Self { queries, binary, other_statements, .. } = self;
        if self.skipped > 0 {
            writeln!(
                f,
                "{} statements were skipped: they name no table, refuse the generated rows, or are not supported",
                self.skipped
            )?;
        }
        if self.round.is_none() {
            let (succeeded, mismatches) = (self.percent_succeeded(), self.mismatches());
            return write!(
                f,
                "{queries} statements, {succeeded:.1} % succeeded on PostgreSQL, {mismatches} cliffs or mismatches"
            );
        }
        writeln!(f, "{queries} queries ({binary} with types and binary values), {other_statements} other statements")?;
        let others = 100 * self.others_succeeded / self.other_statements.max(1);
        writeln!(
            f,
            "{:.1} % of the queries succeeded on PostgreSQL, and {others} % of the others",
            self.percent_succeeded()
        )?;
        write!(f, "{} mismatches of {} kinds", self.mismatches(), self.kinds.len())
    }
}
