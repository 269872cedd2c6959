//! Draws when the power fails, and which call fails before.
//!
//! Most is at stake just before a sync, and just after a line. A workload repeats its usual commit a thousand times and grows or
//! renames a file once, so moments are sorted into classes by what has led to them, and each class gets an equal chance.

use std::collections::{BTreeMap, BTreeSet};

use sim_hardware::draw::{Dice, below};

use super::check::without_numbers;
use crate::recording::{Change, Event, Fault, Recording};
use crate::run::Injection;

fn pick<'a, T>(items: &'a [T], dice: &mut Dice) -> Option<&'a T> {
    items.get(below(dice, items.len() as u64) as usize)
}

/// What an event does to which kind of file.
fn class(event: &Event) -> String {
    if let Change::Acknowledged(_) = event.change { String::new() } else { without_numbers(&event.to_string()) }
}

pub fn first_fault(recording: &Recording) -> Option<usize> {
    recording.events.iter().position(|event| matches!(event.change, Change::Failed { .. }))
}

/// In ascending order. A moment is the number of events before it.
pub fn moments(recording: &Recording, earliest: usize, count: usize, dice: &mut Dice) -> Vec<usize> {
    let end = recording.events.len();
    if earliest > end {
        return Vec::new();
    }
    let (mut classes, mut since_sync) = (BTreeMap::from([(BTreeSet::new(), vec![end])]), BTreeSet::new());
    for (at, event) in recording.events.iter().enumerate().skip(earliest) {
        since_sync.insert(class(event));
        match event.change {
            Change::Sync { .. } => classes.entry(std::mem::take(&mut since_sync)).or_default().push(at),
            Change::Acknowledged(_) | Change::Names(_) => classes.entry(since_sync.clone()).or_default().push(at + 1),
            _ => {}
        }
    }
    let classes: Vec<Vec<usize>> = classes.into_values().collect();
    let critical = classes.concat();
    let mut moments: Vec<usize> = std::iter::repeat_with(|| match below(dice, 4) {
        0 => earliest + below(dice, (end + 1 - earliest) as u64) as usize,
        1 => *pick(&critical, dice).expect("the end is critical"),
        _ => *pick(&classes, dice).and_then(|class| pick(class, dice)).expect("no class is empty"),
    })
    .take(count)
    .collect();
    moments.sort_unstable();
    moments
}

/// `None` if the run reads nothing from the moment `earliest` on.
pub fn failing_read(recording: &Recording, earliest: usize, dice: &mut Dice) -> Option<Injection> {
    let reads = recording.reads.partition_point(|moment| *moment < earliest)..recording.reads.len();
    let after = reads.start + below(dice, reads.len() as u64) as usize;
    (!reads.is_empty()).then_some(Injection { fault: Fault::Read, after, count: 1 })
}

/// `None` without faults. The place comes from a run without any.
pub fn injection(recording: &Recording, earliest: usize, faults: &[Fault], dice: &mut Dice) -> Option<Injection> {
    let has_reads = recording.reads.last().is_some_and(|moment| *moment >= earliest);
    let possible: Vec<Fault> = faults.iter().copied().filter(|fault| has_reads || *fault != Fault::Read).collect();
    let fault = *pick(&possible, dice)?;
    if fault == Fault::Read {
        return failing_read(recording, earliest, dice);
    }
    let after = moments(recording, earliest, 1, dice).pop()?;
    Some(Injection { fault, after, count: if fault == Fault::Full { 1 + below(dice, 20) } else { 1 } })
}
