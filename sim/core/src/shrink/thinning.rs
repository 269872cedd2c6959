//! Shortens a long list with few runs, before delta debugging takes over.
//!
//! In a system with many actors, any removal changes the timing of all that follows. Whether a candidate fails is then mostly
//! chance, and a candidate without half of the list has nearly the chance of one without a single item. Delta debugging tries
//! only two halves, and then spends hundreds of runs on small steps. Thinning keeps trying large ones.

use super::Shrinker;
use crate::System;
use crate::hardware::draw::{Dice, below};

/// How many eighths of the list a candidate keeps, and how many such candidates are tried for one step.
const ROUNDS: [(usize, u64); 3] = [(1, 4), (4, 12), (6, 12)];

/// Delta debugging is cheap enough for a list of this length.
const SHORT: usize = 10;

impl<S: System> Shrinker<'_, S> {
    /// Like [`Shrinker::reduce`], but only removes large random parts of a long list.
    pub fn thin<T: Clone>(
        &mut self,
        list: impl Fn(&S::Scenario) -> Vec<T>,
        with: impl Fn(&S::Scenario, Vec<T>) -> S::Scenario,
    ) {
        if self.collects_neighbours() {
            return;
        }
        for (eighths, tries) in ROUNDS {
            while let items = list(&self.best)
                && items.len() > SHORT
            {
                let candidate = |number| with(&self.best, sample(&items, eighths, number, self.steps));
                let candidates = (0..tries).map(candidate).collect();
                if !self.adopt(candidates) {
                    break;
                }
            }
        }
    }
}

/// Sample 0 is the start of the list, and sample 1 its end. The others in turn lack one stretch, or scattered items.
fn sample<T: Clone>(items: &[T], eighths: usize, number: u64, step: u64) -> Vec<T> {
    let (mut kept, count) = (items.to_vec(), items.len() * eighths / 8);
    let mut dice = Dice::of([number, step, eighths as u64, 0]);
    let stretch = match number {
        0 => Some(count),
        1 => Some(0),
        _ => number.is_multiple_of(2).then(|| below(&mut dice, count as u64 + 1) as usize),
    };
    while kept.len() > count {
        kept.remove(stretch.unwrap_or_else(|| below(&mut dice, kept.len() as u64) as usize));
    }
    kept
}
