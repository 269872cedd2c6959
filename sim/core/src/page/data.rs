//! The data of the page: one universe.
//!
//! All times are nanoseconds of virtual time since the run began. Nodes count from 1. Names like `n1` and `c3` mean a
//! node and a client. The page derives everything else, such as who led and which messages were on their way.

use serde::{Serialize, Serializer};

use crate::event::{Event, Sentence};
use crate::odds::Odds;

/// The moment at which the run went wrong, as far as it is known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Decisive {
    pub at_ns: u64,
    /// The [number](Event::n) of the event.
    pub event: u64,
    /// What happened.
    pub text: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    pub title: String,
    #[serde(serialize_with = "exactly")]
    pub seed: u64,
    /// The revision of the source.
    pub revision: String,
    /// The command that replays the run.
    pub replay: String,
    /// A sentence, if the trace has recorded another verdict.
    pub change: Option<String>,
    /// What a run that has passed has not tested.
    pub gaps: Vec<String>,
    /// The verdict as `sim` prints it.
    pub verdict_line: String,
    /// If true, the fields about the failure are empty.
    pub passed: bool,
    /// The class of the verdict, like `safety`.
    pub class: String,
    pub checker: String,
    /// The name of the anomaly, like `lost-update`.
    pub anomaly: String,
    /// The failure in one sentence.
    pub message: String,
    pub evidence: Vec<String>,
    /// The [number](Event::n) of the event after which the failure was found.
    pub found_event: u64,
    pub found_ns: u64,
    /// The node that the failure is about, if it is about one.
    pub found_node: Option<u8>,
    /// `None` if the run passed.
    pub decisive: Option<Decisive>,
    /// The dependency cycle of the blamed operations. Empty if there is none.
    pub cycle: Vec<Edge>,
    /// The summary of the scenario: labels and texts.
    pub drawn: Vec<(String, String)>,
    /// In order of time.
    pub story: Vec<Sentence>,
    /// The number of nodes.
    pub nodes: u8,
    /// The ids of the clients, in the order of their lanes.
    pub clients: Vec<u32>,
    pub end_ns: u64,
    /// Whether the run has no time. Each event is then a step, and has the number of that step as its milliseconds.
    pub is_in_steps: bool,
    /// The beginning and the name of each phase, in order of time.
    pub phases: Vec<(u64, String)>,
    /// In order of time.
    pub events: Vec<Event>,
    pub operations: Vec<Operation>,
    /// The comparison with a similar run that passes, if one was found.
    pub passing: Option<Comparison>,
    /// The probability of the failure over time, if it was estimated.
    pub odds: Option<Odds>,
}

/// A dependency: one operation must come before another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Edge {
    /// The [`Operation::id`] of the earlier one.
    pub from: u64,
    /// The [`Operation::id`] of the later one.
    pub to: u64,
    /// The reason, as a line of evidence.
    pub why: String,
}

/// An operation of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Operation {
    pub id: u64,
    /// Its name on the page, unless that is `T` and its id.
    pub label: Option<String>,
    pub client: u32,
    /// The kind of operation, like `transfer`.
    pub name: String,
    pub invoke_ns: u64,
    /// `None` if no answer came.
    pub complete_ns: Option<u64>,
    /// `ok`, `failed` or `unknown`.
    pub outcome: String,
    /// Its reads and writes, or its SQL statements.
    pub text: String,
    /// The log position at which it read.
    pub snapshot: Option<u64>,
    /// The log position of its commit.
    pub commit: Option<u64>,
    /// Whether it is to blame for the failure.
    pub blamed: bool,
    /// The reason why it is to blame. Empty if it is not.
    pub why: String,
}

/// The comparison with a similar run that passes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Comparison {
    /// The other run, as the subject of a sentence: `the same run without fault 3`.
    pub what: String,
    /// The [number](Event::n) of the first relevant event that differs.
    pub first_difference_event: u64,
    pub first_difference_ns: u64,
    /// How many less relevant differences come before it.
    pub passed_over: u64,
    /// The operations to blame that ended differently.
    pub fates: Vec<Fate>,
    /// The events around the differences, each with a sign: ` ` for both runs, `-` for only this one, `+` for only the
    /// one that passes. The sign `…` separates differences and has no text.
    pub lines: Vec<(String, String)>,
}

/// How an operation ended in each of the two runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Fate {
    /// The [`Operation::id`].
    pub operation: u64,
    /// In this run.
    pub here: String,
    /// In the run that passes.
    pub there: String,
}

/// Writes a number as text, since JavaScript rounds numbers to 53 bits.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it with a reference")]
fn exactly<S: Serializer>(number: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(number)
}
