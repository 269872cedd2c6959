//! The syntax tree of statements. Names are not resolved yet, and types are not known.

mod ddl;
mod frame;
mod manage;
mod operators;
mod policy;
pub(crate) mod program;
mod routine;
mod setting;

pub(crate) use ddl::*;
pub use frame::{Edge, Exclude, Frame, Unit};
pub(crate) use manage::*;
pub use operators::{Binary, Is, JoinKind, Quantifier, SetOperator, Unary, Wait};
pub(crate) use policy::{PolicyAction, PolicyChange, PolicyClauses};
pub(crate) use routine::*;
pub use setting::Setting;
pub(crate) use setting::UserSetting;

use crate::names::{PUBLIC, QualifiedName};
use crate::syntax::as_of::AsOf;
use crate::types::Value;
use engine_mvcc::Isolation;
use engine_mvcc::locks::Mode;

/// A parsed statement. It depends on nothing but its text, so it can be cached and executed repeatedly.
#[derive(Clone, Debug, PartialEq)]
pub struct Statement {
    pub(crate) node: Node,
    /// AS OF SYSTEM TIME of a query; `None` reads the present.
    pub(crate) as_of: Option<AsOf>,
    /// Whether it has FOR UPDATE or the like, also in a subquery.
    pub(crate) locks_rows: bool,
    /// The functions that a query calls. They may write.
    pub(crate) calls: Vec<Name>,
}

/// How a session handles a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Begins a transaction.
    Begin {
        /// `None` uses the session's default.
        read_only: Option<bool>,
        /// `None` uses the session's default.
        isolation: Option<Isolation>,
        /// The point in the past that the transaction reads; `None` reads the present.
        as_of: Option<AsOf>,
    },
    Commit,
    Rollback,
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    /// SET TRANSACTION, or SET SESSION CHARACTERISTICS AS TRANSACTION.
    SetTransaction {
        /// `None` leaves the mode as it is.
        read_only: Option<bool>,
        /// `None` leaves the level as it is.
        isolation: Option<Isolation>,
        /// Whether it applies to later transactions of the session, and not to the current one.
        session: bool,
    },
    /// SET or RESET of a setting.
    Set(Setting),
    /// Any other statement. It runs in the open transaction, or in one of its own.
    Query,
}

impl Statement {
    /// How the session must handle the statement.
    pub fn kind(&self) -> Kind {
        match &self.node {
            Node::Transaction(kind) => kind.clone(),
            _ => Kind::Query,
        }
    }

    /// The point in the past that the query reads; `None` reads the present, or what its transaction reads.
    pub fn as_of(&self) -> Option<AsOf> {
        self.as_of
    }

    /// Whether it is `FOR CURSOR` with a query that locks rows. Then its last column has the marks of these rows.
    #[doc(hidden)]
    pub fn marks_rows(&self) -> bool {
        matches!(&self.node, Node::Query(query) if query.locks.iter().any(|lock| lock.marks_rows))
    }

    /// Whether it writes rows and returns none, whatever the schema is.
    #[doc(hidden)]
    pub fn only_counts_rows(&self) -> bool {
        match &self.node {
            Node::Insert(insert) => insert.returning.is_none(),
            Node::Update(update) => update.returning.is_none(),
            Node::Delete(delete) => delete.returning.is_none(),
            node => matches!(node, Node::Merge(_)),
        }
    }

    /// Whether a transaction keeps its snapshot from this statement on.
    pub(crate) fn takes_snapshot(&self) -> bool {
        match &self.node {
            Node::Manage(statement) => {
                !statement.what.is_read_only() && !matches!(statement.what, Managed::Notify { .. })
            }
            node => !matches!(node, Node::LockTables(_) | Node::Show(_) | Node::Types(_)),
        }
    }

    /// Whether the statement fails inside a transaction, because no rollback could undo it.
    #[doc(hidden)]
    pub fn refuses_transaction(&self) -> bool {
        matches!(&self.node, Node::Manage(statement) if matches!(statement.what, Managed::AlterSystem(_)))
    }

    /// Whether all that the statement does ends with its transaction, as with SET LOCAL and LOCK TABLE.
    #[doc(hidden)]
    pub fn is_local(&self) -> bool {
        match &self.node {
            Node::Transaction(kind) => {
                matches!(kind, Kind::Set(Setting { local: true, .. }) | Kind::SetTransaction { session: false, .. })
            }
            Node::Manage(statement) => {
                matches!(statement.what, Managed::SetUser(Setting { local: true, .. }) | Managed::SetConstraints { .. })
            }
            node => matches!(node, Node::LockTables(_)),
        }
    }

