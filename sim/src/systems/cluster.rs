//! Orrery's cluster as a system of the simulator's core.
//!
//! This only joins parts that are elsewhere: [`scenarios`] draws and judges, and [`universe`](crate::universe) plays.

use std::collections::BTreeSet;

use clap::ValueEnum;
use scenarios::{FaultsMode, Overrides, Recorder, Scenario};
use sim_core::shrink::{Shrinker, Size};
use sim_core::sweep::{Options, Summary};
use sim_core::{Description, Note, Played, Purpose, System, saved};

use super::{Kind, Offered};
use crate::explain::narrate::{Account, Sentence};
use crate::explain::{inspect, post_mortem};
use crate::play::watch;
use crate::run::film::Event;
use crate::run::remarks::Remarks;
use crate::run::report::{self, Report};
use crate::run::verdict::Verdict;
use crate::run::{migrate, trace};
use crate::search::{shrink, sweep};
use crate::universe::Watch;

/// Nodes with Raft and SQL, their clients, and a network between them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cluster;

impl System for Cluster {
    const NAME: &'static str = saved::UNNAMED;
    const FORMAT: u32 = trace::FORMAT;

    type Scenario = Scenario;
    type Overrides = Overrides;
    type Invalid = scenarios::Error;
    type Remarks = Remarks;

    fn draw(seed: u64, overrides: &Overrides) -> Scenario {
        Scenario::draw(seed, overrides)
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

    fn describe(scenario: &Scenario) -> Description {
        Description { name: scenario.name(), rows: scenario.summary() }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<Remarks> {
        let (report, footage) = watch(scenario, Watch { film: purpose == Purpose::Story, ..Watch::default() });
        let mut played = Played::from(report);
        if purpose == Purpose::Shrinking {
            played.idle = idle(scenario, &footage.record);
        }
        if purpose == Purpose::Story {
            let account = Account::of(&footage, &played.report.outcome);
            let note = |Sentence { at_ns, event, text, .. }| Note { at_ns, event, text };
            played.story = account.story().into_iter().map(note).collect();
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
        let played = Kind::from_str(name, false).unwrap_or(Kind::Cluster);
        let system = if played == Kind::drawn(seed, overrides) { "" } else { " --system cluster" };
        format!("{system}{overrides}")
    }

    fn expected_faults(overrides: &Overrides) -> Vec<&'static str> {
        // If only some kinds of faults are allowed, it is no surprise that others are missing.
        let is_hostile = overrides.faults.unwrap_or_default() == FaultsMode::Full
            && overrides.fault_classes.is_none()
            && overrides.file.is_none();
        if is_hostile { report::countable().collect() } else { Vec::new() }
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

impl Offered for Cluster {
    fn overrides(options: Overrides) -> anyhow::Result<Overrides> {
        Ok(options)
    }

    fn sweep_guided(options: &Options<Self>) -> anyhow::Result<Summary<Self>> {
        Ok(sweep::sweep_guided(options)?)
    }

    fn show(scenario: &Scenario) -> (String, Verdict) {
        inspect::show_cluster(scenario)
    }

    fn film(scenario: &Scenario) -> (String, Vec<Event>) {
        let (report, footage) = watch(scenario, Watch { film: true, ..Watch::default() });
        (report.digest, footage.film)
    }

    fn page(scenario: &Scenario, replay: &str) -> (String, Verdict) {
        post_mortem::page(scenario, replay)
    }
}
