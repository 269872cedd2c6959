//! The search of `sweep --guided --corpus`, which mutates whole scenarios of the cluster.
//!
//! Scenarios are bytes, as for a fuzzer (see [`scenarios::expand`]). Each run has *features*: how often it passed each
//! probe relative to the number of its events, and the abstract states of the cluster (who leads or campaigns, and how
//! far terms, logs and commits are apart). A probe marks a near miss. So a scenario that passes it often gives a bug
//! nearby many chances.
//!
//! The search keeps three kinds of inputs:
//!
//! - the *champions* of each probe, which passed it at the highest rate, and those with the slowest writes after the
//!   faults
//! - the *troubled* inputs, which passed many probes more often than others, because most bugs need several things to
//!   go wrong together
//! - for each rare state, the input of the shortest run that had it
//!
//! When the search has learnt enough, three of four runs play mutants of these inputs, and the fourth plays a fresh
//! seed. Most mutants change only the random choices during the run. Others take a region (such as the network or the
//! faults) or a single fault from another input, or change a few random bytes.
//!
//! Mutants never become champions or troubled. Otherwise, the search would breed for high rates, and end with universes
//! that pass probes and do little else. Such a search found half as many failures of reads without a quorum as fresh
//! seeds, and a sixth of what this one finds.
//!
//! The first seed and the [`corpus`] decide everything, so a search can be repeated. Without a corpus, a search has to
//! learn first, which takes longer than fresh seeds need to find most bugs. So the corpus keeps what was learnt for the
//! next one.
//!
//! The design follows AFL's feedback loop (Zalewski), `PerfFuzz`, which searches for the inputs that reach each place
//! most often (Lemieux, Padhye, Sen and Song, 2018), and the rare branches of `FairFuzz` (Lemieux and Sen, 2018).
//! Unlike these, it knows the structure of the bytes.

pub mod corpus;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use arbitrary::Unstructured;
use scenarios::{Overrides, Scenario, expand, regions};

use crate::hardware::draw::{Dice, Draw, below};
use crate::play::watch;
use crate::run::report::Report;
use crate::universe::Watch;

const FAULT: usize = scenarios::FAULT_RECORD;
const FAULTS_HEADER: usize = scenarios::FAULTS_HEADER;

/// Rates are passes per this many events.
const UNIT: u64 = 1_000_000_000;

/// Has champions like a probe: the runs after which a write takes longest, relative to its time before the faults.
const SLOWEST: &str = "writes were slow after the faults";

/// How many champions each probe has.
const CHAMPIONS: usize = 2;

/// How many troubled inputs are kept.
const TROUBLED: usize = 48;

/// The share of mutants grows with the number of other runs. After this many, it reaches three quarters.
const KNOWN: u64 = 2_400;

/// A state is rare if fewer than one in this many runs had it.
const RARE: u64 = 20;

/// From how many random states the rarest is picked.
const CANDIDATES: usize = 3;

pub struct Search {
    dice: Dice,
    next_seed: u64,
    runs: u64,
    /// The number of runs without the mutants.
    fresh: u64,
    /// The events of these runs.
    events: u64,
    probes: BTreeMap<String, Probe>,
    /// In descending order of their rates.
    troubled: Vec<Champion>,
    states: BTreeMap<u64, State>,
    /// Inputs that are played before all others.
    given: Vec<Vec<u8>>,
}

#[derive(Default)]
struct Probe {
    /// How often all runs passed it, without the mutants.
    passes: u64,
    /// In descending order of their rates.
    champions: Vec<Champion>,
}

/// An input that is kept because its run passed a probe, or many probes, often.
#[derive(Clone)]
pub struct Champion {
    /// For a probe: how often the run passed it per 10^9 events. For a troubled input: how much the rates of all probes
    /// exceed their means, on a logarithmic scale.
    pub rate: u64,
    pub input: Rc<[u8]>,
}

/// An abstract state of the cluster.
struct State {
    /// How many runs had it.
    runs: u64,
    /// The length of the shortest run that had it.
    events: u64,
    /// The input of that run.
    input: Rc<[u8]>,
}

/// The bytes of a scenario to play.
pub struct Input {
    pub bytes: Vec<u8>,
    /// Whether it was made from earlier inputs.
    pub mutant: bool,
}

impl Search {
    /// Fresh seeds count up from `seed`.
    pub fn new(seed: u64) -> Self {
        Self {
            // The last number is "guided" in ASCII.
            dice: Dice::of([seed, 0, 0, 0x6775_6964_6564]),
            next_seed: seed,
            runs: 0,
            fresh: 0,
            events: 0,
            probes: BTreeMap::new(),
            troubled: Vec::new(),
            states: BTreeMap::new(),
            given: Vec::new(),
        }
    }

