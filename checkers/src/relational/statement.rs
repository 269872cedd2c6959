//! Statements as data, in the form in which traces store them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::value::{Type, Value, Zone};

/// The number in a name. A letter says what it names: `t3` is a table, and `c3` is a column.
pub(super) type Name = u32;

/// Declares types that traces store.
macro_rules! stored {
    ($($item:item)*) => { $(
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case", deny_unknown_fields)]
        $item
    )* };
}

stored! {
    pub(super) enum Command {
        /// All columns of the matching rows.
        Select { table: Name, filter: Option<Expr> },
        CountDistinct { table: Name, column: Name },
        SelectView(Name),
        /// Deletes and returns what triggers have logged.
        TakeLog,
        Write { table: Name, write: Write, returning: bool },
        Truncate { table: Name, cascade: bool },

        Savepoint(Name),
        RollbackTo(Name),
        Release(Name),
        SetZone(Zone),
        /// Without a name, for all constraints.
        SetConstraints { name: Option<Name>, defers: bool },
        /// Becomes the guest, a role that has only what was granted to it, or the owner again.
        SetGuest(bool),
        Grant { table: Name, privilege: Privilege, grants: bool },

        CreateTable { table: Name, columns: Vec<Column>, constraints: Vec<(Name, Rule)> },
        /// CREATE TABLE AS with the rows, or LIKE INCLUDING ALL without them.
        CopyTable { table: Name, from: Name, with_rows: bool },
        AlterTable { table: Name, change: Alteration },
        DropTable { table: Name, cascade: bool },
        CreateView { name: Name, view: View },
        Refresh { view: Name, with_data: bool },
        DropView { name: Name, is_materialized: bool },
        CreateDomain { name: Name, domain: Domain },
        AlterDomain { name: Name, change: DomainChange },
        DropDomain { name: Name, cascade: bool },
        CreateFunction { name: Name, function: Function },
        DropFunction(Name),
        /// Adds a label to the enum, before another one or at the end.
        AddLabel { label: u8, before: Option<u8> },
        RenameLabel { from: u8, to: u8 },
        Detour { table: Name, detour: Detour },
    }

    /// An expression that cannot fail.
    pub(super) enum Expr {
        /// Of the row that the statement is about. In the check of a domain, column 0 is the value.
        Column(Name),
        /// Of the second row: that of the source, `excluded`, or OLD in a trigger for UPDATE.
        Other(Name),
        /// It is written without a type, so it takes that of its left neighbour or its column.
        Literal(Value),
        Unary(Unary, Box<Expr>),
        Binary(Binary, Box<Expr>, Box<Expr>),
    }

    #[derive(Copy)]
    pub(super) enum Unary {
        Not,
        IsNull,
        Lower,
        /// The start of the day in the session's time zone. It is not immutable.
        Day,
    }

    #[derive(Copy)]
    pub(super) enum Binary {
        Equal,
        Less,
        AtLeast,
        Distinct,
        And,
        Or,
        Plus,
        Concat,
        Coalesce,
    }

    /// What a statement assigns to a column.
    pub(super) enum Input {
        Default,
        Expr(Expr),
        /// Of two integers.
        Quotient(Expr, Expr),
        Call(Name, Expr),
        /// A volatile function that returns the greatest integer in this column of the written table, plus 1.
        Above(Name),
    }

    pub(super) enum Write {
        Insert { columns: Vec<Name>, rows: Vec<Vec<Input>>, conflict: Option<OnConflict> },
        InsertSelect { source: Name, set: Vec<(Name, Input)>, filter: Option<Expr> },
        Update { set: Vec<(Name, Input)>, source: Option<Name>, filter: Option<Expr> },
        Delete { source: Option<Name>, filter: Option<Expr> },
        Merge {
            source: Name,
            on: Expr,
            /// WHEN MATCHED AND this THEN DELETE.
            delete: Option<Expr>,
            /// For the other matched rows. DO NOTHING if it is empty.
            update: Vec<(Name, Input)>,
            /// For the rows without a match. DO NOTHING if it is empty.
            insert: Vec<(Name, Input)>,
        },
    }

    pub(super) struct OnConflict {
        /// Those of a unique index. If there are none, all unique indexes count.
        pub keys: Vec<Expr>,
        /// That of a partial index.
        pub condition: Option<Expr>,
        /// DO NOTHING if it is empty.
        pub set: Vec<(Name, Input)>,
        pub filter: Option<Expr>,
    }

    #[schemars(rename = "SqlColumn")]
    pub(super) struct Column {
        pub name: Name,
        /// With a domain, the type that it rests on.
        pub datatype: Type,
        pub domain: Option<Name>,
        pub not_null: bool,
        pub default: Option<Value>,
        pub generated: Option<Expr>,
    }

    /// A constraint or an index.
    pub(super) enum Rule {
        Check(Expr),
        Index(Index),
        Foreign(ForeignKey),
    }

    pub(super) struct Index {
        pub form: IndexForm,
        pub keys: Vec<Expr>,
        pub condition: Option<Expr>,
    }

    #[derive(Copy)]
    pub(super) enum IndexForm {
        Ascending,
        Descending,
        UniqueIndex,
        UniqueConstraint(Timing),
        PrimaryKey,
    }

    #[derive(Copy)]
    pub(super) enum Timing {
        NotDeferrable,
        Immediate,
        Deferred,
    }

    pub(super) struct ForeignKey {
        pub columns: Vec<Name>,
        pub parent: Name,
        pub referenced: Vec<Name>,
        pub on_delete: KeyAction,
        pub on_update: KeyAction,
        pub timing: Timing,
        pub matches_fully: bool,
    }

    #[derive(Copy)]
    pub(super) enum KeyAction {
        NoAction,
        Restrict,
        Cascade,
        SetNull,
        SetDefault,
    }

    pub(super) enum Alteration {
        AddColumn(Column),
        DropColumn { name: Name, cascade: bool },
        RenameColumn { from: Name, to: Name },
        /// In one statement, each with its USING.
        SetTypes(Vec<(Name, Type, Option<Expr>)>),
        SetNotNull(Name, bool),
        SetDefault(Name, Option<Value>),
        DropExpression(Name),
        Add { name: Name, rule: Rule, is_valid: bool },
        Validate(Name),
        SetTiming(Name, Timing),
        /// `is_index` says whether CREATE INDEX has made it.
        Drop { name: Name, is_index: bool, cascade: bool },
        /// Makes a unique index a constraint.
        Adopt { name: Name, is_primary: bool },
        CreateTrigger { name: Name, trigger: Trigger },
        EnableTrigger(Name, bool),
        DropTrigger(Name),
        Rename(Name),
    }

    #[schemars(rename = "SqlTrigger")]
    pub(super) struct Trigger {
        pub is_before: bool,
        pub event: Event,
        /// UPDATE OF.
        pub column: Option<Name>,
        pub for_each_row: bool,
        pub when: Option<Expr>,
        pub reaction: Reaction,
    }

    #[derive(Copy)]
    #[schemars(rename = "TriggerEvent")]
    pub(super) enum Event {
        Insert,
        Update,
        Delete,
        Truncate,
    }

    /// What the function of a trigger does.
    pub(super) enum Reaction {
        /// Assigns to a column of NEW.
        Set(Name, Expr),
        /// Returns NULL.
        Skip,
        Raise,
        /// Logs the trigger's name, with the old and the new value of a column.
        Log(Option<Name>),
        /// Logs the number of rows in the transition table.
        Count,
    }

    pub(super) struct View {
        pub table: Name,
        pub columns: Vec<Name>,
        pub filter: Option<Expr>,
        pub is_materialized: bool,
    }

    pub(super) struct Domain {
        pub datatype: Type,
        pub not_null: bool,
        pub default: Option<Value>,
        pub check: Option<Expr>,
    }

    pub(super) enum DomainChange {
        SetNotNull(bool),
        SetDefault(Option<Value>),
        AddCheck(Expr),
        DropCheck,
    }

    /// A function that returns its argument. Either the argument or the result has a domain.
    pub(super) struct Function {
        pub domain: Name,
        pub datatype: Type,
        pub returns_domain: bool,
        pub is_plpgsql: bool,
        pub is_volatile: bool,
    }

    #[derive(Copy, PartialOrd, Ord)]
    pub(super) enum Privilege {
        Select,
        Insert,
        Update,
        Delete,
    }

    /// Changes that end where they began. They must succeed, and leave every row, constraint and trigger as it was.
    #[derive(Copy)]
    pub(super) enum Detour {
        Analyze,
        Comment,
        OtherSchema,
        RenamedSchema,
        RenamedType,
        IdentityColumn,
        SerialColumn,
        OwnedSequence,
        UnbuiltIndex,
        NestedViews,
        OtherOwner,
        Routine,
    }
}

