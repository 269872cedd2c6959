//! What all clients together saw of each log.
//!
//! Polls count whatever the outcome of their transactions, because a consumer must only ever get committed messages.
//! The offset of a send counts if the send is known to have committed: it was acknowledged, or a message of its
//! transaction was polled.

use std::collections::BTreeMap;

use serde_json::Value;

use super::order::Ends;
use super::steps::{Call, Record};
use crate::history::Outcome;
use crate::workloads::findings::{Findings, Stop};
use crate::workloads::operation::shown;
use crate::workloads::table::Table;
use crate::workloads::{Anomaly, Operation};

pub(super) type Logs<'a> = Table<&'a str, Log<'a>>;

#[derive(Default)]
pub(super) struct Log<'a> {
    /// The first sighting at each offset.
    pub offsets: BTreeMap<i64, Sighting<'a>>,
    /// For an offset with several messages, the first sighting of another message.
    conflicts: BTreeMap<i64, Sighting<'a>>,
    messages: Table<&'a Value, Message<'a>>,
    /// The highest offset that an acknowledged poll returned.
    pub highest_polled: Option<(i64, &'a Operation)>,
}

/// A message, and a call that saw it at some offset.
#[derive(Clone, Copy)]
pub(super) struct Sighting<'a> {
    pub message: &'a Value,
    pub by: &'a Operation,
}

#[derive(Default)]
struct Message<'a> {
    sends: Vec<&'a Operation>,
    /// The first send that is known to have committed.
    committed_by: Option<&'a Operation>,
    first_poll: Option<&'a Operation>,
    /// Each offset of the message, with the first call that saw it there.
    offsets: BTreeMap<i64, &'a Operation>,
}

pub(super) fn assemble<'a>(calls: &'a [Call<'a>], findings: &mut Findings<'_>) -> Result<Logs<'a>, Stop> {
    let mut logs = Logs::default();
    for call in calls {
        for record in &call.polled {
            findings.spend(1)?;
            let log = logs.entry(&record.key);
            log.messages.entry(record.message).first_poll.get_or_insert(call.operation);
            log.place(record, call.operation);
            if call.operation.is_ok() && record.offset > log.highest_polled.map(|(offset, _)| offset) {
                log.highest_polled = record.offset.map(|offset| (offset, call.operation));
            }
        }
    }
    for call in calls {
        let was_polled = |record: &'a Record<'a>| {
            let message = logs.get(&record.key).and_then(|log| log.messages.get(record.message));
            message.is_some_and(|message| message.first_poll.is_some())
        };
        let has_committed = match call.operation.outcome {
            Outcome::Ok => true,
            Outcome::Unknown => call.sent.iter().any(was_polled),
            Outcome::Failed => false,
        };
        for record in &call.sent {
            findings.spend(1)?;
            let log = logs.entry(&record.key);
            let message = log.messages.entry(record.message);
            message.sends.push(call.operation);
            if has_committed {
                message.committed_by.get_or_insert(call.operation);
                log.place(record, call.operation);
            }
        }
    }
    let acknowledged = calls.iter().filter(|call| call.operation.is_ok());
    findings.count("logs", logs.entries().len());
    findings.count("acknowledged", acknowledged.map(|call| call.sent.len()).sum());
    findings.count("polled", calls.iter().map(|call| call.polled.len()).sum());
    Ok(logs)
}

pub(super) fn check(logs: &Logs<'_>, ends: &Ends<'_>, findings: &mut Findings<'_>) -> Result<(), Stop> {
    for (key, log) in logs.entries() {
        for (offset, other) in &log.conflicts {
            findings.add(Anomaly::InconsistentOffsets, || {
                let first = log.offsets[offset];
                let (one, another) = (shown(first.message), shown(other.message));
                (format!("offset {offset} of log {key} has both {one} and {another}"), [first.by, other.by])
            });
        }
        for (value, message) in log.messages.entries() {
            findings.spend(1)?;
            let name = || format!("message {} of log {key}", shown(value));
            message.check_origin(name, findings);
            message.check_arrival(name, log, ends.get(*key).copied(), findings);
            findings.compared += usize::from(message.first_poll.is_some());
        }
        // Even without a poll, two sends could have got the same offset.
        findings.compared += log.offsets.len().saturating_sub(1);
    }
    Ok(())
}

impl<'a> Log<'a> {
    fn place(&mut self, record: &Record<'a>, by: &'a Operation) {
        let Some(offset) = record.offset else { return };
        let sighting = Sighting { message: record.message, by };
        if self.offsets.entry(offset).or_insert(sighting).message != record.message {
            self.conflicts.entry(offset).or_insert(sighting);
        }
        self.messages.entry(record.message).offsets.entry(offset).or_insert(by);
    }
}

impl Message<'_> {
    /// Checks that each appearance of the message has a send that explains it.
    fn check_origin(&self, name: impl Fn() -> String, findings: &mut Findings<'_>) {
        let possible = self.sends.iter().filter(|send| !send.has_failed()).count();
        match self.first_poll {
            Some(poll) if self.sends.is_empty() => {
                findings.add(Anomaly::Unexpected, || (format!("{} was polled, but nobody sent it", name()), [poll]));
            }
            Some(poll) if possible == 0 => findings.add(Anomaly::AbortedRead, || {
                (format!("{} was polled, but sending it failed", name()), [self.sends[0], poll])
            }),
            _ => {}
        }
        if self.offsets.len() > possible.max(1) {
            findings.add(Anomaly::Duplicate, || {
                let offsets: Vec<String> = self.offsets.keys().take(8).map(i64::to_string).collect();
                (format!("{} is at the offsets {}", name(), offsets.join(", ")), self.offsets.values().copied())
            });
        }
    }

    /// Checks that a committed message was polled. `end` is the last poll that found the end of the log.
    fn check_arrival(
        &self,
        name: impl Fn() -> String,
        log: &Log<'_>,
        end: Option<&Operation>,
        findings: &mut Findings<'_>,
    ) {
        let (Some(send), None) = (self.committed_by, self.first_poll) else { return };
        let offset = self.offsets.keys().next_back();
        match (offset.zip(log.highest_polled), end) {
            (Some((offset, (highest, poll))), _) if *offset <= highest => findings.add(Anomaly::Lost, || {
                (format!("{} at offset {offset} was never polled, but offset {highest} was", name()), [send, poll])
            }),
            (_, Some(end)) if send.complete < end.invoke => findings.add(Anomaly::Lost, || {
                (format!("{} was never polled, although a consumer read the whole log afterwards", name()), [send, end])
            }),
            _ => findings.add(Anomaly::Unseen, || (format!("no consumer got as far as {}", name()), [send])),
        }
    }
}
