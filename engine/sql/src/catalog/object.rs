//! The objects of the catalog, and their stored forms. Each is stored in the oldest format that can hold it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{OBJECT, Result, View, bodies};
use crate::names::QualifiedName;
use crate::schema::sequence::Sequence;
use crate::schema::{Column, Details, Extras, Indexing, Placement, Policy, Routine, RowSecurity, Table};
use crate::syntax::edition;
use crate::types::Dialect;
use engine_storage::encoding::value;

/// The object that a name stands for.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Object {
    Table(Table),
    View(View),
    /// An index, as the name of its table; the index itself is stored there.
    Index(QualifiedName),
    Sequence(Sequence),
    /// The number under which its labels are stored.
    Enum(u32),
    /// As a table with the one column `value`.
    Domain(Table),
    Schema(u32),
    /// With the schema that it was created in.
    Extension(u32, String),
    /// The overloads of a function or procedure.
    Routines(Vec<Routine>),
}

/// The stored form of an [`Object`].
#[derive(Serialize, Deserialize)]
enum Stored {
    Table(Table),
    View(View),
    Index(QualifiedName),
    /// A table with a named primary key. The name is stored beside the table, whose `key_name` is not serialized.
    Named(Table, String),
    /// Format 2 of a table. One that format 1 can hold is still stored in that.
    Table2(Whole),
    View2(View, Dialect),
    Sequence(Sequence),
    Enum(u32),
    Domain(Whole),
    Table3(Whole, Extras),
    Schema(u32),
    Extension(u32, String),
    Routines(Vec<Routine>),
    /// A domain with a check that is NOT VALID.
    Domain2(Whole, Extras),
    Table4(Whole, Extras, RowSecurity),
    Table5(Whole, Extras, RowSecurity, Placement),
    Table6(Whole, Extras, RowSecurity, Placement, Indexing),
    /// With the ids of its hash indexes. An older program must not write to it, because its entries would lack their mark.
    Table7(Whole, Extras, RowSecurity, Placement, Indexing, BTreeSet<u32>),
}

/// A table with the fields that it does not serialize itself.
#[derive(Serialize, Deserialize)]
struct Whole(Option<String>, Dialect, Vec<Details>, Table);

impl From<Table> for Whole {
    fn from(mut table: Table) -> Self {
        Self(
            table.key_name.take(),
            table.dialect,
            table.columns.iter().map(|column| column.details.clone()).collect(),
            table,
        )
    }
}

impl From<Whole> for Table {
    fn from(Whole(key_name, dialect, details, mut table): Whole) -> Self {
        table.columns.iter_mut().zip(details).for_each(|(column, details)| column.details = details);
        Self { key_name, dialect, ..table }
    }
}

