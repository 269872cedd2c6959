//! Orrery's cluster as a system of the simulator's core.
//!
//! This only joins parts that are elsewhere: [`scenarios`] draws and judges, and [`universe`](crate::universe) plays.

use std::collections::BTreeSet;

use scenarios::knobs::SKIP_CHECKS;
use scenarios::{FaultsMode, Overrides, Recorder, Scenario, Workload};
use sim_core::branch::Branch;
use sim_core::shrink::{Shrinker, Size};

use sim_core::{Description, Played, Purpose, System, saved};

use engine::probe::Probe;
use scenarios::file::ABILITY;
use sim_core::directed::{Action, Directions};

use crate::explain::narrate::Account;
use crate::explain::race;
use crate::play::watch;
use crate::run::remarks::Remarks;
use crate::run::report::{self, Report};
use crate::run::verdict::Verdict;
use crate::run::{Cluster, migrate, trace};
use crate::search::shrink;
use crate::universe::Watch;
use sim_core::event::What;

impl System for Cluster {
    const NAME: &'static str = saved::UNNAMED;
    const FORMAT: u32 = trace::FORMAT;
    const CAN_BRANCH: bool = true;
    const ACTIONS: &'static [Action] = ABILITY.actions;

    type Scenario = Scenario;
    type Overrides = Overrides;
    type Invalid = scenarios::Error;
    type Remarks = Remarks;

    fn draw(seed: u64, overrides: &Overrides) -> Scenario {
        let draw = |seed| Scenario::draw(seed, overrides);
        overrides.test.as_ref().map_or_else(|| draw(seed), |test| test.scenario::<Self>(seed, &draw))
    }

    fn directions(scenario: &mut Scenario) -> Option<&mut Directions> {
        Some(&mut scenario.directions)
    }

    /// A sweep of the cluster also plays the other systems, unless `--system` names it.
    fn has_probe(probe: &Probe) -> bool {
        !sim_harness::is_only_for_tests(probe)
    }

    fn runs_probe(probe: &Probe) -> bool {
        (ABILITY.runs_probe)(probe)
    }

    fn validate(scenario: &Scenario) -> Result<(), scenarios::Error> {
        scenario.validate()
    }

    fn seed(scenario: &Scenario) -> u64 {
        scenario.seed
    }

    fn with_seed(scenario: Scenario, seed: u64) -> Scenario {
        Scenario { seed, ..scenario }
    }

    fn branched(scenario: Scenario, branch: Branch) -> Scenario {
        crate::universe::branched(scenario, branch)
    }

    /// The rules of a scenario file are judged after the run, so one that is broken has no effect on the others.
    fn past(scenario: &Scenario, excused: &Verdict) -> Option<Scenario> {
        let (Verdict::Rule(finding), Workload::File { application, isolation }) = (excused, &scenario.workload) else {
            return None;
        };
        let workload = Workload::File { application: application.past(finding)?.into(), isolation: *isolation };
        Some(Scenario { workload, ..scenario.clone() })
    }

    fn describe(scenario: &Scenario) -> Description {
        Description { name: scenario.name(), rows: scenario.summary() }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<Remarks> {
        let (mut report, footage) = watch(scenario, Watch { film: purpose == Purpose::Story, ..Watch::default() });
        if matches!(purpose, Purpose::Verdict | Purpose::Story) {
            race::examine(scenario, &mut report, &footage);
        }
        let mut played = Played::from(report);
        if purpose == Purpose::Shrinking {
            played.idle = idle(scenario, &footage.record);
        }
        if purpose == Purpose::Story {
            played.story = Account::of(&footage, &played.report.outcome).film;
        }
        played
    }

    fn size(scenario: &Scenario, report: &Report) -> Size {
        shrink::Size::of_run(scenario, report).dimensions()
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        shrink::passes::run(shrinker);
    }

    fn options(seed: u64, name: &str, overrides: &Overrides) -> String {
        // A sweep of the cluster can have universes of the other systems, whose scenarios have the names of their systems.
        let is_drawn = super::drawn(seed, overrides).is_none_or(|(other, _)| other == name);
        let system = if is_drawn { "" } else { " --system cluster" };
        format!("{system}{overrides}")
    }

    fn expected_faults(overrides: &Overrides) -> Vec<&'static str> {
        // If only some kinds of faults are allowed, it is no surprise that others are missing.
        let is_hostile = overrides.faults.unwrap_or_default() == FaultsMode::Full
            && overrides.fault_classes.is_none()
            && overrides.file.is_none();
        if is_hostile { report::countable().collect() } else { Vec::new() }
    }

    fn has_function(path: &str) -> bool {
        sim_harness::is_of_orrery(path)
    }

    fn broken_rules(scenario: &Scenario) -> Vec<String> {
        let filmed = Watch { film: true, ..Watch::default() };
        let (report, mut footage) = watch(scenario, filmed);
        // A step check panics before the audit sees the wrong step.
        let mut unchecked = scenario.clone();
        if matches!(report.outcome, Verdict::Panic(_)) && unchecked.knobs.remove(SKIP_CHECKS).is_some() {
            footage.film.extend(watch(&unchecked, filmed).1.film);
        }
        let mut places = Vec::new();
        for event in footage.film {
            if let What::Mistake { place, .. } = event.what
                && !places.contains(&place)
            {
                places.push(place);
            }
        }
        places
    }

    fn migrate(trace: &mut serde_json::Value, format: u32) {
        migrate::migrate(trace, format);
    }
}

/// Returns the checkers that have nothing to compare in the record of the clients.
fn idle(scenario: &Scenario, record: &Recorder) -> BTreeSet<&'static str> {
    let checks = scenarios::judge(scenario, record, None);
    checks.into_iter().filter(|check| check.comparisons == 0).map(|check| check.checker).collect()
}
