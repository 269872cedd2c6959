//! Clusters of programs as a system of the core.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use engine_base::probe::Probe;
use serde::{Deserialize, Serialize};
use sim_core::machine::Invalid;
use sim_core::report::{Report, seconds};
use sim_core::shrink::{Dimension, Shrinker, Size};
use sim_core::verdict::Verdict;
use sim_core::{Description, Played, Purpose, System};
use sim_supervisor::dependencies::{Dependencies, Opened};

use crate::cluster::Cluster;
use crate::run::{Remarks, Run};
use crate::scenario::Scenario;
use crate::site::{Hashes, Site};
use crate::timeline::{What, micros};
use crate::{draw, shrink, workers};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Programs;

/// What all seeds of a sweep have in common. Only shards that agree on it can be merged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Overrides {
    /// As the options have changed it. Only an empty summary has none.
    pub cluster: Option<Arc<Cluster>>,
    pub hashes: Hashes,
    /// The options of the command line, each after a space.
    pub options: String,
}

impl Overrides {
    /// Finds the programs, and runs the setups.
    pub fn of(cluster: Cluster, options: String) -> anyhow::Result<Self> {
        Ok(Self { hashes: Site::of(&cluster)?.hashes.clone(), cluster: Some(Arc::new(cluster)), options })
    }
}

impl fmt::Display for Overrides {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.options)
    }
}

impl System for Programs {
    const NAME: &'static str = crate::NAME;
    /// Format 4 lacks only fields that have defaults, such as the story of a scenario file.
    const FORMAT: u32 = 5;
    const CONFIRMS_FAILURES: bool = true;

    type Scenario = Scenario;
    type Overrides = Overrides;
    type Invalid = Invalid;
    type Remarks = Remarks;

    fn draw(seed: u64, overrides: &Overrides) -> Scenario {
        draw::draw(seed, overrides.cluster.as_ref().expect("the command line names a file"), &overrides.hashes)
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

    fn without_each_fault(scenario: &Scenario) -> Vec<(String, Scenario)> {
        let without = |place| {
            let mut other = scenario.clone();
            let fault = other.faults.remove(place);
            (format!("at {}: {}", seconds(micros(fault.at)), scenario.about(&fault).text), other)
        };
        (0..scenario.faults.len()).map(without).collect()
    }

    fn recorded(scenario: Scenario, digest: &str) -> Scenario {
        let Some(dependencies) = Dependencies::of_run(digest) else { return scenario };
        let hashes = Site::of(&scenario.cluster).map_or(scenario.hashes, |site| site.hashes.clone());
        Scenario { hashes, dependencies, ..scenario }
    }

    fn differences(scenario: &Scenario, digest: &str) -> Vec<String> {
        scenario.dependencies.differences(digest)
    }

    fn opened_files(digest: &str) -> Vec<PathBuf> {
        Opened::files_of_run(digest)
    }

    /// A broken rule of a scenario file does no harm to the database, so the other rules still mean what they did.
    fn past(scenario: &Scenario, excused: &Verdict) -> Option<Scenario> {
        let Verdict::Rule(finding) = excused else { return None };
        let client = scenario.cluster.built_in_client()?.past(finding)?;
        Some(Scenario { cluster: Arc::new(scenario.cluster.with_client(client)), ..scenario.clone() })
    }

    fn describe(scenario: &Scenario) -> Description {
        Description { name: Self::NAME, rows: scenario.rows() }
    }

    fn play(scenario: &Scenario, purpose: Purpose) -> Played<Remarks> {
        let run = if matches!(purpose, Purpose::Shrinking | Purpose::Suspects) {
            Run::once(scenario, None)
        } else {
            Run::confirmed(scenario)
        };
        let mut played = Played::from(run.report);
        if purpose == Purpose::Story {
            played.story = run.timeline.events();
        }
        if purpose == Purpose::Suspects {
            played.log = run.timeline.entries.into_iter().filter(|it| it.what == What::Log).map(|it| it.text).collect();
        }
        played
    }

    fn size(scenario: &Scenario, _: &Report<Remarks>) -> Size {
        let story = scenario.cluster.story();
        let turns = if workers::of(&scenario.cluster).is_empty() { "transactions" } else { "workers" };
        let of_story = story.into_iter().flat_map(|story| {
            let cuts = story.turns.iter().filter(|turn| turn.cut.is_some()).count();
            [("clients", story.sessions().len()), (turns, story.turns.len()), ("cuts", cuts)]
        });
        let of_cluster = [
            Dimension::new("faults", scenario.faults.len() as u64),
            Dimension::new("maintenance", scenario.maintenance.len() as u64),
            Dimension::new("duration_us", scenario.duration_us).shown_as("work", " µs of virtual time"),
        ];
        Size(of_story.map(|(name, count)| Dimension::new(name, count as u64)).chain(of_cluster).collect())
    }

    fn shrink(shrinker: &mut Shrinker<'_, Self>) {
        shrink::propose(shrinker);
    }

    fn options(_: u64, _: &str, overrides: &Overrides) -> String {
        overrides.to_string()
    }

    fn expected_faults(overrides: &Overrides) -> Vec<&'static str> {
        overrides.cluster.iter().flat_map(|cluster| &cluster.faults).map(|kind| kind.name()).collect()
    }

    fn has_function(_: &str) -> bool {
        false
    }

    fn has_probe(_: &Probe) -> bool {
        false
    }
}
