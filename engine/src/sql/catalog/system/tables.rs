//! The definitions of the system tables, from `tables.txt`.

use std::sync::LazyLock;

use super::super::super::types::{DataType, Value};
use super::types::{self, Type};

/// What is known of a row: values by column, in the order of the table.
pub type Known = Vec<(&'static str, Value)>;

pub struct SystemTable {
    pub schema: &'static str,
    pub name: &'static str,
    pub oid: i64,
    pub columns: Vec<SystemColumn>,
}

pub struct SystemColumn {
    pub name: &'static str,
    pub of: &'static Type,
    pub nullable: bool,
}

pub static TABLES: LazyLock<Vec<SystemTable>> = LazyLock::new(|| {
    let paragraphs = include_str!("tables.txt").split("\n\n").filter(|paragraph| !paragraph.starts_with('#'));
    paragraphs.map(|paragraph| SystemTable::parse(paragraph).expect("a table, its OID and its columns")).collect()
});

impl SystemTable {
    fn parse(paragraph: &'static str) -> Option<Self> {
        let mut words = paragraph.split_whitespace();
        let (schema, name) = words.next()?.split_once('.')?;
        let oid = words.next()?.parse().ok()?;
        Some(Self { schema, name, oid, columns: words.map(SystemColumn::parse).collect::<Option<_>>()? })
    }

    /// Completes a row.
    pub fn row(&self, known: Known) -> Vec<Value> {
        let mut known = known.into_iter().peekable();
        let value = |column: &SystemColumn| {
            known
                .next_if(|(name, _)| *name == column.name)
                .map_or_else(|| column.absent(), |(_, value)| column.typed(value))
        };
        let row = self.columns.iter().map(value).collect();
        debug_assert!(known.peek().is_none(), "{} does not have {:?} in this place", self.name, known.peek());
        row
    }
}

impl SystemColumn {
    fn parse(column: &'static str) -> Option<Self> {
        let (name, datatype) = column.split_once(':')?;
        let nullable = datatype.ends_with('?');
        Some(Self { name, of: types::named(datatype.trim_end_matches('?'))?, nullable })
    }

    /// The value of a column about which nothing is known.
    fn absent(&self) -> Value {
        match self.of.datatype.widest() {
            _ if self.nullable => Value::Null,
            DataType::Boolean => Value::Boolean(false),
            DataType::Integer => Value::Integer(0),
            DataType::Float => Value::Float(0.0),
            DataType::Real => Value::Real(0.0),
            DataType::Array(_) => Value::Array([].into()),
            DataType::Text => "".into(),
            _ => Value::Null,
        }
    }

    /// Rows can give any value as its text.
    fn typed(&self, value: Value) -> Value {
        value.cast(self.of.datatype.widest()).expect("it fits its column")
    }
}
