//! Statements as data: they are generated, rendered for each database, and shrunk.
//!
//! Every expression has a type, so that shrinking can replace it by another one of the same type. Result columns are
//! called `c0`, `c1` and so on. Each table in a query has an alias of its own, so no name is captured.

mod schema;
mod transaction;
mod walk;

use engine::sql::types::{DataType, Value};

pub use schema::{Alter, Alteration, Column, ForeignKey, Index, Schema, Shape, Table, acts, family};
pub use transaction::{Control, Saved};
pub use walk::{Part, Walk};

/// A schema, data and statements.
#[derive(Clone, Debug)]
pub struct Case {
    /// Whether the case uses values and operators that SQLite lacks: NaN, infinity, overflow, `^` and `!`.
    pub wild: bool,
    /// Whether the database is written to a directory at the end and opened again.
    pub reopen: bool,
    /// In the order in which they run.
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug)]
pub enum Step {
    Table(Table),
    Index(Index),
    /// DROP INDEX IF EXISTS with this name.
    DropIndex(String),
    Alter(Alter),
    /// CREATE VIEW with this name and the columns `c0`, `c1` and so on.
    View(String, Query),
    Write(Write),
    Query(Checked<Query>),
    /// A query that is judged by splitting its rows into parts.
    Parts(Checked<Parts>),
    Control(Control),
}

/// A statement that may fail during evaluation, by an overflow or a division by zero.
#[derive(Clone, Debug)]
pub struct Checked<T> {
    pub statement: T,
    /// Whether errors of SQLSTATE class 22 are allowed.
    pub fallible: bool,
}

#[derive(Clone, Debug)]
pub struct Write {
    pub table: String,
    pub kind: WriteKind,
    pub returning: Vec<Expr>,
    /// Whether errors of SQLSTATE class 22 are allowed.
    pub fallible: bool,
}

#[derive(Clone, Debug)]
pub enum WriteKind {
    Insert {
        columns: Vec<String>,
        source: Source,
        conflict: Option<Conflict>,
    },
    Update {
        set: Set,
        /// If `set` uses columns of these tables, the choice among several matching rows makes no difference.
        from: Vec<From>,
        /// WHERE.
        filter: Option<Expr>,
    },
    Delete {
        using: Vec<From>,
        /// WHERE.
        filter: Option<Expr>,
    },
}

#[derive(Clone, Debug)]
pub enum Source {
    /// `None` stands for DEFAULT.
    Values(Vec<Vec<Option<Expr>>>),
    Query(Box<Query>),
}

pub type Set = Vec<(String, Expr)>;

#[derive(Clone, Debug)]
pub struct Conflict {
    /// The columns of the constraint; empty for any conflict.
    pub target: Vec<String>,
    /// The assignments and WHERE of DO UPDATE; `None` is DO NOTHING.
    pub update: Option<(Set, Option<Expr>)>,
}

/// A SELECT whose rows or groups are split into three parts, by whether a predicate is true, false or unknown.
#[derive(Clone, Debug)]
pub struct Parts {
    pub kind: PartsKind,
    /// The SELECT before the split.
    pub select: Select,
    pub predicate: Expr,
}

/// How the parts relate to the whole result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartsKind {
    /// The predicate is added to WHERE. The parts together have all the rows.
    Where,
    /// The predicate is added to WHERE. The parts together have each distinct row at least once.
    Distinct,
    /// The predicate is added to WHERE. The parts together have each group at least once.
    Group,
    /// The predicate is added to WHERE. The aggregates of the parts combine to that of the whole: counts and sums add
    /// up.
    Aggregate,
    /// The predicate is added to HAVING. The parts together have all the groups.
    Having,
    /// WHERE with the predicate keeps as many rows as the predicate is true for in a SUM over all rows.
    Count,
}

#[derive(Clone, Debug)]
pub struct Query {
    pub with: Vec<Common>,
    pub body: Body,
    pub order: Vec<Order>,
    /// Only with a total order, since the result is not unique otherwise.
    pub limit: Option<u64>,
    /// Only with a total order.
    pub offset: Option<u64>,
}

/// A common table expression with the columns `c0`, `c1` and so on.
#[derive(Clone, Debug)]
pub struct Common {
    pub name: String,
    /// The number of columns.
    pub width: usize,
    /// The query, or the non-recursive part of a recursive one.
    pub query: Query,
    /// The recursive part, and whether UNION ALL joins it to the other.
    pub step: Option<(Select, bool)>,
}

#[derive(Clone, Debug)]
pub enum Body {
    Select(Box<Select>),
    Values(Vec<Vec<Expr>>),
    /// A set operation.
    Set {
        /// UNION, INTERSECT or EXCEPT.
        operator: &'static str,
        all: bool,
        left: Box<Query>,
        right: Box<Query>,
    },
}

#[derive(Clone, Debug)]
pub struct Select {
    pub distinct: bool,
    /// Whether to write `*` instead of the items. Both are then the same columns.
    pub star: bool,
    pub items: Vec<Expr>,
    /// The comma-separated elements of FROM.
    pub from: Vec<From>,
    /// WHERE.
    pub filter: Option<Expr>,
    pub group: Vec<Group>,
    pub having: Option<Expr>,
}

#[derive(Clone, Debug)]
pub enum Group {
    Expr(Expr),
    /// The position of an item, from 1.
    Ordinal(usize),
    /// The alias of an item, by index from 0.
    Alias(usize),
}

#[derive(Clone, Debug)]
pub struct Order {
    pub key: Group,
    pub descending: bool,
    /// NULLS FIRST or NULLS LAST; `None` leaves it to the default.
    pub nulls_first: Option<bool>,
}

