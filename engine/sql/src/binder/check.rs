//! The bound constraints of tables and domains that a single row or value can violate, and their errors.

use crate::algebra::Expr;
use crate::error::{Error, Field, SqlState};
use crate::names::bare;

/// A constraint. The condition is over the table's columns; a row violates it if the result is false, not NULL.
#[derive(Clone, Debug)]
pub(crate) struct Check {
    pub rule: Rule,
    pub condition: Expr,
    /// NOT VALID: stored rows may violate it.
    pub is_unvalidated: bool,
}

/// Which constraint a [`Check`] stands for. As in PostgreSQL, `domain` is the type of the value, even if the constraint
/// belongs to a domain that this type rests on.
#[derive(Clone, Debug)]
pub(crate) enum Rule {
    TableCheck { table: String, name: String },
    DomainCheck { domain: String, name: String },
    DomainNotNull { domain: String },
}

impl Check {
    /// Whether it is NOT VALID, belongs to the domain of a column, and `is_old` says that the column keeps its stored values.
    /// PostgreSQL checks a domain only where a value is converted to it, so such values pass.
    pub fn spares(&self, is_old: impl Fn(usize) -> bool) -> bool {
        let mut spares = self.is_unvalidated && matches!(self.rule, Rule::DomainCheck { .. });
        self.condition.for_each_column(&mut |column| spares = spares && is_old(column));
        spares
    }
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
                error.with_field(Field::Constraint, bare(name))
            }
            Self::DomainNotNull { domain } => {
                let message = format!("domain {domain:?} does not allow null values");
                Error::new(SqlState::NOT_NULL_VIOLATION, message).with_object(Field::DataType, domain)
            }
        }
    }
}
