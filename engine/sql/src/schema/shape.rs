//! The types of variables and results of routines. Unlike a [`DataType`], they know lengths, domains and the fields of rows.

use std::sync::Arc;

use super::{Column, Modifiers, Row, Table};
use crate::error::{Failure, SqlState, fail};
use crate::types::{self, Array, DataType, Record, Value};

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Type {
    /// `None` is the type of a bare NULL.
    Plain(Option<DataType>),
    /// With a length, digits or a domain.
    Limited(Arc<Column>),
    Row(Arc<Shape>),
    /// A `record`, with the fields of its present value.
    Record(Option<Arc<Shape>>),
}

impl From<Option<DataType>> for Type {
    fn from(datatype: Option<DataType>) -> Self {
        if datatype == Some(DataType::Record) { Self::Record(None) } else { Self::Plain(datatype) }
    }
}

impl From<DataType> for Type {
    fn from(datatype: DataType) -> Self {
        Some(datatype).into()
    }
}

impl From<&Column> for Type {
    fn from(column: &Column) -> Self {
        if column.max_length.is_some() || column.details.digits.is_some() || column.details.domain.is_some() {
            return Self::Limited(Arc::new(column.clone()));
        }
        column.datatype.into()
    }
}

impl Type {
    pub fn datatype(&self) -> Option<DataType> {
        match self {
            Self::Plain(datatype) => *datatype,
            Self::Limited(column) => Some(column.datatype),
            Self::Row(_) | Self::Record(_) => Some(DataType::Record),
        }
    }

    pub fn shape(&self) -> Option<&Arc<Shape>> {
        if let Self::Row(shape) | Self::Record(Some(shape)) = self { Some(shape) } else { None }
    }
}

/// The fields of a row value.
#[derive(Debug, PartialEq)]
pub(crate) struct Shape {
    pub names: Array,
    pub types: Vec<Type>,
}

/// With this, an `Arc` compares its pointers first.
impl Eq for Shape {}

impl Shape {
    pub fn new<N: Into<Value>>(fields: impl Iterator<Item = (N, Type)>) -> Arc<Self> {
        let (names, types): (Vec<Value>, _) = fields.map(|(name, datatype)| (name.into(), datatype)).unzip();
        Arc::new(Self { names: names.into(), types })
    }

    pub fn of_table(table: &Table) -> Arc<Self> {
        Self::new(table.columns.iter().filter(|column| !column.dropped).map(|column| (&*column.name, column.into())))
    }

    pub fn of_result(columns: &[types::Column], modifiers: &[Modifiers]) -> Arc<Self> {
        Self::new(columns.iter().enumerate().map(|(at, column)| match column.datatype.zip(modifiers.get(at)) {
            Some((datatype, modifiers)) => (&*column.name, (&modifiers.column("", datatype)).into()),
            None => (&*column.name, column.datatype.into()),
        }))
    }

    pub fn of_record(record: &Record) -> Arc<Self> {
        Self::new(record.values.iter().enumerate().map(|(at, value)| (record.name(at), value.datatype().into())))
    }

    pub fn columns(&self) -> impl Iterator<Item = types::Column> {
        let fields = self.names.iter().zip(&self.types);
        fields.map(|(name, datatype)| types::Column { name: name.to_string(), datatype: datatype.datatype() })
    }

    pub fn position(&self, name: &str) -> Result<usize, Failure> {
        let found = self.names.iter().position(|own| matches!(own, Value::Text(own) if own == name));
        found.map_or_else(|| fail(SqlState::UNDEFINED_COLUMN, format!("the row has no field {name:?}")), Ok)
    }

    pub fn record(&self, values: Row) -> Value {
        Value::Record(Arc::new(Record { names: Some(self.names.clone()), values }))
    }
}
