//! What a seed decides about nodes in lockstep.

use std::num::NonZeroU8;

use serde::{Deserialize, Serialize};
use sim_core::Description;
use sim_core::branch::Branch;
use sim_core::directed::Directions;
use sim_core::machine::Invalid;
use sim_core::odds::Fork;
use sim_harness::knobs;
use sim_harness::knobs::Knobs;

use super::choose;
use super::endings::Ending;
use super::faults::{self, Aim, Fault, Step};
use super::statement::{Action, PADDING_BYTES};
use sim_hardware::draw::{Draw, below, chance};
use sim_harness::{Overrides, Source};

const EPISODES: usize = 5;

/// About so many operations begin in an episode.
const OPERATIONS_PER_EPISODE: usize = 50;

/// How many operations the clients may begin. `None` sets no limit.
pub(super) type Quota = Option<u8>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    pub(super) seed: u64,
    pub(super) options: Options,
    pub(super) knobs: Knobs,
    pub(super) episodes: Vec<Episode>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) branch: Option<Branch>,
    #[serde(default, skip_serializing_if = "Directions::is_empty")]
    pub(super) directions: Directions,
    #[serde(skip)]
    pub(super) fork: Option<Fork>,
}

/// What all nodes have in common. Each process draws its other options when it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Options {
    pub nodes: u8,
    pub resend_ticks: u64,
    /// The bytes of applied entries that a log keeps.
    pub log_margin: u64,
    /// For how many entries old versions are kept.
    pub retention: u64,
    /// The same for the outcomes of transactions.
    pub outcome_retention: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Episode {
    /// What the clients choose from.
    pub actions: Vec<Action>,
    /// The mean pause of a client between two operations.
    pub pause_rounds: NonZeroU8,
    pub steps: Vec<Step>,
    pub ending: Ending,
    /// For the time after the last step, and once more for an ending that tests a healthy cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closing_operations: Quota,
}

impl Scenario {
    pub(crate) fn draw(source: &Source, overrides: &Overrides) -> Self {
        let random = &mut source.stream("nodes", 0);
        let options = Options {
            nodes: choose(random, &[3, 3, 3, 4, 5]),
            resend_ticks: choose(random, &[3, 5, 12]),
            log_margin: choose(random, &[64, 64, 256, 1_024, 8_192]),
            retention: choose(random, &[3, 3, 8, 30]),
            outcome_retention: choose(random, &[16, 16, 40, 1_000]),
        };
        let mut knobs = knobs::draw_from(|name| source.stream(name, 0));
        knobs.retain(|name, _| ["node.", "snapshot.", "mvcc."].iter().any(|layer| name.starts_with(layer)));
        // With other sizes, a store of a few kilobytes is copied in one piece.
        for (name, value) in [("snapshot.chunk", 1_024), ("node.backup_part", 512), ("check.skip", 0)] {
            if chance(random, 600_000) {
                knobs.insert(name.into(), value);
            }
        }
        // Otherwise few runs have staged commits or jobs.
        for (name, value) in [("node.commit_part", 1), ("node.steps_at_once", 0)] {
            if chance(random, 200_000) {
                knobs.insert(name.into(), value);
            }
        }
        let stages_rows = knobs.get("node.commit_part").is_some_and(|bytes| *bytes < PADDING_BYTES);
        // The faults of a directed test come in the first episode.
        let usual = if overrides.test.is_some() { 1 } else { EPISODES };
        let count = overrides.ops.map_or(usual, |ops| ops.div_ceil(OPERATIONS_PER_EPISODE));
        let random = &mut source.stream("episodes", 0);
        let episodes = (0..count).map(|_| Episode::draw(overrides, stages_rows, random)).collect();
        Self {
            seed: source.seed(),
            options,
            knobs,
            episodes,
            branch: None,
            directions: Directions::default(),
            fork: None,
        }
    }

    pub(super) fn validate(&self) -> Result<(), Invalid> {
        let Options { nodes, resend_ticks, log_margin, retention, outcome_retention } = self.options;
        Invalid::unless_within("options.nodes", nodes.into(), 3, 7)?;
        Invalid::unless_within("options.resend_ticks", resend_ticks, 3, 12)?;
        Invalid::unless_within("options.log_margin", log_margin, 64, 1 << 30)?;
        Invalid::unless_within("options.retention", retention, 3, 1 << 30)?;
        Invalid::unless_within("options.outcome_retention", outcome_retention, 16, 1 << 30)?;
        knobs::validate(&self.knobs).map_err(|error| Invalid { field: "knobs".into(), reason: error.to_string() })
    }

    /// Each step, with the index of its episode.
    pub(super) fn steps(&self) -> Vec<(usize, Step)> {
        let numbered = self.episodes.iter().enumerate();
        numbered.flat_map(|(number, episode)| episode.steps.iter().map(move |step| (number, *step))).collect()
    }

    pub(super) fn with_steps(&self, steps: Vec<(usize, Step)>) -> Self {
        let mut scenario = self.clone();
        scenario.episodes.iter_mut().for_each(|episode| episode.steps.clear());
        for (number, step) in steps {
            scenario.episodes[number].steps.push(step);
        }
        scenario
    }

    pub(super) fn rows(&self) -> Vec<(String, String)> {
        let Options { nodes, log_margin, retention, outcome_retention, .. } = self.options;
        let knobs: Vec<String> = self.knobs.iter().map(|(name, value)| format!("{name} {value}")).collect();
        let kept =
            format!("{log_margin} bytes of log, versions for {retention} entries, outcomes for {outcome_retention}");
        let mut rows = vec![("nodes", nodes.to_string()), ("kept", kept), (Description::KNOBS, knobs.join(", "))];
        for Episode { actions, steps, .. } in &self.episodes {
            let faults: Vec<&str> = steps.iter().map(|step| step.fault.name()).collect();
            let faults = if faults.is_empty() { "no faults".into() } else { faults.join(", ") };
            let actions: Vec<&str> = actions.iter().map(|action| action.name()).collect();
            rows.push(("episode", format!("{}; under {faults}", actions.join(", "))));
        }
        rows.extend(self.branch.map(|branch| ("branch", branch.to_string())));
        rows.into_iter().map(|(label, text)| (label.into(), text)).chain(self.directions.rows()).collect()
    }
}

impl Episode {
    /// An episode has few kinds of actions, so that each comes several times.
    fn draw(overrides: &Overrides, stages_rows: bool, random: &mut impl Draw) -> Self {
        let mut actions = vec![Action::Write];
        actions.extend((0..=below(random, 3)).map(|_| choose(random, Action::WEIGHTED)));
        let ending = Ending::draw(overrides, stages_rows, random);
        let mut steps = faults::draw(&Fault::allowed(overrides), random);
        // Faults cost less between few operations, and a lull shows the waits that only traffic would end.
        let operations = choose(random, &[None, Some(1), Some(2), Some(4), Some(6)]);
        for step in &mut steps {
            step.operations = operations;
        }
        if ending == Ending::OutageOf(Aim::Uploading) {
            steps.push(Step::ABSENCE);
        }
        let closing_operations = choose(random, &[None, Some(4), Some(4), Some(8), Some(16)]);
        let pause_rounds = NonZeroU8::MIN.saturating_add(choose(random, &[1, 6, 15, 40]));
        Self { actions, pause_rounds, steps, ending, closing_operations }
    }
}
