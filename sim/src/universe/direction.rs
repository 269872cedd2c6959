//! Stops a run at a chosen moment, or lets it go on from there with new random choices.
//!
//! A run cannot be saved, because its state lies in tasks and stacks. But it repeats exactly, so to return to a moment is to play
//! the run again up to there. A moment is a number of [steps](tasks::steps): between two steps no task runs, so every node can be
//! looked at.

use std::cell::RefCell;
use std::rc::Rc;

use scenarios::FaultKind;

use super::orrery::OrreryNode;
use super::{Universe, tasks};
use crate::hardware::draw::{Dice, Draw as _, below};

/// In a branch, one of so many later faults does not happen.
const OMITTED: u64 = 4;

/// In a branch, a later fault or a client's pause is up to this much later, in microseconds.
const MOST_DELAY_US: u64 = 50_000;

/// What happens to a run after some steps.
pub(crate) enum Direction<'a> {
    Through,
    /// The run ends there, after a look at the universe.
    Halt {
        steps: u64,
        look: &'a mut dyn FnMut(&Universe),
    },
    /// From there on, this seed decides the random choices.
    Branch {
        steps: u64,
        seed: u64,
    },
}

impl Direction<'_> {
    pub(super) fn steps(&self) -> u64 {
        match *self {
            Self::Through => u64::MAX,
            // The first step creates the universe.
            Self::Halt { steps, .. } | Self::Branch { steps, .. } => steps.max(1),
        }
    }

    /// Returns whether the run goes on.
    pub(super) fn follow(self, universe: &Universe) -> bool {
        match self {
            Self::Through => {}
            Self::Halt { look, .. } => {
                look(universe);
                return false;
            }
            Self::Branch { seed, .. } => universe.branch(seed),
        }
        true
    }
}

impl Universe {
    /// The running process of a node, if it has recovered.
    pub(crate) fn process(&self, id: u8) -> Option<Rc<RefCell<OrreryNode>>> {
        self.processes[usize::from(id) - 1].borrow().upgrade().filter(|_| self.node(id).up.get())
    }

    fn branch(&self, seed: u64) {
        let mut dice = Dice::of([seed, self.scenario.seed, 0, 0]);
        self.reseed(&mut dice);
        self.branch.replace(Some(dice));
    }

    /// Nodes keep the seeds of their running processes, which choose their election timeouts.
    pub(super) fn reseed(&self, dice: &mut Dice) {
        tasks::reseed(dice.draw());
        self.network.borrow_mut().reseed(dice.draw());
        self.nodes.iter().for_each(|slot| slot.disk.reseed(dice.draw()));
        self.episodes.seed.set(dice.draw());
        self.reigns.seed.set(dice.draw());
    }

    /// What a branch adds to the seed of a new process. It is 0 in any other run.
    pub(super) fn salt(&self) -> u64 {
        self.branch.borrow_mut().as_mut().map_or(0, Dice::draw)
    }

    /// Lets a scheduled fault happen: now, or in a branch perhaps later or never.
    pub(super) fn inject_scheduled(&self, kind: &FaultKind) {
        let Some(mut dice) = self.branch.borrow_mut().as_mut().map(|dice| Dice::of([dice.draw(), 0, 0, 0])) else {
            self.inject(kind);
            return;
        };
        // A restart must come, and must not overtake its crash.
        let is_restart = matches!(kind, FaultKind::Restart { .. });
        if is_restart || below(&mut dice, OMITTED) > 0 {
            let delay_us = if is_restart { MOST_DELAY_US } else { below(&mut dice, MOST_DELAY_US) };
            let kind = kind.clone();
            self.plan(tasks::now_ns() + delay_us * 1_000, move |universe| _ = universe.inject(&kind));
        }
    }

    /// Lets a client pause. In a branch, the pause is a little longer.
    pub(crate) async fn pause_client(&self, duration_us: u64) {
        let more_us = self.branch.borrow_mut().as_mut().map_or(0, |dice| below(dice, MOST_DELAY_US) >> below(dice, 8));
        tasks::sleep_ns((duration_us + more_us) * 1_000).await;
    }
}
