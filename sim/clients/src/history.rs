//! Prints a history as Jepsen's events in JSON: one line before a call is sent, and one after it has ended.
//!
//! The order of the lines is the order of time, so the checkers depend on no clock. And the history is right wherever it is cut
//! off, because a call without a second line has an unknown outcome.

use std::io::Write as _;

use checkers::history::Outcome;
use scenarios::file::interleaving::{Origin, Statement, with_answer};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sim_core::account::Account;

use crate::protocols::Failure;

/// What the two lines of a call have in common.
#[derive(Serialize)]
pub(crate) struct Event<'a> {
    pub process: u32,
    /// From 1.
    pub node: usize,
    #[serde(rename = "f")]
    pub function: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<u64>,
    #[serde(rename = "final?", skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
}

#[derive(Serialize)]
struct Line<'a> {
    r#type: &'a str,
    #[serde(flatten)]
    event: &'a Event<'a>,
    value: &'a Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    statement: Option<&'a Statement>,
    /// Whether the server does not know the request at all.
    #[serde(rename = "unsupported?", skip_serializing_if = "std::ops::Not::not")]
    is_unsupported: bool,
}

impl Event<'_> {
    pub fn invoke(&self, value: &Value) {
        print(&self.line("invoke", value));
    }

    pub fn invoke_statement(&self, statement: &Statement) {
        let value = &statement.sql.trim().trim_end_matches(';').into();
        print(&Line { statement: Some(statement), ..self.line("invoke", value) });
    }

    pub fn complete_statement(&self, outcome: Outcome, statement: &Statement) {
        let value = &with_answer(&statement.sql, statement.reply.as_ref()).into();
        print(&Line { statement: Some(statement), ..self.line(word_of(outcome), value) });
    }

    pub fn complete(&self, outcome: Outcome, value: &Value, error: Option<&str>) {
        print(&Line { error, ..self.line(word_of(outcome), value) });
    }

    pub fn fail(&self, value: &Value, failure: &Failure) {
        let (error, is_unsupported) = (failure.to_string(), matches!(failure, Failure::Unsupported(_)));
        print(&Line { error: Some(&error), is_unsupported, ..self.line(word_of(failure.outcome()), value) });
    }

    fn line<'a>(&'a self, r#type: &'a str, value: &'a Value) -> Line<'a> {
        Line { r#type, event: self, value, error: None, statement: None, is_unsupported: false }
    }
}

fn word_of(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok => "ok",
        Outcome::Failed => "fail",
        Outcome::Unknown => "info",
    }
}

/// What the client has found out about the rules of a scenario file. They are queries, so only it can evaluate them.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Ruling {
    /// What the scripts have exercised.
    Scripts(Account),
    Looked(Look),
    /// The server cannot tell its commits.
    Blind,
    /// All invariants have held in the end.
    Settled,
    Vacuous(String),
    /// `process` has evaluated the invariant, and is `None` for an assertion.
    Broken {
        process: Option<u32>,
        name: String,
        message: String,
        evidence: Vec<String>,
        /// The transactions that the rule itself names.
        #[serde(default)]
        serials: Vec<u64>,
        /// The transaction whose commit was the last one before the query.
        #[serde(default)]
        after: Option<Origin>,
    },
    /// The rows of `sim.told`.
    Told(String),
}

/// What the watcher has seen after one answer.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Look {
    /// How many commits the server has had so far.
    pub commits: u64,
    /// The invariants that have held, each with the number of commits of the state that it has seen.
    pub held: Vec<(String, u64)>,
    /// Those that could not be queried, each with the reason.
    pub missed: Vec<(String, String)>,
    /// The connection of the statement that has got the answer, and when that was sent.
    pub after: Option<(u64, u64)>,
    /// Whether that statement has committed a write.
    pub has_written: bool,
}

impl Ruling {
    pub fn print(&self) {
        print(&serde_json::json!({ "ruling": self }));
    }
}

/// Prints a line with one system call.
fn print(line: &impl Serialize) {
    let mut bytes = serde_json::to_vec(line).expect("a line is plain data");
    bytes.push(b'\n');
    if let Err(error) = std::io::stdout().write_all(&bytes) {
        // No session may go on: a write that is missing from the history would look like a bug of the database.
        commands::note!("cannot print the history: {error}");
        std::process::exit(2);
    }
}
