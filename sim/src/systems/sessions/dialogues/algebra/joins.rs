//! Chains of inner, outer and lateral joins.

use super::conditions::{AND, always};
use super::expressions::binary;
use super::tree::{Alias, Bindings, Expression, Generator, Relation, within};
use crate::systems::sessions::dialogues::rows::Row;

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

struct Join {
    sql: String,
    left: Vec<Alias>,
    alias: Alias,
    right: Relation,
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

impl Join {
    fn apply(&self, left: &[Joined], bindings: &mut Bindings) -> Vec<Joined> {
        let pair = |left: &[Row], right: Row| -> Joined { left.iter().copied().chain([right]).collect() };
        let mut right = if self.is_lateral { Vec::new() } else { self.right.rows(bindings) };
        let mut unmatched: Vec<Option<Row>> = right.iter().map(|&row| self.keeps_right.then_some(row)).collect();
        let mut result = Vec::new();
        for rows in left {
            bind_all(bindings, &self.left, rows);
            if self.is_lateral {
                right = self.right.rows(bindings);
            }
            let before = result.len();
            for (place, &row) in right.iter().enumerate() {
                if self.on.holds(bindings.bind(self.alias, row)) {
                    result.push(pair(rows, row));
                    if self.keeps_right {
                        unmatched[place] = None;
                    }
                }
            }
            bindings.note_effect(self.alias, result.len() > before);
            if self.keeps_left && result.len() == before {
                result.push(pair(rows, NULLS));
            }
            if !bindings.spend(right.len() + (result.len() - before) * WORK_PER_MATCH) {
                return Vec::new();
            }
        }
        let padding = vec![NULLS; self.left.len()];
        if self.is_lateral && left.is_empty() {
            // A side that reads no left column is not lateral after all. It then runs, and can fail, without a left row.
            bind_all(bindings, &self.left, &padding);
            self.right.rows(bindings);
        }
        result.extend(unmatched.into_iter().flatten().map(|row| pair(&padding, row)));
        result
    }
}

impl Generator<'_> {
    pub fn joins(&mut self, scope: &[Alias]) -> Relation {
        let (first, input) = self.source(scope);
        let mut aliases = vec![first];
        let mut joins = Vec::new();
        for _ in 0..self.scene.choose(&[1, 1, 1, 1, 1, 2, 2, 3]) {
            let join = self.join(scope, &aliases);
            aliases.push(join.alias);
            joins.push(join);
        }
        let inner = [scope, aliases.as_slice()].concat();
        let any = self.scene.choose(&aliases);
        let filter = self.scene.one_in(3).then(|| self.condition(&inner, any));
        let second = if self.scene.one_in(6) { first } else { aliases[joins.len()] };
        let items = self.projection(&inner, [first, second, any]);
        let mut clauses: Vec<String> = joins.iter().map(|join| join.sql.clone()).collect();
        clauses.extend(filter.iter().map(|filter| format!("WHERE {}", filter.sql)));
        Relation::new(format!("SELECT {} FROM {} {}", items.sql, input.sql, clauses.join(" ")), move |bindings| {
            let mut joined: Vec<Joined> = input.rows(bindings).into_iter().map(|row| vec![row]).collect();
            for join in &joins {
                joined = join.apply(&joined, bindings);
            }
            let mut result = Vec::new();
            for rows in joined {
                bind_all(bindings, &aliases, &rows);
                if filter.as_ref().is_none_or(|filter| filter.holds(bindings)) {
                    result.push(items.value(bindings));
                }
            }
            result
        })
    }

    fn join(&mut self, scope: &[Alias], left: &[Alias]) -> Join {
        let (kind, keeps_left, keeps_right) = self.scene.choose(&KINDS);
        let is_lateral = !keeps_right && self.scene.one_in(5);
        let with_left = [scope, left].concat();
        let (alias, right) = if is_lateral { self.derived(&with_left) } else { self.source(scope) };
        let inner = within(&with_left, alias);
        let partner = self.scene.choose(left);
        let either = self.scene.choose(&[partner, alias]);
        let on = match self.scene.below(if is_lateral { 20 } else { 10 }) {
            0..4 => self.equality(partner, alias),
            4..7 => binary(AND, self.equality(partner, alias), self.condition(&inner, either)),
            7 => binary(AND, self.equality(partner, alias), self.equality(alias, left[0])),
            8 => self.condition(&inner, either),
            _ => always(),
        };
        let sql = format!("{kind} {}{} ON {}", if is_lateral { "LATERAL " } else { "" }, right.sql, on.sql);
        Join { sql, left: left.to_vec(), alias, right, on, keeps_left, keeps_right, is_lateral }
    }
}
