//! The constraints of tables and domains that a single row or value can violate, and their errors.

use crate::error::{Error, Field, SqlState};
use crate::names::QualifiedName;

/// A constraint with a condition. As in PostgreSQL, `domain` is the type of the value, even if the constraint
/// belongs to a domain that this type rests on.
#[derive(Clone, Debug)]
pub(crate) enum Rule {
    TableCheck { table: QualifiedName, name: String },
    DomainCheck { domain: QualifiedName, name: String },
    DomainNotNull { domain: QualifiedName },
}

impl Rule {
    /// The name of the constraint, if it belongs to the table.
    pub fn of_table(&self) -> Option<&str> {
        if let Self::TableCheck { name, .. } = self { Some(name) } else { None }
    }

    pub fn violation(&self) -> Error {
        match self {
            Self::TableCheck { table, name } => {
                let message = format!("a row of table {table:?} violates the constraint {name:?}");
                Error::new(SqlState::CHECK_VIOLATION, message).with_constraint(table, name)
            }
            Self::DomainCheck { domain, name } => {
                let message = format!("a value of domain {domain:?} violates the constraint {name:?}");
                let error = Error::new(SqlState::CHECK_VIOLATION, message).with_object(Field::DataType, domain);
                error.with_field(Field::Constraint, name)
            }
            Self::DomainNotNull { domain } => {
                let message = format!("domain {domain:?} does not allow null values");
                Error::new(SqlState::NOT_NULL_VIOLATION, message).with_object(Field::DataType, domain)
            }
        }
    }
}
