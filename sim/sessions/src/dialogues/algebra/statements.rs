//! What a statement does with a tree: it returns the rows, or writes with them. All statements answer with integers.

use super::Focus;
use super::expressions::{ADD, binary, list};
use super::order::Order;
use super::relations::{Operator, draw_operator, projected};
use super::rewrites::draw_consumer;
use super::tables::{DOCUMENTS, UNCONSTRAINED};
use super::tree::{Alias, Generator, Node, PARAMETERS, Relation, column, within};
use crate::dialogues::rows::Row;
use crate::scene::Scene;

pub struct Statement {
    pub tree: Relation,
    pub order: Order,
    pub writes: bool,
}

/// The root of a statement. It stays while dull trees are drawn again, so that demanding operators keep their share.
#[derive(Clone, Copy)]
pub enum Root {
    Query(Operator),
    Repetition(Operator),
    Write,
}

impl Root {
    pub fn draw(scene: &mut Scene, focus: Focus) -> Self {
        match scene.below(16) {
            0 => Self::Write,
            1 if focus == Focus::Rewrites => Self::Repetition(draw_consumer(scene)),
            _ if focus == Focus::Rewrites => Self::Query(draw_consumer(scene)),
            1..5 => Self::Repetition(draw_operator(scene, true)),
            _ => Self::Query(draw_operator(scene, false)),
        }
    }
}

impl Generator<'_> {
    pub fn statement(&mut self, root: Root) -> Statement {
        let scope: &[Alias] = if self.scene.one_in(6) { &[PARAMETERS] } else { &[] };
        let mut order = Order(Vec::new());
        let mut tree = match root {
            Root::Query(operator) => operator(self, scope),
            Root::Repetition(operator) => self.repetition(scope, operator),
            Root::Write => return Statement { tree: self.write(scope), order, writes: true },
        };
        let (alias, input) = self.aliased(&tree);
        let decoded = input.within(&format!("SELECT {} FROM @", self.integers(alias).sql));
        if self.scene.one_in(3) {
            order = self.order().prefix(1 + self.scene.below(3));
            tree = decoded.within(&format!("@ ORDER BY {}", order.sql(alias)));
        } else if self.domain.decode != "@" {
            tree = decoded;
        }
        Statement { tree, order, writes: false }
    }

    fn integers(&self, alias: Alias) -> Node<Row> {
        list([0, 1, 2].map(|place| self.domain.decoded(&column(alias, place))))
    }

    /// Its subqueries may read the table that it changes, and must not see the changes.
    fn write(&mut self, scope: &[Alias]) -> Relation {
        match self.scene.below(8) {
            0 => self.swap(),
            1 | 2 => {
                let (_, source) = self.derived(scope);
                let alias = self.alias();
                let target = format!("{} AS s{alias}", self.tables[UNCONSTRAINED].name);
                source.within(&format!("INSERT INTO {target} SELECT * FROM @ RETURNING {}", self.integers(alias).sql))
            }
            3 => {
                let (_, chosen) = self.key_scan(scope);
                let (alias, locked) = self.aliased(&chosen.within("SELECT * FROM @ FOR UPDATE"));
                let kept = locked.filtered(alias, vec![self.column_test(scope, alias)]);
                kept.within(&format!("SELECT {} FROM @", self.integers(alias).sql))
            }
            4 => self.update_or_delete(scope).within("WITH written (a, b, c) AS (@) SELECT * FROM written"),
            _ => self.update_or_delete(scope),
        }
    }

    fn update_or_delete(&mut self, scope: &[Alias]) -> Relation {
        let number = self.scene.below(DOCUMENTS);
        let (alias, table) = self.table(number);
        let inner = within(scope, alias);
        let (head, joining, new) = if self.scene.one_in(3) {
            (format!("DELETE FROM {}", table.sql), "USING", column(alias, 2))
        } else {
            let mut new = self.number(&inner, alias);
            if !self.tables[number].nullable[2] {
                new = binary(("coalesce(@, #)", Option::or), new, column(alias, 2));
            }
            (format!("UPDATE {} SET c = {}", table.sql, new.sql), "FROM", new)
        };
        let chosen = if self.scene.one_in(2) {
            table.spelled(head).filtered(alias, vec![self.condition(&inner, alias)])
        } else {
            let (other, source) = self.source(scope);
            let on = self.equality(alias, other);
            Relation::new(format!("{head} {joining} {} WHERE {}", source.sql, on.sql), move |bindings| {
                let others = source.rows(bindings);
                let mut rows = table.rows(bindings);
                // All pairs are tested, since any of them may reach a trap.
                rows.retain(|&row| {
                    bindings.bind(alias, row);
                    others.iter().filter(|&&partner| on.holds(bindings.bind(other, partner))).count() > 0
                });
                rows
            })
        };
        let sql = format!("{} RETURNING {}", chosen.sql, self.integers(alias).sql);
        projected(list([column(alias, 0), column(alias, 1), new]), alias, chosen).spelled(sql)
    }

    /// A volatile query decides whether two columns change places. Both values must come from one run of it.
    fn swap(&mut self) -> Relation {
        let (alias, table) = self.table(UNCONSTRAINED);
        let [a, b, c] = [0, 1, 2].map(|place| self.domain.decoded(&column(alias, place)));
        let items = list([a.clone(), a, binary(ADD, b, c)]);
        let sql = format!(
            "UPDATE {} SET (b, c) = (SELECT x, y FROM (VALUES (0, b, c), (1, c, b)) v (n, x, y) \
             JOIN (SELECT nextval('serial{}') % 2) r (m) ON n = m) RETURNING {}",
            table.sql, self.scene.id, items.sql
        );
        projected(items, alias, table).spelled(sql)
    }
}
