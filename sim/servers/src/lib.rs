//! Servers: the processes of a real cluster, with their listeners, framing, reconnects and timeouts, on madsim.
//!
//! The system `cluster` hosts the engine by itself, and so never runs the crate `server`. Here that crate is the subject. It gets
//! madsim's tasks, timers and TCP as its [runtime](server::hosting::Runtime), and simulated disks. The nodes found and join their
//! cluster as real ones do. A run has three phases:
//!
//! 1. Clients run the mixed workload over PostgreSQL's protocol (`clients`), while the faults of the scenario happen (`faults`).
//! 2. The faults end. The cluster must settle, and the workload judges its history and what each node has.
//! 3. Each *trial* puts one promise to the test on the healthy cluster (`trials`).
//!
//! The system [`twins`] plays generated programs on the same servers, and the [`stage`] lends them to other workloads.

mod backup;
mod branch;
mod cancel;
mod checkpoints;
mod clients;
mod damage;
mod departure;
mod direction;
mod disk_clock;
mod environment;
mod faults;
mod hold;
mod jobs;
mod lagging;
mod life_cycle;
mod machines;
mod mixed;
mod network;
mod observer;
mod odd_node;
mod overdue;
mod overload;
mod password;
mod record;
mod refusals;
mod reload;
mod resources;
mod rest;
mod rivals;
mod run;
mod scenario;
mod sealed;
mod space;
mod sql;
pub mod stage;
mod stalled_log;
mod stores;
mod trials;
mod triggers;
pub mod twins;

use engine::probe::Probe;
use sim_core::branch::Branch;
use sim_core::command::{Adapter, Branching};
use sim_core::directed::{Action, Directions};
use sim_core::machine::Invalid;
use sim_core::report::Report;
use sim_core::shrink::{Dimension, Shrinker, Size};
use sim_core::{Description, Played, Purpose, System};

use mixed::Kind;
use sim_harness::{Overrides, Source};

pub use faults::{Fault, Step};
pub use scenario::Scenario;
pub use trials::Trial;

/// How many other seeds shrinking tries, once a scenario is small.
const OTHER_SEEDS: usize = 8;

/// A cluster of servers over TCP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Servers;

impl sim_harness::FromBytes for Servers {
    fn draw_from(source: &Source, overrides: &Overrides) -> Self::Scenario {
        draw(source, overrides)
    }
}

impl System for Servers {
    const NAME: &'static str = "servers";
    const CAN_BRANCH: bool = true;
    const ACTIONS: &'static [Action] = Action::ALL;

    type Scenario = Scenario;
    type Overrides = Overrides;
    type Invalid = Invalid;
    type Remarks = ();

    fn draw(seed: u64, overrides: &Overrides) -> Scenario {
        overrides.directed::<Self>(seed, draw)
    }

    fn directions(scenario: &mut Scenario) -> Option<&mut Directions> {
        Some(&mut scenario.directions)
    }

    fn without_each_fault(scenario: &Scenario) -> Vec<(String, Scenario)> {
        scenario.without_each_fault()
    }

    fn runs_probe(probe: &Probe) -> bool {
        probe.file.starts_with("engine/") || probe.file.starts_with("server/")
    }

    fn validate(scenario: &Scenario) -> Result<(), Invalid> {
        scenario.validate()
    }

    fn seed(scenario: &Scenario) -> u64 {
        scenario.seed
    }

    fn with_seed(scenario: Scenario, seed: u64) -> Scenario {
        Scenario { seed, ..scenario }
    }

    fn branched(scenario: Scenario, branch: Branch) -> Scenario {
        branch::branched(scenario, branch)
    }

    fn describe(scenario: &Scenario) -> Description {
        Description { name: Self::NAME, rows: scenario.rows() }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
        run::play(Self::NAME, scenario, purpose, run::direct).0
    }

    fn size(scenario: &Scenario, _: &Report) -> Size {
        let Scenario { nodes, clients, operations, steps, trials, .. } = scenario;
        let work = scenario.work();
        let options = work.options() + scenario.options();
        let counts = [
            ("nodes", u64::from(*nodes)),
            ("clients", u64::from(*clients)),
            ("operations", u64::from(*operations + scenario.calm_operations.min(*operations))),
            ("faults", steps.len() as u64 + u64::from(scenario.branch.is_some())),
            ("trials", trials.len() as u64),
            ("steps", work.steps().len() as u64),
            ("options", options + u64::from(scenario.filler_rows.is_some())),
        ];
        Size(counts.map(|(key, count)| Dimension::new(key, count)).to_vec())
    }

