//! Follows each client through the logs: its sends get ascending offsets, and its polls continue where they left off.
//!
//! A consumer may start anywhere after an `assign`, after a poll that was not acknowledged, and after a rebalance. A
//! consumer that has subscribed may be rebalanced between any two calls, so only the order within its calls is checked.

use std::collections::BTreeMap;

use super::log::Logs;
use super::steps::{Call, Key};
use crate::workloads::findings::{Findings, Stop};
use crate::workloads::operation::shown;
use crate::workloads::table::Table;
use crate::workloads::{Anomaly, Operation};

/// For each log, the last poll that found its end: the consumer had started again at the beginning, and its last poll
/// returned nothing.
pub(super) type Ends<'a> = BTreeMap<&'a str, &'a Operation>;

/// For each log, the offset at which a client was last, and the call that took it there.
type Positions<'a> = BTreeMap<&'a str, (i64, &'a Operation)>;

#[derive(Default)]
struct Client<'a> {
    sent: Positions<'a>,
    polled: Positions<'a>,
    has_subscribed: bool,
    /// The logs that it reads again from the beginning.
    rewound: &'a [Key<'a>],
    /// Its last acknowledged poll since then.
    last_poll: Option<&'a Call<'a>>,
}

pub(super) fn check<'a>(calls: &'a [Call<'a>], logs: &Logs<'a>, findings: &mut Findings<'_>) -> Result<Ends<'a>, Stop> {
    let mut clients: Table<&str, Client<'_>> = Table::default();
    for call in calls {
        findings.spend(1 + call.sent.len() + call.polled.len())?;
        let client = clients.entry(&call.operation.process);
        if matches!(call.operation.name, "assign" | "subscribe") {
            client.assign(call);
        }
        if call.operation.is_ok() {
            client.send(call, findings);
        }
        if call.polls {
            client.poll(call, logs, findings);
            check_own_messages(call, findings);
        }
    }
    let mut ends = Ends::new();
    for (_, client) in clients.entries() {
        // A poll returns a limited number of messages, so only one without any has certainly reached every end.
        let Some(poll) = client.last_poll.filter(|poll| poll.polled.is_empty()) else { continue };
        for key in client.rewound {
            let end = ends.entry(key).or_insert(poll.operation);
            if end.invoke < poll.operation.invoke {
                *end = poll.operation;
            }
        }
    }
    Ok(ends)
}

impl<'a> Client<'a> {
    fn assign(&mut self, call: &'a Call<'a>) {
        let operation = call.operation;
        if operation.has_failed() {
            return;
        }
        self.polled.clear();
        self.has_subscribed = operation.name == "subscribe";
        self.rewound = if operation.marks.rewinds && operation.is_ok() { &call.keys } else { &[] };
        self.last_poll = None;
    }

    fn send(&mut self, call: &'a Call<'a>, findings: &mut Findings<'_>) {
        for record in &call.sent {
            let Some(offset) = record.offset else { continue };
            if let Some((before, earlier)) = self.sent.insert(&record.key, (offset, call.operation))
                && offset <= before
            {
                findings.add(Anomaly::NonmonotonicSend, || {
                    let message = format!("a producer got offset {offset} of log {} after offset {before}", record.key);
                    (message, [earlier, call.operation])
                });
            }
        }
    }

    fn poll(&mut self, call: &'a Call<'a>, logs: &Logs<'a>, findings: &mut Findings<'_>) {
        let operation = call.operation;
        if operation.marks.is_rebalanced {
            self.polled.clear();
            return;
        }
        for record in &call.polled {
            let (key, Some(offset)) = (&*record.key, record.offset) else { continue };
            let Some((before, earlier)) = self.polled.insert(key, (offset, operation)) else { continue };
            if offset <= before {
                findings.add(Anomaly::NonmonotonicPoll, || {
                    (format!("a consumer got offset {offset} of log {key} after offset {before}"), [earlier, operation])
                });
            } else if let Some((at, skipped)) =
                logs.get(key).and_then(|log| log.offsets.range(before + 1..offset).next())
            {
                findings.add(Anomaly::PollSkip, || {
                    let skipped_message = shown(skipped.message);
                    let message = format!(
                        "a consumer went from offset {before} of log {key} to {offset}, past message {skipped_message} \
                         at offset {at}"
                    );
                    (message, [earlier, skipped.by, operation])
                });
            }
        }
        if operation.is_ok() {
            self.last_poll = Some(call);
        }
        if self.has_subscribed || !operation.is_ok() {
            self.polled.clear();
        }
    }
}

/// Checks that a transaction did not poll what it sent itself.
fn check_own_messages(call: &Call<'_>, findings: &mut Findings<'_>) {
    let mut sent = Table::default();
    for record in &call.sent {
        *sent.entry((&*record.key, record.message)) = record.offset;
    }
    // An equal message at another offset is that of another send.
    let own = call.polled.iter().find(|record| {
        sent.get((&*record.key, record.message)).is_some_and(|offset| offset.is_none() || *offset == record.offset)
    });
    if let Some(record) = own {
        findings.add(Anomaly::PrecommittedRead, || {
            let message = shown(record.message);
            (format!("a transaction polled its own message {message} of log {}", record.key), [call.operation])
        });
    }
}
