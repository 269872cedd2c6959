//! The [odds](sim_core::odds) of a failure of the cluster, whose steps are those of the simulator.

pub(crate) use sim_core::odds::{MOMENTS, Options};
pub use sim_core::odds::{Odds, Turn};

use crate::explain::narrate::sentence;
use crate::explain::recording::Recording;
use crate::play::branch;
use sim_core::event::What;

/// `None` if the run has not failed.
pub(crate) fn estimate(recording: &Recording, options: &Options) -> Option<Odds> {
    let last =
        recording.footage.steps[recording.place_of_failure().filter(|_| recording.report.outcome.is_broken())?];
    let play = |steps, seed| branch(&recording.scenario, steps, seed).outcome;
    Some(sim_core::odds::estimate(last, &play, &|from, to| describe(recording, from, to), options))
}

/// Tells what happens after `from` steps, up to `to`.
fn describe(recording: &Recording, from: u64, to: u64) -> Turn {
    let (film, steps) = (&recording.footage.film, &recording.footage.steps);
    let [start, end] = [from, to].map(|moment| steps.partition_point(|&step| step <= moment));
    let Some(last) = film[..end].last() else { return Turn::default() };
    // A step may only begin what a later one shows, such as a write whose messages leave after the sync.
    let events = &film[start.min(film.len() - 1)..end.max(start + 1).min(film.len())];
    let mut told: Vec<_> = events.iter().filter(|event| !matches!(event.what, What::Probe { .. })).collect();
    told.sort_by_key(|event| matches!(event.what, What::Message { .. } | What::Arrives { .. } | What::Log { .. }));
    let words = |event: &sim_core::event::Event| {
        sentence(event)
            .unwrap_or_else(|| format!("{}{}", event.node.map_or(String::new(), |id| format!("n{id}: ")), event.what))
    };
    Turn::new(last.at_ns, last.n, told.into_iter().map(words))
}
