//! What has become of one item, in a run or in many.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Item;
use crate::report::number;

/// An error can quote a value, and then each run has another one. So a sum keeps only this many, the most frequent ones.
const KEPT_ERRORS: usize = 16;

/// What the file says of an item.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Expectation {
    /// A sweep must see it succeed.
    #[default]
    Success,
    /// A sweep must only see it run.
    Failure,
    /// A sweep may miss it, and then says so.
    Rare,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Count {
    pub expected: Expectation,
    pub ran: u64,
    pub succeeded: u64,
    /// How often it has ended in an error that neither a fault, another client nor the file explains.
    pub failed: u64,
    /// For a rule: on how many states it was evaluated.
    pub checked: u64,
    /// For a rule: how many committed states it should have seen, and has not.
    pub unchecked: u64,
    /// Whether it has met an error that other data would not cure, such as an unknown column.
    pub is_wrong: bool,
    /// How often each error has stopped it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub errors: BTreeMap<String, u64>,
}

impl Count {
    pub fn succeed(&mut self, times: u64) {
        self.ran += times;
        self.succeeded += times;
    }

    /// Counts an evaluation of a rule.
    pub fn check(&mut self, holds: bool) {
        self.ran += 1;
        self.checked += 1;
        self.succeeded += u64::from(holds);
    }

    /// Counts a try that an error has stopped.
    pub fn stop(&mut self, error: &str) {
        self.ran += 1;
        self.explain(error);
    }

    /// Gives a reason why it was not exercised.
    pub fn explain(&mut self, reason: &str) {
        *self.errors.entry(reason.replace(char::is_control, " ")).or_default() += 1;
    }

    pub(super) fn is_exercised(&self, item: &Item) -> bool {
        let is_refused_as_expected = self.expected == Expectation::Failure && self.ran > 0 && !self.is_wrong;
        if item.kind.is_rule() { self.checked > 0 } else { self.succeeded > 0 || is_refused_as_expected }
    }

    /// The numbers can come from a file, so they saturate.
    pub(super) fn add(&mut self, item: &Item, other: &Self) {
        let Self { expected, ran, succeeded, failed, checked, unchecked, is_wrong, errors } = other;
        self.expected = self.expected.max(*expected);
        self.is_wrong |= is_wrong;
        let sums = [&mut self.ran, &mut self.succeeded, &mut self.failed, &mut self.checked, &mut self.unchecked];
        for (sum, more) in sums.into_iter().zip([ran, succeeded, failed, checked, unchecked]) {
            *sum = sum.saturating_add(*more);
        }
        if !item.kind.is_rule() && self.succeeded > 0 {
            // The errors only explain why an item was never exercised.
            self.errors.clear();
            return;
        }
        for (error, times) in errors {
            let sum = self.errors.entry(error.clone()).or_default();
            *sum = sum.saturating_add(*times);
        }
        if self.errors.len() > KEPT_ERRORS {
            self.errors = self.by_frequency().take(KEPT_ERRORS).map(|(error, times)| (error.clone(), times)).collect();
        }
    }

    pub(super) fn by_frequency(&self) -> impl Iterator<Item = (&String, u64)> {
        let mut errors: Vec<_> = self.errors.iter().map(|(error, times)| (error, *times)).collect();
        errors.sort_by_key(|(_, times)| std::cmp::Reverse(*times));
        errors.into_iter()
    }

    /// Says what was not tested of an item. `None` if nothing is missing.
    pub(super) fn gap(&self, item: &Item) -> Option<String> {
        let lack = match (self.is_exercised(item), self.unchecked) {
            (true, 0) => return None,
            (true, unchecked) => {
                let states = self.checked.saturating_add(unchecked);
                format!("{item} was not checked on {} of {} committed states", number(unchecked), number(states))
            }
            (false, _) if item.name.is_empty() || item.kind.is_part() && item.place.is_empty() => {
                // Like "no write of "book" has ever committed a change".
                format!("no{} {}", &item.to_string()["any".len()..], item.kind.lack().replace("never", "ever"))
            }
            (false, _) => format!("{item} {}", item.kind.lack()),
        };
        Some(match self.by_frequency().next() {
            Some((error, _)) if self.errors.len() == 1 => format!("{lack}: {error}"),
            Some((error, _)) => format!("{lack}, most often because of this: {error}"),
            None => lack,
        })
    }
}
