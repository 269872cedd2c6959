//! A guided sweep, which chooses universes by what earlier ones have reached (see [`crate::search::guided`]).
//!
//! The search learns after each batch of runs. Batches have a fixed size, so the sweep plays the same universes on any
//! number of cores. Traces and reports name a run by its number, because no seed draws its scenario.

use std::sync::atomic::{AtomicUsize, Ordering};

use scenarios::Scenario;
use sim_core::Universe;
use sim_core::sweep::{Origin, Tally};

use super::{Options, Summary};
use crate::run::Cluster;
use crate::run::report::Report;
use crate::run::trace;
use crate::search::guided::{self, Input, Search, corpus};
use sim_core::host::interrupt;
use sim_core::host::stacks;

/// How many inputs the search makes before it learns from their runs.
const BATCH: usize = 16;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Corpus(#[from] corpus::Error),
    #[error(transparent)]
    Trace(#[from] trace::Error),
}

/// Plays as many universes as the range has seeds. The first seed and the corpus decide which ones.
pub(crate) fn guided_into(options: &Options, mut tally: Tally<'_, Cluster>) -> Result<Summary, Error> {
    let total = options.seeds.end - options.seeds.start;
    let mut search = Search::new(options.seeds.start);
    if let Some(directory) = &options.corpus {
        corpus::load(directory, &mut search)?;
    }
    while tally.summary().played < total && !tally.is_over() {
        let count = BATCH.min((total - tally.summary().played) as usize);
        let inputs: Vec<Input> = (0..count).map(|_| search.next_input()).collect();
        let next = AtomicUsize::new(0);
        let mut results: Vec<(usize, Scenario, Report)> = std::thread::scope(|scope| {
            let play = || {
                let mut played = Vec::new();
                // Inputs are taken in order, so a signal only cuts off the end of the batch.
                while !interrupt::has_come() {
                    let place = next.fetch_add(1, Ordering::Relaxed);
                    let Some(input) = inputs.get(place) else { break };
                    let (scenario, report) = guided::play(&input.bytes, &options.overrides);
                    played.push((place, scenario, report));
                }
                played
            };
            let threads: Vec<_> = (0..options.jobs).map(|_| stacks::spawn_worker(scope, play)).collect();
            threads.into_iter().flat_map(|thread| thread.join().expect("panics are caught within")).collect()
        });
        // The search must learn in the order of the inputs, whichever run ended first.
        results.sort_by_key(|(place, ..)| *place);
        for (input, (_, scenario, mut report)) in inputs.into_iter().zip(results) {
            search.learn(input, &report);
            // The summary identifies universes by their seeds, but several mutants can have the same one. So it gets
            // the number of the run instead.
            report.seed = options.seeds.start + tally.summary().played;
            tally.add(report.without_remarks(), Origin::Search, || Universe::of::<Cluster>(scenario))?;
        }
        let (champions, states) = search.progress();
        tally.say(format!("{champions} champions, {states} states, {} failed", tally.summary().failures.len()));
    }
    let summary = tally.finish();
    if let Some(directory) = &options.corpus {
        corpus::save(directory, &search)?;
    }
    Ok(summary)
}
