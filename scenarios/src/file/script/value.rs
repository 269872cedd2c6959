//! The values of a script's variables.

use std::collections::BTreeMap;
use std::fmt;

use sim_core::file::quoted;

/// By name, without the colon.
pub(crate) type Variables = BTreeMap<String, Value>;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Null,
    Bool(bool),
    Int(i64),
    Double(f64),
    /// As the database has sent it. It goes back into SQL unchanged, and an expression reads it as a number if it can.
    Text(String),
}

impl Value {
    /// Reads a text as what it spells.
    pub fn typed(&self) -> Self {
        let Self::Text(text) = self else { return self.clone() };
        let is_number = text.bytes().any(|byte| byte.is_ascii_digit());
        match (text.trim().to_lowercase().as_str(), text.trim().parse(), text.trim().parse()) {
            (_, Ok(number), _) => Self::Int(number),
            (_, _, Ok(number)) if is_number => Self::Double(number),
            ("t" | "true" | "yes" | "on", ..) => Self::Bool(true),
            ("f" | "false" | "no" | "off", ..) => Self::Bool(false),
            _ => self.clone(),
        }
    }

    pub fn is_true(&self) -> Result<bool, String> {
        match self {
            Self::Null => Ok(false),
            Self::Bool(value) => Ok(*value),
            Self::Int(number) => Ok(*number != 0),
            Self::Double(number) => Ok(*number != 0.0),
            Self::Text(text) => Err(format!("{} is neither true nor false", quoted(text))),
        }
    }

    pub fn int(&self) -> Result<i64, String> {
        match self {
            Self::Int(number) => Ok(*number),
            Self::Double(number) if (i64::MIN as f64..i64::MAX as f64).contains(number) => {
                Ok(libm::rint(*number) as i64)
            }
            other => Err(format!("{other} is no integer")),
        }
    }

    pub fn double(&self) -> Result<f64, String> {
        match self {
            Self::Int(number) => Ok(*number as f64),
            Self::Double(number) => Ok(*number),
            other => Err(format!("{other} is no number")),
        }
    }

    pub fn json(&self) -> serde_json::Value {
        match self {
            Self::Null => serde_json::Value::Null,
            Self::Bool(value) => (*value).into(),
            Self::Int(number) => (*number).into(),
            Self::Double(number) => (*number).into(),
            // A text like `007` or `1.10` would change as a number.
            Self::Text(text) => match text.parse::<i64>() {
                Ok(number) if number.to_string() == *text => number.into(),
                _ => text.as_str().into(),
            },
        }
    }
}

/// As it is put into SQL.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Int(number) => write!(f, "{number}"),
            Self::Double(number) => write!(f, "{number}"),
            Self::Text(text) => f.write_str(text),
        }
    }
}
