//! The answers of databases, and when two of them agree.

use std::cmp::Ordering;

use engine::sql::types::{DataType, Value};

#[derive(Clone, Debug)]
pub enum Answer {
    /// The rows of a query or of RETURNING.
    Rows {
        /// The types of the columns, if they are known. SQLite reports none.
        types: Vec<Option<DataType>>,
        rows: Vec<Vec<Value>>,
    },
    /// The number of written rows.
    Count(u64),
    /// A change of the schema.
    Done,
    Error {
        /// The SQLSTATE. For SQLite, it is the engine's code for the same error, or `SQLite` if there is none.
        state: String,
        message: String,
    },
    Panic(String),
}

impl Answer {
    /// The SQLSTATE if the answer is an error.
    pub fn state(&self) -> Option<&str> {
        match self {
            Self::Error { state, .. } => Some(state),
            _ => None,
        }
    }

    /// Whether the answer is an error whose SQLSTATE begins with `class`.
    pub fn is_class(&self, class: &str) -> bool {
        self.state().is_some_and(|state| state.starts_with(class))
    }

    /// The kind of answer in a few words. Shrinking keeps it.
    pub fn word(&self) -> String {
        match self {
            Self::Rows { .. } | Self::Count(_) | Self::Done => "an answer".to_string(),
            Self::Error { state, message } if state == "SQLite" => {
                format!("error {}", message.split(':').next().unwrap_or_default())
            }
            Self::Error { state, .. } => format!("error {state}"),
            Self::Panic(message) => format!("panic {message}"),
        }
    }
}

impl std::fmt::Display for Answer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Rows { rows, .. } => {
                write!(f, "{} rows", rows.len())?;
                for row in rows.iter().take(40) {
                    let values: Vec<String> = row.iter().map(show).collect();
                    write!(f, "\n--     {}", values.join(" | "))?;
                }
                if rows.len() > 40 { write!(f, "\n--     ...") } else { Ok(()) }
            }
            Self::Count(count) => write!(f, "{count} rows written"),
            Self::Done => write!(f, "done"),
            Self::Error { state, message } => write!(f, "error {state}: {message}"),
            Self::Panic(message) => write!(f, "panic: {message}"),
        }
    }
}

fn show(value: &Value) -> String {
    match value {
        Value::Text(text) => format!("{text:?}"),
        Value::Float(x) if x.is_nan() => format!("NaN of {:x}", x.to_bits()),
        Value::Float(x) => format!("{x:?}"),
        value => value.to_string(),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rows {
    /// In the order of the rows, which must be total.
    InOrder,
    /// In any order, with duplicates.
    Bag,
    /// In any order, without duplicates.
    Set,
}

/// Whether two answers are the same. Errors never are. SQLite's answer must be on the right: its values are converted
/// to the types on the left.
pub fn same(left: &Answer, right: &Answer, how: Rows) -> bool {
    match (left, right) {
        (Answer::Rows { types, rows: a }, Answer::Rows { rows: b, .. }) => {
            let b: Vec<Vec<Value>> = b.iter().map(|row| typed(row, types)).collect();
            same_rows(a.clone(), b, how)
        }
        (Answer::Count(a), Answer::Count(b)) => a == b,
        (Answer::Done, Answer::Done) => true,
        _ => false,
    }
}

pub fn same_rows(mut a: Vec<Vec<Value>>, mut b: Vec<Vec<Value>>, how: Rows) -> bool {
    if how != Rows::InOrder {
        for rows in [&mut a, &mut b] {
            rows.sort_by(|a, b| compare_rows(a, b));
            if how == Rows::Set {
                rows.dedup_by(|a, b| compare_rows(a, b).is_eq());
            }
        }
    }
    a.len() == b.len() && a.iter().zip(&b).all(|(a, b)| compare_rows(a, b).is_eq())
}

pub(super) fn compare_rows(a: &[Value], b: &[Value]) -> Ordering {
    let by_values = a.iter().zip(b).map(|(a, b)| compare(a, b)).find(|order| order.is_ne());
    by_values.unwrap_or_else(|| a.len().cmp(&b.len()))
}

/// A total order in which 0.0 equals -0.0.
fn compare(a: &Value, b: &Value) -> Ordering {
    let rank = |value: &Value| match value {
        Value::Null => 0,
        Value::Boolean(_) => 1,
        Value::Integer(_) => 2,
        Value::Float(_) => 3,
        _ => 4,
    };
    match (a, b) {
        (Value::Boolean(a), Value::Boolean(b)) => a.cmp(b),
        (Value::Integer(a), Value::Integer(b)) => a.cmp(b),
        (Value::Float(a), Value::Float(b)) if *a == 0.0 && *b == 0.0 => Ordering::Equal,
        (Value::Float(a), Value::Float(b)) => a.total_cmp(b),
        (Value::Text(a), Value::Text(b)) => a.cmp(b),
        (a, b) => rank(a).cmp(&rank(b)),
    }
}

/// Converts SQLite's values to the engine's types. SQLite has no booleans, and returns some whole floats as integers.
fn typed(row: &[Value], types: &[Option<DataType>]) -> Vec<Value> {
    let typed = |(position, value): (usize, &Value)| match (value, types.get(position).copied().flatten()) {
        (Value::Integer(n @ 0..=1), Some(DataType::Boolean)) => Value::Boolean(*n == 1),
        (Value::Integer(n), Some(DataType::Float)) => Value::Float(*n as f64),
        (value, _) => value.clone(),
    };
    row.iter().enumerate().map(typed).collect()
}
