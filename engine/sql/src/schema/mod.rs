//! The schema: tables with their columns, keys, indexes and constraints, and the encoding of rows and keys.
//!
//! A row is stored under its primary key, or under a row number if the table has none. An index has one entry for
//! each of its rows: the indexed values, followed by the row's key. In a unique index, an entry without NULLs consists of the
//! values alone. Two transactions that insert the same values thus write the same key, and the second one fails.

mod extras;
mod indexing;
pub mod keys;
mod modifiers;
mod names;
mod placement;
mod policy;
mod privilege;
mod routine;
pub mod row;
mod rule;
pub mod sequence;
mod shape;
mod trigger;

use serde::{Deserialize, Serialize};

use crate::types::{DataType, Dialect, Value};

pub use extras::{Deferral, Extras, Materialized, Options, Unbuilt};
pub(crate) use indexing::{Builder, Indexing};
pub use keys::RowKey;
pub(crate) use modifiers::Modifiers;
pub(crate) use placement::Placement;
pub(crate) use policy::{Policy, PolicyCommand, RowSecurity};
pub(crate) use privilege::Privilege;
pub(crate) use routine::{Attributes, Binding, Declared, Language, Parameter, ParameterMode, Routine};
pub(crate) use rule::Rule;
pub(crate) use shape::{Shape, Type};
pub use trigger::{Event, Trigger};

/// A value for each column of the table, dropped ones included.
pub type Row = Vec<Value>;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Table {
    /// Never reused. The number in its storage keys follows from it.
    pub id: u32,
    /// As it is stored: outside of `public`, the schema and the character 1F come first. So it is in the other fields that
    /// name a table, a domain or a function.
    pub name: String,
    /// In the order of creation. A dropped column keeps its place, without a name, because stored rows still contain
    /// it.
    pub columns: Vec<Column>,
    /// Column positions. If empty, rows are stored under row numbers.
    pub primary_key: Vec<usize>,
    /// The name of the primary key constraint, if the user gave one. The catalog stores it beside the table.
    #[serde(skip)]
    pub key_name: Option<String>,
    /// Includes the indexes of UNIQUE constraints.
    pub indexes: Vec<Index>,
    pub checks: Vec<Check>,
    /// The foreign keys of this table.
    pub foreign_keys: Vec<ForeignKey>,
    /// The names of the tables with foreign keys to this one; perhaps its own.
    pub referenced_by: Vec<String>,
    /// The dialect of its defaults and conditions. The catalog stores it beside the table.
    #[serde(skip)]
    pub dialect: Dialect,
    #[serde(skip)]
    pub extras: Extras,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Column {
    pub name: String,
    pub datatype: DataType,
    /// The n of VARCHAR(n), in characters.
    pub max_length: Option<u64>,
    pub nullable: bool,
    /// The DEFAULT expression, as SQL text.
    pub default: Option<String>,
    /// The value in rows that were stored before the column was added.
    pub missing: Value,
    /// No statement can name a dropped column.
    pub dropped: bool,
    /// The catalog stores these beside the table.
    #[serde(skip)]
    pub details: Details,
}

/// What most columns do not have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// The precision and scale of NUMERIC, or the precision of a time type.
    pub digits: Option<(u16, i16)>,
    /// The name of the domain whose constraints hold.
    pub domain: Option<String>,
    pub identity: Option<Identity>,
}

/// GENERATED … AS IDENTITY. The default of the column names the sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Identity {
    Always,
    ByDefault,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Index {
    /// Unique within the table. It is also the number in its storage keys, unless that of a dropped index is retired.
    pub id: u32,
    /// Without the schema, which is that of the table. Unique among the objects there.
    pub name: String,
    /// In the order of the key.
    pub columns: Vec<IndexColumn>,
    /// Whether no two rows may have the same values. As in SQL, rows with a NULL among these are never the same.
    pub unique: bool,
    /// Whether it belongs to a UNIQUE constraint. It can then only be dropped with that. The index of a deferrable one is not
    /// `unique`, because it may hold duplicates for a while.
    pub constraint: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexColumn {
    /// The position in the table.
    pub column: usize,
    pub descending: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    pub name: String,
    /// The condition as SQL text. A row violates it if it is false, not if it is NULL.
    pub condition: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignKey {
    pub name: String,
    /// Column positions in this table.
    pub columns: Vec<usize>,
    /// The referenced table.
    pub table: String,
    /// Column positions in the referenced table, matching `columns` one by one. They form its primary key or a unique
    /// index.
    pub referenced: Vec<usize>,
    /// Applied when the referenced row is deleted.
    pub on_delete: Action,
    /// Applied when the referenced columns change.
    pub on_update: Action,
}

/// What happens to rows whose foreign key would lose its referenced row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// The statement fails. This is both NO ACTION and RESTRICT.
    Refuse,
    /// The rows are deleted, or updated to the new key.
    Cascade,
    SetNull,
    /// Their columns are set to their DEFAULTs.
    SetDefault,
}

impl Table {
    /// The unique indexes that a foreign key can refer to: those without an expression or a condition.
    pub(crate) fn referable_indexes(&self) -> impl Iterator<Item = &Index> {
        let is_plain = |index: &Index| index.columns.iter().all(|by| !self.columns[by.column].dropped);
        self.indexes.iter().filter(move |index| index.unique && is_plain(index))
    }

    /// A table without columns.
    pub fn new(name: &str, dialect: Dialect) -> Self {
        Self {
            id: 0,
            name: name.into(),
            columns: Vec::new(),
            primary_key: Vec::new(),
            key_name: None,
            indexes: Vec::new(),
            checks: Vec::new(),
            foreign_keys: Vec::new(),
            referenced_by: Vec::new(),
            dialect,
            extras: Extras::default(),
        }
    }
}

/// As [`Column::max_length`], it stands for a VARCHAR without a length. Unlike TEXT, that compares with a CHAR as a CHAR does.
pub(crate) const ANY_LENGTH: u64 = u64::MAX;

impl Column {
    /// The most characters that a value can have.
    pub(crate) fn length_limit(&self) -> Option<u64> {
        self.max_length.filter(|most| *most != ANY_LENGTH)
    }

    /// The column as a view or an index has it.
    pub(crate) fn without_constraints(&self) -> Self {
        let details = Details { identity: None, ..self.details.clone() };
        Self { max_length: self.max_length, details, ..Self::new(&self.name, self.datatype) }
    }

    /// A column without constraints.
    pub fn new(name: &str, datatype: DataType) -> Self {
        Self {
            name: name.into(),
            datatype,
            max_length: None,
            nullable: true,
            default: None,
            missing: Value::Null,
            dropped: false,
            details: Details::default(),
        }
    }
}
