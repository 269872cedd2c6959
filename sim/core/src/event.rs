//! The events of a run, as data for people. All systems record the same kinds.
//!
//! Events are recorded only on request. `show`, the [page](crate::page), `debug`, `whatif`, `film` and `diff` read them. They include
//! all that the digest covers, so two runs with different digests differ in some event.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::report::moment;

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
    #[must_use]
    pub fn without_words(&self) -> Self {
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
    /// From now on, faults can happen. The times of a directed test count from here.
    Unrest,
    /// A client, a session or a thread begins an operation. The event's node is the one that it asks.
    Request {
        client: u32,
        /// Like `sends BEGIN`.
        text: String,
    },
    /// An operation ends.
    Answer {
        client: u32,
        outcome: Outcome,
        /// Like `gets UPDATE 1`.
        text: String,
        /// When it began, if no [`What::Request`] has said so.
        since_ns: Option<u64>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Ok,
    /// It certainly had no effect.
    Failed,
    /// It may have had an effect.
    Unknown,
}

impl What {
    pub fn note(text: impl Into<String>) -> Self {
        Self::Note { text: text.into() }
    }

    pub fn answer(client: u32, outcome: Outcome, text: String) -> Self {
        Self::Answer { client, outcome, text, since_ns: None }
    }

    /// A fault of some nodes, or of all if there are none.
    pub fn fault(kind: &str, text: String, nodes: impl IntoIterator<Item = u8>, until_ns: Option<u64>) -> Self {
        Self::Fault { kind: kind.into(), text, nodes: nodes.into_iter().collect(), until_ns, cut: Vec::new() }
    }

    /// Whether it is rare enough to explain a failure, even if it has happened long before.
    pub fn is_notable(&self) -> bool {
        match self {
            Self::Starts { life } => *life > 1,
            Self::Role { role, .. } => role == "leader",
            Self::Fault { .. } | Self::Stops { .. } | Self::Disk { .. } | Self::Peace | Self::Mistake { .. } => true,
            _ => false,
        }
    }

    /// Whether the digest of a run covers this kind of event.
    pub fn is_covered(&self) -> bool {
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
            Self::Unrest => write!(f, "the faults begin"),
            Self::Request { client, text } | Self::Answer { client, text, outcome: Outcome::Ok, .. } => {
                write!(f, "c{client} {text}")
            }
            Self::Answer { client, text, outcome: Outcome::Failed, .. } => write!(f, "c{client} {text} (failed)"),
            Self::Answer { client, text, .. } => write!(f, "c{client} {text} (its outcome is unknown)"),
        }
    }
}

/// A line of the story of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Sentence {
    pub at_ns: u64,
    /// The [number](Event::n) of the event.
    pub event: u64,
    pub text: String,
    /// Whether it is about something to blame.
    pub blamed: bool,
}

/// Returns the sentence for an event. `None` for events that the story leaves out.
pub fn sentence(event: &Event) -> Option<String> {
    let node = event.node.map(|node| format!("n{node}")).unwrap_or_default();
    Some(match &event.what {
        What::Message { from, to, kind, text, arrives_ns, fate, .. } => {
            let verb = match kind.as_str() {
                "request" => "asks",
                "reply" => "answers",
                "propose" => "proposes to",
                "read-index" => "asks",
                _ => "tells",
            };
            let end = match (fate.as_str(), arrives_ns) {
                ("delivered", Some(at)) => format!("arrives at {}", moment(*at)),
                (fate, _) => format!("it is {fate}"),
            };
            format!("{from} {verb} {to}: {text} ({end})")
        }
        What::Entry { index, text, .. } => format!("{node} has entry {index} in its log: {text}"),
        What::Applies { index, entry, ruling, .. } => format!("{node} applies entry {index}, {entry}: {ruling}"),
        What::Arrives { .. } | What::Log { .. } => return None,
        What::Starts { life: 1 } => format!("{node} starts"),
        What::Starts { life } => format!("{node} starts again (start {life})"),
        What::Stops { why } => format!("{node} stops: {why}"),
        What::Role { role, term } if role == "leader" => format!("{node} becomes the leader of term {term}"),
        What::Role { role, term } if role == "candidate" => format!("{node} asks for votes in term {term}"),
        What::Role { role, term } if role == "recovering" => {
            format!("{node} has lost its log: it recovers from its peers, without a vote, in term {term}")
        }
        What::Role { .. } => return None,
        What::Pauses => format!("{node} is paused"),
        What::Resumes => format!("{node} is resumed"),
        What::Fault { text, .. } => format!("fault: {text}"),
        What::Disk { text } => format!("{node}'s disk: {text}"),
        What::Probe { name, count } => {
            let node = if node.is_empty() { "the cluster" } else { &node };
            let time = if *count == 1 { "for the first time".to_string() } else { format!("{count} times so far") };
            format!("{node}, {time}: {name}")
        }
        What::Request { .. } if event.node.is_some() => format!("at {node}, {}", event.what),
        What::Peace | What::Unrest | What::Request { .. } | What::Answer { .. } => event.what.to_string(),
        What::Note { text } => text.clone(),
        What::Mistake { text, .. } => format!("{node} {text}"),
        What::Violation { text } => format!("violation: {text}"),
    })
}