impl Object {
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Table(table) if table.extras.view.is_some() => "materialized view",
            Self::Table(_) => "table",
            Self::Schema(_) => "schema",
            Self::Extension(..) => "extension",
            Self::Routines(_) => "function",
            Self::View(_) => "view",
            Self::Index(_) => "index",
            Self::Sequence(_) => "sequence",
            Self::Enum(_) => "type",
            Self::Domain(_) => "domain",
        }
    }

    /// `None` for an index, which is a part of its table, and for routines, which have a number each.
    pub fn id(&self) -> Option<u32> {
        match self {
            Self::Table(Table { id, .. })
            | Self::Domain(Table { id, .. })
            | Self::View(View { id, .. })
            | Self::Sequence(Sequence { id, .. })
            | Self::Enum(id)
            | Self::Schema(id)
            | Self::Extension(id, _) => Some(*id),
            Self::Index(_) | Self::Routines(_) => None,
        }
    }

    /// Visits the texts of the dialect `postgresql`, each of which has an [edition].
    fn mark_editions(&mut self, mark: fn(&mut String)) {
        match self {
            Self::Table(table) | Self::Domain(table) if table.dialect == Dialect::Postgres => {
                table.expressions_mut().for_each(mark);
                table.columns.iter_mut().flat_map(|column| &mut column.default).for_each(mark);
                table.policies_mut().iter_mut().flat_map(Policy::conditions_mut).for_each(mark);
                table.extras.view.iter_mut().for_each(|view| mark(&mut view.query));
            }
            Self::View(view) if view.dialect == Dialect::Postgres => mark(&mut view.query),
            Self::Routines(all) => {
                for routine in all.iter_mut().filter(|routine| routine.dialect == Dialect::Postgres) {
                    mark(&mut routine.body);
                    routine.parameters.iter_mut().flat_map(|parameter| &mut parameter.default).for_each(mark);
                }
            }
            _ => {}
        }
    }

    pub(super) fn encode(mut self) -> Result<Vec<u8>> {
        self.mark_editions(edition::mark_for_disk);
        let is_new = |column: &Column| !column.datatype.is_basic() || column.details != Details::default();
        Ok(value::serialize(&match self {
            Self::Table(mut table) if table.extras.indexing != Indexing::default() => {
                let mut extras = std::mem::take(&mut table.extras);
                let security = std::mem::take(&mut extras.security);
                let placement = std::mem::take(&mut extras.placement);
                let mut indexing = std::mem::take(&mut extras.indexing);
                let hashed = std::mem::take(&mut indexing.hashed);
                if hashed.is_empty() {
                    Stored::Table6(table.into(), extras, security, placement, indexing)
                } else {
                    Stored::Table7(table.into(), extras, security, placement, indexing, hashed)
                }
            }
            Self::Table(mut table) if table.extras.placement != Placement::default() => {
                let mut extras = std::mem::take(&mut table.extras);
                let (security, placement) =
                    (std::mem::take(&mut extras.security), std::mem::take(&mut extras.placement));
                Stored::Table5(table.into(), extras, security, placement)
            }
            Self::Table(mut table) if table.extras.security != RowSecurity::default() => {
                let (security, extras) =
                    (std::mem::take(&mut table.extras.security), std::mem::take(&mut table.extras));
                Stored::Table4(table.into(), extras, security)
            }
            Self::Table(mut table) if table.extras != Extras::default() => {
                let extras = std::mem::take(&mut table.extras);
                Stored::Table3(table.into(), extras)
            }
            Self::Schema(id) => Stored::Schema(id),
            Self::Extension(id, schema) => Stored::Extension(id, schema),
            Self::Routines(all) => Stored::Routines(all.into_iter().map(bodies::attach).collect::<Result<_>>()?),
            Self::Table(table) if table.dialect != Dialect::Orrery || table.columns.iter().any(is_new) => {
                Stored::Table2(table.into())
            }
            Self::View(view @ View { dialect: Dialect::Postgres, .. }) => Stored::View2(view, Dialect::Postgres),
            Self::Sequence(sequence) => Stored::Sequence(sequence),
            Self::Enum(id) => Stored::Enum(id),
            Self::Domain(mut table) if table.checks.iter().any(|check| table.options(&check.name).is_unvalidated) => {
                let extras = std::mem::take(&mut table.extras);
                Stored::Domain2(table.into(), extras)
            }
            Self::Domain(table) => Stored::Domain(table.into()),
            Self::Table(mut table) => match table.key_name.take() {
                Some(name) => Stored::Named(table, name),
                None => Stored::Table(table),
            },
            Self::View(view) => Stored::View(view),
            Self::Index(table) => Stored::Index(table),
        })?)
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self> {
        let mut object = match value::deserialize(bytes)? {
            Stored::Table(table) => Self::Table(table),
            Stored::View(view) => Self::View(view),
            Stored::Index(table) => Self::Index(table),
            Stored::Named(table, name) => Self::Table(Table { key_name: Some(name), ..table }),
            Stored::Table2(table) => Self::Table(table.into()),
            Stored::View2(view, dialect) => Self::View(View { dialect, ..view }),
            Stored::Sequence(sequence) => Self::Sequence(sequence),
            Stored::Enum(id) => Self::Enum(id),
            Stored::Table3(table, extras) => Self::Table(Table { extras, ..table.into() }),
            Stored::Table4(table, extras, security) => {
                Self::Table(Table { extras: Extras { security, ..extras }, ..table.into() })
            }
            Stored::Table5(table, extras, security, placement) => {
                Self::Table(Table { extras: Extras { security, placement, ..extras }, ..table.into() })
            }
            Stored::Table6(table, extras, security, placement, indexing) => {
                Self::Table(Table { extras: Extras { security, placement, indexing, ..extras }, ..table.into() })
            }
            Stored::Table7(table, extras, security, placement, indexing, hashed) => {
                let indexing = Indexing { hashed, ..indexing };
                Self::Table(Table { extras: Extras { security, placement, indexing, ..extras }, ..table.into() })
            }
            Stored::Schema(id) => Self::Schema(id),
            Stored::Extension(id, schema) => Self::Extension(id, schema),
            Stored::Routines(all) => Self::Routines(all.into_iter().map(bodies::detach).collect()),
            Stored::Domain(table) => Self::Domain(table.into()),
            Stored::Domain2(table, extras) => Self::Domain(Table { extras, ..table.into() }),
        };
        object.mark_editions(edition::mark_for_memory);
        Ok(object)
    }
}

/// Decodes a key-value pair of the store if it describes a table. For observers of committed writes.
pub fn stored_table(key: &[u8], value: &[u8]) -> Option<Table> {
    match Object::decode(value) {
        Ok(Object::Table(table)) if key.first() == Some(&OBJECT) => Some(table),
        _ => None,
    }
}
