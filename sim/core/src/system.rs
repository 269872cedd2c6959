//! The trait between the core and a system under test.

use std::collections::BTreeSet;
use std::fmt::{Debug, Display};
use std::path::PathBuf;

use engine_base::probe::Probe;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::branch::Branch;
use crate::directed::{Action, Directions};
use crate::event::Event;
use crate::report::{Report, Undone};
use crate::shrink::{Shrinker, Size};
use crate::verdict::Verdict;

/// Something that is tested by simulation, such as a storage engine or a cluster. The implementing type is only a
/// name, like `struct Store;`.
pub trait System: Copy + Debug + Default + Eq + Send + Sync + 'static {
    /// Names the system on the command line and in files.
    const NAME: &'static str;

    /// The format of its traces. Raise it when old scenarios need [`System::migrate`]. Format 4 is the first one that
    /// names its system.
    const FORMAT: u32 = 4;

    /// Whether `--seed` with [`System::options`] draws a scenario again. If not, summaries name only its trace.
    const HAS_SEED_COMMAND: bool = true;

    /// Whether [`System::play`] plays each failure a second time, and reports the CPU time of both runs.
    const CONFIRMS_FAILURES: bool = false;

    /// Whether the system implements [`System::branched`], which `sweep --guided` needs.
    #[doc(hidden)]
    const CAN_BRANCH: bool = false;

    /// What a [directed](crate::directed) test can do to the system.
    const ACTIONS: &'static [Action] = &[];

    /// Everything that decides how a run goes, as plain data: options, operations, faults, and the seed of the random
    /// choices that are made during the run.
    type Scenario: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Send + Sync;

    /// What a user fixes instead of the seed. It is displayed as options of the command line, each after a space, like
    /// ` --ops 20`.
    type Overrides: Clone + Debug + Default + Display + Eq + Serialize + DeserializeOwned + Send + Sync;

    /// Why a scenario cannot be played.
    type Invalid: std::error::Error + Send + Sync + 'static;

    /// What a run left undone, or `()`.
    type Remarks: Undone;

    /// Returns the scenario of a seed, which must be valid and have this seed.
    fn draw(seed: u64, overrides: &Self::Overrides) -> Self::Scenario;

    /// Checks a scenario that comes from a file or from shrinking.
    fn validate(scenario: &Self::Scenario) -> Result<(), Self::Invalid>;

    fn seed(scenario: &Self::Scenario) -> u64;

    /// Returns the same operations and faults with other random choices during the run.
    fn with_seed(scenario: Self::Scenario, seed: u64) -> Self::Scenario;

    /// Puts a branch into a scenario. It may add only a kind of crash that the scenario has, so that `--faults` holds.
    #[doc(hidden)]
    fn branched(scenario: Self::Scenario, _branch: Branch) -> Self::Scenario {
        scenario
    }

    /// The place in a scenario for what a directed test asks for. `None` if the system has no such tests.
    fn directions(_scenario: &mut Self::Scenario) -> Option<&mut Directions> {
        None
    }

    /// Each single fault that a seed has drawn, in words, and the scenario without it. `whatif` offers these.
    fn without_each_fault(_scenario: &Self::Scenario) -> Vec<(String, Self::Scenario)> {
        Vec::new()
    }

    /// For a system of real programs: adds to a scenario what its run with this digest has taken from the machine.
    #[doc(hidden)]
    fn recorded(scenario: Self::Scenario, _digest: &str) -> Self::Scenario {
        scenario
    }

    /// Sentences on why the run with this digest is not the [recorded](System::recorded) one.
    #[doc(hidden)]
    fn differences(_scenario: &Self::Scenario, _digest: &str) -> Vec<String> {
        Vec::new()
    }

    /// For a system of real programs: the files of this machine that the run with this digest has opened.
    #[doc(hidden)]
    fn opened_files(_digest: &str) -> Vec<PathBuf> {
        Vec::new()
    }

    /// Returns a scenario whose run goes on past an excused finding, and judges all other rules. `None` if that would not be sound,
    /// as after wrong data or a panic.
    fn past(_scenario: &Self::Scenario, _excused: &Verdict) -> Option<Self::Scenario> {
        None
    }

    fn describe(scenario: &Self::Scenario) -> Description;

    /// Plays a valid scenario on simulated hardware, and checks its history. Equal scenarios must give equal reports,
    /// whatever the purpose is. A panic of the system is a verdict, see [`isolation`](crate::isolation).
    fn play(scenario: &Self::Scenario, purpose: Purpose) -> Played<Self::Remarks>;

    /// Measures a scenario and its run. Shrinking increases no dimension.
    fn size(scenario: &Self::Scenario, report: &Report<Self::Remarks>) -> Size;

    /// Proposes smaller scenarios to the shrinker, for as long as that makes progress.
    fn shrink(shrinker: &mut Shrinker<'_, Self>);

    /// The options of the command line with which `--seed` draws a scenario again, each after a space. `name` is the
    /// [name](Description::name) of that scenario.
    fn options(_seed: u64, _name: &str, overrides: &Self::Overrides) -> String {
        format!(" --system {}{overrides}", Self::NAME)
    }

    /// The names of the faults that a long sweep should count. A sweep lists those that never happened.
    fn expected_faults(_overrides: &Self::Overrides) -> Vec<&'static str> {
        Vec::new()
    }

    /// The features and classes of faults of which a long sweep should see each pair overlap. It lists those that never did.
    fn activities(_overrides: &Self::Overrides) -> Vec<&'static str> {
        Vec::new()
    }

    /// Whether a long sweep should pass a probe of the program. It lists those that were never passed.
    fn has_probe(_probe: &Probe) -> bool {
        true
    }

    /// Whether a probe is in code that this system runs. `probes` lists these, and a directed test can name them.
    fn runs_probe(probe: &Probe) -> bool {
        Self::has_probe(probe)
    }

    /// Whether a function of this program, like `my_engine::log::Log::append`, can be a [suspect](crate::suspects). Those of the
    /// simulator and of the standard library never are.
    fn has_function(_path: &str) -> bool {
        true
    }

    /// Plays a scenario under an audit of its steps. Returns the functions that should have kept the rules that it breaks, in
    /// order, each like `` `commit` in src/store.rs ``.
    #[doc(hidden)]
    fn broken_rules(_scenario: &Self::Scenario) -> Vec<String> {
        Vec::new()
    }

    /// Converts a trace of an older format to [`System::FORMAT`].
    fn migrate(_trace: &mut serde_json::Value, _format: u32) {}
}

/// A scenario in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// The kind of scenario, like `bank`. Sweeps count universes by it.
    pub name: &'static str,
    /// Labels, each with a text.
    pub rows: Vec<(String, String)>,
}

impl Description {
    /// The label of a row with internal settings, which only the full report has.
    pub const KNOBS: &str = "knobs";
}

/// Why a scenario is played. A system can skip work that the purpose does not need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// Only the report is needed.
    Verdict,
    /// [`Played::idle`] is needed too.
    Shrinking,
    /// [`Played::story`] is needed too.
    Story,
    /// [`Played::log`] is needed too.
    Suspects,
}

/// The result of [`System::play`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Played<R> {
    pub report: Report<R>,
    /// The checkers that had nothing to compare. Shrinking adds none, so a small trace still tests what the large one did.
    pub idle: BTreeSet<&'static str>,
    /// What happened, in order.
    pub story: Vec<Event>,
    /// The lines that the programs under test have printed. For code without probes, these are its [suspects](crate::suspects).
    pub log: Vec<String>,
}

impl<R> From<Report<R>> for Played<R> {
    fn from(report: Report<R>) -> Self {
        Self { report, idle: BTreeSet::new(), story: Vec::new(), log: Vec::new() }
    }
}
