//! How a failure of nodes in lockstep is made small.
//!
//! A scenario lists no operations, because clients choose them by what the cluster has done so far. It has a [`Quota`] for each
//! step and each ending instead, and shrinking lowers these. Any removal changes the timing of all that follows, so most passes
//! try large removals with several seeds.

use sim_core::shrink::{Shrinker, with_other_seeds};

use super::Nodes;
use super::endings::Ending;
use super::scenario::{Quota, Scenario};

/// How many other seeds a set of candidates gets.
const OTHER_SEEDS: usize = 24;

pub fn shrink(shrinker: &mut Shrinker<'_, Nodes>) {
    if !shrinker.collects_neighbours() {
        cut_end(shrinker);
        remove_episodes(shrinker);
        keep_one_episode(shrinker);
        shrinker.repeat(&[cut_end, simplify_endings, cap_operations, thin]);
    }
    for seeds in [0, OTHER_SEEDS] {
        shrinker.try_other_seeds(seeds);
        shrinker.repeat(&[remove_episodes, remove_operations, remove_faults]);
    }
    // Small knobs make most failures more likely, so they go last.
    shrinker.try_other_seeds(0);
    shrinker.reduce(
        |scenario| scenario.knobs.clone().into_iter().collect(),
        |scenario, kept: Vec<(String, usize)>| Scenario { knobs: kept.into_iter().collect(), ..scenario.clone() },
    );
}

/// Bisects for the steps after the failure. They change nothing, but each candidate that passes would play them.
fn cut_end(shrinker: &mut Shrinker<'_, Nodes>) {
    let steps = shrinker.best().steps();
    let (mut too_few, mut enough) = (0, steps.len());
    while too_few + 1 < enough {
        let count = usize::midpoint(too_few, enough);
        let (last_episode, _) = steps[count - 1];
        let mut candidate = shrinker.best().with_steps(steps[..count].to_vec());
        candidate.episodes.truncate(last_episode + 1);
        if shrinker.adopt(vec![candidate]) {
            enough = count;
        } else {
            too_few = count;
        }
    }
}

fn remove_episodes(shrinker: &mut Shrinker<'_, Nodes>) {
    shrinker
        .reduce(|scenario| scenario.episodes.clone(), |scenario, episodes| Scenario { episodes, ..scenario.clone() });
}

/// The last episode is the one that fails.
fn keep_one_episode(shrinker: &mut Shrinker<'_, Nodes>) {
    if let [_, .., last] = &shrinker.best().episodes[..] {
        let candidate = Scenario { episodes: vec![last.clone()], ..shrinker.best().clone() };
        shrinker.adopt(with_other_seeds::<Nodes>(&[candidate.capped(3), candidate], 2 * OTHER_SEEDS));
    }
}

fn simplify_endings(shrinker: &mut Shrinker<'_, Nodes>) {
    let mut candidate = shrinker.best().clone();
    candidate.episodes.iter_mut().for_each(|episode| episode.ending = Ending::Recovery);
    shrinker.adopt(vec![candidate]);
}

/// Gives all quotas the lowest bound with which the failure stays.
fn cap_operations(shrinker: &mut Shrinker<'_, Nodes>) {
    for most in [0, 1, 3, 8, 24, u8::MAX] {
        let candidate = shrinker.best().capped(most);
        if candidate == *shrinker.best() || shrinker.adopt(with_other_seeds::<Nodes>(&[candidate], OTHER_SEEDS / 2)) {
            return;
        }
    }
}

fn thin(shrinker: &mut Shrinker<'_, Nodes>) {
    shrinker.thin(Scenario::steps, Scenario::with_steps);
    shrinker.thin(Scenario::operations, Scenario::with_operations);
}

fn remove_operations(shrinker: &mut Shrinker<'_, Nodes>) {
    shrinker.reduce(Scenario::operations, Scenario::with_operations);
}

fn remove_faults(shrinker: &mut Shrinker<'_, Nodes>) {
    shrinker.reduce(Scenario::steps, Scenario::with_steps);
}

impl Scenario {
    fn quotas(&mut self) -> impl Iterator<Item = &mut Quota> {
        self.episodes.iter_mut().flat_map(|episode| {
            episode.steps.iter_mut().map(|step| &mut step.operations).chain([&mut episode.closing_operations])
        })
    }

    fn capped(&self, most: u8) -> Self {
        let mut scenario = self.clone();
        scenario.quotas().for_each(|quota| *quota = Some(quota.map_or(most, |count| count.min(most))));
        scenario
    }

    /// The index of each limited quota, once for each operation that it allows.
    fn operations(&self) -> Vec<usize> {
        let mut scenario = self.clone();
        scenario.quotas().enumerate().flat_map(|(index, quota)| vec![index; quota.unwrap_or(0).into()]).collect()
    }

    fn with_operations(&self, operations: Vec<usize>) -> Self {
        let mut scenario = self.clone();
        let mut quotas: Vec<&mut Quota> = scenario.quotas().collect();
        for quota in &mut quotas {
            **quota = quota.and(Some(0));
        }
        for index in operations {
            *quotas[index].get_or_insert(0) += 1;
        }
        scenario
    }
}

#[cfg(test)]
mod tests {
    use sim_core::{Purpose, System};

    use super::Nodes;
    use sim_harness::Overrides;

    #[test]
    fn a_run_counts_its_setup_and_no_more_operations_than_its_quotas_allow() {
        let mut scenario = Nodes::draw(1, &Overrides::default()).capped(0).with_steps(Vec::new());
        scenario.episodes.truncate(1);
        let episode = &mut scenario.episodes[0];
        episode.actions.truncate(1);
        episode.pause_rounds = std::num::NonZeroU8::MIN;
        episode.ending = super::Ending::Recovery;
        let report = Nodes::play(&scenario.with_operations(vec![0; 3]), Purpose::Verdict).report;
        assert!(report.outcome.is_pass());
        assert_eq!(report.counts.ok + report.counts.failed + report.counts.unknown, 4);
    }
}
