//! What the model allows as an answer, in a form that needs no model.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::said::{Said, shown};
use crate::sent::values;

/// Answers and rows are texts, as [`shown`] writes them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Expected {
    Exactly(String),
    /// The same, but the rows of each result can have any order.
    InAnyOrder(String),
    /// No error, and these rows in any order.
    Rows(Vec<String>),
    Success,
    /// No error, and a tag with this number of rows.
    Count(usize),
    /// With a SQLSTATE, or its class.
    Error(String),
    /// The model has accepted this answer, in any order of its rows, but another one may be right too.
    Recorded(String),
}

impl Expected {
    /// Each value is its text, and `None` is NULL.
    pub fn rows<T: ToString>(rows: impl IntoIterator<Item = impl IntoIterator<Item = Option<T>>>) -> Self {
        let text = |value: Option<T>| value.map(|value| value.to_string().into());
        Self::Rows(rows.into_iter().map(|row| values(&row.into_iter().map(text).collect::<Vec<_>>())).collect())
    }

    pub fn error(state: &str) -> Self {
        Self::Error(state.to_owned())
    }

    pub fn admits(&self, answer: &[Said]) -> bool {
        let error = answer.iter().find_map(|said| match said {
            Said::Error(state) | Said::Fatal(state) => Some(state),
            _ => None,
        });
        match self {
            Self::Exactly(text) => shown(answer) == *text,
            Self::InAnyOrder(text) | Self::Recorded(text) => shown(&sorted(answer.to_vec())) == *text,
            Self::Rows(rows) => {
                let row = |said: &Said| if let Said::Row(row) = said { Some(values(row)) } else { None };
                let (mut found, mut rows) = (answer.iter().filter_map(row).collect::<Vec<_>>(), rows.clone());
                found.sort();
                rows.sort();
                error.is_none() && found == rows
            }
            Self::Success => error.is_none() && !answer.contains(&Said::End),
            Self::Count(count) => {
                let has_count = |said: &Said| matches!(said, Said::Tag(tag) if tag.ends_with(&format!(" {count}")));
                error.is_none() && answer.iter().any(has_count)
            }
            Self::Error(state) => error.is_some_and(|found| found.starts_with(state)),
        }
    }
}

impl fmt::Display for Expected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exactly(text) | Self::InAnyOrder(text) | Self::Recorded(text) => f.write_str(text),
            Self::Rows(rows) if rows.is_empty() => f.write_str("no rows"),
            Self::Rows(rows) => write!(f, "the rows {}", rows.join(", ")),
            Self::Success => f.write_str("no error"),
            Self::Count(count) => write!(f, "a count of {count} rows"),
            Self::Error(state) => write!(f, "error {state}"),
        }
    }
}

pub fn alternatives(all: &[Expected]) -> String {
    all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", or ")
}

/// Sorts the rows of each result. How many rows come before an error depends on the server's buffers.
pub fn sorted(mut answer: Vec<Said>) -> Vec<Said> {
    while let Some(at) = answer.windows(2).position(|pair| matches!(pair, [Said::Row(_), Said::Error(_)])) {
        answer.remove(at);
    }
    for rows in answer.chunk_by_mut(|one, other| matches!((one, other), (Said::Row(_), Said::Row(_)))) {
        rows.sort_by_cached_key(|row| shown(std::slice::from_ref(row)));
    }
    answer
}
