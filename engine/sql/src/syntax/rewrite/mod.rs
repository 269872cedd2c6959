//! Builds the trees of constructs that are short for others, so that later stages need not know them.
//!
//! For example, `(a, b) = (1, 2)` becomes `a = 1 AND b = 2`. Nothing here reads tokens.

pub(super) mod array;
pub(super) mod commons;
pub(super) mod expand;
pub(super) mod row;

use std::fmt::{self, Write};

use super::Result;
use super::ast::{Binary, Body, Call, Expr, From, Item, Position, Query, Select, TypeName, Unary};
use crate::error::{Error, SqlState};

/// The longest chain that keeps its form. Longer ones are balanced, and so hardly deeper than this.
const LONG: usize = 20;

/// The maximum size of all copies that a rewrite makes of a tree. Measured as the length of their debug text, in bytes.
const MAX_SIZE: usize = 1 << 20;

pub(super) fn function(name: &str, args: Vec<Expr>) -> Expr {
    Expr::Call(Box::new(Call { name: name.into(), args, ..Call::default() }))
}

pub(super) fn binary(op: Binary, left: Expr, right: Expr) -> Expr {
    Expr::Binary(op, Box::new(left), Box::new(right))
}

pub(super) fn not(negated: bool, expr: Expr) -> Expr {
    if negated { Expr::Unary(Unary::Not, Box::new(expr)) } else { expr }
}

pub(super) fn cast(expr: Expr, to: impl Into<TypeName>) -> Expr {
    Expr::Cast(Box::new(expr), Box::new(to.into()))
}

pub(super) fn column(name: &str) -> Expr {
    Expr::Column { table: None, name: name.into(), position: Position::default() }
}

fn select(items: Vec<Expr>, from: Vec<From>, filter: Option<Expr>) -> Body {
    let items = items.into_iter().map(|expr| Item::Expr { expr, alias: None }).collect();
    Body::Select(Box::new(Select { items, from, filter, ..Select::default() }))
}

/// `SELECT * FROM table`
pub(super) fn select_all(table: From) -> Body {
    Body::Select(Box::new(Select { items: vec![Item::All { table: None }], from: vec![table], ..Select::default() }))
}

/// A query without WITH, ORDER BY and LIMIT.
pub(super) fn plain(body: Body) -> Query {
    Query {
        recursive: false,
        with: Vec::new(),
        body,
        order_by: Vec::new(),
        limit: None,
        offset: None,
        with_ties: false,
        locks: Vec::new(),
        is_of_first_edition: false,
    }
}

/// Combines the operands of a chain into a tree that preserves their order, but is shallow even if there are many.
///
/// # Panics
/// If there are none.
pub(super) fn balanced<T>(mut operands: Vec<T>, join: impl Fn(T, T) -> T) -> T {
    while operands.len() > LONG {
        operands = paired(operands, &join);
    }
    operands.into_iter().reduce(join).expect("a chain has operands")
}

/// The levels that count for a chain of `count` operands. A balanced chain of 1,000 has about one more.
pub(super) fn balanced_height(count: usize) -> usize {
    (count - 1).min(LONG)
}

/// Joins the first operand with the second one, the third with the fourth, and so on.
fn paired<T>(operands: Vec<T>, join: impl Fn(T, T) -> T) -> Vec<T> {
    let mut pairs = Vec::with_capacity(operands.len().div_ceil(2));
    let mut rest = operands.into_iter();
    while let Some(left) = rest.next() {
        pairs.push(match rest.next() {
            Some(right) => join(left, right),
            None => left,
        });
    }
    pairs
}

/// A writer that counts bytes, and fails when there are too many.
struct Measure {
    left: usize,
}

impl Write for Measure {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.left = self.left.checked_sub(text.len()).ok_or(fmt::Error)?;
        Ok(())
    }
}

/// Fails if `times` copies of a tree are too large. Rewrites within rewrites would otherwise grow exponentially.
fn check_size(tree: &impl fmt::Debug, times: usize) -> Result<()> {
    let mut measure = Measure { left: MAX_SIZE / times.max(1) };
    write!(measure, "{tree:?}").map_err(|_| {
        let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, "a row value is too large to be taken apart");
        error.with_hint("name its columns one by one")
    })
}
