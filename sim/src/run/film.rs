//! The film of a run: every event in order, as data for people.
//!
//! Runs are only filmed on request. A film has all events that the digest covers, and more. So if two runs have
//! different digests, their films differ somewhere, and the first difference shows where the runs part. A film file has
//! JSON lines: a header with the format, and then one event in each line.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The version of the film format. Format 2 has a note in place of [`What::Peace`].
pub const FORMAT: u32 = 3;
/// The oldest format that can be read.
pub(crate) const OLDEST_FORMAT: u32 = 2;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// How many events the digest had covered when this one happened. Several events can have the same number.
    pub n: u64,
    /// The virtual time in nanoseconds.
    pub at_ns: u64,
    /// The node that it happened on, if it concerns a single one.
    pub node: Option<u8>,
    #[serde(flatten)]
    pub what: What,
}

impl Event {
    /// A copy without texts and other parts that the digest does not cover, for the comparison of runs.
    pub(crate) fn without_words(&self) -> Self {
        let mut event = self.clone();
        match &mut event.what {
            What::Message { text, fate, .. } => {
                text.clear();
                fate.clear();
            }
            What::Stops { why } => why.clear(),
            What::Applies { entry, ruling, wrong, .. } => {
                entry.clear();
                ruling.clear();
                *wrong = false;
            }
            What::Fault { text, until_ns, .. } => {
                text.clear();
                *until_ns = None;
            }
            _ => {}
        }
        event
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "snake_case")]
pub enum What {
    /// A message was sent.
    Message {
        /// The sender, like `n1` or `c3`.
        from: String,
        to: String,
        kind: String,
        /// The sender's term. `None` if the message has none.
        term: Option<u64>,
        /// The content in words.
        text: String,
        /// When it arrives. `None` if it never does.
        arrives_ns: Option<u64>,
        /// `delivered`, `lost`, `cut off`, `node down`, or `on its way` if the run ended before.
        fate: String,
    },
    /// A message or a copy of one has arrived.
    Arrives {
        /// The sender, like `n1` or `c3`.
        from: String,
        to: String,
        kind: String,
    },
    /// A process of the node starts.
    Starts {
        /// The number of the process, from 1.
        life: u32,
    },
    /// The node's process ends.
    Stops {
        /// The reason in words.
        why: String,
    },
    /// The node changes its role or its term.
    Role {
        /// `follower`, `pre-candidate`, `candidate`, `leader` or `recovering`.
        role: String,
        term: u64,
    },
    /// The node's log has changed.
    Log {
        /// The last index.
        last: u64,
        /// The last index that the node knows to be committed.
        commit: u64,
        /// The last index that the node has applied.
        applied: u64,
        /// The node's term.
        term: u64,
    },
    /// The node is the first one that stores this log entry.
    Entry {
        index: u64,
        term: u64,
        /// The content in words.
        text: String,
    },
    /// The node applies a log entry.
    Applies {
        index: u64,
        /// The content in words.
        entry: String,
        /// The effect in words.
        ruling: String,
        /// Whether the node has decided wrongly.
        wrong: bool,
        /// A hash of the decision.
        decided: u64,
    },
    /// The node is frozen.
    Pauses,
    /// The node continues.
    Resumes,
    /// The faults have stopped.
    Peace,
    /// A scheduled fault happens.
    Fault {
        kind: String,
        /// What it does, in words.
        text: String,
        /// The nodes that the fault names.
        nodes: Vec<u8>,
        /// When the fault ends. `None` if it does not last.
        until_ns: Option<u64>,
        /// The links that it blocks, as sender and receiver.
        cut: Vec<(String, String)>,
    },
    /// Data on the node's disk were damaged or replaced.
    Disk {
        /// What has happened to them, in words.
        text: String,
    },
    /// The node has passed a rare place in the engine's code.
    Probe {
        name: String,
        /// How often that has happened so far, including this time.
        count: u64,
    },
    /// Any other event that people should see.
    Note {
        /// The event in words.
        text: String,
    },
    /// The node breaks a rule that the engine relies on. That may do no harm.
    Mistake {
        /// What the node does, and which rule that breaks.
        text: String,
        /// The function that should keep the rule, and its file.
        place: String,
    },
    /// A checker has found that a rule is broken.
    Violation {
        /// The rule, and how it was broken.
        text: String,
    },
}

impl What {
    /// Whether the digest of a run covers this kind of event.
    pub(crate) fn is_covered(&self) -> bool {
        matches!(
            self,
            Self::Message { .. }
                | Self::Arrives { .. }
                | Self::Starts { .. }
                | Self::Stops { .. }
                | Self::Fault { .. }
                | Self::Applies { .. }
        )
    }
}

/// Writes the event in a few words, without its time and its node.
impl fmt::Display for What {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Message { from, to, kind, term, text, arrives_ns: _, fate } => {
                let term = term.map(|term| format!(" of term {term}")).unwrap_or_default();
                write!(f, "{from} → {to} {kind}{term}: {text} ({fate})")
            }
            Self::Arrives { from, to, kind } => write!(f, "{from} → {to} {kind} arrives"),
            Self::Starts { life } => write!(f, "starts life {life}"),
            Self::Stops { why } => write!(f, "stops: {why}"),
            Self::Role { role, term } => write!(f, "is {role} in term {term}"),
            Self::Log { last, commit, applied, term } => {
                write!(f, "log up to {last}, commit {commit}, applied {applied}, term {term}")
            }
            Self::Entry { index, term, text } => write!(f, "is the first with entry {index} of term {term}: {text}"),
            Self::Applies { index, entry, ruling, .. } => write!(f, "applies entry {index}, {entry}: {ruling}"),
            Self::Pauses => write!(f, "is paused"),
            Self::Resumes => write!(f, "is resumed"),
            Self::Peace => write!(f, "the faults have stopped"),
            Self::Fault { text, .. } => write!(f, "fault: {text}"),
            Self::Disk { text } => write!(f, "disk: {text}"),
            Self::Probe { name, count: 1 } => write!(f, "passes a probe for the first time: {name}"),
            Self::Probe { name, count } => write!(f, "passes a probe, time {count}: {name}"),
            Self::Note { text } => write!(f, "{text}"),
            Self::Mistake { text, place } => write!(f, "mistake: {text} ({place})"),
            Self::Violation { text } => write!(f, "violation: {text}"),
        }
    }
}
