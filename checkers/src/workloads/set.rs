//! A set that only grows and whose reads may lag: Jepsen's `set` and `set-full`, Maelstrom's `g-set` and `broadcast`.
//!
//! An element is *known* from the moment at which its `add` is acknowledged or a read returns it. A read that begins
//! later should have the element. If the last read misses it, the element is lost. If an earlier read misses it, that
//! read is only stale, unless it is marked as final: by then, all nodes must agree.
//!
//! To stay linear, the checker never asks which elements a read misses. It counts the known elements that the read has,
//! and compares that number with the number of all elements that were known when the read began.

use serde_json::Value;

use super::findings::{Findings, Stop};
use super::operation::shown;
use super::table::Table;
use super::{Anomaly, Operation};

#[derive(Default)]
struct Element<'a> {
    adds: Vec<&'a Operation>,
    /// The acknowledged add or the read that completed first.
    known_by: Option<&'a Operation>,
    /// The read with the element that completed first.
    first_read: Option<&'a Operation>,
    /// The read with the element that began last.
    last_read: Option<&'a Operation>,
    /// A read that has the element more often than it was added.
    repeated_in: Option<&'a Operation>,
    /// How often `last_read` has the element.
    occurrences: usize,
}

/// An acknowledged read with its distinct elements.
struct Read<'a> {
    operation: &'a Operation,
    elements: Vec<&'a Value>,
}

type Elements<'a> = Table<&'a Value, Element<'a>>;

pub(super) fn check(operations: &[Operation], findings: &mut Findings<'_>) -> Result<(), Stop> {
    let mut elements = Elements::default();
    for add in operations.iter().filter(|operation| operation.name != "read") {
        findings.spend(1)?;
        if add.argument().is_null() && add.is_ok() {
            return Err(add.malformed("an element", add.argument()));
        }
        let element = elements.entry(add.argument());
        element.adds.push(add);
        if add.is_ok() {
            keep_earliest(&mut element.known_by, add);
        }
    }
    let mut reads = Vec::new();
    for read in operations.iter().filter(|operation| operation.name == "read" && operation.is_ok()) {
        reads.push(observe(read, &mut elements, findings)?);
    }
    // The elements that the last read has, by the time at which they became known.
    let mut kept = Vec::new();
    let (mut acknowledged, mut never_read) = (0, 0);
    let last = reads.last().map(|read| read.operation);
    for (value, element) in elements.entries() {
        findings.spend(1)?;
        acknowledged += usize::from(element.adds.iter().any(|add| add.is_ok()));
        let is_explained = element.check_reads(value, findings);
        let Some(known_by) = element.known_by.filter(|_| is_explained) else { continue };
        match last {
            Some(last) if element.is_in(last) => kept.push((known_by, *value)),
            Some(last) if known_by.complete < last.invoke => findings.add(Anomaly::Lost, || {
                let message = format!("{} is missing from the last read", shown(value));
                (message, [known_by, last].into_iter().chain(element.last_read))
            }),
            _ => {
                never_read += 1;
                continue;
            }
        }
        findings.compared += 1;
    }
    findings.count("reads", reads.len());
    findings.count("acknowledged", acknowledged);
    findings.count("after_the_last_read", never_read);
    kept.sort_by_key(|(known_by, _)| known_by.complete);
    check_recency(&reads, &kept, findings)
}

fn keep_earliest<'a>(earliest: &mut Option<&'a Operation>, other: &'a Operation) {
    if earliest.is_none_or(|earliest| other.complete < earliest.complete) {
        *earliest = Some(other);
    }
}

/// Records the elements of a read. The reads must come in the order of their invocations.
fn observe<'a>(
    read: &'a Operation,
    elements: &mut Elements<'a>,
    findings: &mut Findings<'_>,
) -> Result<Read<'a>, Stop> {
    let values = match &read.answered {
        Value::Array(values) => values.as_slice(),
        Value::Null => &[],
        other => return Err(read.malformed("a set or a list of elements", other)),
    };
    let mut distinct = Vec::with_capacity(values.len());
    for value in values {
        findings.spend(1)?;
        let element = elements.entry(value);
        if element.is_in(read) {
            element.occurrences += 1;
            if element.occurrences > element.adds.len() {
                element.repeated_in.get_or_insert(read);
            }
        } else {
            distinct.push(value);
            element.last_read = Some(read);
            element.occurrences = 1;
            keep_earliest(&mut element.known_by, read);
            keep_earliest(&mut element.first_read, read);
        }
    }
    Ok(Read { operation: read, elements: distinct })
}

impl Element<'_> {
    /// Whether the read has the element. No read that began later may have been recorded.
    fn is_in(&self, read: &Operation) -> bool {
        self.last_read.is_some_and(|last| std::ptr::eq(last, read))
    }

    /// Reports the reads that should not have the element. Returns whether an add explains all reads.
    fn check_reads(&self, value: &Value, findings: &mut Findings<'_>) -> bool {
        if let Some(read) = self.repeated_in {
            findings.add(Anomaly::Duplicate, || (format!("a read has {} more than once", shown(value)), [read]));
        }
        let Some(read) = self.first_read else { return true };
        if self.adds.iter().any(|add| !add.has_failed() && add.invoke <= read.complete) {
            return true;
        }
        let (anomaly, why) = if self.adds.is_empty() {
            (Anomaly::Unexpected, "but nobody added it")
        } else if self.adds.iter().all(|add| add.has_failed()) {
            (Anomaly::AbortedRead, "but adding it failed")
        } else {
            (Anomaly::Unexpected, "before it was added")
        };
        findings.add(anomaly, || {
            (format!("{} was read, {why}", shown(value)), [read].into_iter().chain(self.adds.iter().copied()))
        });
        false
    }
}

/// Finds the reads that miss one of the `kept` elements, although it was known when they began.
fn check_recency(reads: &[Read<'_>], kept: &[(&Operation, &Value)], findings: &mut Findings<'_>) -> Result<(), Stop> {
    let mut ranks: Table<&Value, usize> = Table::default();
    for (rank, (_, value)) in kept.iter().enumerate() {
        findings.spend(1)?;
        *ranks.entry(value) = rank;
    }
    for Read { operation: read, elements } in reads {
        findings.spend(elements.len() + 1)?;
        let due = kept.partition_point(|(known_by, _)| known_by.complete < read.invoke);
        let present = || elements.iter().filter_map(|value| ranks.get(value)).filter(|rank| **rank < due);
        let missing = due - present().count();
        if missing == 0 {
            continue;
        }
        let (anomaly, which) =
            if read.marks.is_final { (Anomaly::Diverged, "a final read") } else { (Anomaly::StaleRead, "a read") };
        findings.add(anomaly, || {
            let mut is_present = vec![false; due];
            for rank in present() {
                is_present[*rank] = true;
            }
            let (known_by, value) = kept[is_present.iter().take_while(|is_present| **is_present).count()];
            let others = if missing > 1 { format!(" and {} more", missing - 1) } else { String::new() };
            (format!("{which} misses {}{others}, which a later read has", shown(value)), [known_by, *read])
        });
    }
    Ok(())
}
