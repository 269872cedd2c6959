//! Draws scripts: a client creates a few tables, then changes, queries and alters them, and rolls some changes back.
//!
//! The names of tables begin with the client's id, so clients never share a table. Queries sort their rows or return
//! only one, so that the answer does not depend on the plan.

use super::reference::ANY_PLAN;
use crate::draw::Record;

type Bytes = Record<1024>;

/// Draws the statements of a client's step.
pub(super) fn script(client: u32, step: usize, bytes: &mut Bytes) -> Vec<String> {
    let mut script = Script { client, bytes };
    // The first three steps create the client's tables.
    if step < 3 {
        return vec![script.create(step)];
    }
    if script.bytes.percent(70) {
        return vec![script.statement()];
    }
    if script.bytes.percent(30) {
        return script.with_other_plans();
    }
    let mut statements = vec!["BEGIN".to_owned()];
    let mut saved = false;
    for _ in 0..script.bytes.range(1, 5) {
        // Statements read different numbers of bytes, so the record may run out.
        if script.bytes.is_short() {
            break;
        }
        match script.bytes.below(8) {
            0 => {
                saved = true;
                statements.push("SAVEPOINT s".to_owned());
            }
            1 if saved => statements.push("ROLLBACK TO SAVEPOINT s".to_owned()),
            2 if saved => {
                saved = false;
                statements.push("RELEASE SAVEPOINT s".to_owned());
            }
            _ => statements.push(script.statement()),
        }
    }
    let end = if script.bytes.percent(85) { "COMMIT" } else { "ROLLBACK" };
    statements.push(end.to_owned());
    statements
}

struct Script<'b> {
    client: u32,
    bytes: &'b mut Bytes,
}

