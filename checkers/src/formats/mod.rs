//! Reads and writes recorded histories.
//!
//! The readers accept Orrery's JSON lines, the histories of Jepsen and Elle in EDN, JSON and as logs, and Porcupine's
//! logs of etcd and of its key-value store. Orrery's JSON lines and EDN can also be written. Every format results in
//! calls of objects ([`Objects`], to be judged for linearizability) or in transactions ([`History`]).
//!
//! A reader accepts arbitrary bytes. It returns a well-formed history, or the first wrong line with the reason. It
//! never panics and never guesses missing parts of a history. It does not judge the answers that clients got.
//! `docs/simulator/history-formats.md` describes the formats, and `checkers/schema` has JSON schemas.

mod assemble;
mod edn;
mod etcd_log;
mod events;
mod initial;
mod intern;
mod jepsen;
mod json;
mod jsonl;
mod keyed;
mod models;
mod objects;
mod reading;
mod scalar;
mod stream;
mod text;
mod times;
mod write_edn;
mod write_jsonl;

use serde::Serialize;

#[cfg(feature = "command")]
pub(crate) use models::judge_until;
pub use models::{Decided, Judged, Stuck, judge, registers};
pub use objects::{Call, Kind, ModelName, Objects};
pub(crate) use reading::key_text;
pub use reading::{Pairs, ReadOptions, Reading};
pub use stream::{Stream, values};
#[cfg(feature = "command")]
pub(crate) use stream::{is_blank, is_by_line};
pub(crate) use text::decode;
#[cfg(feature = "command")]
pub(crate) use write_jsonl::event;

use crate::history::{History, HistoryError, Micro};
use crate::workloads;

/// The JSON schema of a line of a history of transactions.
#[cfg(feature = "command")]
pub(crate) const TRANSACTIONS_SCHEMA: &str = include_str!("../../schema/transactions.schema.json");

/// The JSON schema of a line of a history of operations.
#[cfg(feature = "command")]
pub(crate) const OPERATIONS_SCHEMA: &str = include_str!("../../schema/operations.schema.json");

/// The syntax of a history file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Format {
    /// JSON objects, one per line or in an array: Orrery's own operations and transactions, or the events of elle-cli.
    Jsonl,
    /// The format of Jepsen and Elle: EDN maps with `:type`, `:process`, `:f` and `:value`, in a vector or one after
    /// another.
    Edn,
    /// The log of a Jepsen run, `history.txt` or `jepsen.log`, with lines such as `0 :invoke :read nil`.
    JepsenLog,
    /// The log of Jepsen's etcd test in Porcupine's test data: `INFO jepsen.util - 0 :invoke :read nil`.
    EtcdLog,
    /// Porcupine's key-value log: EDN maps with a `:key`.
    KvLog,
}

impl Format {
    /// In the order in which messages list them.
    pub const ALL: [Self; 5] = [Self::Jsonl, Self::Edn, Self::JepsenLog, Self::EtcdLog, Self::KvLog];

    /// The name on the command line.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Jsonl => "jsonl",
            Self::Edn => "edn",
            Self::JepsenLog => "jepsen-log",
            Self::EtcdLog => "etcd-log",
            Self::KvLog => "kv-log",
        }
    }

    /// Guesses the format from the start of the text.
    pub fn guess(text: &str) -> Option<Self> {
        let start = text.trim_start();
        let line = start.lines().next()?;
        if json::is_json(text) {
            Some(Self::Jsonl)
        // Porcupine's key-value log is EDN too, but its maps have a `:key` instead of pairs in `:value`.
        } else if line.starts_with("{:process") && line.contains(":key ") {
            Some(Self::KvLog)
        } else if line.starts_with(['{', '[', '(', '#', ';']) {
            Some(Self::Edn)
        } else if text.lines().any(etcd_log::is_event) {
            Some(Self::EtcdLog)
        } else if text.lines().any(jepsen::is_event) {
            Some(Self::JepsenLog)
        } else {
            None
        }
    }
}

