//! The operators of a plan.

use std::ops::Bound;
use std::sync::Arc;

use super::Expr;
use crate::functions::{AggregateFunction, Function};
use crate::schema::Table;
use crate::syntax::ast::{JoinKind, SetOperator, Wait};
use crate::types::Value;
use engine_mvcc::locks::Mode;

/// An operator with its inputs. All rows of one operator have the same width.
#[derive(Clone, Debug, PartialEq)]
pub enum Node {
    Nothing {
        width: usize,
    },
    /// One row per list of expressions, which read no columns. SELECT without FROM runs over one row of width 0.
    Values {
        rows: Vec<Vec<Expr>>,
        width: usize,
    },
    /// Rows that were computed at planning time, such as those of a system table.
    Rows {
        rows: Arc<Vec<Vec<Value>>>,
        width: usize,
    },
    Scan(Box<Scan>),
    /// The rows for which the predicate is true; unknown (NULL) does not count as true.
    Filter {
        input: Box<Self>,
        predicate: Expr,
    },
    Project {
        input: Box<Self>,
        exprs: Vec<Expr>,
    },
    Join(Box<Join>),
    /// One row per group: its keys, then the result of each aggregate call.
    Aggregate(Box<Aggregate>),
    /// A stable sort.
    Sort {
        input: Box<Self>,
        keys: Vec<SortKey>,
        /// Top-N: only this many rows are needed. An expression without columns; NULL means all.
        first: Option<Expr>,
    },
    /// Adds a column that numbers the rows from 1, anew wherever a partition begins. The input is sorted by partitions.
    Number {
        input: Box<Self>,
        partition: Vec<Expr>,
    },
    /// Adds a column for each call of a window function. All have the same partitions and order, by which the input is sorted.
    Window {
        input: Box<Self>,
        calls: Vec<Expr>,
    },
    /// Adds a column for each call of a function that returns rows, and repeats the input row. Shorter results end in NULLs.
    Expand {
        input: Box<Self>,
        calls: Vec<Expr>,
    },
    /// Locks the table rows from which each row was made.
    Lock {
        input: Box<Self>,
        /// The key of the row for each of `locks`. NULL, as from an outer join, locks nothing.
        keys: Vec<Expr>,
        locks: Vec<RowLock>,
    },
    /// OFFSET and LIMIT. Both are expressions without columns.
    Limit {
        input: Box<Self>,
        /// NULL means 0.
        offset: Option<Expr>,
        /// NULL means no limit.
        limit: Option<Expr>,
    },
    /// Each distinct row once. NULLs count as equal.
    Distinct {
        input: Box<Self>,
    },
    /// UNION, INTERSECT or EXCEPT of two inputs of the same width. NULLs count as equal.
    Set {
        operator: SetOperator,
        /// Bag semantics: duplicates count.
        all: bool,
        left: Box<Self>,
        right: Box<Self>,
    },
    /// Defines a common table expression for `body`. Its rows are computed once; each `Common` with the same `id` reads
    /// them.
    With {
        /// Unique within the statement.
        id: usize,
        common: Box<Self>,
        /// WITH RECURSIVE: the recursive term. Inside it, `Common` with this `id` gives the rows of the previous round.
        recursive: Option<Box<Recursive>>,
        body: Box<Self>,
    },
    /// The rows of the common table expression that a `With` further up defines.
    Common {
        id: usize,
        width: usize,
    },
}

/// How a query locks the rows of one table.
#[derive(Clone, Debug, PartialEq)]
pub struct RowLock {
    pub table: Arc<Table>,
    pub mode: Mode,
    pub wait: Wait,
}

/// The recursive term of a common table expression. It runs until it adds no rows.
#[derive(Clone, Debug, PartialEq)]
pub struct Recursive {
    pub step: Node,
    /// UNION ALL: keeps rows that an earlier round already gave.
    pub all: bool,
}

/// Reads a table through its primary key or an index.
#[derive(Clone, Debug, PartialEq)]
pub struct Scan {
    pub table: Arc<Table>,
    /// The table's name in the statement, for EXPLAIN.
    pub alias: String,
    /// The table's columns that the rows have, in this order. Columns that nobody reads are absent. The position after
    /// the table's last column stands for the row's key.
    pub columns: Vec<usize>,
    pub access: Access,
    /// Reads in descending key order.
    pub reverse: bool,
    /// A predicate over `columns`, checked for each row.
    pub filter: Option<Expr>,
}

/// An access path: which keys of which index a scan reads.
#[derive(Clone, Debug, PartialEq)]
pub struct Access {
    /// The index, as a position in the table's list; `None` is the primary key, or the row number of a table without
    /// one.
    pub index: Option<usize>,
    /// The key ranges to read. They may overlap; each row comes once all the same. The expressions read no columns of
    /// the table: only constants, parameters and outer columns. A bound that is NULL matches nothing.
    pub ranges: Vec<KeyRange>,
    /// Index-only scan: the index has all columns that are read, so the rows need no lookup.
    pub only: bool,
}

