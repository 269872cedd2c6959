//! The neighbours of a scenario: runs that differ little from it.
//!
//! One run says little about a bug. After any change of the code it may pass only because it goes another way, and it passes
//! through thousands of functions that have nothing to do with its failure. So `verify` counts the neighbours that fail, and the
//! ranking of [suspects](crate::suspects) compares them with those that pass.
//!
//! Two kinds take turns. A *reseeded* neighbour has the same operations and faults, with other random choices. A *reduced* one
//! lacks something, such as a fault, an operation or an option. These are the candidates that the system proposes for shrinking,
//! so a system needs no code for its neighbours.

use serde::{Deserialize, Serialize};

use crate::hardware::draw::{Dice, below};
use crate::{System, shrink};

/// An endless list, which depends only on the scenario.
pub struct Neighbours<S: System> {
    scenario: S::Scenario,
    reduced: Vec<S::Scenario>,
}

impl<S: System> Neighbours<S> {
    pub fn of(scenario: &S::Scenario) -> Self {
        let mut reduced = shrink::proposals::<S>(scenario);
        // A time limit may allow only the first few, and these should not all lack the same kind of thing.
        let mut dice = Dice::of([0; 4]);
        for last in 1..reduced.len() {
            reduced.swap(last, below(&mut dice, last as u64 + 1) as usize);
        }
        Self { scenario: scenario.clone(), reduced }
    }

    /// The reduced neighbours with the seed of the scenario.
    pub fn reduced(&self) -> &[S::Scenario] {
        &self.reduced
    }

    pub fn reseeded(&self, index: usize) -> S::Scenario {
        with_later_seed::<S>(&self.scenario, index + 1)
    }

    pub(crate) fn is_reduced(&self, index: usize) -> bool {
        index % 2 == 1 && !self.reduced.is_empty()
    }

    /// When all reduced neighbours have had their turn, they come again with other seeds.
    pub(crate) fn nth_reduced(&self, index: usize) -> Option<S::Scenario> {
        let round = index.checked_div(self.reduced.len())?;
        Some(with_later_seed::<S>(&self.reduced[index % self.reduced.len()], round))
    }

    pub(crate) fn get(&self, index: usize) -> S::Scenario {
        match self.nth_reduced(index / 2) {
            None => self.reseeded(index),
            Some(reduced) if self.is_reduced(index) => reduced,
            Some(_) => self.reseeded(index / 2),
        }
    }
}

pub(crate) fn with_later_seed<S: System>(scenario: &S::Scenario, by: usize) -> S::Scenario {
    S::with_seed(scenario.clone(), S::seed(scenario).wrapping_add(by as u64))
}

/// How many neighbours of each kind have failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NeighbourCounts {
    /// With other random choices.
    pub reseeded: FailureCount,
    /// With something left out.
    pub reduced: FailureCount,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailureCount {
    pub failed: u64,
    pub played: u64,
}
