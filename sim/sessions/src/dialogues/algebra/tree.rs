//! The nodes of a query. Each has its SQL, and a function that evaluates it naively.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::Focus;
use super::domain::Domain;
use super::order::Order;
use super::tables::Table;
use crate::dialogues::rows::{Row, Value, sorted};
use crate::scene::Scene;

/// The number of an item of FROM. It is unique in its query.
pub type Alias = usize;

pub const COLUMNS: [&str; 3] = ["a", "b", "c"];

/// The three parameters count as the outermost row.
pub const PARAMETERS: Alias = 0;

/// The most work of a query, in pairs of rows that are compared. A query that needs more is not sent.
const MAX_WORK: usize = 20_000;
const WORK_PER_ROW: usize = 15;
const WORK_PER_RUN: usize = 60;
pub const WORK_PER_CALL: usize = 200;
const MAX_RESULT_ROWS: usize = 200;

/// Each domain has room for several times as much.
const MAX_VALUE: i64 = 50_000;

const DIVISION_BY_ZERO: &str = "22012";
const CARDINALITY_VIOLATION: &str = "21000";

/// What one snapshot sees.
pub type Tables = Rc<Vec<Table>>;

#[derive(Clone)]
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

    /// The same result, from SQL that has this node in place of `@`.
    pub fn within(&self, template: &str) -> Self {
        self.spelled(template.replace('@', &self.sql))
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
        for &value in rows.as_flattened() {
            bindings.limit(value);
        }
        if bindings.spend(rows.len() * WORK_PER_ROW) { rows } else { Vec::new() }
    }

    /// Adds WHERE. Each conjunct keeps the rows that it rejects from the traps of the later ones.
    pub fn filtered(self, alias: Alias, conjuncts: Vec<Expression>) -> Self {
        if conjuncts.is_empty() {
            return self;
        }
        let texts: Vec<&str> = conjuncts.iter().map(|conjunct| conjunct.sql.as_str()).collect();
        Self::new(format!("{} WHERE {}", self.sql, texts.join(" AND ")), move |bindings| {
            let mut rows = self.rows(bindings);
            rows.retain(|row| conjuncts.iter().all(|conjunct| conjunct.holds(bindings.bind(alias, *row))));
            bindings.note_effect(alias, !rows.is_empty());
            rows
        })
    }
}

/// The model's result of a query.
///
/// A *trap* is an expression that divides by zero if its operand equals the *trigger*, which is the parameter `$4`. The
/// optimizer promises to evaluate such an expression for no other rows than the naive plan does. So a query must succeed
/// if the trigger has reached no trap here. Otherwise it may fail, but must not return other rows.
pub struct Evaluation {
    pub parameters: Row,
    /// Sorted.
    pub rows: Vec<Row>,
    trapped: BTreeSet<i64>,
    has_surplus_row: bool,
    /// Whether mistakes would hardly show: the result is empty, an error, or the whole input.
    pub is_trivial: bool,
    /// Whether it is trivial, or a part of the query has no effect.
    pub is_dull: bool,
}

impl Evaluation {
    /// `None` if the query is too costly.
    pub fn of(query: &Relation, session: i64, tables: &Tables, parameters: Row) -> Option<Self> {
        let mut bindings =
            Bindings { rows: vec![parameters], session, tables: Rc::clone(tables), ..Bindings::default() };
        let rows = sorted(query.rows(&mut bindings));
        let Bindings { trapped, has_surplus_row, is_trivial, effects, work, .. } = bindings;
        let is_trivial = is_trivial || rows.is_empty() || has_surplus_row;
        let is_dull = is_trivial || effects.values().any(|has_effect| !has_effect);
        (work <= MAX_WORK && rows.len() <= MAX_RESULT_ROWS).then_some(Self {
            parameters,
            rows,
            trapped,
            has_surplus_row,
            is_trivial,
            is_dull,
        })
    }

    /// Mostly a frequent value that the query keeps away from its traps.
    pub fn draw_trigger(&self, scene: &mut Scene) -> i64 {
        if self.trapped.is_empty() {
            return 1;
        }
        let mut trigger = scene.below(4) as i64 - 1;
        let may_fail = scene.one_in(3);
        while !may_fail && self.trapped.contains(&trigger) {
            trigger += 1;
        }
        trigger
    }

