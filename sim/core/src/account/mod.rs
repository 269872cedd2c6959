//! The account of a run: how often each thing that a user has written was exercised.
//!
//! A pass says only that no checker has objected. If a transaction fails in each attempt, or a fault waits for an event that never
//! comes, nothing can object. So each such thing is an [`Item`] with a [`Count`], also if it never ran. Sweeps, shards and states add
//! the accounts of their runs up, and all judgements on vacuity are made here:
//!
//! | who asks | question | answer |
//! | --- | --- | --- |
//! | a run | Has it worked at all? | [`Account::vacuity`]. One run cannot tell a rare branch from a dead one, so it only lists its [gaps](Account::gaps). |
//! | a sweep | Was each item exercised in some run? | [`Account::missing`] |
//! | `verify` | Does a repair still exercise what the failure had? | [`Account::needs`] and [`Account::unmet`] |

mod count;
mod item;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use self::count::{Count, Expectation};
pub use self::item::{Item, ItemKind};
use crate::report::number;

/// The name among a report's checks of the committed writes of a scenario file.
pub const WRITES: &str = "your writes";
/// The same for its evaluated invariants and assertions.
pub const RULES: &str = "your rules";

/// How many errors of each item the evidence of a vacuous run has.
const SHOWN_ERRORS: usize = 3;

/// It is empty for a built-in workload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "Vec<Entry>", from = "Vec<Entry>")]
pub struct Account(BTreeMap<Item, Count>);

/// A line of an account in JSON.
#[derive(Serialize, Deserialize)]
struct Entry {
    #[serde(flatten)]
    item: Item,
    #[serde(flatten)]
    count: Count,
}

impl From<Account> for Vec<Entry> {
    fn from(account: Account) -> Self {
        account.0.into_iter().map(|(item, count)| Entry { item, count }).collect()
    }
}

impl From<Vec<Entry>> for Account {
    fn from(entries: Vec<Entry>) -> Self {
        Self(entries.into_iter().map(|Entry { item, count }| (item, count)).collect())
    }
}

/// Why a run has tested nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Vacuity {
    pub anomaly: &'static str,
    pub message: String,
    pub evidence: Vec<String>,
}

impl Vacuity {
    /// The anomaly of a run in which no transaction has succeeded, although none has a mistake. Faults can cause that.
    pub const NOTHING_DONE: &str = "no-transaction-succeeded";
    /// That of a run whose server does not know a call of its client.
    pub const REJECTED_CALLS: &str = "rejected-calls";
}

