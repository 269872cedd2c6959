//! An [`Engine`] as a system of the core. Its scenario is a [`Plan`] of one machine.

use engine_base::probe::Probe;
use sim_core::hardware::draw::{below, chance};
use sim_core::hardware::streams::stream;
use sim_core::machine::{self, Class, Invalid, Plan, Subject, scaled};
use sim_core::report::Report;
use sim_core::shrink::{Dimension, Shrinker, Size};
use sim_core::{Description, Played, Purpose, System};

use super::operation::{self, Change, Operation};
use super::{Engine, Fault, run};
use crate::overrides::{FaultKind as _, Overrides};
use crate::simulated::{OTHER_SEEDS, STACK_BYTES, system_type};

type Scenario = Plan<(), Operation>;

system_type!(Storage);

impl<E: Engine> System for Storage<E> {
    const NAME: &'static str = "storage";

    type Scenario = Scenario;
    type Overrides = Overrides<Fault>;
    type Invalid = Invalid;
    type Remarks = ();

    fn draw(seed: u64, overrides: &Self::Overrides) -> Scenario {
        let operations = operation::draw(&mut stream(seed, "operations", 0), overrides.ops, E::MAX_VALUE_BYTES);
        draw(seed, &overrides.draw_faults(seed, E::FAULTS), &operations)
    }

    fn validate(scenario: &Scenario) -> Result<(), Invalid> {
        // Many engines do not promise to survive a fault during their creation, and no seed draws one. Shrinking must
        // not turn a real failure into that one.
        let can_hit_creation = |fault: &machine::Fault| {
            matches!(
                fault,
                machine::Fault::Unreliable | machine::Fault::PowerAfter { .. } | machine::Fault::Full { .. }
            )
        };
        if scenario.lives.first().is_some_and(|life| life.faults.iter().any(can_hit_creation)) {
            let reason = "the first life creates the store, so its faults can only come at its end".into();
            return Err(Invalid { field: "lives[0].faults".into(), reason });
        }
        scenario.validate()
    }

    fn seed(scenario: &Scenario) -> u64 {
        scenario.seed
    }

    fn with_seed(scenario: Scenario, seed: u64) -> Scenario {
        Plan { seed, ..scenario }
    }

    fn without_each_fault(scenario: &Scenario) -> Vec<(String, Scenario)> {
        scenario.without_each_fault()
    }

    fn describe(scenario: &Scenario) -> Description {
        Description { name: Self::NAME, rows: scenario.rows() }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
        let subject = Subject { name: Self::NAME, checkers: &run::CHECKERS, stack_bytes: STACK_BYTES };
        machine::play(subject, scenario, purpose, async |machine, plan| {
            crate::hooks::begin_universe(plan.seed);
            run::run::<E>(&machine, &plan.lives).await
        })
    }

    fn size(scenario: &Scenario, _: &Report) -> Size {
        let mut size = scenario.size();
        size.0.push(Dimension::new("writes", changes(scenario).len() as u64));
        size
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        for seeds in [0, OTHER_SEEDS] {
            shrinker.try_other_seeds(seeds);
            shrinker.repeat(&[Plan::shrink, |shrinker| shrinker.reduce(changes, with_changes)]);
        }
    }

    fn options(_: u64, _: &str, overrides: &Self::Overrides) -> String {
        overrides.to_string()
    }

    fn expected_faults(overrides: &Self::Overrides) -> Vec<&'static str> {
        overrides.allowed(E::FAULTS).iter().flat_map(|fault| machine::expected_counts(fault.shared_name())).collect()
    }

    fn has_probe(probe: &Probe) -> bool {
        crate::hooks::is_of_user(probe)
    }
}

fn draw(seed: u64, faults: &[Fault], operations: &[Operation]) -> Scenario {
    let random = &mut stream(seed, "faults", 0);
    let names: Vec<_> = faults.iter().map(|fault| fault.shared_name()).collect();
    let mut plan = Plan::draw(seed, &Class::draw(&names, random), |_| (), operations);
    plan.keep_crashes(&names);
    let loses_power = faults.contains(&Fault::PowerLoss);
    for (index, life) in plan.lives.iter_mut().enumerate() {
        if loses_power && index > 0 && chance(random, 700_000) {
            let place = below(random, life.operations.len() as u64 + 1) as usize;
            life.operations.insert(place, Operation::CutPower { after_syncs: scaled(random, 3) as u8 });
        }
    }
    plan
}

/// The changes of all commits, each with the index of its operation among those of all lives.
fn changes(scenario: &Scenario) -> Vec<(usize, Change)> {
    let mut all = Vec::new();
    for (index, operation) in scenario.operations().enumerate() {
        if let Operation::Commit { changes, .. } = operation {
            all.extend(changes.iter().map(|change| (index, *change)));
        }
    }
    all
}

/// The inverse of [`changes`]. It leaves no empty commit, which an engine might skip together with its sync.
fn with_changes(scenario: &Scenario, kept: Vec<(usize, Change)>) -> Scenario {
    let mut scenario = scenario.clone();
    let mut kept = kept.into_iter().peekable();
    for (index, operation) in scenario.lives.iter_mut().flat_map(|life| &mut life.operations).enumerate() {
        if let Operation::Commit { changes, .. } = operation {
            changes.clear();
            while let Some((_, change)) = kept.next_if(|(of, _)| *of == index) {
                changes.push(change);
            }
        }
    }
    for life in &mut scenario.lives {
        life.operations
            .retain(|operation| !matches!(operation, Operation::Commit { changes, .. } if changes.is_empty()));
    }
    scenario
}
