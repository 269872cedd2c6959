//! Finds the probes and the faults that a failure needs, so that its trace can tell when it has stopped testing anything.
//!
//! A sign is needed if each failing run shows it. It must also show in some run that passes: otherwise it may be a result of the bug, and
//! no run would show it after the repair.

use std::collections::{BTreeMap, BTreeSet};

use engine_base::probe::PROBES;

use crate::account::{Account, Item, ItemKind};
use crate::branch::is_of_behaviour;
use crate::report::Report;

/// Only the rarest probes say something about a situation.
const KEPT_PROBES: usize = 3;

#[derive(Default)]
pub(crate) struct Needs {
    /// What all failing runs have shown. `None` before the first one.
    common: Option<BTreeSet<Item>>,
    /// How many passing runs have shown each.
    passing: BTreeMap<Item, u64>,
}

impl Needs {
    pub fn add_failure(&mut self, run: &Report) {
        let signs: BTreeSet<Item> = signs(run).collect();
        self.common.get_or_insert_with(|| signs.clone()).retain(|sign| signs.contains(sign));
    }

    pub fn add_pass(&mut self, run: &Report) {
        signs(run).for_each(|sign| *self.passing.entry(sign).or_default() += 1);
    }

    /// `faults` are the names of those that the system injects. A report also counts their results.
    pub fn items(&self, faults: &[&str]) -> Vec<Item> {
        let mut common: Vec<&Item> =
            self.common.iter().flatten().filter(|sign| self.passing.contains_key(sign)).collect();
        common.sort_by_key(|sign| self.passing[sign]);
        let of_kind = |kind| common.iter().filter(move |sign| sign.kind == kind).map(|sign| (*sign).clone());
        let faults = of_kind(ItemKind::Fault).filter(|fault| faults.contains(&fault.name.as_str()));
        faults.chain(of_kind(ItemKind::Probe).take(KEPT_PROBES)).collect()
    }
}

fn signs(run: &Report) -> impl Iterator<Item = Item> {
    let is_passed = |name: &&str| is_of_behaviour(name) && run.probes.contains_key(*name);
    let probes = PROBES.iter().map(|probe| probe.name).filter(is_passed).map(|name| Item::new(ItemKind::Probe, name));
    probes.chain(run.counts.faults.keys().map(|name| Item::new(ItemKind::Fault, name)))
}

impl<R> Report<R> {
    /// The account, and those of these probes and faults that the run has had.
    pub(crate) fn account_for(&self, needs: &[Item]) -> Account {
        let mut account = self.account.clone();
        for need in needs.iter().filter(|need| self.account.items().all(|(item, _)| item != *need)) {
            let times = match need.kind {
                ItemKind::Probe => self.probes.get(&need.name),
                ItemKind::Fault => self.counts.faults.get(&need.name),
                _ => None,
            };
            times.inspect(|times| account.count(need.clone()).succeed(**times));
        }
        account
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_need_is_in_each_failure_and_possible_without_one() {
        let run = |faults: &str| {
            let mut run = Report::new(0, "");
            run.counts.faults.extend(faults.split(' ').map(|name| (name.to_owned(), 1)));
            run
        };
        let mut needs = Needs::default();
        needs.add_failure(&run("kill pause result torn"));
        needs.add_failure(&run("kill result torn"));
        needs.add_pass(&run("kill pause torn"));
        let items = needs.items(&["kill", "pause", "result"]);
        assert_eq!(items, [Item::new(ItemKind::Fault, "kill")]);
        let unmet = |faults| run(faults).account_for(&items).unmet(&items).len();
        assert_eq!([unmet("kill"), unmet("pause")], [0, 1]);
    }
}
