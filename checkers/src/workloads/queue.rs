//! Jepsen's total queue: every acknowledged element comes out once, in any order, and nothing else does.
//!
//! An element that has not come out may still be in the queue. So it counts as missing only if the queue was emptied
//! after its enqueue: by a `drain`, or by dequeues of which the last found nothing. Even then, each dequeue that timed
//! out may have taken one element, and a drain that timed out any number. Elements are certainly lost only if more are
//! missing than these calls explain. The same value may be enqueued several times.

use serde_json::Value;

use super::findings::{Findings, Stop};
use super::operation::shown;
use super::table::Table;
use super::{Anomaly, Operation};
use crate::evidence::count;
use crate::history::Outcome;

#[derive(Default)]
struct Element<'a> {
    /// In the order of their invocations.
    enqueues: Vec<&'a Operation>,
    /// The acknowledged calls that returned the element.
    deliveries: Vec<&'a Operation>,
    /// How often a drain had taken the element when it timed out.
    unconfirmed: usize,
}

pub(super) fn check(operations: &[Operation], findings: &mut Findings<'_>) -> Result<(), Stop> {
    let mut elements: Table<&Value, Element<'_>> = Table::default();
    for operation in operations {
        findings.spend(1)?;
        if operation.name == "enqueue" {
            if operation.argument().is_null() && operation.is_ok() {
                return Err(operation.malformed("an element", operation.argument()));
            }
            elements.entry(operation.argument()).enqueues.push(operation);
            continue;
        }
        for value in taken(operation)? {
            findings.spend(1)?;
            let element = elements.entry(value);
            if operation.is_ok() {
                element.deliveries.push(operation);
            } else {
                element.unconfirmed += 1;
            }
        }
    }
    let emptied_by = emptied_by(operations);
    let mut missing = Vec::new();
    let (mut acknowledged, mut delivered, mut remaining) = (0, 0, 0);
    for (value, element) in elements.entries() {
        findings.spend(1)?;
        element.check_deliveries(value, findings);
        let came_out = element.deliveries.len() + element.unconfirmed;
        let acknowledgements = || element.enqueues.iter().copied().filter(|enqueue| enqueue.is_ok());
        let due = acknowledgements().filter(|enqueue| emptied_by.is_some_and(|last| enqueue.complete < last.invoke));
        let due: Vec<&Operation> = due.collect();
        missing.extend(due.iter().skip(came_out).copied());
        acknowledged += acknowledgements().count();
        delivered += element.deliveries.len();
        remaining += acknowledgements().count().saturating_sub(came_out.max(due.len()));
        findings.compared += element.deliveries.len().max(due.len());
    }
    findings.count("acknowledged", acknowledged);
    findings.count("delivered", delivered);
    if remaining > 0 {
        findings.count("not_drained", remaining);
        findings.note("the queue was not drained after its last enqueue, so elements that never came out may be in it");
    }
    if let Some(emptied_by) = emptied_by {
        report_missing(&missing, emptied_by, operations, findings);
    }
    Ok(())
}

/// The elements that a dequeue or a drain returned.
fn taken(operation: &Operation) -> Result<&[Value], Stop> {
    match (operation.name, operation.outcome, &operation.answered) {
        (_, Outcome::Failed, _) | (_, _, Value::Null) => Ok(&[]),
        ("drain", _, Value::Array(values)) => Ok(values),
        ("drain", Outcome::Ok, other) => Err(operation.malformed("a list of the elements that it took", other)),
        (_, Outcome::Ok, value) => Ok(std::slice::from_ref(value)),
        (_, Outcome::Unknown, _) => Ok(&[]),
    }
}

/// The last call that left the queue empty. A dequeue may find nothing while elements are on their way, so only the
/// very last one counts.
fn emptied_by(operations: &[Operation]) -> Option<&Operation> {
    let found_nothing = |call: &&Operation| call.marks.found_empty || call.is_ok() && call.answered.is_null();
    let last_taker = operations.iter().rfind(|operation| operation.name != "enqueue");
    last_taker.filter(found_nothing).or_else(|| operations.iter().rfind(|call| call.name == "drain" && call.is_ok()))
}

impl Element<'_> {
    fn check_deliveries(&self, value: &Value, findings: &mut Findings<'_>) {
        let Some(first) = self.deliveries.iter().min_by_key(|delivery| delivery.complete) else { return };
        let possible: Vec<_> = self.enqueues.iter().filter(|enqueue| !enqueue.has_failed()).collect();
        let (anomaly, what) = match possible.first() {
            None if self.enqueues.is_empty() => (Anomaly::Unexpected, "came out, but nobody enqueued it".into()),
            None => (Anomaly::AbortedRead, "came out, but enqueuing it failed".into()),
            Some(enqueue) if first.complete < enqueue.invoke => {
                (Anomaly::Unexpected, "came out before it was enqueued".into())
            }
            Some(_) if self.deliveries.len() > possible.len() => {
                let (out, into) = (count(self.deliveries.len(), "time"), count(possible.len(), "time"));
                (Anomaly::Duplicate, format!("came out {out}, but was enqueued {into}"))
            }
            Some(_) => return,
        };
        findings.add(anomaly, || {
            (format!("{} {what}", shown(value)), self.enqueues.iter().take(2).chain(&self.deliveries).copied())
        });
    }
}

/// Reports the enqueues whose elements never came out.
fn report_missing(missing: &[&Operation], emptied_by: &Operation, all: &[Operation], findings: &mut Findings<'_>) {
    let timed_out = all.iter().filter(|call| call.name != "enqueue" && call.outcome == Outcome::Unknown);
    let timed_out: Vec<&Operation> = timed_out.collect();
    let is_explained = missing.len() <= timed_out.len() || timed_out.iter().any(|call| call.name == "drain");
    if !is_explained && !timed_out.is_empty() {
        let (missing, timed_out) = (missing.len(), count(timed_out.len(), "dequeue"));
        findings.note(format!("{missing} elements are missing, more than the {timed_out} of unknown outcome can take"));
    }
    for &enqueue in missing {
        let value = || shown(enqueue.argument());
        if is_explained {
            findings.add(Anomaly::MaybeLost, || {
                let message = format!("{} never came out, but a call of unknown outcome may have taken it", value());
                (message, [enqueue, emptied_by, timed_out[0]])
            });
        } else {
            findings.add(Anomaly::Lost, || {
                (format!("{} never came out, although the queue was emptied", value()), [enqueue, emptied_by])
            });
        }
    }
}
