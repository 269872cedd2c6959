//! What the universes of the latest revision and its [inputs](super::inputs) have reached, and what earlier revisions reached more often.
//!
//! Of the earlier revisions, each probe keeps only its best share of the universes. That is small, and shows a slow decline too.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Stamp;
use super::counter::{Counter, Counters};
use super::inputs::Inputs;
use crate::account::Account;
use crate::branch::PLANTED;
use crate::overlaps;
use crate::sweep::statistics::wilson;
use crate::worker::Run;

/// A probe has become rare if its share has fallen by this factor, even between the nearest ends of both confidence intervals.
const DECLINE: f64 = 3.0;

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Coverage {
    pub stamp: Stamp,
    pub universes: Counter,
    /// The comparisons of each checker.
    pub checks: Counters,
    /// How many universes have passed each probe.
    pub probes: Counters,
    best: BTreeMap<String, Share>,
    /// By writer.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    accounts: BTreeMap<String, Account>,
    #[serde(default, skip_serializing_if = "Inputs::is_empty")]
    pub inputs: Inputs,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Share {
    pub reached: u64,
    pub universes: u64,
    pub stamp: Stamp,
}

impl Share {
    fn at_least(&self) -> f64 {
        wilson(self.reached, self.universes).0
    }
}

#[derive(Serialize)]
pub(super) struct RareProbe {
    pub name: String,
    pub now: Share,
    pub before: Share,
}

impl Coverage {
    /// Begins a sweep of a program that has these probes.
    pub fn begin(&mut self, stamp: &Stamp, inputs: Inputs, probes: &[String]) {
        let mut empty = Self { stamp: stamp.clone(), inputs, ..Self::default() };
        for probe in probes {
            empty.probes.add(probe, "", 0);
        }
        self.merge(empty);
    }

    pub fn add(&mut self, writer: &str, run: &Run) {
        self.universes.add(writer, 1);
        self.inputs.add(&run.files);
        if !run.account.is_empty() {
            self.accounts.entry(writer.into()).or_default().add(&run.account);
        }
        for (checker, comparisons) in &run.checks {
            self.checks.add(checker, writer, *comparisons);
        }
        for (probe, passes) in run.probes.iter().filter(|(probe, _)| !probe.contains(PLANTED)) {
            self.probes.add(probe, writer, u64::from(*passes > 0));
        }
    }

    pub fn merge(&mut self, mut earlier: Self) {
        if earlier.stamp > self.stamp {
            std::mem::swap(self, &mut earlier);
        }
        if earlier.stamp.key() == self.stamp.key() {
            for (writer, account) in std::mem::take(&mut earlier.accounts) {
                // The account of a writer only grows, so the one with more universes includes the other.
                if earlier.universes.of(&writer) > self.universes.of(&writer) {
                    self.accounts.insert(writer, account);
                }
            }
            self.inputs.merge(earlier.inputs);
            self.universes.merge(&earlier.universes);
            self.checks.merge(earlier.checks);
            self.probes.merge(earlier.probes);
        } else {
            for (name, reached) in earlier.probes.totals() {
                self.keep_if_best(name, earlier.share(reached));
            }
        }
        for (name, share) in earlier.best {
            self.keep_if_best(name, share);
        }
    }

    /// The sum of all writers.
    pub fn account(&self) -> Account {
        let mut sum = if self.inputs.is_empty() { Account::of_sums(&self.checks.totals()) } else { Account::default() };
        self.accounts.values().for_each(|account| sum.add(account));
        sum
    }

    pub fn forget_until(&mut self, unix_ms: u64) {
        self.best.retain(|_, share| share.stamp.unix_ms > unix_ms);
    }

    pub fn rare(&self) -> Vec<RareProbe> {
        let totals = self.probes.totals();
        let if_rare = |(name, before): (&String, &Share)| {
            // An unknown probe was removed from the code. But pairs are not always declared.
            let now = self.share(totals.get(name).copied().or(name.starts_with(overlaps::PREFIX).then_some(0))?);
            let is_rare = now.universes > 0 && wilson(now.reached, now.universes).1 * DECLINE < before.at_least();
            is_rare.then(|| RareProbe { name: name.clone(), now, before: before.clone() })
        };
        self.best.iter().filter_map(if_rare).collect()
    }

    fn share(&self, reached: u64) -> Share {
        Share { reached, universes: self.universes.total(), stamp: self.stamp.clone() }
    }

    fn keep_if_best(&mut self, name: String, share: Share) {
        if share.reached > 0 && self.best.get(&name).is_none_or(|best| best.at_least() < share.at_least()) {
            self.best.insert(name, share);
        }
    }
}
