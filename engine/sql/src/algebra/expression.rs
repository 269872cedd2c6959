//! Scalar expressions over a row. Names are resolved and types are checked.

use super::Node;
use super::budget::{BYTES_PER_PART, PARTS_OF_OPERATOR, count_copies};
use crate::functions::checked::UNCHECKED_CAST;
use crate::functions::{Form, Function};
use crate::syntax::ast::{Binary, Is, Quantifier, Unary};
use crate::types::{DataType, Value};

/// A bound expression. It holds no state, so one plan serves any number of executions.
#[derive(Debug, PartialEq)]
pub enum Expr {
    Constant(Value),
    /// A statement parameter, counted from 0. Each execution supplies the value; the plan has fixed its type.
    Parameter(usize),
    /// A column of the current row, by position.
    Column(usize),
    /// A column of a row of an enclosing query (a correlated reference).
    Outer {
        /// How many queries outwards, from 1: the query directly around this one.
        level: usize,
        column: usize,
    },
    Unary(Unary, Box<Self>),
    Binary(Binary, Box<Self>, Box<Self>),
    /// `IS [NOT] …`. The result is never NULL, except for `NULL IS NAN`.
    Is {
        expr: Box<Self>,
        what: Is,
        negated: bool,
    },
    /// `[NOT] IN (list)`. The list may be empty, which SQL itself does not allow: it contains nothing, not even NULL.
    In {
        expr: Box<Self>,
        list: Vec<Self>,
        negated: bool,
    },
    /// `[NOT] BETWEEN`, both bounds included.
    Between {
        expr: Box<Self>,
        low: Box<Self>,
        high: Box<Self>,
        negated: bool,
    },
    /// `[NOT] LIKE` and `[NOT] ILIKE`.
    Like {
        expr: Box<Self>,
        pattern: Box<Self>,
        /// The character that makes the next one literal. The binder sets a backslash unless the query says otherwise;
        /// `None` (`ESCAPE ''`) turns escaping off.
        escape: Option<char>,
        /// ILIKE: ignores case.
        insensitive: bool,
        negated: bool,
    },
    /// CASE. With an operand, each branch holds a value to compare it with; without one, a condition.
    Case {
        operand: Option<Box<Self>>,
        /// Pairs of WHEN and THEN.
        branches: Vec<(Self, Self)>,
        /// ELSE; without it the result is NULL.
        otherwise: Option<Box<Self>>,
    },
    Cast(Box<Self>, DataType),
    Call(Function, Vec<Self>),
    Subquery(Box<Subquery>),
}

/// Planning counts each copy, because copies of copies grow exponentially.
impl Clone for Expr {
    fn clone(&self) -> Self {
        count_copies(1);
        match self {
            Self::Constant(value) => Self::Constant(value.clone()),
            Self::Parameter(position) => Self::Parameter(*position),
            Self::Column(column) => Self::Column(*column),
            Self::Outer { level, column } => Self::Outer { level: *level, column: *column },
            Self::Unary(op, operand) => Self::Unary(*op, operand.clone()),
            Self::Binary(op, a, b) => Self::Binary(*op, a.clone(), b.clone()),
            Self::Is { expr, what, negated } => Self::Is { expr: expr.clone(), what: *what, negated: *negated },
            Self::In { expr, list, negated } => Self::In { expr: expr.clone(), list: list.clone(), negated: *negated },
            Self::Between { expr, low, high, negated } => {
                Self::Between { expr: expr.clone(), low: low.clone(), high: high.clone(), negated: *negated }
            }
            Self::Like { expr, pattern, escape, insensitive, negated } => Self::Like {
                expr: expr.clone(),
                pattern: pattern.clone(),
                escape: *escape,
                insensitive: *insensitive,
                negated: *negated,
            },
            Self::Case { operand, branches, otherwise } => {
                Self::Case { operand: operand.clone(), branches: branches.clone(), otherwise: otherwise.clone() }
            }
            Self::Cast(operand, to) => Self::Cast(operand.clone(), *to),
            Self::Call(function, args) => Self::Call(function.clone(), args.clone()),
            Self::Subquery(subquery) => {
                count_operators(&subquery.plan);
                Self::Subquery(subquery.clone())
            }
        }
    }
}