impl Expr {
    /// Calls `visit` with this expression and each part of it.
    pub fn walk(&mut self, visit: &mut dyn FnMut(&mut Self)) {
        visit(self);
        match self {
            Self::Unary(_, operand) => operand.walk(visit),
            Self::Binary(_, left, right) => {
                left.walk(visit);
                right.walk(visit);
            }
            Self::Column(_) | Self::Other(_) | Self::Literal(_) => {}
        }
    }

    /// Whether `test` holds for this expression or a part of it.
    pub fn has(&self, test: &dyn Fn(&Self) -> bool) -> bool {
        test(self)
            || match self {
                Self::Unary(_, operand) => operand.has(test),
                Self::Binary(_, left, right) => left.has(test) || right.has(test),
                Self::Column(_) | Self::Other(_) | Self::Literal(_) => false,
            }
    }

    pub fn reads(&self, column: Name) -> bool {
        self.has(&|part| matches!(part, Self::Column(name) | Self::Other(name) if *name == column))
    }

    pub fn is_immutable(&self) -> bool {
        !self.has(&|part| matches!(part, Self::Unary(Unary::Day, _)))
    }

    pub fn as_column(&self) -> Option<Name> {
        if let Self::Column(name) = self { Some(*name) } else { None }
    }
}

impl Index {
    pub fn is_unique(&self) -> bool {
        !matches!(self.form, IndexForm::Ascending | IndexForm::Descending)
    }

