//! The names within a table's definition. Its public fields hold them in their stored form, which these methods decode.

use super::{Details, ForeignKey, Materialized, Table, Trigger};
use crate::error::{Error, Failure, SqlState};
use crate::names::QualifiedName;
use crate::names::spelling::nearest;

impl Table {
    pub(crate) fn qualified_name(&self) -> QualifiedName {
        QualifiedName::decode(&self.name)
    }

    pub(crate) fn schema_name(&self) -> &str {
        QualifiedName::split(&self.name).0
    }

    /// The name without the schema.
    pub(crate) fn bare_name(&self) -> &str {
        QualifiedName::split(&self.name).1
    }

    /// The qualified name of one of its indexes, constraints or sequences, which are in the same schema.
    pub(crate) fn name_of_part(&self, name: &str) -> QualifiedName {
        QualifiedName::new(self.schema_name(), name)
    }

    /// The name of the primary key constraint; PostgreSQL's default if the user gave none.
    pub(crate) fn primary_key_name(&self) -> String {
        self.key_name.clone().unwrap_or_else(|| format!("{}_pkey", self.bare_name()))
    }

    /// The names of its indexes, among which the system tables also list the primary key.
    pub(crate) fn index_names(&self) -> impl Iterator<Item = String> {
        let primary = (!self.primary_key.is_empty()).then(|| self.primary_key_name());
        primary.into_iter().chain(self.all_indexes().map(|index| index.name.clone()))
    }

    /// The position of a column; an error with a suggestion if the table has no such column.
    pub(crate) fn column_position(&self, name: &str) -> Result<usize, Failure> {
        let columns = || self.columns.iter().enumerate().filter(|(_, column)| !column.dropped);
        let found = columns().find(|(_, column)| column.name == name);
        Ok(found.map(|(position, _)| position).ok_or_else(|| {
            let message = format!("table {:?} has no column {name:?}", self.qualified_name());
            let error = Error::new(SqlState::UNDEFINED_COLUMN, message);
            match nearest(name, columns().map(|(_, column)| column.name.as_str())) {
                Some(nearest) => error.with_hint(format!("did you mean {nearest:?}?")),
                None => error,
            }
        })?)
    }

    /// The tables with foreign keys to this one; perhaps itself.
    pub(crate) fn children(&self) -> impl Iterator<Item = QualifiedName> {
        self.referenced_by.iter().map(|child| QualifiedName::decode(child))
    }
}

impl ForeignKey {
    /// The referenced table.
    pub(crate) fn parent(&self) -> QualifiedName {
        QualifiedName::decode(&self.table)
    }
}

impl Details {
    pub(crate) fn domain_name(&self) -> Option<QualifiedName> {
        self.domain.as_deref().map(QualifiedName::decode)
    }
}

impl Trigger {
    pub(crate) fn function_name(&self) -> QualifiedName {
        QualifiedName::decode_routine(&self.function)
    }
}

impl Materialized {
    /// The tables and views that the query reads, with their numbers of columns.
    pub(crate) fn relations(&self) -> Vec<(QualifiedName, usize)> {
        self.shapes.iter().map(|(name, width)| (QualifiedName::decode(name), *width)).collect()
    }

    pub(crate) fn set_relations(&mut self, relations: &[(QualifiedName, usize)]) {
        self.shapes = relations.iter().map(|(name, width)| (name.encode(), *width)).collect();
    }
}
