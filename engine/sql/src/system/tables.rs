//! The definitions of the system tables, from `tables.txt`.

use std::sync::LazyLock;

use super::types::{self, Type};
use crate::types::{DataType, Value};

/// What is known of a row: values by column. A later value replaces an earlier one.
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

    /// Completes rows, and adds the OID of the table to each.
    pub fn complete(&self, rows: Vec<Known>) -> Vec<Vec<Value>> {
        let empty: Vec<Value> = self.columns.iter().map(SystemColumn::absent).chain([self.oid.into()]).collect();
        let complete = |known: Known| {
            let (mut row, mut at) = (empty.clone(), 0);
            for (name, value) in known {
                // Most values come in the order of the table.
                at = (at..self.columns.len()).chain(0..at).find(|&at| self.columns[at].name == name).expect(name);
                row[at] = self.columns[at].typed(value);
            }
            row
        };
        rows.into_iter().map(complete).collect()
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
            DataType::Text if self.of.name == "regproc" => "-".into(),
            DataType::Text => "".into(),
            _ => Value::Null,
        }
    }

    /// Rows can give any value as its text.
    fn typed(&self, value: Value) -> Value {
        value.cast(self.of.datatype.widest()).expect("it fits its column")
    }
}
