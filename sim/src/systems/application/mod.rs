//! A user's scenario file on the shipped servers: `--system servers` with a file that has transactions.
//!
//! The clients follow a [`Story`], as they do on PostgreSQL, while the faults of [`Servers`] happen. Afterwards, each invariant is evaluated
//! at each position of the log with AS OF SYSTEM TIME. So it sees every committed state, and no query of it changes the run.

mod client;
mod options;
mod run;

use std::sync::Arc;

use engine::probe::Probe;
use scenarios::file::{IsolationLevel, ScenarioFile};
use serde::{Deserialize, Serialize};
use sim_clients::{Story, Turn};
use sim_core::command::{Adapter, Branching, Flag};
use sim_core::directed::{Action, Directions};
use sim_core::machine::Invalid;
use sim_core::report::Report;
use sim_core::shrink::{Dimension, Shrinker, Size};
use sim_core::verdict::Verdict;
use sim_core::{Description, Played, Purpose, System};
use sim_servers::{Servers, stage};

use self::options::Overrides;
pub(crate) use self::run::script;

/// A simulated server can have 256 files and sockets open.
const MOST_CLIENTS: u32 = 100;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Application;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Scenario {
    /// It has no work of its own.
    cluster: sim_servers::Scenario,
    file: Arc<ScenarioFile>,
    isolation: IsolationLevel,
    story: Story,
}

impl Scenario {
    fn on(&self, cluster: sim_servers::Scenario) -> Self {
        Self { cluster, ..self.clone() }
    }

    fn with_turns(&self, turns: Vec<Turn>) -> Self {
        let mut scenario = self.clone();
        scenario.story.turns = turns;
        scenario
    }
}

pub(super) fn adapter() -> Adapter<Application> {
    let flags = &[Flag::Scenario, Flag::Isolation, Flag::Duration, Flag::Nodes, Flag::Clients, Flag::Ops];
    let branching = Branching::<Application>::Forks(|scenario, fork| scenario.on(scenario.cluster.forked(fork)));
    let mut adapter = Adapter::new("a scenario file on the servers", flags, stage::faults(), Overrides::of, branching);
    adapter.with_file = options::with_file;
    adapter.shrinks_in_workers = true;
    adapter.instrumented().for_transactions_on(Servers::NAME)
}

impl System for Application {
    const NAME: &'static str = "application";
    const ACTIONS: &'static [Action] = Servers::ACTIONS;

    type Scenario = Scenario;
    type Overrides = Overrides;
    type Invalid = Invalid;
    type Remarks = ();

    fn draw(seed: u64, overrides: &Overrides) -> Scenario {
        overrides.draw(seed)
    }

    fn validate(Scenario { cluster, file, story, .. }: &Scenario) -> Result<(), Invalid> {
        let invalid = |field: &'static str| move |reason| Invalid { field: field.into(), reason };
        Servers::validate(cluster).map_err(|it| Invalid { field: format!("cluster.{}", it.field), ..it })?;
        if file.has_commands() || cluster.operations > 0 || !cluster.trials.is_empty() {
            return Err(invalid("file")(
                "only its transactions run here: remove all commands, operations and trials".into(),
            ));
        }
        file.check().map_err(invalid("file"))?;
        story.check(file, MOST_CLIENTS).map_err(invalid("story"))
    }

    fn seed(scenario: &Scenario) -> u64 {
        scenario.cluster.seed
    }

    fn with_seed(scenario: Scenario, seed: u64) -> Scenario {
        Scenario { cluster: Servers::with_seed(scenario.cluster, seed), ..scenario }
    }

    fn directions(scenario: &mut Scenario) -> Option<&mut Directions> {
        Servers::directions(&mut scenario.cluster)
    }

    fn without_each_fault(scenario: &Scenario) -> Vec<(String, Scenario)> {
        Servers::without_each_fault(&scenario.cluster).into_iter().map(|(fault, it)| (fault, scenario.on(it))).collect()
    }

    fn past(scenario: &Scenario, excused: &Verdict) -> Option<Scenario> {
        let Verdict::Rule(finding) = excused else { return None };
        Some(Scenario { file: scenario.file.past(finding)?.into(), ..scenario.clone() })
    }

    fn describe(Scenario { cluster, file, isolation, story }: &Scenario) -> Description {
        let clients = format!("{}, with {} transactions", story.sessions().len(), story.turns.len());
        let own = [
            ("file", format!("{}, on the servers", file.path())),
            ("isolation", isolation.to_string()),
            ("clients", clients),
        ];
        let own = own.into_iter().map(|(label, text)| (label.to_owned(), text));
        Description { name: Self::NAME, rows: own.chain(cluster.rows_of_cluster()).collect() }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
        run::play(scenario, purpose).0
    }

    fn size(Scenario { cluster, story, .. }: &Scenario, _: &Report) -> Size {
        let cuts = story.turns.iter().filter(|turn| turn.cut.is_some()).count();
        let counts = [
            ("nodes", u64::from(cluster.nodes)),
            ("transactions", story.turns.len() as u64),
            ("faults", (cluster.steps.len() + cuts) as u64),
            ("options", cluster.options()),
        ];
        Size(counts.map(|(key, count)| Dimension::new(key, count)).to_vec())
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        // Most broken rules need no fault, and a run without faults is several times as fast.
        let mut calm = shrinker.best().clone();
        calm.cluster.steps.clear();
        shrinker.adopt(vec![calm]);
        shrinker.repeat(&[remove_turns, simplify_cluster]);
    }

    fn options(_: u64, _: &str, overrides: &Overrides) -> String {
        overrides.to_string()
    }

    /// The system `servers` answers for the probes.
    fn has_probe(_: &Probe) -> bool {
        false
    }

    fn runs_probe(probe: &Probe) -> bool {
        Servers::runs_probe(probe)
    }

    fn has_function(path: &str) -> bool {
        Servers::has_function(path)
    }
}

fn remove_turns(shrinker: &mut Shrinker<'_, Application>) {
    shrinker.reduce(|scenario| scenario.story.turns.clone(), Scenario::with_turns);
    let mut uncut = shrinker.best().clone();
    uncut.story.turns.iter_mut().for_each(|turn| turn.cut = None);
    shrinker.adopt(vec![uncut]);
}

fn simplify_cluster(shrinker: &mut Shrinker<'_, Application>) {
    let with_steps = |scenario: &Scenario, steps| {
        let mut scenario = scenario.clone();
        scenario.cluster.steps = steps;
        scenario
    };
    shrinker.reduce(|scenario| scenario.cluster.steps.clone(), with_steps);
    let best = shrinker.best().clone();
    shrinker.adopt(best.cluster.simpler_clusters().into_iter().map(|cluster| best.on(cluster)).collect());
}
