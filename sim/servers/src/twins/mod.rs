//! Twins: one generated [program](sql_programs) runs twice, and must get the same answers both times.
//!
//! Reruns, spills, escalation, jobs, caches and the choice of a gateway are Orrery's own mechanisms, and must not show. So they need no
//! model. The *plain* twin is one server with the default settings, and is the judge. The other twin is a cluster of [servers](super) with
//! drawn stores, knobs and faults, on whose nodes the sessions are spread. Each difference needs one of the [`rules`].
//!
//! Programs with a size also have their [`costs`] judged.

mod cancellation;
pub(super) mod costs;
mod host;
mod play;
mod rules;
mod scenario;

use engine::probe::Probe;
use sim_core::command::{Adapter, Branching};
use sim_core::directed::{Action, Directions};
use sim_core::machine::Invalid;
use sim_core::report::Report;
use sim_core::shrink::{Dimension, Shrinker, Size};
use sim_core::{Description, Played, Purpose, System};
use sim_harness::Overrides;
use sql_programs::{PRELUDE, Program};

use super::{Fault, faults};
pub use scenario::Scenario;

/// One program on a plain server and on a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Twins;

impl System for Twins {
    const NAME: &'static str = "twins";
    const ACTIONS: &'static [Action] = Action::ALL;

    type Scenario = Scenario;
    type Overrides = Overrides;
    type Invalid = Invalid;
    type Remarks = ();

    fn draw(seed: u64, overrides: &Overrides) -> Scenario {
        overrides.directed::<Self>(seed, Scenario::draw)
    }

    fn directions(scenario: &mut Scenario) -> Option<&mut Directions> {
        Some(&mut scenario.cluster.directions)
    }

    fn without_each_fault(scenario: &Scenario) -> Vec<(String, Scenario)> {
        let clusters = scenario.cluster.without_each_fault().into_iter();
        clusters.map(|(fault, cluster)| (fault, Scenario { cluster, ..scenario.clone() })).collect()
    }

    fn runs_probe(probe: &Probe) -> bool {
        super::Servers::runs_probe(probe)
    }

    fn validate(scenario: &Scenario) -> Result<(), Invalid> {
        scenario.validate()
    }

    fn seed(scenario: &Scenario) -> u64 {
        scenario.cluster.seed
    }

    fn with_seed(mut scenario: Scenario, seed: u64) -> Scenario {
        scenario.cluster.seed = seed;
        scenario
    }

    fn describe(scenario: &Scenario) -> Description {
        Description { name: Self::NAME, rows: scenario.rows() }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
        play::play(scenario, purpose)
    }

    fn size(Scenario { cluster, gateways, program, .. }: &Scenario, _: &Report) -> Size {
        let spread = gateways.iter().filter(|gateway| **gateway > 0).count();
        let counts = [
            ("nodes", u64::from(cluster.nodes)),
            ("operations", program.len() as u64),
            ("faults", cluster.steps.len() as u64),
            ("options", cluster.options() + spread as u64),
        ];
        Size(counts.map(|(key, count)| Dimension::new(key, count)).to_vec())
    }

    fn has_function(path: &str) -> bool {
        sim_harness::is_of_orrery(path)
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        shrinker.repeat(&[remove_knobs, remove_steps, simplify_cluster]);
    }

    fn expected_faults(overrides: &Overrides) -> Vec<&'static str> {
        Fault::allowed(overrides).into_iter().map(Fault::name).collect()
    }

    /// The other systems answer for the probes.
    fn has_probe(_: &Probe) -> bool {
        false
    }
}

/// Plays a scenario, and returns its program as a script for psql, with the answer of each twin. An error says why there is none.
pub fn script(scenario: &Scenario) -> Result<String, String> {
    let outcome = play::play(scenario, Purpose::Verdict).report.outcome;
    let finding = outcome.finding().filter(|_| outcome.is_broken()).ok_or("its run does not fail")?;
    let program = Program(scenario.program.iter().map(scenario::Line::step).collect());
    if let Some(step) = program.0.iter().find(|step| step.text.starts_with('\\')) {
        return Err(format!("psql cannot send these messages of its program: {}", step.text));
    }
    let comment = |text: &str| text.lines().map(|line| format!("-- {line}\n")).collect::<Vec<_>>().concat();
    let advice = "Run it in a new database. Each further session needs a psql of its own, which begins with SET search_path = dp.";
    let head = comment(&format!("{}: {}\n{advice}", outcome.signature(), finding.message));
    let end = comment(&format!(
        "In the simulation, where the plain twin has the expected answer:\n{}",
        finding.evidence.join("\n")
    ));
    Ok(format!("{head}{PRELUDE};\nSET search_path = dp;\n\n{program}\n{end}"))
}

/// The system as a subject of the command line.
pub fn adapter() -> Adapter<Twins> {
    let about = "one SQL program on a plain server and on a cluster, which must answer alike";
    sim_harness::adapter(about, faults::names(), Branching::Forks(Scenario::forked))
}

fn simplify_cluster(shrinker: &mut Shrinker<'_, Twins>) {
    let with = |scenario: &Scenario, cluster| Scenario { cluster, ..scenario.clone() };
    shrinker.reduce(
        |scenario| scenario.cluster.steps.clone(),
        |scenario, steps| with(scenario, super::Scenario { steps, ..scenario.cluster.clone() }),
    );
    loop {
        let best = shrinker.best().clone();
        let clusters = best.cluster.simpler_clusters().into_iter();
        let candidates =
            clusters.map(|cluster| with(&best, cluster)).chain([Scenario { gateways: [0; 3], ..best.clone() }]);
        if !shrinker.adopt(candidates.filter(|candidate| *candidate != best).collect()) {
            return;
        }
    }
}

/// A seed draws about 60 knobs, of which a failure needs one or two.
fn remove_knobs(shrinker: &mut Shrinker<'_, Twins>) {
    shrinker.reduce(
        |scenario| scenario.cluster.environment.knobs.clone().into_iter().collect(),
        |scenario, knobs| {
            let mut smaller = scenario.clone();
            smaller.cluster.environment.knobs = knobs.into_iter().collect();
            smaller
        },
    );
}

fn remove_steps(shrinker: &mut Shrinker<'_, Twins>) {
    shrinker.reduce(|scenario| scenario.program.clone(), |scenario, program| Scenario { program, ..scenario.clone() });
}
