//! Searches for the same failure among many tiny scenarios, which are made of random parts of the present one.
//!
//! A failure that needs exact timing goes away with nearly every removal, so delta debugging keeps most of its scenario.
//! A tiny universe takes a tenth of the time, and its few operations and faults are moved close together.

use scenarios::{Scenario, When};

use super::options::mixed;
use super::schedule::without_strangers;
use super::{Shrinker, Size, nodes};
use crate::hardware::draw::{Dice, below};

/// The size that a reader can follow by hand.
const NODES: u8 = 3;
const OPERATIONS: usize = 10;
const FAULTS: usize = 5;

/// Plays up to `samples` tiny scenarios, unless the present one is tiny.
pub(super) fn miniature(shrinker: &mut Shrinker<'_>, samples: u64) {
    for first in (0..samples).step_by(16) {
        if is_tiny(shrinker.best()) || shrinker.out_of_time() {
            return;
        }
        let dice = (first..first + 16).map(|number| Dice::of([number, samples, shrinker.steps(), 0]));
        shrinker.adopt(dice.map(|mut dice| sample(shrinker.best(), &mut dice)).filter(is_tiny).collect());
    }
}

fn is_tiny(scenario: &Scenario) -> bool {
    scenario.nodes <= NODES && scenario.operations() <= OPERATIONS && Size::of(scenario).faults <= FAULTS
}

fn sample(scenario: &Scenario, dice: &mut Dice) -> Scenario {
    let subsets = nodes::subsets(scenario.nodes, scenario.nodes.min([1, 2, NODES, NODES][below(dice, 4) as usize]));
    let kept = &subsets[below(dice, subsets.len() as u64) as usize];
    let mut sample = nodes::keep(&mixed(scenario, dice), kept);
    sample.seed ^= below(dice, 1 << 16);
    let pause_us = [0, 20_000, 400_000][below(dice, 3) as usize];
    let mut steps = Choice { wanted: OPERATIONS, left: sample.operations() };
    for client in &mut sample.clients {
        client.steps.retain(|_| steps.takes(dice));
        client.steps.iter_mut().for_each(|step| step.think_us = below(dice, pause_us + 1));
    }
    let mut faults = Choice { wanted: below(dice, FAULTS as u64) as usize, left: sample.faults.len() };
    sample.faults.retain(|_| faults.takes(dice));
    // The faults keep their order, and come after the first election.
    let mut us = 1_000 * u64::from(sample.engine.tick_ms * sample.engine.election_ticks) + below(dice, 300_000);
    for fault in sample.faults.iter_mut().filter(|fault| !matches!(fault.when, When::Leads { .. })) {
        us += below(dice, pause_us + 10_000);
        fault.when = When::Time { us };
    }
    without_strangers(sample)
}

/// Chooses some items of a list, each with the same chance (Knuth's selection sampling).
struct Choice {
    wanted: usize,
    left: usize,
}

impl Choice {
    /// Decides about the next item.
    fn takes(&mut self, dice: &mut Dice) -> bool {
        let takes = below(dice, self.left as u64) < self.wanted as u64;
        (self.wanted, self.left) = (self.wanted - usize::from(takes), self.left - 1);
        takes
    }
}