    /// Whether the statement is a series of transactions, unless it runs within one.
    #[inline]
    #[doc(hidden)]
    pub fn takes_steps(&self) -> bool {
        matches!(&self.node, Node::CreateIndex(create) if create.is_concurrent)
    }

    /// The level at which the statement runs outside a transaction. A step would conflict with each writer if it validated its rows.
    #[inline]
    #[doc(hidden)]
    pub fn isolation_alone(&self, usual: Isolation) -> Isolation {
        if self.takes_steps() { Isolation::Snapshot } else { usual }
    }

    /// Whether the statement has its whole effect only outside a transaction.
    #[doc(hidden)]
    pub fn runs_alone(&self) -> bool {
        self.refuses_transaction()
            || self.takes_steps()
            || matches!(&self.node, Node::Manage(statement) if matches!(statement.what, Managed::Vacuum { .. }))
    }
}

/// Line and column in a statement, both from 1; `None` if unknown. All positions are equal, so that comparing syntax
/// ignores them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Position(pub Option<(u64, u64)>);

impl PartialEq for Position {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// The name of an object.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::struct_field_names, reason = "it is the name within the schema")]
pub(crate) struct Name {
    /// `None` leaves the choice to the search path.
    pub schema: Option<String>,
    pub name: String,
    pub position: Position,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Node {
    Transaction(Kind),
    Query(Box<Query>),
    Insert(Box<Insert>),
    Update(Box<Update>),
    Delete(Box<Delete>),
    Merge(Box<Merge>),
    /// COPY FROM PARAMETERS. Without a list of columns, it fills all that are not generated.
    Load {
        table: Name,
        columns: Vec<String>,
    },
    Define(Box<Definition>),
    Manage(Box<Management>),
    Routine(Box<RoutineChange>),
    Call(Box<Call>),
    Do(String),
    /// A statement after a WITH that writes.
    Staged(Vec<Stage>, Box<Self>),
    Truncate(Truncate),
    LockTables(LockTables),
    CreateTable(CreateTable),
    CreateIndex(CreateIndex),
    CreateView(CreateView),
    Drop(Drop),
    AlterTable(AlterTable),
    Explain {
        analyze: bool,
        bytecode: bool,
        statement: Box<Self>,
    },
    /// EXPLAIN (TYPES) of any statement.
    Types(Box<Self>),
    /// ANALYZE of these tables; of all if the list is empty.
    Analyze(Vec<Name>),
    /// SHOW of a setting, of ALL or of TABLES.
    Show(String),
}

/// A query with its common tables, ORDER BY and LIMIT.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Query {
    pub recursive: bool,
    pub with: Vec<Common>,
    pub body: Body,
    pub order_by: Vec<Order>,
    pub limit: Option<Expr>,
    pub offset: Option<Expr>,
    /// Whether the peers of the last row within `limit` come too.
    pub with_ties: bool,
    pub locks: Vec<LockRows>,
    /// Whether it is a whole stored text of the first [edition](super::edition).
    pub is_of_first_edition: bool,
}

/// FOR UPDATE and the like.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LockRows {
    pub mode: Mode,
    /// The items of FROM that it applies to; all if the list is empty.
    pub of: Vec<String>,
    pub wait: Wait,
    /// Whether the query returns the marks of its locked rows as a further column.
    pub marks_rows: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LockTables {
    pub tables: Vec<Name>,
    pub mode: Mode,
    pub waits: bool,
}

/// A common table of WITH.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Common {
    pub name: String,
    pub columns: Vec<String>,
    pub query: Query,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Body {
    Select(Box<Select>),
    Values(Vec<Vec<Expr>>),
    Query(Box<Query>),
    Set { operator: SetOperator, all: bool, left: Box<Self>, right: Box<Self> },
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Select {
    pub distinct: bool,
    pub distinct_on: Vec<Expr>,
    pub items: Vec<Item>,
    /// The items between commas; they are cross joined.
    pub from: Vec<From>,
    pub filter: Option<Expr>,
    pub group_by: Vec<Expr>,
    /// The grouping sets, as positions in `group_by`. `None` is one set of all.
    pub sets: Option<Vec<Vec<usize>>>,
    pub having: Option<Expr>,
    pub windows: Vec<(String, Window)>,
}

/// An item of FROM.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum From {
    Table { name: Name, alias: Option<Alias> },
    Query { query: Box<Query>, lateral: bool, alias: Option<Alias> },
    Join { left: Box<Self>, right: Box<Self>, kind: JoinKind, condition: JoinCondition },
}

impl From {
    /// Whether it contains a LATERAL query, which can name earlier items.
    pub fn is_lateral(&self) -> bool {
        match self {
            Self::Table { .. } => false,
            Self::Query { lateral, .. } => *lateral,
            Self::Join { left, right, .. } => left.is_lateral() || right.is_lateral(),
        }
    }
}

/// The alias of a table, perhaps with new names for its columns.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Alias {
    pub name: String,
    pub columns: Vec<String>,
    /// Whether `columns` must name all columns of the table. If there is only one, the alias also stands for it.
    pub whole: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum JoinCondition {
    None,
    On(Expr),
    Using(Vec<String>),
    Natural,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Item {
    /// `*` or `t.*`.
    All {
        table: Option<String>,
    },
    Expr {
        expr: Expr,
        alias: Option<String>,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Order {
    pub expr: Expr,
    pub descending: bool,
    pub nulls_first: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Insert {
    pub table: Name,
    pub alias: Option<String>,
    pub columns: Vec<String>,
    /// OVERRIDING SYSTEM VALUE.
    pub overrides: bool,
    pub source: Source,
    pub conflict: Option<Conflict>,
    pub returning: Option<Vec<Item>>,
}

/// The rows of an INSERT.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "one for each INSERT")]
pub(crate) enum Source {
    /// DEFAULT VALUES.
    Default,
    /// VALUES, where `None` stands for DEFAULT.
    Values(Vec<Vec<Option<Expr>>>),
    Query(Query),
}

/// ON CONFLICT.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Conflict {
    pub target: ConflictTarget,
    /// DO UPDATE: the assignments, and the WHERE condition. `None` is DO NOTHING.
    pub update: Option<(Vec<Assignment>, Option<Expr>)>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ConflictTarget {
    Any,
    Columns(Vec<String>),
    Constraint(String),
    /// The keys of an index over expressions, and the condition of a partial one.
    Expressions(Vec<Expr>, Option<Expr>),
}

/// An item of SET.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Assignment {
    /// A column and its new value, where `None` stands for DEFAULT.
    Value(String, Option<Expr>),
    /// `(a, b) = (SELECT …)`
    Query(Vec<String>, Box<Query>),
}

impl Assignment {
    pub fn columns(&self) -> &[String] {
        match self {
            Self::Value(column, _) => std::slice::from_ref(column),
            Self::Query(columns, _) => columns,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Update {
    pub recursive: bool,
    pub with: Vec<Common>,
    pub table: Name,
    pub alias: Option<String>,
    pub assignments: Vec<Assignment>,
    pub from: Vec<From>,
    pub filter: Option<Expr>,
    pub returning: Option<Vec<Item>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Delete {
    pub recursive: bool,
    pub with: Vec<Common>,
    pub table: Name,
    pub alias: Option<String>,
    pub using: Vec<From>,
    pub filter: Option<Expr>,
    pub returning: Option<Vec<Item>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Merge {
    pub recursive: bool,
    pub with: Vec<Common>,
    pub table: Name,
    pub alias: Option<String>,
    pub source: From,
    pub on: Expr,
    pub clauses: Vec<When>,
}

/// WHEN \[NOT\] MATCHED.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct When {
    pub is_matched: bool,
    pub condition: Option<Expr>,
    pub action: MergeAction,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum MergeAction {
    Insert { columns: Vec<String>, values: Vec<Option<Expr>> },
    Update(Vec<Assignment>),
    Delete,
    Nothing,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Expr {
    Literal(Value),
    /// A column, perhaps qualified with its table. The name `*` stands for the whole row.
    Column {
        table: Option<String>,
        name: String,
        position: Position,
    },
    /// `nan` or `infinity` without quotes: a column if there is one, and else a number.
    NumberWord {
        name: String,
        position: Position,
    },
    /// `$n`, counted from 1.
    Parameter(usize),
    Unary(Unary, Box<Self>),
    Binary(Binary, Box<Self>, Box<Self>),
    /// `a ^ b ^ c` without parentheses, with three or more operands. The dialect decides how they group.
    Powers(Vec<Self>),
    /// A whole stored text of the first [edition](super::edition).
    OfFirstEdition(Box<Self>),
    /// IS NULL, IS TRUE and so on.
    Is {
        expr: Box<Self>,
        what: Is,
        negated: bool,
    },
    In {
        expr: Box<Self>,
        list: Vec<Self>,
        /// Whether it was written as `= ANY (ARRAY[…])` or `<> ALL (ARRAY[…])`.
        is_array: bool,
        negated: bool,
    },
    Between {
        expr: Box<Self>,
        low: Box<Self>,
        high: Box<Self>,
        negated: bool,
    },
    Like {
        expr: Box<Self>,
        pattern: Box<Self>,
        /// LIKE ANY, whose `pattern` is an array.
        is_any: bool,
        escape: Option<char>,
        insensitive: bool,
        negated: bool,
    },
    Case {
        operand: Option<Box<Self>>,
        branches: Vec<(Self, Self)>,
        otherwise: Option<Box<Self>>,
    },
    Cast(Box<Self>, Box<TypeName>),
    Call(Box<Call>),
    Scalar(Box<Query>),
    Exists(Box<Query>),
    /// `(a, b) < (c, d)`, or another comparison by order. Both rows have the same number of columns, and at least one.
    RowOrder(Binary, Vec<Self>, Vec<Self>),
    /// `(a, b) = (SELECT ...)`, or another comparison.
    RowQuery {
        row: Vec<Self>,
        op: Binary,
        query: Box<Query>,
    },
    /// `(a, b) IN (SELECT ...)`
    RowIn {
        row: Vec<Self>,
        query: Box<Query>,
    },
    Quantified {
        expr: Box<Self>,
        op: Binary,
        quantifier: Quantifier,
        query: Box<Query>,
    },
}

/// A call of a function or an aggregate.
#[derive(Clone, Debug, Default, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a clause of its own")]
pub(crate) struct Call {
    pub schema: Option<String>,
    pub name: String,
    pub args: Vec<Expr>,
    /// Whether the argument is `*`, as in `COUNT(*)`.
    pub star: bool,
    /// Whether VARIADIC stands before the last argument. That is an array, whose elements are the further arguments.
    pub is_variadic: bool,
    pub distinct: bool,
    /// ORDER BY behind the arguments of an aggregate.
    pub order_by: Vec<Order>,
    /// Whether `order_by` is that of WITHIN GROUP.
    pub within_group: bool,
    pub filter: Option<Expr>,
    pub over: Option<Window>,
    /// The columns that FROM gives to a function that returns records, as in `AS r (n int, s text)`.
    pub defined_columns: Vec<(String, TypeName)>,
    pub position: Position,
}

/// OVER: the rows among which a window function counts.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Window {
    /// The window of the clause WINDOW that this one extends.
    pub base: Option<String>,
    pub partition: Vec<Expr>,
    pub order_by: Vec<Order>,
    /// With the offsets of its edges.
    pub frame: Option<(Frame, [Option<Expr>; 2])>,
}

impl Expr {
    /// The position of the expression, for errors: that of its first part with a known one.
    pub fn position(&self) -> Option<(u64, u64)> {
        let mut expr = self;
        loop {
            expr = match expr {
                Self::Column { position, .. } | Self::NumberWord { position, .. } => return position.0,
                Self::Call(call) => return call.position.0,
                Self::Unary(_, expr)
                | Self::OfFirstEdition(expr)
                | Self::Binary(_, expr, _)
                | Self::Is { expr, .. }
                | Self::In { expr, .. }
                | Self::Between { expr, .. }
                | Self::Like { expr, .. }
                | Self::Cast(expr, _)
                | Self::Quantified { expr, .. } => expr,
                Self::Case { operand: Some(expr), .. } => expr,
                Self::RowIn { row, .. } | Self::RowQuery { row, .. } | Self::RowOrder(_, row, _) => row.first()?,
                Self::Powers(operands) => operands.first()?,
                Self::Case { branches, .. } => match branches.first() {
                    Some((condition, _)) => condition,
                    None => return None,
                },
                Self::Literal(_) | Self::Parameter(_) | Self::Scalar(_) | Self::Exists(_) => return None,
            };
        }
    }
}

impl Name {
    pub fn new(name: &str) -> Self {
        Self { schema: None, name: name.into(), position: Position::default() }
    }

    /// What the name means without a search path: in a stored text, or after a schema change has resolved it.
    pub fn resolved(&self) -> QualifiedName {
        QualifiedName::new(self.schema.as_deref().unwrap_or(PUBLIC), &self.name)
    }

    /// The reverse of [`Name::resolved`].
    pub fn of(QualifiedName { schema, name, .. }: &QualifiedName) -> Self {
        Self { schema: (schema != PUBLIC).then(|| schema.clone()), ..Self::new(name) }
    }

    /// Reads a name from a string, as for `regclass`.
    pub fn parse(text: &str) -> Self {
        let (schema, name) = crate::names::name_parts(text);
        Self { schema, name, position: Position::default() }
    }
}