    pub fn is_constraint(&self) -> bool {
        matches!(self.form, IndexForm::UniqueConstraint(_) | IndexForm::PrimaryKey)
    }

    pub fn timing(&self) -> Timing {
        if let IndexForm::UniqueConstraint(timing) = self.form { timing } else { Timing::NotDeferrable }
    }

    /// The keys, if they are all columns and the index is not partial.
    pub fn columns(&self) -> Option<Vec<Name>> {
        self.keys.iter().map(Expr::as_column).collect::<Option<_>>().filter(|_| self.condition.is_none())
    }
}

impl Rule {
    pub fn timing(&self) -> Timing {
        match self {
            Self::Check(_) => Timing::NotDeferrable,
            Self::Index(index) => index.timing(),
            Self::Foreign(key) => key.timing,
        }
    }

    /// Whether it uses a column of its own table.
    pub fn reads(&self, column: Name) -> bool {
        match self {
            Self::Check(condition) => condition.reads(column),
            Self::Index(index) => index.keys.iter().chain(&index.condition).any(|expr| expr.reads(column)),
            Self::Foreign(key) => key.columns.contains(&column),
        }
    }
}

impl Trigger {
    pub fn reads(&self, column: Name) -> bool {
        let in_body = match &self.reaction {
            Reaction::Set(name, value) => *name == column || value.reads(column),
            Reaction::Log(name) => *name == Some(column),
            Reaction::Skip | Reaction::Raise | Reaction::Count => false,
        };
        in_body || self.column == Some(column) || self.when.as_ref().is_some_and(|when| when.reads(column))
    }
}

impl View {
    pub fn reads(&self, table: Name, column: Name) -> bool {
        let in_filter = self.filter.as_ref().is_some_and(|filter| filter.reads(column));
        self.table == table && (self.columns.contains(&column) || in_filter)
    }
}