    pub fn legal_errors(&self, trigger: i64) -> Vec<&'static str> {
        let of_trap = self.trapped.contains(&trigger).then_some(DIVISION_BY_ZERO);
        of_trap.into_iter().chain(self.has_surplus_row.then_some(CARDINALITY_VIOLATION)).collect()
    }
}

/// What the names in a query stand for at one moment of its evaluation, and what it has met so far.
#[derive(Default)]
pub struct Bindings {
    /// The current row of each alias.
    pub rows: Vec<Row>,
    pub session: i64,
    pub tables: Tables,
    /// The rows of common table expressions.
    pub common: BTreeMap<Alias, Vec<Row>>,
    /// The operands of traps.
    pub trapped: BTreeSet<i64>,
    /// Whether a scalar subquery has had more than one row.
    pub has_surplus_row: bool,
    /// Whether the condition at which the query aims has let all rows pass.
    pub is_trivial: bool,
    effects: BTreeMap<Alias, bool>,
    work: usize,
}

impl Bindings {
    /// Notes whether a part of the query has done what it is there for, as a filter that lets a row pass. Once is enough.
    pub fn note_effect(&mut self, part: Alias, has_effect: bool) {
        *self.effects.entry(part).or_default() |= has_effect;
    }

    /// Gives the query up if a value is too large.
    pub fn limit(&mut self, value: Value) {
        if value.is_some_and(|number| number.abs() > MAX_VALUE) {
            self.spend(MAX_WORK);
        }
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
    pub domain: &'static Domain,
    /// SQL that tells the sessions apart.
    pub session_number: &'static str,
    pub tables: &'s [Table],
    /// The common table expressions that are visible.
    pub common: Vec<Alias>,
    pub operators_left: usize,
    pub traps_left: usize,
    /// One value in so many is more than a column. Most rewrites need bare columns, and bytecode needs expressions.
    pub computing_odds: usize,
    /// A column that is read more often than the others, so that conditions and keys meet on it.
    pub favourite_place: usize,
    /// Likewise for constants, so that bounds meet.
    pub favourite_value: Value,
    /// A total order. The relation that was drawn last may have its beginning, from a key or a sort.
    pub latest_order: Order,
    pub focus: Focus,
    last_alias: Alias,
}

impl<'s> Generator<'s> {
    pub fn new(
        scene: &'s mut Scene,
        focus: Focus,
        domain: &'static Domain,
        session_number: &'static str,
        tables: &'s [Table],
    ) -> Self {
        let is_plain = focus == Focus::Rewrites && !scene.one_in(3);
        Self {
            operators_left: scene.choose(match focus {
                Focus::Trees => &[0, 0, 0, 1, 1, 1, 2, 2, 4][..],
                Focus::Rewrites => &[0, 0, 0, 0, 1, 1, 2],
            }),
            traps_left: if is_plain { 0 } else { scene.choose(&[0, 0, 0, 1, 2]) },
            computing_odds: if is_plain { 30 } else { scene.choose(&[2, 6, 30]) },
            favourite_value: Some(scene.below(3) as i64),
            latest_order: Order::ascending(&[0, 1, 2]),
            focus,
            favourite_place: scene.below(3),
            scene,
            domain,
            session_number,
            tables,
            common: Vec::new(),
            last_alias: PARAMETERS,
        }
    }

    pub fn alias(&mut self) -> Alias {
        self.last_alias += 1;
        self.last_alias
    }
}

pub fn column(alias: Alias, place: usize) -> Expression {
    let sql = if alias == PARAMETERS { format!("${}", place + 1) } else { format!("s{alias}.{}", COLUMNS[place]) };
    Expression::new(sql, move |bindings| bindings.rows[alias][place])
}

/// A scope with one more alias.
pub fn within(scope: &[Alias], alias: Alias) -> Vec<Alias> {
    scope.iter().copied().chain([alias]).collect()
}
