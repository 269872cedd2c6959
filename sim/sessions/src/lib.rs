//! Sessions: clients speak PostgreSQL's protocol to the embedded database, and a model says what each answer must be.
//!
//! The clients of a cluster use the protocol to run transactions under faults. Here the protocol itself is the subject. An
//! operation is one generated [`Dialogue`], about cursors for example, or about COPY. The only fault is that bytes
//! arrive in pieces, so each answer is certain, and a universe takes a small part of the time of a cluster.

mod client;
mod dialogues;
mod maintenance;
mod node;
mod said;
mod scene;
mod sent;
mod transcript;
mod turns;
#[doc(hidden)]
pub mod witness;

use std::rc::Rc;

use engine::database::DatabaseOptions;
use engine::probe::Probe;
use serde::{Deserialize, Serialize};
use sim_core::branch::Branch;
use sim_core::command::{Adapter, Branching};
use sim_core::directed::Directions;
use sim_core::machine::{self, Drive, Ending, Fault, Invalid, Life, Machine, Plan, Subject, scaled};
use sim_core::report::Report;
use sim_core::shrink::{Dimension, Shrinker, Size};
use sim_core::{Description, Played, Purpose, System};
use sim_hardware::faults::FaultName;
use sim_harness::FaultsMode;

use self::scene::Scene;
use self::turns::{Turn, Turns};
use sim_core::host::stacks;
use sim_core::verdict::Verdict;
use sim_hardware::draw::{Dice, Draw as _, MILLION, below, chance};
use sim_harness::{Configurations, Engine, Overrides, Source, shrink_plan};

pub use dialogues::Topic;
pub use transcript::psql::script;

/// Compares the answers of the server with those of a model.
const CHECKER: &str = "dialogues";

const SUBJECT: Subject = Subject { name: Sessions::NAME, checkers: &[CHECKER], stack_bytes: stacks::SHALLOW };

/// The most steps of a dialogue that a seed draws. A dialogue keeps its schema, its knobs and its kind of database, and many bugs need
/// certain ones. So a further dialogue finds more than further steps do.
const DRAWN_STEPS: u64 = 18;

/// The name of the only fault.
const SPLIT: &str = "split message";

/// Connections in PostgreSQL's protocol, without Raft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sessions;

pub type Scenario = Plan<Options, Dialogue>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Options {
    pub engine: Engine,
    /// How often the bytes that a client sends are cut once more, in parts per million.
    pub split_ppm: u32,
    /// How often VACUUM or CHECKPOINT precedes a call to the database, in parts per million. With it, no history is kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    maintenance_ppm: Option<u32>,
    /// The memory for the results of queries. Without a value, none are cached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    result_cache_bytes: Option<u32>,
    #[serde(default, skip_serializing_if = "Configurations::is_empty")]
    configurations: Configurations,
}

/// A conversation on tables of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Dialogue {
    pub topic: Topic,
    /// Decides what the client says. With fewer steps, it says the beginning of the same.
    pub seed: u32,
    pub steps: u8,
    /// Shrinking keeps only these [turns](turns).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    turns: Option<Vec<Turn>>,
    /// If it has a [transcript], that is played, and nothing is drawn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    transcript: Option<Vec<transcript::Line>>,
}

impl sim_harness::FromBytes for Sessions {
    fn draw_from(source: &Source, overrides: &Overrides) -> Self::Scenario {
        draw(source, overrides)
    }
}

impl System for Sessions {
    const NAME: &'static str = "sessions";
    const CAN_BRANCH: bool = true;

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

    fn runs_probe(probe: &Probe) -> bool {
        probe.file.starts_with("engine/")
    }

