//! Learns which probes are rare in a sweep, and chooses [branches](crate::branch) at them.
//!
//! Each system is counted by itself, and gets at most one branch for each of its fresh seeds. Otherwise all probes of a seldom drawn
//! system would look rare, and the system with the most probes would take the time of the others.

use std::collections::{BTreeMap, VecDeque};

use crate::branch::{Branch, Crash, PLANTED, probe_id};
use crate::hardware::draw::{Dice, Draw as _, below};
use crate::machine::scaled;
use crate::overlaps;
use crate::report::Report;

/// A probe is rare if at most one of so many fresh runs of its system has passed it. A branch repeats the start of its
/// parent, so it tries less than a fresh seed, and pays only where fresh seeds seldom arrive.
const RARE: u64 = 16;

/// A probe gets no more branches when one of so many runs has passed it, its branches included.
const COMMON: u64 = 8;

/// The most branches of one run at one probe.
const BRANCHES: u64 = 4;

const CRASHES: [Option<Crash>; 4] = [None, Some(Crash::Kill), Some(Crash::PowerLoss), Some(Crash::PowerLoss)];

#[derive(Default)]
pub(crate) struct Rarity {
    systems: BTreeMap<String, Coverage>,
    /// The system of each fresh run that has not yet been offered its branch.
    turns: VecDeque<String>,
}

/// What the fresh runs of one system have reached.
#[derive(Default)]
struct Coverage {
    runs: u64,
    probes: BTreeMap<String, Reached>,
}

#[derive(Default)]
struct Reached {
    /// How many fresh runs have passed the probe.
    runs: u64,
    branches: u64,
    latest: Parent,
}

/// A run to branch from.
#[derive(Default)]
struct Parent {
    seed: u64,
    passes: u64,
    branches_left: u64,
}

impl Rarity {
    /// Takes the report of a fresh seed.
    pub fn learn(&mut self, system: &str, report: Report) {
        // Branches of a failure would only find it again.
        if !report.outcome.is_pass() {
            return;
        }
        self.turns.push_back(system.into());
        let coverage = self.systems.entry(system.into()).or_default();
        coverage.runs += 1;
        for (name, passes) in report.probes {
            if passes > 0 && !name.contains(PLANTED) {
                let reached = coverage.probes.entry(name).or_default();
                reached.runs += 1;
                reached.latest = Parent { seed: report.seed, passes, branches_left: BRANCHES };
            }
        }
    }

    /// Chooses a seed and its branch for the run with this number. `None` if nothing rare is left.
    pub fn next_branch(&mut self, number: u64) -> Option<(u64, Branch)> {
        let mut dice = Dice::of([number, 0, 0, 0]);
        while let Some(system) = self.turns.pop_front() {
            let coverage = self.systems.get_mut(&system).expect("a turn follows a run");
            if let Some(chosen) = coverage.next_branch(&mut dice) {
                return Some(chosen);
            }
        }
        None
    }
}

impl Coverage {
    /// Branches at the rare probe with the fewest runs, its branches included.
    fn next_branch(&mut self, dice: &mut Dice) -> Option<(u64, Branch)> {
        let is_candidate = |reached: &Reached| {
            reached.runs <= self.runs / RARE
                && reached.runs + reached.branches < self.runs / COMMON
                && reached.latest.branches_left > 0
        };
        let candidates = self.probes.iter_mut().filter(|(_, reached)| is_candidate(reached));
        let (name, reached) = candidates.min_by_key(|(name, reached)| {
            // There are so many pairs that they would crowd out the probes in the code.
            let weight = if name.starts_with(overlaps::PREFIX) { 2 } else { 1 };
            ((reached.runs + reached.branches) * weight, dice.draw())
        })?;
        reached.branches += 1;
        reached.latest.branches_left -= 1;
        // Early passes are preferred, because late ones may come after the end of the faults.
        let earlier_passes = scaled(dice, reached.latest.passes - 1) as u32;
        let crash = CRASHES[below(dice, CRASHES.len() as u64) as usize];
        Some((reached.latest.seed, Branch::new(probe_id(name), earlier_passes, dice.draw() as u32, crash)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::Verdict;

    fn report(seed: u64, probe: &str) -> Report {
        Report { outcome: Verdict::Pass, probes: [(probe.to_owned(), 1)].into(), ..Report::new(seed, "bank") }
    }

    #[test]
    fn only_probes_that_are_rare_in_their_system_get_a_few_branches() {
        let mut rarity = Rarity::default();
        for seed in 100..200 {
            rarity.learn("cluster", report(seed, "common"));
        }
        rarity.learn("cluster", report(10, "rare"));
        rarity.learn("cluster", report(11, PLANTED));
        rarity.learn("store", report(12, "common in stores"));
        for number in 0..BRANCHES {
            let (seed, branch) = rarity.next_branch(number).unwrap();
            assert_eq!((seed, branch.probe, branch.earlier_passes), (10, probe_id("rare"), 0));
        }
        assert_eq!(rarity.next_branch(BRANCHES), None);
    }

    #[test]
    fn branches_end_when_their_probe_is_common() {
        let mut rarity = Rarity::default();
        for seed in 0..RARE {
            assert_eq!(rarity.next_branch(seed), None);
            rarity.learn("cluster", report(seed, if seed == 0 { "rare" } else { "common" }));
        }
        assert!(rarity.next_branch(0).is_some());
        assert_eq!(rarity.next_branch(1), None);
    }
}
