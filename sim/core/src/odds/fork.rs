//! Branches the run of any system that counts its events. The steps of such a run are the events of its story.

use std::cell::Cell;

use serde::{Deserialize, Serialize};

use super::{Odds, Options, Turn, estimate};
use crate::event::{Event, What, sentence};
use crate::hardware::draw::{Dice, below};
use crate::verdict::Verdict;

/// After a fork, one of so many faults does not happen.
const OMITTED: u64 = 4;

/// The moment from which a run goes on with other random choices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fork {
    pub(crate) event: u64,
    seed: u64,
}

impl Fork {
    /// Returns the dice for the new choices once: when the run has had enough events.
    pub(crate) fn take_if_due(waiting: &Cell<Option<Self>>, events: u64) -> Option<Dice> {
        let fork = waiting.get().filter(|fork| fork.event <= events)?;
        waiting.set(None);
        Some(Dice::of([fork.seed, fork.event, 0, 0]))
    }

    /// Draws whether a fault after the fork happens.
    pub(crate) fn keeps_fault(dice: &mut Dice) -> bool {
        below(dice, OMITTED) > 0
    }
}

/// `None` if the run has not failed, or has failed before its first event.
pub(crate) fn of_story(
    story: &[Event],
    outcome: &Verdict,
    play: &(dyn Fn(Fork) -> Verdict + Sync),
    options: &Options,
) -> Option<Odds> {
    let story: Vec<&Event> =
        story.iter().filter(|event| !matches!(event.what, What::Log { .. } | What::Probe { .. })).collect();
    if story.is_empty() || !outcome.is_broken() {
        return None;
    }
    let note = |step: u64| &story[step as usize - 1];
    let describe = |from: u64, to: u64| {
        let texts = story[from as usize..to as usize].iter().copied().filter_map(sentence);
        Turn::new(note(to).at_ns, note(to).n, texts)
    };
    Some(estimate(story.len() as u64, &|step, seed| play(Fork { event: note(step).n, seed }), &describe, options))
}