/// Counts the copy of a plan, apart from its expressions.
fn count_operators(node: &Node) {
    count_copies(
        PARTS_OF_OPERATOR + if let Node::Scan(scan) = node { size_of_val(&*scan.columns) / BYTES_PER_PART } else { 0 },
    );
    node.for_each_input(&mut |input, _| count_operators(input));
}

impl Expr {
    /// The parts of a binary operation between a column and something other than a bare column, turned so that the column
    /// is on the left.
    pub fn as_comparison(&self) -> Option<(Binary, usize, &Self)> {
        let Self::Binary(op, a, b) = self else { return None };
        match (&**a, &**b) {
            (Self::Column(column), other) if !matches!(other, Self::Column(_)) => Some((*op, *column, other)),
            (other, Self::Column(column)) if !matches!(other, Self::Column(_)) => Some((op.mirrored(), *column, other)),
            _ => None,
        }
    }

    /// Removes the checks of floats. The result stays the same wherever there is one, so an index serves both forms.
    pub(crate) fn drop_checks(&mut self) {
        match self {
            Self::Binary(op, ..) => *op = op.unchecked(),
            Self::Call(function, args) if *function == Function::Scalar(&UNCHECKED_CAST[0]) => {
                let [value, Self::Constant(like)] = &args[..] else { unreachable!("the binder makes this call") };
                *self = Self::Cast(Box::new(value.clone()), like.datatype().expect("it is a float"));
            }
            Self::Call(function, _) if let Some(twin) = function.unchecked() => *function = twin,
            _ => {}
        }
        self.for_each_operand_mut(&mut Self::drop_checks);
    }

    /// The operands of `value = ANY (array)`.
    pub(crate) fn as_membership(&self) -> Option<(&Self, &Self)> {
        let Self::Call(function, args) = self else { return None };
        let [value, array] = &args[..] else { return None };
        (function.name() == "= ANY").then_some((value, array))
    }

    /// A condition that is TRUE where this one fails, and the same elsewhere.
    pub(crate) fn attempted(self) -> Self {
        Self::Call(Form::Attempt.function(), vec![self])
    }

    pub(crate) fn is_attempt(&self) -> bool {
        matches!(self, Self::Call(function, _) if function.form() == Some(Form::Attempt))
    }

    /// Whether this is an attempt that reads no column. As a filter, it can be decided before the first row is read.
    pub(crate) fn is_gate(&self) -> bool {
        let mut is_gate = self.is_attempt();
        if is_gate {
            self.for_each_column(&mut |_| is_gate = false);
        }
        is_gate
    }

    /// Reverses [`Expr::attempted`]. Any other expression stays.
    pub(crate) fn without_attempt(&self) -> &Self {
        match self {
            Self::Call(_, args) if self.is_attempt() => &args[0],
            other => other,
        }
    }
}

/// A subquery with the way its rows become one value.
#[derive(Clone, Debug, PartialEq)]
pub struct Subquery {
    pub kind: SubqueryKind,
    /// The query. Inside it, `Outer { level: 1, .. }` is a column of the row that this expression is evaluated over.
    pub plan: Node,
    /// The outer columns that the query reads, as (level, column), sorted and without duplicates. Level 1 is the row
    /// that the expression is evaluated over. If this is empty, the subquery is uncorrelated: it runs at most once per
    /// execution.
    pub outer: Vec<(usize, usize)>,
}

/// How a subquery's rows become one value.
#[derive(Clone, Debug, PartialEq)]
pub enum SubqueryKind {
    /// The value of the only row, which has one column. No row gives NULL; several rows are an error (21000).
    Scalar,
    Exists,
    /// `IN (query)` with a row value on the left, as wide as the query's rows. The result is unknown if only NULLs
    /// prevent a match.
    In {
        /// The row value on the left.
        row: Vec<Expr>,
    },
    /// A comparison with ANY or ALL of the rows, which have one column. IN is equivalent to `= ANY`, NOT IN to `<>
    /// ALL`.
    Quantified {
        expr: Expr,
        op: Binary,
        quantifier: Quantifier,
    },
}
