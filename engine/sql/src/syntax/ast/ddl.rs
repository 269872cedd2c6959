//! The syntax trees of schema changes.

use super::{Expr, Name, Query};
use crate::schema::{Action, Deferral, Identity, Options};
use crate::types::DataType;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Truncate {
    pub tables: Vec<Name>,
    pub restarts: bool,
    pub cascade: bool,
    pub is_in_routine: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CreateTable {
    pub name: Name,
    pub if_not_exists: bool,
    pub columns: Vec<ColumnDef>,
    pub constraints: Vec<ConstraintDef>,
    /// The columns declared with INDEX.
    pub indexes: Vec<String>,
    pub likes: Vec<Like>,
    pub rows: Option<Box<Rows>>,
    pub is_unlogged: bool,
    /// ON COMMIT DROP.
    pub ends_at_commit: bool,
}

/// LIKE in CREATE TABLE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Like {
    /// How many column definitions stand before it.
    pub place: usize,
    pub table: Name,
    /// The words after INCLUDING.
    pub includes: Vec<&'static str>,
}

/// AS in CREATE TABLE or CREATE MATERIALIZED VIEW.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Rows {
    pub columns: Vec<String>,
    pub query: Query,
    /// The SQL text of a materialized view.
    pub text: Option<String>,
    pub with_data: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ColumnDef {
    pub name: String,
    pub datatype: TypeName,
    /// The options of its sequence, if it is SERIAL or an identity column.
    pub sequence: Option<SequenceOptions>,
    pub identity: Option<Identity>,
    /// `None` if the definition has neither NULL nor NOT NULL.
    pub nullable: Option<bool>,
    /// The expression, and its SQL text for the schema.
    pub default: Option<(Expr, String)>,
    pub generated: Option<(Expr, String)>,
}

/// A constraint of a table. Constraints of columns are converted to these.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ConstraintDef {
    pub name: Option<String>,
    pub constraint: Constraint,
    pub options: Options,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Constraint {
    PrimaryKey(Vec<String>),
    Unique(Vec<String>),
    /// The condition, its SQL text for the schema, and the column that it was declared with.
    Check(Expr, String, Option<String>),
    ForeignKey {
        columns: Vec<String>,
        table: Name,
        /// If empty, the primary key of the referenced table.
        referenced: Vec<String>,
        on_delete: Action,
        on_update: Action,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CreateIndex {
    pub name: Option<String>,
    pub table: Name,
    pub unique: bool,
    pub is_concurrent: bool,
    pub if_not_exists: bool,
    /// Expressions with their texts, and whether they descend.
    pub keys: Vec<((Expr, String), bool)>,
    pub condition: Option<(Expr, String)>,
    pub included: Vec<String>,
    pub options: Options,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CreateView {
    pub name: Name,
    pub columns: Vec<String>,
    pub query: Query,
    /// The SQL text of the query, for the schema.
    pub text: String,
    pub or_replace: bool,
    pub if_not_exists: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Drop {
    pub what: ObjectKind,
    pub names: Vec<Name>,
    pub if_exists: bool,
    pub cascade: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectKind {
    Table,
    Index,
    View,
    Sequence,
    Type,
    Domain,
    MaterializedView,
    Schema,
    Extension,
    Role,
    Routine,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AlterTable {
    pub table: Name,
    pub if_exists: bool,
    pub operations: Vec<Alteration>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Alteration {
    AddColumn {
        column: Box<ColumnDef>,
        constraints: Vec<ConstraintDef>,
        index: bool,
        if_not_exists: bool,
    },
    DropColumn {
        name: String,
        if_exists: bool,
        cascade: bool,
    },
    RenameColumn {
        from: String,
        to: String,
    },
    RenameConstraint {
        from: String,
        to: String,
    },
    ValidateConstraint(String),
    /// ADD CONSTRAINT … USING INDEX.
    AdoptIndex {
        name: Option<String>,
        index: String,
        is_primary: bool,
    },
    SetDeferral(String, Deferral),
    SetLogged(bool),
    SetOwner(String),
    /// Makes a generated column an ordinary one.
    DropExpression(String),
    SetIdentity(String, Identity),
    /// Something that only tunes PostgreSQL, with the column or index that it names.
    Tune {
        clause: &'static str,
        column: Option<String>,
        index: Option<String>,
    },
    SetDefault {
        column: String,
        default: Option<(Expr, String)>,
    },
    SetNullable {
        column: String,
        nullable: bool,
    },
    AddIdentity {
        column: String,
        identity: Identity,
        options: SequenceOptions,
    },
    DropIdentity {
        column: String,
        if_exists: bool,
    },
    /// RESTART, or other options for the sequence of a column.
    AlterIdentity {
        column: String,
        options: SequenceOptions,
    },
    SetType {
        column: String,
        datatype: TypeName,
        using: Option<Expr>,
    },
    AddConstraint(ConstraintDef),
    /// ENABLE or DISABLE ROW LEVEL SECURITY.
    EnableRowSecurity(bool),
    /// FORCE or NO FORCE ROW LEVEL SECURITY.
    ForceRowSecurity(bool),
    /// ENABLE or DISABLE TRIGGER; without a name for all.
    SwitchTriggers {
        name: Option<String>,
        disables: bool,
    },
    DropConstraint {
        name: String,
        if_exists: bool,
        cascade: bool,
    },
}

/// A type as it was written, with the meaning that it has in PostgreSQL.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TypeName {
    pub base: BaseType,
    pub is_array: bool,
    /// The n of VARCHAR(n), in characters.
    pub max_length: Option<u64>,
    /// The precision and the scale.
    pub digits: Option<(u16, i16)>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BaseType {
    BuiltIn(DataType),
    /// An enum or a domain.
    Named(Name),
}

impl From<DataType> for TypeName {
    fn from(datatype: DataType) -> Self {
        Self { base: BaseType::BuiltIn(datatype), is_array: false, max_length: None, digits: None }
    }
}

/// CREATE or ALTER of a sequence or a type.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Definition {
    /// The first two words of the statement.
    pub tag: &'static str,
    pub name: Name,
    /// IF EXISTS, or IF NOT EXISTS.
    pub is_optional: bool,
    pub what: Defined,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Defined {
    Sequence(SequenceOptions),
    SequenceOptions(SequenceOptions),
    Enum(Vec<String>),
    /// With the label next to it, and whether it comes before that one.
    Label(String, Option<(String, bool)>),
    LabelName {
        from: String,
        to: String,
    },
    /// As a column with the name `value`.
    Domain(Box<ColumnDef>, Vec<ConstraintDef>),
    DomainChange(Box<Alteration>),
}

pub(crate) type SequenceOptions = Vec<SequenceOption>;

/// `None` is the default, as for NO MINVALUE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum SequenceOption {
    Name(String),
    Type(DataType),
    Increment(i64),
    Min(Option<i64>),
    Max(Option<i64>),
    Start(i64),
    Restart(Option<i64>),
    Cache(i64),
    Cycle(bool),
    /// A table and its column.
    Owner(Option<(Name, String)>),
}
