//! The things that a user writes, and their names in reports.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Something that a user has written, and expects the simulator to exercise.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Item {
    pub kind: ItemKind,
    /// For a part of a transaction or a worker, the name of that. It is empty for an item that stands for any of its kind.
    pub name: String,
    /// The line of a part of a script, like `shop.toml:12`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub place: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ItemKind {
    /// A script. It succeeds if it runs to its end.
    Transaction,
    /// A program of the user. It succeeds if the database has done one of its statements, and it exits with 0.
    Worker,
    /// A kind of call of a client, such as `cas`.
    Call,
    /// One way through an `\if`.
    Branch,
    /// A statement that changes rows. It succeeds if it has changed one, and its transaction has committed.
    Write,
    Invariant,
    Assertion,
    Fault,
    /// A command that runs beside a server. It succeeds if it exits with 0.
    Maintenance,
    /// A text that a server should print.
    LogLine,
    /// A named place in the code under test.
    Probe,
}

impl ItemKind {
    /// Whether it is exercised by being checked. All other kinds must succeed.
    pub(super) fn is_rule(self) -> bool {
        matches!(self, Self::Invariant | Self::Assertion)
    }

    /// Whether it lies within the transaction or the worker of its name.
    pub(super) fn is_part(self) -> bool {
        matches!(self, Self::Branch | Self::Write | Self::Assertion)
    }

    fn noun(self) -> &'static str {
        match self {
            Self::Transaction => "transaction",
            Self::Worker => "worker",
            Self::Call => "call",
            Self::Branch => "branch",
            Self::Write => "write",
            Self::Invariant => "invariant",
            Self::Assertion => "assertion",
            Self::Fault => "fault",
            Self::Maintenance => "maintenance",
            Self::LogLine => "log line",
            Self::Probe => "probe",
        }
    }

    /// What an item of this kind lacks if it was not exercised.
    pub(super) fn lack(self) -> &'static str {
        match self {
            Self::Transaction | Self::Worker | Self::Call | Self::Maintenance => "never succeeded",
            Self::Branch => "was never taken",
            Self::Write => "never committed a change",
            Self::Invariant | Self::Assertion => "was never checked",
            Self::Fault => "never happened",
            Self::LogLine => "was never printed",
            Self::Probe => "was never passed",
        }
    }
}

impl Item {
    pub fn new(kind: ItemKind, name: &str) -> Self {
        Self { kind, name: name.into(), place: String::new() }
    }

    #[must_use]
    pub fn at(self, place: String) -> Self {
        Self { place, ..self }
    }
}

/// Like `the transaction "book"`, or `the write of "book" at shop.toml:12`.
impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, name, place } = self;
        let (noun, name) = (kind.noun(), name.replace(char::is_control, " "));
        match (name.as_str(), place.as_str()) {
            ("", _) => write!(f, "any {noun}"),
            (_, "") if kind.is_part() => write!(f, "any {noun} of \"{name}\""),
            (_, "") => write!(f, "the {noun} \"{name}\""),
            _ => write!(f, "the {noun} of \"{name}\" at {place}"),
        }
    }
}