    fn validate(scenario: &Scenario) -> Result<(), Invalid> {
        scenario.validate()?;
        scenario.options.engine.validate()?;
        scenario.options.configurations.validate()?;
        scenario.operations().filter_map(|it| it.transcript.as_deref()).try_for_each(transcript::validate)?;
        let maintenance_ppm = scenario.options.maintenance_ppm.unwrap_or(0);
        Invalid::unless_within("options.maintenance_ppm", maintenance_ppm.into(), 0, MILLION.into())?;
        let is_of_disk =
            |fault: &Fault| !matches!(fault, Fault::Reconfigured { .. } | Fault::Branch(Branch { crash: None, .. }));
        if let Some(life) = scenario.lives.iter().position(|life| life.faults.iter().any(is_of_disk)) {
            let reason = "sessions have no faults of the disk: use the system `embedded`".into();
            return Err(Invalid { field: format!("lives[{life}].faults"), reason });
        }
        Invalid::unless_within("options.split_ppm", scenario.options.split_ppm.into(), 0, MILLION.into())
    }

    fn seed(scenario: &Scenario) -> u64 {
        scenario.seed
    }

    fn with_seed(scenario: Scenario, seed: u64) -> Scenario {
        Plan { seed, ..scenario }
    }

    fn branched(scenario: Scenario, branch: Branch) -> Scenario {
        scenario.branched(branch)
    }

    fn describe(scenario: &Scenario) -> Description {
        let topics: Vec<&str> = scenario.operations().map(|dialogue| dialogue.topic.name()).collect();
        let rows = [("dialogues".into(), topics.join(", "))].into_iter().chain(scenario.options.engine.rows());
        Description {
            name: Self::NAME,
            rows: rows.chain(scenario.options.configurations.rows()).chain(scenario.directions.rows()).collect(),
        }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<()> {
        machine::play(SUBJECT, scenario, purpose, async |machine, scenario| run(&machine, scenario))
    }

    fn size(scenario: &Scenario, _: &Report) -> Size {
        let mut size = scenario.size();
        let steps = |it: &Dialogue| it.turns.as_ref().map_or(u64::MAX, |turns| turns.len() as u64).min(it.steps.into());
        let steps = scenario.operations().map(steps).sum();
        size.0.extend([Dimension::new("steps", steps), scenario.options.engine.dimension()]);
        size
    }

    fn has_function(path: &str) -> bool {
        sim_harness::is_of_orrery(path)
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        if !shrinker.collects_neighbours() {
            shrinker.adopt(vec![transcript::erased(shrinker.best())]);
        }
        shrink_plan(shrinker, |shrinker| {
            Configurations::shrink(shrinker, |scenario: &mut Scenario| &mut scenario.options.configurations);
            drop_options(shrinker);
            shorten(shrinker);
            turns::shrink(shrinker);
        });
        transcript::write_down(shrinker);
    }

    fn expected_faults(overrides: &Overrides) -> Vec<&'static str> {
        if overrides.faults == Some(FaultsMode::None) { Vec::new() } else { vec![SPLIT] }
    }

    fn has_probe(probe: &Probe) -> bool {
        probe.file.starts_with("engine/postgres")
    }
}

pub(crate) fn draw(source: &Source, overrides: &Overrides) -> Scenario {
    let random = &mut source.stream("sessions", 0);
    let (count, split_ppm) = (8 + below(random, 8) as usize, below(random, 800_000) as u32);
    let split_ppm = if overrides.faults == Some(FaultsMode::None) { 0 } else { split_ppm };
    let lots: Vec<Topic> = Topic::WEIGHTS.iter().flat_map(|&(topic, weight)| (0..weight).map(move |_| topic)).collect();
    let dialogue = |_| Dialogue {
        topic: lots[below(random, lots.len() as u64) as usize],
        seed: random.draw() as u32,
        steps: 1 + below(random, DRAWN_STEPS) as u8,
        turns: None,
        transcript: None,
    };
    let dialogues: Vec<Dialogue> = (0..overrides.ops.unwrap_or(count)).map(dialogue).collect();
    let has_knob = |name: &str| !["node.", "raft.", "snapshot.", "locks."].iter().any(|layer| name.starts_with(layer));
    let background = &mut source.stream("background", 0);
    let maintenance_ppm = chance(background, 500_000).then(|| 5_000 + below(background, 30_000) as u32);
    let result_cache_bytes = chance(background, 400_000).then(|| 4_000 + scaled(background, 1 << 20) as u32);
    let options = |drive: &Drive| Options {
        engine: Engine::draw(source, drive, has_knob),
        split_ppm,
        maintenance_ppm,
        result_cache_bytes,
        configurations: Configurations::default(),
    };
    let mut plan = Plan::draw_from(source.seed(), |name| source.stream(name, 0), &[], options, &dialogues);
    plan.options.configurations = Configurations::draw(source, &mut plan, has_knob);
    plan
}

