//! What a type has besides its [`DataType`]: a length, a precision, or a domain.
//!
//! An expression keeps these modifiers only if it passes a value on unchanged. `price` and `(SELECT price …)` are
//! `numeric(6,2)` if the column is, but `price + 0` is a plain `numeric`. CREATE TABLE AS and views give them to their columns.

use std::sync::Arc;

use crate::schema::{Column, Type};
use crate::types::DataType;

/// Empty for a plain type, and otherwise a column without a name and without constraints of its own.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Modifiers(Option<Arc<Column>>);

impl Modifiers {
    pub fn of_column(column: &Column) -> Self {
        let has_any = column.max_length.is_some() || column.details.digits.is_some() || column.details.domain.is_some();
        Self(has_any.then(|| Arc::new(Column { name: String::new(), ..column.without_constraints() })))
    }

    /// Those of a VARCHAR without a length.
    pub fn varchar() -> Self {
        Self::of_column(&Column { max_length: Some(super::ANY_LENGTH), ..Column::new("", DataType::Text) })
    }

    pub fn of_type(datatype: &Type) -> Self {
        if let Type::Limited(column) = datatype { Self::of_column(column) } else { Self::default() }
    }

    /// Those of a value that comes from one of several places, as in CASE or UNION: none, unless all places agree.
    pub fn common<'m>(all: impl IntoIterator<Item = &'m Self>) -> Self {
        let mut all = all.into_iter();
        all.next().filter(|first| all.all(|other| other == *first)).cloned().unwrap_or_default()
    }

    pub fn has_length(&self) -> bool {
        self.0.as_ref().is_some_and(|column| column.max_length.is_some())
    }

    pub fn has_domain(&self) -> bool {
        self.0.as_ref().is_some_and(|column| column.details.domain.is_some())
    }

    /// A column for the values of an expression of this type.
    pub fn column(&self, name: &str, datatype: DataType) -> Column {
        match self.0.as_deref().filter(|column| column.datatype == datatype) {
            Some(column) => Column { name: name.into(), ..column.clone() },
            None => Column::new(name, datatype),
        }
    }
}
