//! Read uncommitted: finds the violations that dirty reads hide.
//!
//! A read of a list with an aborted element is an anomaly at all other levels, and nothing is inferred from it. Here it
//! is legal, and still orders the committed elements. So the history is looked at again without the elements that may
//! have been rolled back. What is left must have one order of versions, without a cycle of overwrites.

use std::collections::BTreeSet;

use super::anomaly::{Anomaly, Name};
use super::cycles::Shape;
use super::facts::{Facts, Unseen};
use super::graph::{Graph, ITEMS};
use super::level::Level;
use super::links::Links;
use crate::budget::{Clock, Stopped};
use crate::history::{History, Micro, Outcome};

/// An anomaly among the committed writes that violates read uncommitted, if there is one.
pub(super) fn violation(facts: &Facts, clock: &mut Clock<'_>) -> Result<Option<Anomaly>, Stopped> {
    let history = without_dirty_elements(facts.history);
    let mut facts = Facts::new(&history, 1, Unseen::Absent, facts.chosen);
    facts.order(false);
    let links = Links::new(&mut facts, clock)?;
    let graph = Graph::new(links.nodes, &links.all);
    if Shape::Overwrites.view(&graph, ITEMS).components().cyclic {
        facts.some_cycle(&graph, Shape::Overwrites, ITEMS, false);
    }
    let mut anomalies = facts.found.anomalies.into_iter();
    let found = anomalies.find(|one| one.name == Name::IncompatibleOrder || one.name.violates(Level::ReadUncommitted));
    Ok(found.map(|mut anomaly| {
        // No rollback explains the two orders, so the committed writes themselves have no order.
        if anomaly.name == Name::IncompatibleOrder {
            anomaly.name = Name::of_level(Level::ReadUncommitted);
        }
        anomaly.evidence.push("elements of transactions that may have aborted are left out here".to_owned());
        anomaly
    }))
}

fn without_dirty_elements(history: &History) -> History {
    let appended = |micro: &Micro| match micro {
        Micro::Append { key, element } => Some((*key, *element)),
        _ => None,
    };
    let of = |committed: bool| -> BTreeSet<(u64, i64)> {
        let writers = history.transactions.iter().filter(|one| (one.outcome == Outcome::Ok) == committed);
        writers.flat_map(|one| &one.operations).filter_map(appended).collect()
    };
    let dirty = &of(false) - &of(true);
    let mut history = history.clone();
    for transaction in &mut history.transactions {
        let own: BTreeSet<(u64, i64)> = transaction.operations.iter().filter_map(appended).collect();
        for micro in &mut transaction.operations {
            if let Micro::ReadList { key, elements } = micro {
                elements.retain(|element| !dirty.contains(&(*key, *element)) || own.contains(&(*key, *element)));
            }
        }
    }
    history
}