/// The system as a subject of the command line.
pub fn adapter() -> Adapter<Sessions> {
    sim_harness::adapter(
        "dialogues in PostgreSQL's protocol with the embedded database",
        vec![FaultName::SlowNetwork],
        Branching::Forks(Plan::forked),
    )
}

impl AsMut<Engine> for Options {
    fn as_mut(&mut self) -> &mut Engine {
        &mut self.engine
    }
}

fn run(machine: &Rc<Machine>, Scenario { seed, options, lives, .. }: Scenario) -> Result<(), Verdict> {
    let mut ids = 1..;
    for Life { faults, operations } in lives {
        let configuration = options.configurations.apply(&options.engine, &faults);
        let store = configuration.open(&machine.begin_life(&faults)).expect("a store opens on a disk without faults");
        let defaults = DatabaseOptions::default();
        let history = if options.maintenance_ppm.is_some() { 0 } else { defaults.history };
        let database =
            engine::Database::on_any(store, DatabaseOptions { history, ..defaults }).expect("so does its database");
        if let Some(bytes) = options.result_cache_bytes {
            database.cache_results(bytes as usize);
        }
        for (Dialogue { topic, seed: said, steps, turns, transcript }, id) in operations.into_iter().zip(&mut ids) {
            machine.record(format!("dialogue {id} begins: {}", topic.name()));
            let mut scene = Scene {
                machine: Rc::clone(machine),
                database: database.clone(),
                id,
                dice: Dice::of([said.into(), 0, 0, 0]),
                cuts: Dice::of([seed, said.into(), 0, 0]),
                split_ppm: options.split_ppm,
                maintenance_ppm: options.maintenance_ppm.unwrap_or(0),
                turns: Turns::new(Dice::of([said.into(), 0, 0, 0]), turns),
                clients: 0,
                node: None,
            };
            transcript::begin(topic);
            match transcript {
                Some(lines) => transcript::hold(&mut scene, topic, &lines)?,
                None => topic.hold(&mut scene, steps).map_err(|wrong| {
                    Verdict::Safety(machine.finding(CHECKER, topic.name(), wrong.message, wrong.evidence))
                })?,
            }
            machine.count_operation(Ending::Committed);
            machine.record(format!("dialogue {id} ends"));
        }
        machine.end_life(&faults, || drop(database));
    }
    Ok(())
}

/// A pass of shrinking. It turns off maintenance or the result cache.
fn drop_options(shrinker: &mut Shrinker<'_, Sessions>) {
    let mut unmaintained = shrinker.best().clone();
    unmaintained.options.maintenance_ppm = None;
    let mut uncached = shrinker.best().clone();
    uncached.options.result_cache_bytes = None;
    shrinker.adopt(vec![unmaintained, uncached]);
}

/// A pass of shrinking. It ends the last dialogue earlier, and tries other ones of its topic with fewer steps.
fn shorten(shrinker: &mut Shrinker<'_, Sessions>) {
    let best = shrinker.best().clone();
    let Some(last) = best.operations().last().filter(|last| last.turns.is_none() && last.transcript.is_none()) else {
        return;
    };
    let with = |(steps, seed)| {
        let mut scenario = best.clone();
        let dialogues = scenario.lives.iter_mut().flat_map(|life| &mut life.operations);
        *dialogues.last().expect("there is a last dialogue") = Dialogue { seed, steps, ..last.clone() };
        scenario
    };
    let shorter = (1..last.steps).flat_map(|steps| (0..8).map(move |other| (steps, last.seed ^ other)));
    shrinker.adopt(shorter.map(with).collect());
}
