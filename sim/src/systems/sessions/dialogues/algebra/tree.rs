//! The nodes of a query. Each has its SQL, and a function that evaluates it naively.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::tables::Table;
use crate::systems::sessions::dialogues::rows::{Row, Value};
use crate::systems::sessions::scene::Scene;

/// The number of an item of FROM. It is unique in its query.
pub type Alias = usize;

/// The three parameters count as the outermost row.
pub const PARAMETERS: Alias = 0;

/// The most work of a query, in pairs of rows that are compared. A query that needs more is not sent.
const MAX_WORK: usize = 60_000;
const WORK_PER_ROW: usize = 15;
const WORK_PER_RUN: usize = 60;
const MAX_RESULT_ROWS: usize = 400;

/// Sums of sums stay far from an overflow.
const MAX_VALUE: i64 = 1_000_000;

pub struct Node<T> {
    pub sql: String,
    compute: Compute<T>,
}

type Compute<T> = Rc<dyn Fn(&mut Bindings) -> T>;
pub type Expression = Node<Value>;
pub type Relation = Node<Vec<Row>>;

impl<T> Node<T> {
    pub fn new(sql: String, compute: impl Fn(&mut Bindings) -> T + 'static) -> Self {
        Self { sql, compute: Rc::new(compute) }
    }

    /// The same result, written another way.
    pub fn spelled(&self, sql: String) -> Self {
        Self { sql, compute: Rc::clone(&self.compute) }
    }

    pub fn value(&self, bindings: &mut Bindings) -> T {
        (self.compute)(bindings)
    }
}

impl Expression {
    pub fn holds(&self, bindings: &mut Bindings) -> bool {
        self.value(bindings) == Some(1)
    }
}

impl Relation {
    /// Evaluates the relation and counts the work. Beyond the limit all relations are empty, which ends all loops.
    pub fn rows(&self, bindings: &mut Bindings) -> Vec<Row> {
        if !bindings.spend(WORK_PER_RUN) {
            return Vec::new();
        }
        let rows = self.value(bindings);
        let may_overflow = rows.iter().flatten().flatten().any(|number| number.abs() > MAX_VALUE);
        let work = if may_overflow { MAX_WORK } else { rows.len() * WORK_PER_ROW };
        if bindings.spend(work) { rows } else { Vec::new() }
    }
}

/// What the names in a query stand for at one moment of its evaluation.
pub struct Bindings {
    /// The current row of each alias.
    pub rows: Vec<Row>,
    /// The rows of common table expressions.
    pub common: BTreeMap<Alias, Vec<Row>>,
    work: usize,
}

impl Bindings {
    /// `None` if the query is too costly.
    pub fn evaluate(query: &Relation, parameters: Row) -> Option<Vec<Row>> {
        let mut bindings = Self { rows: vec![parameters], common: BTreeMap::new(), work: 0 };
        let rows = query.rows(&mut bindings);
        (bindings.work <= MAX_WORK && rows.len() <= MAX_RESULT_ROWS).then_some(rows)
    }

    pub fn bind(&mut self, alias: Alias, row: Row) -> &mut Self {
        if self.rows.len() <= alias {
            self.rows.resize(alias + 1, [None; 3]);
        }
        self.rows[alias] = row;
        self
    }

    /// Returns whether the work is still within its limit.
    pub fn spend(&mut self, work: usize) -> bool {
        self.work += work;
        self.work <= MAX_WORK
    }
}

/// Draws one query. The `scope` of its methods lists the aliases that a node may read, the innermost last.
pub struct Generator<'s> {
    pub scene: &'s mut Scene,
    pub tables: &'s [Table],
    /// The common table expressions that are visible.
    pub common: Vec<Alias>,
    pub operators_left: usize,
    last_alias: Alias,
}

impl<'s> Generator<'s> {
    pub fn new(scene: &'s mut Scene, tables: &'s [Table]) -> Self {
        let operators_left = 2 + scene.below(5);
        Self { scene, tables, common: Vec::new(), operators_left, last_alias: PARAMETERS }
    }

    pub fn alias(&mut self) -> Alias {
        self.last_alias += 1;
        self.last_alias
    }
}

pub fn column(alias: Alias, place: usize) -> Expression {
    let sql =
        if alias == PARAMETERS { format!("${}", place + 1) } else { format!("s{alias}.{}", ["a", "b", "c"][place]) };
    Expression::new(sql, move |bindings| bindings.rows[alias][place])
}

/// A scope with one more alias.
pub fn within(scope: &[Alias], alias: Alias) -> Vec<Alias> {
    scope.iter().copied().chain([alias]).collect()
}
