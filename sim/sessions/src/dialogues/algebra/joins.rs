//! Trees of inner, outer and lateral joins.

use super::conditions::{AND, EQUAL, always};
use super::expressions::{binary, list};
use super::order::Order;
use super::tree::{Alias, Bindings, COLUMNS, Expression, Generator, Node, Relation, column};
use crate::dialogues::rows::Row;

/// With whether the join keeps left rows, and right rows, that have no partner.
const KINDS: [(&str, bool, bool); 6] = [
    ("JOIN", false, false),
    ("INNER JOIN", false, false),
    ("LEFT JOIN", true, false),
    ("LEFT OUTER JOIN", true, false),
    ("RIGHT JOIN", false, true),
    ("FULL JOIN", true, true),
];

const NULLS: Row = [None; 3];
const WORK_PER_MATCH: usize = 10;

/// One row for each alias that is joined so far.
type Joined = Vec<Row>;

/// An item of FROM, or a join of such items.
struct Side {
    aliases: Vec<Alias>,
    rows: Node<Vec<Joined>>,
}

struct Join {
    left: Side,
    right: Side,
    on: Expression,
    keeps_left: bool,
    keeps_right: bool,
    is_lateral: bool,
}

fn bind_all(bindings: &mut Bindings, aliases: &[Alias], rows: &[Row]) {
    for (&alias, &row) in aliases.iter().zip(rows) {
        bindings.bind(alias, row);
    }
}

impl Side {
    fn of((alias, input): (Alias, Relation)) -> Self {
        let rows = Node::new(input.sql.clone(), move |bindings| {
            input.rows(bindings).into_iter().map(|row| vec![row]).collect()
        });
        Self { aliases: vec![alias], rows }
    }

    fn select(self, items: Node<Row>, filter: Option<Expression>) -> Relation {
        let clause = filter.as_ref().map_or_else(String::new, |filter| format!(" WHERE {}", filter.sql));
        Relation::new(format!("SELECT {} FROM {}{clause}", items.sql, self.rows.sql), move |bindings| {
            let mut result = Vec::new();
            for rows in self.rows.value(bindings) {
                bind_all(bindings, &self.aliases, &rows);
                if filter.as_ref().is_none_or(|filter| filter.holds(bindings)) {
                    result.push(items.value(bindings));
                }
            }
            result
        })
    }
}

impl Join {
    /// The SQL of the condition must begin with ON or USING.
    fn into_side(self, kind: &str) -> Side {
        let sql = format!("{} {kind} {} {}", self.left.rows.sql, self.right.rows.sql, self.on.sql);
        let aliases = [self.left.aliases.as_slice(), &self.right.aliases].concat();
        Side { aliases, rows: Node::new(sql, move |bindings| self.rows(bindings)) }
    }

    fn rows(&self, bindings: &mut Bindings) -> Vec<Joined> {
        let pair = |left: &[Row], right: &[Row]| [left, right].concat();
        let [no_left, no_right] = [&self.left, &self.right].map(|side| vec![NULLS; side.aliases.len()]);
        let left = self.left.rows.value(bindings);
        let mut right = if self.is_lateral { Vec::new() } else { self.right.rows.value(bindings) };
        let mut is_alone = vec![self.keeps_right; right.len()];
        let mut result = Vec::new();
        for rows in &left {
            bind_all(bindings, &self.left.aliases, rows);
            if self.is_lateral {
                right = self.right.rows.value(bindings);
            }
            let before = result.len();
            for (place, partner) in right.iter().enumerate() {
                bind_all(bindings, &self.right.aliases, partner);
                if self.on.holds(bindings) {
                    result.push(pair(rows, partner));
                    if self.keeps_right {
                        is_alone[place] = false;
                    }
                }
            }
            bindings.note_effect(self.right.aliases[0], result.len() > before);
            if self.keeps_left && result.len() == before {
                result.push(pair(rows, &no_right));
            }
            if !bindings.spend(right.len() + (result.len() - before) * WORK_PER_MATCH) {
                return Vec::new();
            }
        }
        if self.is_lateral && left.is_empty() {
            // A side that reads no left column is not lateral after all. It then runs, and can fail, without a left row.
            bind_all(bindings, &self.left.aliases, &no_left);
            self.right.rows.value(bindings);
        }
        result
            .extend(right.iter().zip(is_alone).filter(|(_, is_alone)| *is_alone).map(|(rows, _)| pair(&no_left, rows)));
        result
    }
}

