//! The special-purpose types: text search, network addresses, TIMETZ, XML, and those of the extensions citext and ltree.
//!
//! They share one variant of [`Value`], so that the code for the common types stays small. Their functions are in
//! `functions`.

mod inet;
mod lexer;
mod ltree;
mod search_config;
mod timetz;
pub(crate) mod tsquery;
mod tsvector;
mod xml;

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{DataType, SmolStr, Value};
use crate::types::ordered;

pub use inet::Inet;
pub use ltree::Ltree;
pub(crate) use search_config::SearchConfig;
pub use timetz::TimeTz;
pub use tsquery::{Connective, Node, Term, TsQuery};
pub use tsvector::{Lexeme, Position, TsVector};
pub(super) use xml::validate as validate_xml;

/// Rows store a variant as its position in this list, so new variants go to the end.
#[derive(Debug, Serialize, Deserialize)]
pub enum Special {
    TsVector(TsVector),
    TsQuery(TsQuery),
    Inet(Inet),
    /// No bit is set beyond the mask.
    Cidr(Inet),
    /// A text that compares without regard to case.
    CiText(SmolStr),
    /// Well-formed content, as it was written.
    Xml(SmolStr),
    Ltree(Ltree),
    TimeTz(TimeTz),
    /// A text that compares without regard to its trailing spaces.
    Padded(SmolStr),
}

impl Special {
    pub fn datatype(&self) -> DataType {
        match self {
            Self::TsVector(_) => DataType::TsVector,
            Self::TsQuery(_) => DataType::TsQuery,
            Self::Inet(_) => DataType::Inet,
            Self::Cidr(_) => DataType::Cidr,
            Self::CiText(_) => DataType::CiText,
            Self::Padded(_) => DataType::Padded,
            Self::Xml(_) => DataType::Xml,
            Self::Ltree(_) => DataType::Ltree,
            Self::TimeTz(_) => DataType::TimeTz,
        }
    }

    /// Agrees with [`Special::key_into`]. Returns `None` if the types do not compare.
    pub(super) fn compare(&self, other: &Self) -> Option<Ordering> {
        Some(match (self, other) {
            (Self::Inet(a) | Self::Cidr(a), Self::Inet(b) | Self::Cidr(b)) => a.order().cmp(&b.order()),
            (Self::CiText(a), Self::CiText(b)) => folded(a).cmp(folded(b)),
            (Self::Padded(a), Self::Padded(b)) => a.trim_end_matches(' ').cmp(b.trim_end_matches(' ')),
            (Self::Ltree(a), Self::Ltree(b)) => a.labels().cmp(b.labels()),
            (Self::TimeTz(a), Self::TimeTz(b)) => a.order().cmp(&b.order()),
            _ if self.datatype() == other.datatype() => self.to_string().cmp(&other.to_string()),
            _ => return None,
        })
    }

    /// Appends bytes that compare as the values do.
    pub(crate) fn key_into(&self, key: &mut Vec<u8>) {
        match self {
            Self::Inet(inet) | Self::Cidr(inet) => inet.key_into(key),
            Self::CiText(text) => ordered::text_into(key, &folded(text).collect::<String>()),
            Self::Padded(text) => ordered::text_into(key, text.trim_end_matches(' ')),
            Self::Ltree(path) => path.labels().chain([""]).for_each(|label| ordered::text_into(key, label)),
            Self::TimeTz(time) => time.order().into_iter().for_each(|n| ordered::value_into(key, &n.into())),
            Self::TsVector(_) | Self::TsQuery(_) | Self::Xml(_) => ordered::text_into(key, &self.to_string()),
        }
    }

    pub(super) fn heap_size(&self) -> usize {
        let content = match self {
            Self::TsVector(vector) => size_of_val(vector.lexemes()) + vector.size(),
            Self::TsQuery(query) => size_of_val(query.nodes()) + query.size(),
            Self::CiText(text) | Self::Xml(text) | Self::Padded(text) => text.len(),
            Self::Ltree(path) => path.as_str().len(),
            Self::Inet(_) | Self::Cidr(_) | Self::TimeTz(_) => 0,
        };
        size_of::<Self>() + content
    }

    /// Returns `None` if there is no such cast.
    pub(super) fn cast(&self, to: DataType) -> Option<Value> {
        Some(match (self, to) {
            (Self::Inet(inet), DataType::Text) => format!("{inet:#}").into(),
            (Self::Inet(inet), DataType::Cidr) => Self::Cidr(inet.network()).into(),
            (Self::Cidr(inet), DataType::Inet) => (*inet).into(),
            (Self::TimeTz(time), DataType::Time) => time.time.into(),
            (Self::Padded(text), DataType::Text) => text.trim_end_matches(' ').into(),
            (_, DataType::Text) => self.to_string().into(),
            _ => return None,
        })
    }
}

fn folded(text: &str) -> impl Iterator<Item = char> {
    text.chars().flat_map(char::to_lowercase)
}

impl fmt::Display for Special {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TsVector(vector) => vector.fmt(f),
            Self::TsQuery(query) => query.fmt(f),
            Self::Inet(inet) => write!(f, "{inet}"),
            Self::Cidr(inet) => write!(f, "{inet:#}"),
            Self::CiText(text) | Self::Xml(text) | Self::Padded(text) => f.write_str(text),
            Self::Ltree(path) => f.write_str(path.as_str()),
            Self::TimeTz(time) => time.fmt(f),
        }
    }
}

macro_rules! from {
    ($($content:ident),*) => {
        $(impl From<$content> for Value {
            fn from(content: $content) -> Self {
                Special::$content(content).into()
            }
        })*
    };
}

from!(TsVector, TsQuery, Inet, Ltree, TimeTz);
