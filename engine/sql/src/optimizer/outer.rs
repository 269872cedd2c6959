//! Moves left joins behind the inner joins that do not need them (Galindo-Legaria and Rosenthal, "Outerjoin Simplification and
//! Reordering for Query Optimization", 1997).
//!
//! ```text
//! a LEFT JOIN b ON b.a = a.id JOIN c ON c.a = a.id WHERE c.id = 8
//! a JOIN c ON c.a = a.id LEFT JOIN b ON b.a = a.id WHERE c.id = 8
//! ```
//!
//! The first form joins all of `a` and `b`. In the second one, `a` and `c` can come in either order, so three lookups suffice. But if
//! `c` multiplies the rows, the left join has more work afterwards. So both forms are planned.

use std::ops::Range;

use super::conjuncts::{all, equal_columns, filtered, parts};
use super::facts::Facts;
use super::normal::is_movable;
use crate::algebra::{Binary, Expr, Join, JoinKind, JoinMethod, Node};

knob! {
    /// A larger tree of joins is planned in one form, because each choice can double the work.
    MAX_JOINS = "optimizer.postponing_joins", 12, at least 0
}

impl Facts<'_> {
    /// Plans a join as it is written, or with its left joins postponed, whichever is cheaper.
    pub(super) fn with_outer_joins(&self, join: Join) -> Node {
        let Some(waits) = can_wait(&join) else { return self.joins(join) };
        let mut joins = 1;
        for side in [&join.left, &join.right] {
            side.for_each_node(&mut |node| joins += usize::from(matches!(node, Node::Join(_))));
        }
        if joins > MAX_JOINS.get() {
            return self.joins(join);
        }
        let (other, written) = (self.plan(postponed(join.clone(), &waits)), self.joins(join));
        if self.estimate(&other).cost >= self.estimate(&written).cost {
            return written;
        }
        probe!("a left join was postponed");
        other
    }
}

/// For a join and those to its left, from the top down: whether it is a left join that can come after all others.
/// `None` if the joins have that order already.
fn can_wait(top: &Join) -> Option<Vec<bool>> {
    let chain =
        std::iter::successors(Some(top), |join| if let Node::Join(left) = &join.left { Some(left) } else { None });
    // Most joins end here, before their conditions are read.
    chain.clone().skip_while(|join| join.kind == JoinKind::Left).find(|join| join.kind == JoinKind::Left)?;
    let mut is_needed = vec![false; top.left.width()];
    let decide = |join: &Join| {
        let own = right_columns(join);
        if join.kind == JoinKind::Left && !own.clone().any(|column| is_needed.get(column) == Some(&true)) {
            return true;
        }
        let mut conditions = parts(join.on.clone());
        // With a key, an inner join stays small even if its other conditions have to wait.
        if join.kind == JoinKind::Inner && conditions.iter().any(|condition| equal_columns(condition).is_some()) {
            conditions.retain(|condition| matches!(condition, Expr::Binary(Binary::Equal, ..)));
        }
        for condition in conditions {
            condition.for_each_column(&mut |column| {
                if column < own.start {
                    is_needed[column] = true;
                }
            });
        }
        false
    };
    let waits: Vec<bool> = chain.take_while(|join| can_move(join)).map(decide).collect();
    waits.windows(2).any(|pair| pair == [false, true]).then_some(waits)
}

fn can_move(join: &Join) -> bool {
    join.method == JoinMethod::NestedLoop
        && !matches!(join.kind, JoinKind::Right | JoinKind::Full)
        && join.on.iter().all(is_movable)
        && !join.right.has_effects()
}

/// Where the condition of a join finds the columns of its right side.
fn right_columns(join: &Join) -> Range<usize> {
    let start = join.left.width();
    start..start + join.right.width()
}

/// The same rows, with the joins that [can wait](can_wait) on top.
fn postponed(top: Join, waits: &[bool]) -> Node {
    let (mut node, mut steps) = (Node::Join(Box::new(top)), Vec::new());
    // The new position of each column that is joined so far.
    let mut places: Vec<Option<usize>> = vec![None; node.width()];
    for &waits in waits {
        let Node::Join(join) = node else { unreachable!("each flag has its join") };
        let own = right_columns(&join);
        let Join { left, right, kind, on, .. } = *join;
        steps.push((waits, own, right, kind, on));
        node = left;
    }
    (0..node.width()).for_each(|column| places[column] = Some(column));
    steps.reverse();
    steps.sort_by_key(|(waits, ..)| *waits);
    let mut late = Vec::new();
    for (_, own, right, kind, on) in steps {
        let (start, mut ready) = (node.width(), Vec::new());
        let place = |column: usize| if column < own.start { places[column] } else { Some(start + column - own.start) };
        for mut condition in parts(on) {
            let mut is_ready = true;
            condition.for_each_column(&mut |column| is_ready &= place(column).is_some());
            if is_ready {
                condition.map_columns(&mut |column| place(column).expect("it is ready"));
                ready.push(condition);
            } else {
                assert_eq!(kind, JoinKind::Inner, "only the condition of an inner join is a filter");
                late.push(condition);
            }
        }
        node = Node::Join(Box::new(Join { left: node, right, kind, on: all(ready), method: JoinMethod::NestedLoop }));
        // A semijoin adds no columns.
        own.zip(start..node.width()).for_each(|(old, new)| places[old] = Some(new));
    }
    let mut place = |column: usize| places[column].expect("all tables are joined");
    for condition in &mut late {
        condition.map_columns(&mut place);
    }
    Node::Project {
        input: Box::new(filtered(node, late)),
        exprs: (0..places.len()).map(place).map(Expr::Column).collect(),
    }
}
