//! Relational algebra: a query as a tree of operators, each annotated with how to execute it.
//!
//! The binder builds a correct tree with the simplest choices: full scans and nested loops. The optimizer rewrites it
//! into a tree that gives the same rows with less work. The executor runs any tree, so tests can compare the two.
//!
//! Names are gone: a column is a position in an operator's input row, and all types are checked. An expression in a
//! correlated subquery refers to a row of an enclosing query by level and position. So a plan holds no state, and can
//! be cached and executed again with other parameters.

mod budget;
mod expression;
mod fallible;
mod indexed;
mod node;
mod walk;

pub(crate) use budget::{BYTES_PER_PART, PARTS_OF_OPERATOR, PlanBudget, count_visits};
pub use expression::{Expr, Subquery, SubqueryKind};
pub(crate) use fallible::{can_fail, is_float};
pub use node::{
    Access, Aggregate, AggregateCall, AggregateMethod, Join, JoinMethod, KeyRange, Node, Recursive, RowLock, Scan,
    SortKey,
};

pub use crate::syntax::ast::{Binary, Is, JoinKind, Quantifier, SetOperator, Unary, Wait};