impl Script<'_> {
    fn one(&mut self, of: &[&str]) -> String {
        self.bytes.choose(of).to_owned()
    }

    fn number(&mut self) -> u64 {
        self.bytes.below(12)
    }

    /// Draws a table. `a` and `b` have a primary key, and `c` has none.
    fn table(&mut self) -> String {
        let table = self.one(&["a", "a", "b", "c"]);
        self.named(&table)
    }

    fn named(&self, name: &str) -> String {
        format!("c{}_{name}", self.client)
    }

    fn create(&mut self, number: usize) -> String {
        let (a, b, c) = (self.named("a"), self.named("b"), self.named("c"));
        let check = self.one(&["", " CHECK (n < 11)", " DEFAULT 5"]);
        let unique = self.one(&["", " UNIQUE"]);
        let action = self.one(&["", " ON DELETE CASCADE", " ON DELETE SET NULL", " ON DELETE SET DEFAULT"]);
        match number {
            0 => format!("CREATE TABLE {a} (k INTEGER PRIMARY KEY, n INTEGER{check}, s TEXT{unique}, x FLOAT)"),
            1 => {
                format!(
                    "CREATE TABLE {b} (k INTEGER, n INTEGER DEFAULT 0 REFERENCES {a}{action}, s TEXT, x FLOAT, \
                     PRIMARY KEY (k, s))"
                )
            }
            _ => format!("CREATE TABLE {c} (k INTEGER, n INTEGER, s TEXT NOT NULL, x FLOAT)"),
        }
    }

    fn text(&mut self) -> String {
        self.one(&["'x'", "'y'", "'z'", "'xy'", "''", "'Ä'"])
    }

    /// A value for a column.
    fn value(&mut self, column: &str) -> String {
        if self.bytes.percent(12) {
            return "NULL".to_owned();
        }
        match column {
            "s" => self.text(),
            "x" => self.one(&["0.5", "-1.25", "2", "1e10", "0.0"]),
            _ => self.number().to_string(),
        }
    }

    /// Draws a condition on the columns of the table or alias `of`.
    fn condition(&mut self, of: &str) -> String {
        let (one, two) = (self.number(), self.number());
        match self.bytes.below(9) {
            0 => format!("{of}.k = {one}"),
            1 => format!("{of}.n > {one}"),
            2 => format!("{of}.k BETWEEN {} AND {}", one.min(two), one.max(two)),
            3 => format!("{of}.s LIKE '%x%'"),
            4 => format!("{of}.n IS NULL OR {of}.x < 1"),
            5 => format!("{of}.k IN ({one}, {two}) AND {of}.s <> 'z'"),
            6 => format!("{of}.n IN (SELECT k FROM {} WHERE x IS NOT NULL)", self.table()),
            7 => format!("NOT EXISTS (SELECT 1 FROM {} AS i WHERE i.n = {of}.k)", self.table()),
            _ => format!("coalesce({of}.n, {one}) + {of}.k < {two}"),
        }
    }

    fn statement(&mut self) -> String {
        match self.bytes.below(20) {
            0..=4 => self.insert(),
            5..=7 => self.update(),
            8 | 9 => {
                let table = self.table();
                let condition = self.condition(&table);
                format!("DELETE FROM {table} WHERE {condition}")
            }
            10 => self.alter(),
            _ => self.query(),
        }
    }

    /// Queries under other settings of the optimizer. Each runs twice, because its first run can teach the node another
    /// plan. There are no writes, since the plan decides which row violates a constraint first.
    fn with_other_plans(&mut self) -> Vec<String> {
        let learns = self.one(&["on", "on", "off"]);
        let mut statements = vec!["BEGIN".to_owned(), format!("SET LOCAL learned_estimates = {learns} {ANY_PLAN}")];
        for method in ["hashagg", "hashjoin", "indexonlyscan", "indexscan", "mergejoin", "nestloop", "seqscan", "sort"]
        {
            if self.bytes.percent(30) {
                statements.push(format!("SET LOCAL enable_{method} = off"));
            }
        }
        for query in [self.query(), self.join_of_three()] {
            statements.extend([query.clone(), query]);
        }
        statements.push("COMMIT".to_owned());
        statements
    }

    fn join_of_three(&mut self) -> String {
        let (one, two) = (self.table(), self.table());
        let three = if self.bytes.percent(25) { "series".to_owned() } else { self.table() };
        let on = self.one(&["p.k = q.k AND q.k = r.k", "p.n = q.k AND p.s = q.s", "p.s = q.s AND q.n = r.k", "true"]);
        let [a, b, c, d] = ["p", "q", "p", "q"].map(|of| self.condition(of));
        let not = self.one(&["", "NOT "]);
        format!(
            "WITH RECURSIVE series (k) AS (SELECT 0 UNION ALL SELECT k + 1 FROM series WHERE k < 5) \
             SELECT count(*), sum(p.k), sum(q.n), sum(r.k) FROM {one} AS p, {two} AS q, {three} AS r \
             WHERE {on} AND {not}(({a}) AND ({b}) OR ({c}) AND NOT ({d}))"
        )
    }

    fn insert(&mut self) -> String {
        let table = self.table();
        let rows = self.bytes.range(1, 3);
        let source = if self.bytes.percent(15) {
            let from = self.table();
            format!("SELECT k + {}, n, s, x FROM {from} ORDER BY k, n, s, x LIMIT 3", self.number())
        } else {
            let rows = (0..rows).map(|_| {
                let row: Vec<String> = ["k", "n", "s", "x"].map(|column| self.value(column)).into();
                format!("({})", row.join(", "))
            });
            format!("VALUES {}", rows.collect::<Vec<_>>().join(", "))
        };
        let conflict = self.one(&["", "", " ON CONFLICT DO NOTHING", " RETURNING k, n, s"]);
        format!("INSERT INTO {table} (k, n, s, x) {source}{conflict}")
    }

    fn update(&mut self) -> String {
        let table = self.table();
        let condition = self.condition(&table);
        let change = match self.bytes.below(5) {
            0 => format!("n = n + {}", self.number()),
            1 => "s = s || 'x'".to_owned(),
            2 => format!("k = k + {}", self.number()),
            3 => format!("x = {}, n = k", self.value("x")),
            _ => format!("n = {}", self.value("n")),
        };
        format!("UPDATE {table} SET {change} WHERE {condition}")
    }

    fn alter(&mut self) -> String {
        let table = self.table();
        let index = self.named("i");
        match self.bytes.below(8) {
            0 => format!("CREATE INDEX {index} ON {table} (n, k DESC)"),
            1 => format!("CREATE UNIQUE INDEX {index} ON {table} (s, x)"),
            2 => format!("DROP INDEX {index}"),
            3 => format!("ALTER TABLE {table} ADD COLUMN y INTEGER DEFAULT 3"),
            4 => format!("ALTER TABLE {table} DROP COLUMN y"),
            5 => format!("TRUNCATE {}", self.named("c")),
            6 => format!("DROP TABLE {}", self.named("c")),
            _ => format!("ANALYZE {table}"),
        }
    }

    fn query(&mut self) -> String {
        let (one, two) = (self.table(), self.table());
        let condition = self.condition("p");
        match self.bytes.below(7) {
            0 => format!(
                "SELECT k, n, s, x, sum(n + 1) OVER (PARTITION BY s ORDER BY -k) FROM {one} AS p WHERE {condition} \
                 ORDER BY 1, 2, 3, 4"
            ),
            // No sum of floats, since its last digits depend on the order of the rows.
            1 => format!(
                "SELECT count(*), sum(n), min(s), max(x), avg(k), sum(k) FILTER (WHERE n > 2), count(DISTINCT k / 2) \
                 FROM {one} AS p WHERE {condition}"
            ),
            2 => {
                let kind = self.one(&["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"]);
                format!(
                    "SELECT p.k, p.s, q.n, q.x FROM {one} AS p {kind} {two} AS q ON p.n = q.k AND q.s <> 'y' \
                     ORDER BY 1 NULLS FIRST, 2, 3, 4"
                )
            }
            3 => format!("SELECT n, count(DISTINCT s) FROM {one} AS p GROUP BY n HAVING count(*) > 1 ORDER BY n"),
            4 => {
                let operator = self.one(&["UNION", "UNION ALL", "INTERSECT", "EXCEPT"]);
                format!("SELECT k, s FROM {one} {operator} SELECT n, s FROM {two} ORDER BY 1, 2")
            }
            5 => format!(
                "SELECT DISTINCT s, (SELECT count(*) FROM {two} AS q WHERE q.k < p.k) FROM {one} AS p WHERE {condition} \
                 ORDER BY 1, 2"
            ),
            _ => format!(
                "SELECT k, CASE WHEN n > 5 THEN upper(s) ELSE s END, x * 2 FROM {one} AS p WHERE {condition} \
                 ORDER BY k DESC, n, s, x LIMIT 3 OFFSET 1"
            ),
        }
    }
}