impl Account {
    /// The count of an item, which belongs to the account from now on.
    pub fn count(&mut self, item: Item) -> &mut Count {
        self.0.entry(item).or_default()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn add(&mut self, other: &Self) {
        for (item, count) in &other.0 {
            self.count(item.clone()).add(item, count);
        }
    }

    /// Adds the items of another account of the same run, and keeps all their errors.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Results up to format 2 and states of format 1 have only the two sums of a scenario file.
    pub(crate) fn of_sums(checks: &BTreeMap<String, u64>) -> Self {
        let mut account = Self::default();
        for (name, kind) in [(WRITES, ItemKind::Write), (RULES, ItemKind::Invariant)] {
            if let Some(&sum) = checks.get(name) {
                let checked = if kind.is_rule() { sum } else { 0 };
                *account.count(Item::new(kind, "")) = Count { ran: sum, succeeded: sum, checked, ..Count::default() };
            }
        }
        account
    }

    pub fn items(&self) -> impl Iterator<Item = (&Item, &Count)> + Clone {
        self.0.iter()
    }

    /// How often any rule was evaluated.
    pub fn checks(&self) -> u64 {
        self.0.values().fold(0, |sum, count| sum.saturating_add(count.checked))
    }

    /// Whether this item was exercised. One without a place stands for all with its kind and its name.
    pub fn has_exercised(&self, need: &Item) -> bool {
        self.like(need).any(|(item, count)| count.is_exercised(item))
    }

    fn like(&self, need: &Item) -> impl Iterator<Item = (&Item, &Count)> {
        self.items().filter(move |(item, _)| (item.kind, &item.name) == (need.kind, &need.name))
    }

    /// Judges a single run.
    pub fn vacuity(&self) -> Option<Vacuity> {
        let transactions = self.items().filter(|(item, _)| item.kind == ItemKind::Transaction);
        let sum = |of: fn(&Count) -> u64| transactions.clone().map(|(_, count)| of(count)).sum::<u64>();
        let (ran, succeeded, failed) = (sum(|it| it.ran), sum(|it| it.succeeded), sum(|it| it.failed));
        let wrong = self.items().find(|(item, count)| count.is_wrong && !count.is_exercised(item));
        let (anomaly, message) = if failed > succeeded {
            let message = format!("{failed} transactions ended in errors of their own, and only {succeeded} succeeded");
            ("failed-statements", message)
        } else if let Some((item, count)) = wrong {
            (if item.kind == ItemKind::Call { Vacuity::REJECTED_CALLS } else { "failed-statements" }, count.gap(item)?)
        } else if transactions.clone().next().is_some()
            && !transactions.clone().any(|(it, count)| count.is_exercised(it))
        {
            (Vacuity::NOTHING_DONE, format!("none of {ran} attempts succeeded before the time of the clients was over"))
        } else {
            return None;
        };
        let errors = transactions.flat_map(|(_, count)| count.by_frequency().take(SHOWN_ERRORS));
        let evidence = errors.map(|(error, times)| format!("{} × {error}", number(times))).collect();
        Some(Vacuity { anomaly, message, evidence })
    }

    /// A sentence for each item that was never exercised, and for each rule that has missed states. The most serious come first.
    pub fn gaps(&self) -> Vec<String> {
        [self.missing(), self.tolerated()].concat()
    }

    /// The gaps that make a sweep vacuous.
    pub fn missing(&self) -> Vec<String> {
        self.gaps_where(|item, count| count.expected != Expectation::Rare && !count.is_exercised(item))
    }

    /// The gaps that only qualify the pass of a sweep.
    pub fn tolerated(&self) -> Vec<String> {
        self.gaps_where(|item, count| count.expected == Expectation::Rare || count.is_exercised(item))
    }

    fn gaps_where(&self, is_wanted: fn(&Item, &Count) -> bool) -> Vec<String> {
        // The parts of a transaction that never succeeds tell nothing new.
        let is_implied = |part: &Item| {
            let whole = self.0.get_key_value(&Item::new(ItemKind::Transaction, &part.name));
            part.kind.is_part() && whole.is_some_and(|(item, count)| !count.is_exercised(item))
        };
        let wanted = self.items().filter(|(item, count)| is_wanted(item, count) && !is_implied(item));
        wanted.filter_map(|(item, count)| count.gap(item)).collect()
    }

    /// What a repair of this failing run must still exercise: all its invariants, and whatever else the run has exercised. An edit
    /// moves lines and changes branches, so the writes of a transaction count as one, and so do its assertions.
    pub fn needs(&self) -> Vec<Item> {
        let is_needed = |item: &Item, count: &Count| match item.kind {
            ItemKind::Invariant => count.expected != Expectation::Rare,
            ItemKind::Branch | ItemKind::LogLine => false,
            _ => count.is_exercised(item),
        };
        let needed = self.items().filter(|(item, count)| is_needed(item, count));
        needed.map(|(item, _)| Item::new(item.kind, &item.name)).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// A sentence for each of these [needs](Self::needs) that was not exercised.
    pub fn unmet(&self, needs: &[Item]) -> Vec<String> {
        let sentence = |need: &Item| {
            let gap = self.like(need).find_map(|(item, count)| count.gap(item));
            gap.unwrap_or_else(|| format!("the failure had {need}, and these runs have none"))
        };
        needs.iter().filter(|need| !self.has_exercised(need)).map(sentence).collect()
    }

    /// Each item with its numbers, for the full report.
    pub(crate) fn lines(&self) -> Vec<String> {
        let line = |(item, count): (&Item, &Count)| {
            let [ran, succeeded, checked, unchecked] =
                [count.ran, count.succeeded, count.checked, count.unchecked].map(number);
            if item.kind.is_rule() {
                format!("{item}: {checked} checked, {unchecked} unchecked")
            } else {
                format!("{item}: {ran} ran, {succeeded} succeeded")
            }
        };
        self.items().map(line).collect()
    }
}