    /// Returns how many champions and troubled inputs are kept, and how many states were seen.
    pub fn progress(&self) -> (usize, usize) {
        let champions = self.probes.values().flat_map(|probe| &probe.champions);
        let inputs: BTreeSet<&Rc<[u8]>> = champions.chain(&self.troubled).map(|champion| &champion.input).collect();
        (inputs.len(), self.states.len())
    }

    /// Adds an input of which nothing is known, for example from a fuzzer. It is played before all others.
    pub fn add_input(&mut self, input: Vec<u8>) {
        self.given.push(input);
    }

    pub fn next_input(&mut self) -> Input {
        if let Some(bytes) = self.given.pop() {
            return Input { bytes, mutant: false };
        }
        if below(&mut self.dice, KNOWN + KNOWN / 3) >= self.fresh.min(KNOWN) {
            return self.fresh();
        }
        let (Some(input), Some(other)) = (self.pick(), self.pick()) else { return self.fresh() };
        let mut bytes = input.to_vec();
        // A fresh seed now and then brings in parts that no kept input has.
        let other = if below(&mut self.dice, 4) == 0 { expand(self.dice.draw()) } else { other.to_vec() };
        mutate(&mut self.dice, &mut bytes, &other);
        Input { bytes, mutant: true }
    }

    fn fresh(&mut self) -> Input {
        let seed = self.next_seed;
        self.next_seed = self.next_seed.wrapping_add(1);
        Input { bytes: expand(seed), mutant: false }
    }

    /// Updates what is known after a run. Returns how many states no earlier run had, plus how many lists of champions or
    /// troubled inputs the input entered.
    pub fn learn(&mut self, Input { bytes, mutant }: Input, report: &Report) -> usize {
        let (input, events): (Rc<[u8]>, u64) = (bytes.into(), report.counts.events);
        self.runs += 1;
        let mut new = 0;
        for &state in &report.states {
            let state = self.states.entry(state).or_insert_with(|| {
                new += 1;
                State { runs: 0, events, input: Rc::clone(&input) }
            });
            state.runs += 1;
            if events < state.events {
                (state.events, state.input) = (events, Rc::clone(&input));
            }
        }
        if mutant {
            // Mutants count only for their states. Rates of mutants would make the search breed for high rates.
            return new;
        }
        self.fresh += 1;
        self.events += events;
        // Half a mean run is added, so that a short run does not become a champion by a single pass.
        let length = (events + self.events / self.fresh / 2).max(1);
        let mut trouble = 0;
        for (name, passed) in &report.probes {
            let rate = passed.saturating_mul(UNIT) / length;
            // Without `entry`, the name is cloned only once.
            let probe = match self.probes.get_mut(name) {
                Some(probe) => probe,
                None => self.probes.entry(name.clone()).or_default(),
            };
            probe.passes += passed;
            new += usize::from(insert(&mut probe.champions, CHAMPIONS, Champion { rate, input: Rc::clone(&input) }));
            let mean = probe.passes.saturating_mul(UNIT) / self.events.max(1);
            trouble += times(rate, mean);
        }
        if let Some(rate) = report.pace.percent() {
            let slowest = self.probes.entry(SLOWEST.to_string()).or_default();
            new += usize::from(insert(&mut slowest.champions, CHAMPIONS, Champion { rate, input: Rc::clone(&input) }));
        }
        new + usize::from(insert(&mut self.troubled, TROUBLED, Champion { rate: trouble, input }))
    }

    /// Picks an input to mutate: a troubled one in 4 of 8 cases, the champion of a random probe in 3, and one with a
    /// rare state in 1.
    fn pick(&mut self) -> Option<Rc<[u8]>> {
        let champions = match below(&mut self.dice, 8) {
            0 => return self.pick_rare(),
            1..4 => {
                let probe = below(&mut self.dice, (self.probes.len() as u64).max(1)) as usize;
                &self.probes.values().nth(probe)?.champions
            }
            _ => &self.troubled,
        };
        let place = below(&mut self.dice, (champions.len() as u64).max(1)) as usize;
        champions.get(place).map(|champion| Rc::clone(&champion.input))
    }

    /// Picks the input of a rare state. Of a few random ones, it takes the rarest.
    fn pick_rare(&mut self) -> Option<Rc<[u8]>> {
        let rare: Vec<&State> = self.states.values().filter(|state| state.runs * RARE < self.runs).collect();
        if rare.is_empty() {
            return None;
        }
        let places = (0..CANDIDATES).map(|_| below(&mut self.dice, rare.len() as u64) as usize);
        places.map(|place| rare[place]).min_by_key(|state| state.runs).map(|state| Rc::clone(&state.input))
    }
}