/// An element of FROM.
#[derive(Clone, Debug)]
pub enum From {
    /// A table, a view or a common table expression.
    Table {
        name: String,
        alias: String,
    },
    Query {
        query: Box<Query>,
        alias: String,
        lateral: bool,
    },
    Join {
        /// INNER, LEFT, RIGHT, FULL or CROSS.
        kind: &'static str,
        left: Box<From>,
        right: Box<From>,
        on: On,
    },
}

#[derive(Clone, Debug)]
pub enum On {
    /// For CROSS JOIN.
    None,
    Expr(Expr),
    Using(Vec<String>),
    Natural,
}

#[derive(Clone, Debug)]
pub enum Expr {
    /// Never NULL.
    Literal(Value),
    /// A typed NULL, rendered as a CAST unless it is `bare`.
    Null {
        datatype: DataType,
        bare: bool,
    },
    Column {
        /// The alias of the table; `None` if the column name alone is unambiguous.
        table: Option<String>,
        name: String,
        datatype: DataType,
    },
    /// `-`, NOT, or the postfix `!`.
    Unary(&'static str, Box<Expr>),
    Binary(&'static str, Box<Expr>, Box<Expr>),
    /// IS \[NOT\] with NULL, TRUE, FALSE, UNKNOWN or NAN.
    Is {
        expr: Box<Expr>,
        what: &'static str,
        negated: bool,
    },
    In {
        expr: Box<Expr>,
        list: Vec<Expr>,
        negated: bool,
    },
    InQuery {
        expr: Box<Expr>,
        query: Box<Query>,
        negated: bool,
    },
    /// A comparison with ANY or ALL rows of a query.
    Quantified {
        expr: Box<Expr>,
        op: &'static str,
        /// ALL instead of ANY.
        all: bool,
        query: Box<Query>,
    },
    Between {
        expr: Box<Expr>,
        low: Box<Expr>,
        high: Box<Expr>,
        negated: bool,
    },
    Like {
        expr: Box<Expr>,
        pattern: String,
        /// `None` stands for the default, the backslash.
        escape: Option<char>,
        negated: bool,
    },
    Case {
        /// The value that the branches are compared with; `None` if they are conditions.
        operand: Option<Box<Expr>>,
        /// Conditions or values, with their results.
        branches: Vec<(Expr, Expr)>,
        /// ELSE.
        otherwise: Option<Box<Expr>>,
    },
    Cast(Box<Expr>, DataType),
    Call(&'static str, Vec<Expr>),
    /// Without an argument, the aggregate is COUNT(*).
    Aggregate {
        name: &'static str,
        distinct: bool,
        arg: Option<Box<Expr>>,
        filter: Option<Box<Expr>>,
    },
    /// A query that returns one value.
    Scalar(Box<Query>, DataType),
    Exists(Box<Query>),
}

impl Expr {
    pub fn datatype(&self) -> DataType {
        use DataType::{Boolean, Float, Integer, Text};
        match self {
            Self::Literal(value) => value.datatype().unwrap_or(Text),
            Self::Null { datatype, .. } | Self::Column { datatype, .. } => *datatype,
            Self::Unary("NOT", _) => Boolean,
            Self::Unary(_, expr) => expr.datatype(),
            Self::Binary(op, a, b) => match *op {
                "+" | "-" | "*" | "/" | "%" | "^" => match (a.datatype(), b.datatype()) {
                    (Integer, Integer) => Integer,
                    _ => Float,
                },
                "||" => Text,
                _ => Boolean,
            },
            Self::Is { .. }
            | Self::In { .. }
            | Self::InQuery { .. }
            | Self::Quantified { .. }
            | Self::Between { .. }
            | Self::Like { .. }
            | Self::Exists(_) => Boolean,
            Self::Case { branches, otherwise, .. } => match (branches.first(), otherwise) {
                (Some((_, result)), _) => result.datatype(),
                (None, Some(otherwise)) => otherwise.datatype(),
                (None, None) => Text,
            },
            Self::Cast(_, datatype) | Self::Scalar(_, datatype) => *datatype,
            Self::Call(name, args) => match *name {
                "LENGTH" | "INSTR" => Integer,
                "UPPER" | "LOWER" | "SUBSTR" | "REPLACE" | "TRIM" | "LTRIM" | "RTRIM" | "LEFT" | "REVERSE" => Text,
                "SQRT" => Float,
                _ => args.first().map_or(Text, Self::datatype),
            },
            Self::Aggregate { name, arg, .. } => match (*name, arg) {
                ("COUNT", _) | (_, None) => Integer,
                ("AVG" | "TOTAL", _) => Float,
                ("BOOL_AND" | "BOOL_OR", _) => Boolean,
                (_, Some(arg)) => arg.datatype(),
            },
        }
    }

    pub fn binary(op: &'static str, a: Self, b: Self) -> Self {
        Self::Binary(op, Box::new(a), Box::new(b))
    }

    /// `a AND b`, or `b` alone.
    pub fn and(a: Option<Self>, b: Self) -> Self {
        match a {
            Some(a) => Self::binary("AND", a, b),
            None => b,
        }
    }
}

impl From {
    /// The aliases of all tables and queries inside.
    pub fn aliases(&self) -> Vec<&str> {
        match self {
            Self::Table { alias, .. } | Self::Query { alias, .. } => vec![alias],
            Self::Join { left, right, .. } => [left.aliases(), right.aliases()].concat(),
        }
    }
}

impl Query {
    pub fn of(select: Select) -> Self {
        Self { with: Vec::new(), body: Body::Select(Box::new(select)), order: Vec::new(), limit: None, offset: None }
    }
}
