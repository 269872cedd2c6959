//! Reports for people: a judgement as text, as data, as pictures, and as one page.
//!
//! [`Report`] holds a judgement in words and plain data; the command prints it as text or JSON. [`page`] turns it into
//! one self-contained HTML file, and `svg` and `dot` draw pictures. This module only describes verdicts. The
//! exception is [`PositionsReport::of`], which runs the checker of positions.

#[cfg(feature = "command")]
pub(crate) mod dot;
pub mod frame;
mod objects;
pub mod page;
mod positions;
pub(crate) mod svg;
mod transactions;

use serde::Serialize;

pub use objects::{ObjectsReport, StuckReport, operation_text, report as objects};
pub use positions::PositionsReport;
pub use transactions::{LevelReport, TransactionsReport, default_levels, report as transactions};

/// The JSON schema of the output of `checkers check --json`.
#[cfg(feature = "command")]
pub(crate) const RESULT_SCHEMA: &str = include_str!("../../schema/result.schema.json");

/// The JSON schema of the output of `checkers stream --json`.
#[cfg(feature = "command")]
pub(crate) const STREAM_SCHEMA: &str = include_str!("../../schema/stream.schema.json");

/// The verdict on one question. The variants are in ascending severity, so the overall verdict is the maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Answer {
    /// The history satisfies the model or level.
    Holds,
    /// Nothing is known to have taken effect, so nothing could contradict the model or level.
    Vacuous,
    /// The search ended before the answer was certain.
    Unknown,
    /// The history contradicts the model or level.
    Violated,
}

impl Answer {
    /// The verdict as reports spell it, such as `violated`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Holds => "holds",
            Self::Vacuous => "vacuous",
            Self::Unknown => "unknown",
            Self::Violated => "violated",
        }
    }
}

/// A judgement in words. It serializes to one result of `checkers check --json`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Report {
    /// The name of the file or stream.
    pub(crate) source: String,
    /// The worst verdict of all questions.
    pub verdict: Answer,
    /// One line, such as `3 operations of a register: not linearizable`.
    pub summary: String,
    /// The details, with the evidence of each violation.
    #[serde(flatten)]
    pub about: About,
}

/// The part of a [`Report`] that depends on the kind of history.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum About {
    /// Whether calls are linearizable.
    Objects(ObjectsReport),
    /// Which levels of isolation hold.
    Transactions(TransactionsReport),
}

impl Report {
    /// The lines that `checkers check` prints.
    pub fn text(&self) -> String {
        let mut text = format!("{}: {}\n", self.source, self.summary);
        let lines = match &self.about {
            About::Objects(objects) => objects.lines(),
            About::Transactions(transactions) => transactions.lines(),
        };
        for line in lines {
            text.push_str("  ");
            text.push_str(&line);
            text.push('\n');
        }
        text
    }
}

/// `1 transaction`, `2 transactions`.
pub(crate) fn count(number: usize, what: &str) -> String {
    format!("{number} {what}{}", if number == 1 { "" } else { "s" })
}

/// Truncates a text to `most` characters and marks the cut with an ellipsis.
fn shortened(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
