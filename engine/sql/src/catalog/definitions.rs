//! Finds sequences, enums and domains in the catalog.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Catalog, Object, Referent, Result, put};
use crate::error::{Error, SqlState};
use crate::names::QualifiedName;
use crate::schema::Table;
use crate::schema::sequence::Sequence;
use crate::syntax::ast::Name;
use crate::types::{Label, Value};
use engine_mvcc::{Read, Transaction};
use engine_storage::encoding::value;

const LABELS: u8 = 4;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Enumeration {
    pub id: u32,
    pub name: QualifiedName,
    /// In their order.
    pub labels: Vec<Arc<Label>>,
}

/// The objects of a database besides its tables, views and indexes.
#[derive(Debug, Default)]
pub(crate) struct Definitions {
    pub sequences: Vec<Sequence>,
    pub enums: Vec<Enumeration>,
    pub domains: Vec<Table>,
}

impl Enumeration {
    pub fn key(id: u32) -> Vec<u8> {
        [&[LABELS][..], &id.to_be_bytes()].concat()
    }

    pub fn position(&self, name: &str) -> std::result::Result<usize, Error> {
        self.labels.iter().position(|label| label.name == name).ok_or_else(|| {
            Error::new(
                SqlState::INVALID_TEXT_REPRESENTATION,
                format!("{name:?} is not a value of the enum {:?}", self.name),
            )
            .with_hint(format!("enum_range(NULL::{}) lists its values", self.name.to_short_sql()))
        })
    }

    pub fn value(&self, name: &str) -> std::result::Result<Value, Error> {
        Ok(Value::Enum(Arc::clone(&self.labels[self.position(name)?])))
    }

    pub fn put(&self, txn: &mut dyn Transaction) -> Result<()> {
        txn.set(Self::key(self.id), value::serialize(self)?)?;
        put(txn, &self.name, Object::Enum(self.id))
    }
}

impl Catalog<'_> {
    pub fn enumeration(&self, id: u32) -> Result<Enumeration> {
        let missing = || Error::new(SqlState::UNDEFINED_OBJECT, format!("there is no enum with the number {id}"));
        let bytes = self.txn.get(&Enumeration::key(id), Read::Schema)?.ok_or_else(missing)?;
        let found = value::deserialize(&bytes)?;
        self.remember(Enumeration::key(id), Some(bytes));
        Ok(found)
    }

    /// Finds a sequence by a name as SQL writes it, perhaps with a schema and quotes.
    pub fn sequence(&self, name: &str) -> Result<Sequence> {
        match self.object(&self.resolve(&Name::parse(name))?)? {
            Some(Object::Sequence(sequence)) => self.sequence_today(sequence),
            _ => Err(Error::new(SqlState::UNDEFINED_TABLE, format!("there is no sequence {name}")).into()),
        }
    }

    /// `pg_get_serial_sequence`.
    pub fn sequence_of(&self, table: &str, name: &str) -> Result<Option<String>> {
        let table = self.must_table(&Name::parse(table))?;
        let position = table.column_position(name)?;
        // Tools ask this for each column. Mostly the default names the sequence, which saves a scan of the catalog.
        if let Some(named) = table.columns[position].default.as_ref().and_then(|default| default.split('\'').nth(1))
            && let Some(Object::Sequence(sequence)) =
                self.object(&self.in_stored(|| self.resolve(&Name::parse(named)))?)?
            && sequence.owner == Some((table.id, position))
        {
            return Ok(Some(sequence.name.to_sql()));
        }
        let owned = self.owned(&table, Some(position))?;
        Ok(owned.first().map(|sequence| sequence.name.to_sql()))
    }

    /// The sequences of a table, or of one of its columns. A change of owner writes the table, so this needs no validation.
    pub fn owned(&self, table: &Table, column: Option<usize>) -> Result<Vec<Sequence>> {
        let is_meant = |(id, position)| id == table.id && column.is_none_or(|column| column == position);
        let referrers = self.referrers(&Referent::Id(table.id), Read::Data)?;
        let owned = referrers.into_iter().filter_map(|(_, object)| match object {
            Object::Sequence(sequence) if sequence.owner.is_some_and(is_meant) => Some(sequence),
            _ => None,
        });
        Ok(owned.collect())
    }

    pub fn definitions(&self) -> Result<Definitions> {
        let mut all = Definitions::default();
        for (_, object) in self.objects(self.to_show())? {
            match object {
                Object::Sequence(sequence) => all.sequences.push(sequence),
                Object::Enum(id) => all.enums.push(self.enumeration(id)?),
                Object::Domain(domain) => all.domains.push(domain),
                _ => {}
            }
        }
        Ok(all)
    }
}