    fn has_function(path: &str) -> bool {
        sim_harness::is_of_orrery(path)
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        remove_most(shrinker);
        for seeds in [0, OTHER_SEEDS] {
            shrinker.try_other_seeds(seeds);
            shrinker.repeat(&[remove_parts, lower_counts, remove_work, simplify_options]);
        }
    }

    fn expected_faults(overrides: &Overrides) -> Vec<&'static str> {
        Fault::allowed(overrides).into_iter().map(Fault::name).collect()
    }

    /// All probes are counted, and can trigger faults. A sweep demands only those of these layers: the others have probes for what
    /// only the system `cluster` does, such as buggify, or clients that repeat a commit on another node.
    fn has_probe(probe: &Probe) -> bool {
        let layers = ["engine/storage", "engine/mvcc", "engine/postgres"];
        layers.iter().any(|layer| probe.file.starts_with(layer)) && !probe.file.contains("bitcask")
    }

    fn activities(overrides: &Overrides) -> Vec<&'static str> {
        let faults = Fault::allowed(overrides).into_iter().map(Fault::class);
        Kind::ALL.iter().map(|kind| kind.name()).chain(faults).collect()
    }
}

pub(crate) fn draw(source: &Source, overrides: &Overrides) -> Scenario {
    Scenario::draw(source, overrides)
}

/// The system as a subject of the command line.
pub fn adapter() -> Adapter<Servers> {
    sim_harness::adapter(
        "the processes of a real cluster, on simulated TCP",
        faults::names(),
        Branching::Forks(Scenario::forked),
    )
}

/// A run of servers is slow, so a minute has only some hundred candidates. The first ones must be bold.
fn remove_most(shrinker: &mut Shrinker<'_, Servers>) {
    shrinker.adopt(vec![Scenario { trials: Vec::new(), ..shrinker.best().clone() }]);
    shrinker.adopt(vec![Scenario { calm_operations: 0, ..shrinker.best().clone() }]);
    shrinker.adopt(vec![Scenario { steps: Vec::new(), ..shrinker.best().clone() }]);
    shrinker.thin(
        |scenario| scenario.work().operations,
        |scenario, operations| scenario.with_work(scenario.work().with_operations(operations)),
    );
    shrinker.thin(|scenario| scenario.steps.clone(), |scenario, steps| Scenario { steps, ..scenario.clone() });
}

fn remove_parts(shrinker: &mut Shrinker<'_, Servers>) {
    if shrinker.best().branch.is_some() {
        let unbranched = Scenario { branch: None, ..shrinker.best().clone() };
        shrinker.adopt(vec![unbranched]);
    }
    shrinker.reduce(|scenario| scenario.trials.clone(), |scenario, trials| Scenario { trials, ..scenario.clone() });
    shrinker.reduce(|scenario| scenario.steps.clone(), |scenario, steps| Scenario { steps, ..scenario.clone() });
}

fn lower_counts(shrinker: &mut Shrinker<'_, Servers>) {
    let best = shrinker.best().clone();
    shrinker.adopt(vec![
        best.with_work(best.work().resized(best.operations.div_ceil(2))),
        Scenario { clients: (best.clients - 1).max(1), ..best.clone() },
        Scenario { nodes: (best.nodes - 1).max(1), ..best.clone() },
    ]);
}

fn remove_work(shrinker: &mut Shrinker<'_, Servers>) {
    shrinker.reduce(
        |scenario| scenario.work().operations,
        |scenario, operations| scenario.with_work(scenario.work().with_operations(operations)),
    );
    shrinker.reduce(
        |scenario| scenario.work().steps(),
        |scenario, steps| scenario.with_work(scenario.work().with_steps(steps)),
    );
}

fn simplify_options(shrinker: &mut Shrinker<'_, Servers>) {
    shrinker.reduce(|scenario| scenario.stores.clone(), |scenario, stores| Scenario { stores, ..scenario.clone() });
    let best = shrinker.best().clone();
    let environments =
        best.environment.simpler().into_iter().map(|environment| Scenario { environment, ..best.clone() });
    let works = best.work().simpler().into_iter().map(|work| best.with_work(work));
    let few_rows = best.filler_rows.map(|_| Scenario { filler_rows: None, ..best.clone() });
    shrinker.adopt(few_rows.into_iter().chain(environments).chain(works).collect());
}