/// A range of keys: the first columns equal `prefix`, the next column lies between `low` and `high`. A range with any
/// bound excludes NULL in the bounded column. Without bounds and prefix it covers every key. In a scan with several
/// ranges, an array at the start of `prefix` stands for each of its elements, unless the column holds arrays.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyRange {
    pub prefix: Vec<Expr>,
    /// The lower bound in the order of values, even if the index stores the column in descending order.
    pub low: Bound<Expr>,
    pub high: Bound<Expr>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Join {
    pub left: Node,
    /// Under [`JoinMethod::Lateral`], `Outer { level: 1, .. }` in this plan is a column of the left row.
    pub right: Node,
    pub kind: JoinKind,
    /// The condition over the left columns followed by the right ones; `None` is always true.
    pub on: Option<Expr>,
    pub method: JoinMethod,
}

/// The join algorithm. `Join::on` always keeps the whole condition; a method with keys splits it into `keys` and
/// `residual` and checks only these.
#[derive(Clone, Debug, PartialEq)]
pub enum JoinMethod {
    /// Compares all pairs. Keeps the right side in memory or in a temporary file.
    NestedLoop,
    /// Runs the right side again for each left row, usually as an index lookup.
    Lateral,
    /// Looks left rows up in a hash table of the right side.
    Hash {
        /// Equalities, each between an expression over the left row and one over the right row.
        keys: Vec<(Expr, Expr)>,
        /// The rest of the condition, over both rows.
        residual: Option<Expr>,
    },
    /// Merges both sides. They must arrive sorted by the keys, ascending, NULLs last.
    Merge {
        /// As for `Hash`.
        keys: Vec<(Expr, Expr)>,
        residual: Option<Expr>,
    },
}

/// GROUP BY with its aggregates.
#[derive(Clone, Debug, PartialEq)]
pub struct Aggregate {
    pub input: Node,
    /// The grouping expressions; NULLs count as equal. Without any there is exactly one group, even for an empty input.
    pub groups: Vec<Expr>,
    pub calls: Vec<AggregateCall>,
    pub method: AggregateMethod,
}

#[derive(Clone, Debug, PartialEq)]
pub struct AggregateCall {
    pub function: AggregateFunction,
    /// Empty for `COUNT(*)`.
    pub args: Vec<Expr>,
    /// DISTINCT: counts each combination of arguments once.
    pub distinct: bool,
    /// FILTER (WHERE …).
    pub filter: Option<Expr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AggregateMethod {
    Hash,
    /// Needs the input sorted by the groups; holds one group at a time.
    Sorted,
}

#[derive(Clone, Debug, PartialEq)]
pub struct SortKey {
    pub expr: Expr,
    pub descending: bool,
    pub nulls_first: bool,
}

impl Scan {
    /// A full scan of all columns in primary key order.
    pub fn all(table: Arc<Table>, alias: String) -> Self {
        let columns = (0..table.columns.len()).collect();
        Self { table, alias, columns, access: Access::all(), reverse: false, filter: None }
    }
}

impl Access {
    /// Every row, through the primary key.
    pub fn all() -> Self {
        Self { index: None, ranges: vec![KeyRange::all()], only: false }
    }
}

impl KeyRange {
    /// Stands for IS NULL in a prefix, where any other NULL matches nothing. It evaluates to NULL, and no statement has it.
    pub(crate) const IS_NULL: Expr = Expr::Call(Function::Coalesce, Vec::new());

    /// Whether the prefix has [`KeyRange::IS_NULL`]. A unique index can then have any number of entries in the range.
    pub(crate) fn finds_nulls(&self) -> bool {
        self.prefix.contains(&Self::IS_NULL)
    }

    pub fn all() -> Self {
        Self { prefix: Vec::new(), low: Bound::Unbounded, high: Bound::Unbounded }
    }
}

impl Node {
    pub fn width(&self) -> usize {
        match self {
            Self::Nothing { width }
            | Self::Values { width, .. }
            | Self::Rows { width, .. }
            | Self::Common { width, .. } => *width,
            Self::Scan(scan) => scan.columns.len(),
            Self::Filter { input, .. }
            | Self::Sort { input, .. }
            | Self::Lock { input, .. }
            | Self::Limit { input, .. }
            | Self::Distinct { input } => input.width(),
            Self::Project { exprs, .. } => exprs.len(),
            Self::Number { input, .. } => input.width() + 1,
            Self::Window { input, calls } | Self::Expand { input, calls } => input.width() + calls.len(),
            Self::Join(join) => Self::width_of_join(join.kind, join.left.width(), join.right.width()),
            Self::Aggregate(aggregate) => aggregate.groups.len() + aggregate.calls.len(),
            Self::Set { left, .. } => left.width(),
            Self::With { body, .. } => body.width(),
        }
    }

    /// Whether this is a recursive query that only returns its own rows, which therefore need not be kept.
    pub(crate) fn is_bare_recursion(&self) -> bool {
        matches!(self, Self::With { id, recursive: Some(_), body, .. } if body.is_common(*id))
    }

    pub(crate) fn is_common(&self, id: usize) -> bool {
        matches!(self, Self::Common { id: own, .. } if *own == id)
    }

    pub fn width_of_join(kind: JoinKind, left: usize, right: usize) -> usize {
        match kind {
            JoinKind::Semi | JoinKind::Anti => left,
            _ => left + right,
        }
    }
}