/// Inserts a champion if it is among the `most` best, and returns whether it is. Among equals, the earlier one stays.
fn insert(champions: &mut Vec<Champion>, most: usize, champion: Champion) -> bool {
    let place = champions.partition_point(|other| other.rate >= champion.rate);
    if place >= most {
        return false;
    }
    champions.insert(place, champion);
    champions.truncate(most);
    true
}

/// Compares a rate with the mean on a logarithmic scale: 0 below an eighth of the mean, and 1 more for each doubling.
fn times(rate: u64, mean: u64) -> u64 {
    (rate.saturating_mul(8) / mean.max(1)).checked_ilog2().map_or(0, |log| u64::from(log) + 1)
}

/// Plays the scenario that the bytes stand for. The first 8 bytes are the seed.
pub fn play(input: &[u8], overrides: &Overrides) -> (Scenario, Report) {
    let seed = input.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes));
    let rest = input.get(8..).unwrap_or_default();
    let scenario = Scenario::arbitrary_with(&mut Unstructured::new(rest), seed, overrides)
        .expect("any bytes are a scenario: missing ones come from the seed");
    let (report, _) = watch(&scenario, Watch { states: true, ..Watch::default() });
    (scenario, report)
}

/// Mutates an input. `other` is an input from which parts can be taken.
fn mutate(dice: &mut Dice, input: &mut Vec<u8>, other: &[u8]) {
    let regions = regions();
    // A short input means what its seed would add to it.
    input.resize(input.len().max(8), 0);
    let seed = u64::from_le_bytes(*input.first_chunk().expect("it has 8 bytes"));
    input.extend(expand(seed).into_iter().skip(input.len()));
    let (_, faults) = regions.iter().find(|(name, _)| *name == "faults").expect("scenarios have faults");
    let pick = below(dice, regions.len() as u64) as usize;
    match below(dice, 20) {
        // Another seed: the scenario stays the same, and only the random choices during the run change.
        0..14 => input[..8].copy_from_slice(&dice.draw().to_le_bytes()),
        // A whole region of the other input. If a client was picked, it is the faults, so these are copied most often.
        14..17 => {
            let (name, range) = &regions[pick];
            let range = if *name == "client" { faults } else { range }.clone();
            if let Some(bytes) = other.get(range.clone()) {
                input[range].copy_from_slice(bytes);
            }
        }
        // A single fault of the other input, at any place.
        17..19 => {
            let count = (faults.len() - FAULTS_HEADER) / FAULT;
            // Most runs have few faults, so changes of later places would often have no effect.
            let place = |dice: &mut Dice| below(dice, count as u64 / 2) as usize;
            let (to, from) = (place(dice), place(dice));
            let (to, from) = (faults.start + FAULTS_HEADER + to * FAULT, faults.start + FAULTS_HEADER + from * FAULT);
            if let Some(bytes) = other.get(from..from + FAULT) {
                input[to..to + FAULT].copy_from_slice(bytes);
            }
        }
        // A few random bytes within one region.
        _ => {
            let (_, range) = regions[pick].clone();
            for _ in 0..=below(dice, 4) {
                let at = range.start + below(dice, range.len() as u64) as usize;
                input[at] = dice.draw() as u8;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_repeats_itself_and_learns() {
        let small = Overrides { nodes: Some(3), ops: Some(10), duration_us: Some(1_000_000), ..Overrides::default() };
        let runs = effort::scaled(30).max(8);
        let search = |fresh| {
            let mut search = Search { fresh, ..Search::new(7) };
            let digests: Vec<String> = (0..runs)
                .map(|_| {
                    let input = search.next_input();
                    let (_, report) = play(&input.bytes, &small);
                    search.learn(input, &report);
                    report.digest
                })
                .collect();
            (digests, search.progress())
        };
        let (digests, (champions, states)) = search(KNOWN);
        assert_eq!(search(KNOWN).0, digests);
        assert!(champions >= (runs / 4).min(5) && states > 20, "{champions} champions, {states} states");
        // A search that knows little plays fresh seeds in place of mutants.
        assert_ne!(search(0).0, digests);
    }

    #[test]
    fn mutants_are_valid() {
        let mut dice = Dice::of([1, 2, 3, 4]);
        let mut input = expand(1);
        for seed in 0..effort::scaled(1_000) {
            mutate(&mut dice, &mut input, &expand(seed));
            let mut bytes = Unstructured::new(&input[8..]);
            let scenario = Scenario::arbitrary_with(&mut bytes, seed, &Overrides::default()).unwrap();
            assert_eq!(scenario.validate(), Ok(()));
        }
    }
}
