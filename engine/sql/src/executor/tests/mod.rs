//! Executor tests: random plans against a reference model, random scans, and resource limits.

mod bytecode;
mod limits;
mod lists;
mod model;
mod plans;
mod scans;
mod screens;
mod subqueries;

use super::{Context, open};
use crate::algebra::{Binary, Expr, Node};
use crate::error::Failure;
use crate::schema::Row;
use crate::types::Value;

/// Turns the bytes of a fuzz input into random choices; zeros when they run out.
pub(super) struct Dice<'b>(std::slice::Iter<'b, u8>);

impl<'b> Dice<'b> {
    pub fn new(bytes: &'b [u8]) -> Self {
        Self(bytes.iter())
    }

    /// A random number below `n`.
    pub fn below(&mut self, n: usize) -> usize {
        usize::from(self.0.next().copied().unwrap_or(0)) % n
    }

    pub fn flip(&mut self) -> bool {
        self.below(2) == 1
    }

    /// One of few values, so that many are equal.
    pub fn value(&mut self) -> Value {
        match self.below(12) {
            0 => Value::Null,
            1 => Value::Float(f64::NAN),
            2 => Value::Float(0.5),
            3 => Value::Float(1.0),
            4 => Value::Float(-0.0),
            n => Value::Integer(n as i64 % 5),
        }
    }

    /// Rows of two columns: integers, many of them equal.
    pub fn rows(&mut self, most: usize) -> Vec<Row> {
        (0..self.below(most + 1)).map(|_| vec![self.value(), self.value()]).collect()
    }
}

pub(super) fn rows(rows: Vec<Row>) -> Node {
    Node::Rows { rows: rows.into(), width: 2 }
}

pub(super) fn column(column: usize) -> Expr {
    Expr::Column(column)
}

pub(super) fn compare(op: Binary, a: Expr, b: Expr) -> Expr {
    Expr::Binary(op, Box::new(a), Box::new(b))
}

pub(super) fn integer(n: i64) -> Expr {
    Expr::Constant(Value::Integer(n))
}

pub(super) fn collect(node: &Node, ctx: &Context<'_>) -> Result<Vec<Row>, Failure> {
    open(node, ctx)?.collect()
}

/// Runs a plan that reads no tables.
pub(super) fn run(node: &Node) -> Vec<Row> {
    collect(node, &Context::without_data(&[])).unwrap()
}