impl Generator<'_> {
    pub fn joins(&mut self, scope: &[Alias]) -> Relation {
        let count = self.scene.choose(&[1, 1, 1, 1, 1, 2, 2, 3]);
        // Only adjacent inner joins pool their conditions and change places.
        let kinds = if count > 1 && self.scene.one_in(3) { &KINDS[..1] } else { &KINDS[..] };
        let joined = self.join_tree(scope, count, kinds);
        let order = self.latest_order.clone();
        let aliases = joined.aliases.as_slice();
        let inner = [scope, aliases].concat();
        let any = self.scene.choose(aliases);
        let filter = match self.scene.below(16) {
            0 | 1 => Some(self.condition(&inner, any)),
            2..6 => Some(self.column_test(scope, any)),
            6 | 7 => Some(self.formula(scope, aliases)),
            8 => Some(binary(EQUAL, column(aliases[0], order.places()[0]), self.operand(scope))),
            9 => Some(self.quantified_subquery(&inner, any)),
            _ => None,
        };
        let mut shown = [any; 3];
        shown[order.places()[0]] = aliases[0];
        shown[order.places()[1]] = if self.scene.one_in(6) { aliases[0] } else { aliases[count] };
        let items = self.projection(&inner, shown);
        self.latest_order = order;
        joined.select(items, filter)
    }

    /// A tree of `count` joins.
    fn join_tree(&mut self, scope: &[Alias], count: usize, kinds: &[(&str, bool, bool)]) -> Side {
        if count == 0 {
            if self.scene.one_in(if scope.is_empty() { 10 } else { 4 }) {
                let filtered = self.filtered(scope).1.within("SELECT * FROM @");
                return Side::of(self.aliased(&filtered));
            }
            return Side::of(self.source(scope));
        }
        let (kind, keeps_left, keeps_right) = self.scene.choose(kinds);
        let nested = if self.scene.one_in(2) { self.scene.below(count) } else { 0 };
        let is_lateral = nested == 0 && !keeps_right && self.scene.one_in(6);
        let left = self.join_tree(scope, count - 1 - nested, kinds);
        let order = self.latest_order.clone();
        let with_left = [scope, &left.aliases].concat();
        let mut right =
            if is_lateral { Side::of(self.derived(&with_left)) } else { self.join_tree(scope, nested, kinds) };
        if is_lateral || nested > 0 {
            right.rows = right.rows.within(if is_lateral { "LATERAL @" } else { "(@)" });
        }
        let inner = [with_left.as_slice(), &right.aliases].concat();
        let [partner, alias] = [&left, &right].map(|side| self.scene.choose(&side.aliases));
        let on = if is_lateral && self.scene.one_in(2) {
            always()
        } else {
            self.join_condition(&inner, partner, &order, alias)
        };
        self.latest_order = order;
        Join { left, right, on: on.within("ON @"), keeps_left, keeps_right, is_lateral }.into_side(kind)
    }

    /// `right` is the latest relation. Mostly the condition has the first columns of its order, which allows lookups, and
    /// often those of `left_order`, which allows a merge.
    pub fn join_condition(&mut self, scope: &[Alias], left: Alias, left_order: &Order, right: Alias) -> Expression {
        let of_left = if self.scene.one_in(2) { left_order.places() } else { Order::total(self.scene).places() };
        let of_right = self.latest_order.places();
        let key = |at: usize| binary(EQUAL, column(left, of_left[at]), column(right, of_right[at]));
        let either = self.scene.choose(&[left, right]);
        let first = match self.scene.below(20) {
            0 => return self.truth_constant(),
            1 => return self.formula(&[], &[left, right]),
            2 => self.key_range(&[left], column(right, of_right[0])),
            3..8 => self.equality(left, right),
            8..12 => binary(AND, key(0), key(1)),
            _ => key(0),
        };
        let any = self.scene.choose(scope);
        let second = match self.scene.below(16) {
            0 | 1 => self.condition(scope, either),
            2 | 3 => self.column_test(&[], either),
            4 | 5 => self.comparison(left, right),
            6 => self.equality(right, any),
            7 => binary(EQUAL, column(left, of_left[0]), self.operand(&[])),
            _ => return first,
        };
        binary(AND, first, second)
    }

    /// A column of USING has the value of whichever side has a row.
    pub fn join_using(&mut self, scope: &[Alias]) -> Relation {
        let places = Order::total(self.scene).places();
        let shared = &places[..=self.scene.below(2)];
        let mut joined = Side::of(self.source(scope));
        let first = joined.aliases[0];
        let mut merged = [0, 1, 2].map(|place| column(first, place));
        for _ in 0..self.scene.choose(&[1, 1, 2]) {
            let (kind, keeps_left, keeps_right) = self.scene.choose(&KINDS[1..]);
            let right = Side::of(self.source(scope));
            let mut on = always();
            for &place in shared {
                let own = column(right.aliases[0], place);
                on = binary(AND, on, binary(EQUAL, merged[place].clone(), own.clone()));
                merged[place] = binary((COLUMNS[place], Option::or), merged[place].clone(), own);
            }
            let on = on.spelled(format!("USING ({})", Order::ascending(shared).definition()));
            joined = Join { left: joined, right, on, keeps_left, keeps_right, is_lateral: false }.into_side(kind);
        }
        let any = self.scene.choose(&joined.aliases);
        merged[places[2]] = self.column_of(any);
        joined.select(list(merged), None)
    }
}