impl std::fmt::Display for Format {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// The history in a file.
#[derive(Clone, Debug, PartialEq)]
pub enum Recorded {
    /// Calls of objects, to be judged for linearizability.
    Objects(Objects),
    /// Transactions, to be judged against the levels of isolation.
    Transactions(History),
}

/// Reads a history. Without `format`, the text decides which format it is.
///
/// # Errors
/// The first wrong line, with the reason.
pub fn read(bytes: &[u8], format: Option<Format>) -> Result<Recorded, HistoryError> {
    match read_with(bytes, ReadOptions { format, ..ReadOptions::default() })? {
        Reading::Recorded(recorded, _) => Ok(recorded),
        Reading::Workload(history) => {
            wrong(1, format!("this is a history of the {} workload, which only `check` reads", history.workload()))
        }
        Reading::Ambiguous { .. } => {
            wrong(1, "the pairs may be values or [key value]: only `check` reads this history, see its --pairs")
        }
    }
}

/// Like [`read`], but with options, and also for the histories of [`workloads`].
///
/// # Errors
/// The first wrong line, with the reason.
pub fn read_with(bytes: &[u8], options: ReadOptions) -> Result<Reading, HistoryError> {
    let text = &*decode(bytes)?;
    if text.trim().is_empty() {
        return Err(HistoryError { line: 1, reason: "the file is empty".into() });
    }
    let Some(format) = options.format.or_else(|| Format::guess(text)) else {
        let names: Vec<&str> = Format::ALL.iter().map(|format| format.name()).collect();
        return wrong(1, format!("this looks like none of the known formats ({})", names.join(", ")));
    };
    let objects = |objects| Reading::Recorded(Recorded::Objects(objects), Vec::new());
    let reading = match format {
        Format::Jsonl => jsonl::read(text, options),
        Format::Edn => jepsen::read(text, options),
        Format::JepsenLog => jepsen::read_log(text, options),
        Format::EtcdLog => etcd_log::read(text).map(objects),
        Format::KvLog => jepsen::read_kv_log(text).map(objects),
    };
    let reading = reading.map_err(|error| HistoryError { reason: shortened(error.reason), ..error })?;
    let Reading::Recorded(recorded, _) = &reading else { return Ok(reading) };
    let is_empty = match recorded {
        Recorded::Objects(objects) => objects.calls.is_empty(),
        Recorded::Transactions(history) => history.transactions.is_empty(),
    };
    // An empty history contradicts nothing, but a verdict on it would hide the mistake.
    match (recorded, options.workload) {
        _ if is_empty => wrong(1, "there is no operation in the file"),
        (_, None) => Ok(reading),
        (Recorded::Objects(objects), Some(workload)) => {
            workloads::History::of_objects(workload, objects).map(Reading::Workload)
        }
        (Recorded::Transactions(_), Some(workload)) => {
            wrong(1, format!("these are transactions, not the {workload} workload"))
        }
    }
}

/// Shortens a reason that quotes too much of the file.
fn shortened(reason: String) -> String {
    const MOST: usize = 240;
    match reason.char_indices().nth(MOST) {
        Some((end, _)) => format!("{}…", &reason[..end]),
        None => reason,
    }
}

/// A history as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// The content of the file.
    pub text: String,
    /// What the format could not express, one sentence each.
    pub losses: Vec<String>,
}

/// Writes a history as JSON lines or EDN. All other formats can only be read.
///
/// # Errors
/// If the format is only read, or cannot express the history.
pub fn write(recorded: &Recorded, format: Format) -> Result<Written, String> {
    match (format, recorded) {
        (Format::Jsonl, Recorded::Objects(objects)) => Ok(write_jsonl::objects(objects)),
        (Format::Jsonl, Recorded::Transactions(history)) => Ok(write_jsonl::transactions(history)),
        (Format::Edn, Recorded::Objects(objects)) => write_edn::objects(objects),
        (Format::Edn, Recorded::Transactions(history)) => write_edn::transactions(history),
        (Format::JepsenLog | Format::EtcdLog | Format::KvLog, _) => {
            Err(format!("{format} can only be read: choose jsonl or edn"))
        }
    }
}

pub(crate) fn keys_of(micro: &Micro) -> Vec<u64> {
    match micro {
        Micro::Read { key, .. }
        | Micro::Write { key, .. }
        | Micro::ReadList { key, .. }
        | Micro::Append { key, .. } => {
            vec![*key]
        }
        Micro::ReadRows { rows, .. } => rows.iter().map(|(key, _)| *key).collect(),
    }
}

fn wrong<T>(line: usize, reason: impl Into<String>) -> Result<T, HistoryError> {
    Err(HistoryError { line, reason: reason.into() })
}
