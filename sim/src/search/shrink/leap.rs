//! Tries much smaller scenarios at once: a random few of the operations and faults, mostly on three nodes or two.
//!
//! Many bugs need no more than that, and a small universe is played in a fraction of the time. The other passes then
//! begin with a small scenario. If no sample fails in the same way, they begin with the original.

use scenarios::{Scenario, When};

use super::options::all_plain;
use super::schedule::without_strangers;
use super::{Shrinker, nodes};
use crate::hardware::draw::{Dice, below};

/// How many samples of each size are played.
const SAMPLES: u64 = 24;

/// No drawn fault comes before this, so that the cluster can elect a first leader.
const QUIET_US: u64 = 300_000;

pub(super) fn leap(shrinker: &mut Shrinker<'_>) {
    for share in [16, 8, 4, 2] {
        loop {
            let best = shrinker.best();
            let samples = (1..=SAMPLES).map(|number| sample(best, share, number));
            // A sample of a few operations can contain them all.
            let smaller = samples.filter(|sample| sample.operations() < best.operations()).collect();
            if !shrinker.adopt(smaller) {
                break;
            }
        }
    }
}

/// Returns a scenario with about one in `share` operations and faults. `number` decides which, and is part of the new
/// seed.
fn sample(scenario: &Scenario, share: u64, number: u64) -> Scenario {
    let kept = |list: u64, place: usize| below(&mut Dice::of([number, share, list, place as u64]), share) == 0;
    let mut sample = if number.is_multiple_of(2) { all_plain(scenario) } else { scenario.clone() };
    sample.seed ^= number;
    for client in &mut sample.clients {
        let mut place = 0..;
        client.steps.retain(|_| place.next().is_some_and(|place| kept(u64::from(client.id), place)));
    }
    // Clients have ids from 1.
    let mut place = 0..;
    sample.faults.retain(|_| place.next().is_some_and(|place| kept(0, place)));
    for fault in &mut sample.faults {
        // The clients are done sooner, and the faults must come before that.
        if let When::Time { us } = &mut fault.when {
            *us = (*us).min(QUIET_US + us.saturating_sub(QUIET_US) / share);
        }
    }
    // Some bugs need an even number of nodes, and some a large one.
    let most = [3, 2, sample.nodes][number as usize % 3];
    let subsets = nodes::subsets(sample.nodes, sample.nodes.min(most));
    nodes::keep(&without_strangers(sample), &subsets[number as usize % subsets.len()])
}
