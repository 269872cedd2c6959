//! Expressions on the numbers below [`VALUES`]. Each is drawn as SQL together with the closure that models it. None can fail.

use std::rc::Rc;

use super::model::State;
use crate::dialogues::rows::{Row, Value, literal};
use crate::scene::Scene;

pub const VALUES: usize = 6;
pub const COLUMNS: [&str; 3] = ["k", "a", "b"];
pub const NULLS: Row = [None; 3];

pub const FUNCTIONS: &str = "
    CREATE FUNCTION @same(n int) RETURNS int LANGUAGE plpgsql VOLATILE AS 'BEGIN RETURN n; END';
    CREATE FUNCTION @size() RETURNS int LANGUAGE sql VOLATILE AS 'SELECT count(*)::int FROM @0';
    CREATE FUNCTION @first_a(n int) RETURNS int LANGUAGE sql STABLE STRICT AS 'SELECT a FROM @0 WHERE k >= n ORDER BY k'";

type Evaluate<T> = Rc<dyn Fn(&State, [Row; 2]) -> T>;

#[derive(Clone)]
pub struct Expression<T = Value> {
    pub sql: String,
    evaluate: Evaluate<T>,
}

impl<T> Expression<T> {
    pub fn new(sql: impl Into<String>, evaluate: impl Fn(&State, [Row; 2]) -> T + 'static) -> Self {
        Self { sql: sql.into(), evaluate: Rc::new(evaluate) }
    }

    /// The rows are those of [`Scope::rows`].
    pub fn of(&self, state: &State, rows: [Row; 2]) -> T {
        (self.evaluate)(state, rows)
    }

    pub fn value(&self, state: &State) -> T {
        self.of(state, [NULLS; 2])
    }
}

/// What an expression may use. Each level includes those before it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    #[default]
    Plain,
    /// Subqueries and a stable function, which read the state before their statement.
    Queries,
    /// A volatile function, with which a statement writes row by row.
    Volatile,
    /// A function that sees the rows written so far. The order of the rows must be defined.
    SeesWrites,
}

#[derive(Clone, Copy, Default)]
pub struct Scope {
    pub rows: [Option<&'static str>; 2],
    /// The names of [`State::variables`].
    pub variables: &'static [&'static str],
    pub level: Level,
}

impl Scope {
    pub fn with_rows(self, first: Option<&'static str>, second: Option<&'static str>) -> Self {
        Self { rows: [first, second], ..self }
    }

    fn atom(self, scene: &mut Scene) -> Expression {
        let (side, column) = (scene.below(2), scene.below(COLUMNS.len()));
        if let Some(name) = self.rows[side].filter(|_| !scene.one_in(5)) {
            return Expression::new(format!("{name}.{}", COLUMNS[column]), move |_, rows| rows[side][column]);
        }
        if !self.variables.is_empty() && !scene.one_in(3) {
            let slot = scene.below(self.variables.len());
            return Expression::new(self.variables[slot], move |state, _| state.variables[slot]);
        }
        let value = (!scene.one_in(8)).then(|| scene.below(VALUES) as i64);
        Expression::new(literal(value), move |_, _| value)
    }

    pub fn number(self, scene: &mut Scene) -> Expression {
        let atom = self.atom(scene);
        match scene.below(14) {
            0..3 => Expression::new(format!("({} + 1) % {VALUES}", atom.sql), move |state, rows| {
                Some((atom.of(state, rows)? + 1) % VALUES as i64)
            }),
            3 | 4 if self.level >= Level::Queries => {
                let (table, read, compared) = (scene.below(2), scene.below(3), scene.below(3));
                let sql = format!(
                    "(SELECT max(q.{}) FROM @{table} q WHERE q.{} <= {})",
                    COLUMNS[read], COLUMNS[compared], atom.sql
                );
                Expression::new(sql, move |state, rows| {
                    let range = Some(0)..=atom.of(state, rows);
                    state
                        .visible(table)
                        .iter()
                        .filter(|row| range.contains(&row[compared]))
                        .filter_map(|row| row[read])
                        .max()
                })
            }
            5 if self.level >= Level::Queries => {
                Expression::new(format!("@first_a({})", atom.sql), move |state, rows| {
                    let least = atom.of(state, rows)?;
                    state.visible(0).iter().filter(|row| row[0] >= Some(least)).min()?[1]
                })
            }
            6 | 7 if self.level >= Level::Volatile => Expression { sql: format!("@same({})", atom.sql), ..atom },
            8 | 9 if self.level >= Level::SeesWrites => {
                Expression::new(format!("@size() % {VALUES}"), |state, _| Some((state.tables[0].len() % VALUES) as i64))
            }
            _ => atom,
        }
    }

    /// Three numbers with commas between them.
    pub fn row(self, scene: &mut Scene) -> Expression<Row> {
        let values = [(); 3].map(|()| self.number(scene));
        let sql = values.each_ref().map(|value| value.sql.as_str()).join(", ");
        Expression::new(sql, move |state, rows| values.each_ref().map(|value| value.of(state, rows)))
    }

    /// An unknown result counts as false.
    pub fn condition(self, scene: &mut Scene) -> Expression<bool> {
        let (left, right) = (self.atom(scene), self.number(scene));
        let operator = scene.below(4);
        let sql = format!("{} {} {}", left.sql, ["=", "<=", "<>", "IS DISTINCT FROM"][operator], right.sql);
        Expression::new(sql, move |state, rows| match (left.of(state, rows), right.of(state, rows)) {
            (Some(left), Some(right)) => [left == right, left <= right, left != right, left != right][operator],
            (left, right) => operator == 3 && left != right,
        })
    }

    /// A condition behind a keyword, or nothing.
    pub fn clause(self, scene: &mut Scene, keyword: &str) -> Expression<bool> {
        if scene.one_in(2) {
            return Expression::new("", |_, _| true);
        }
        let condition = self.condition(scene);
        Expression { sql: format!(" {keyword} {}", condition.sql), ..condition }
    }
}
