//! The memory of sweeps that go on every night: which seeds they have played, what has failed, and what they have reached.
//!
//! | module | what it does |
//! |---|---|
//! | [`seeds`], [`group`], [`coverage`] | the parts of a [`State`] |
//! | [`inputs`] | notices an edited scenario or a changed program, which begins a new count |
//! | [`symptom`] | says which failures belong together |
//! | [`directory`] | keeps a state in files, and merges directories |
//! | [`sweep`] | replays the open groups, and plays new seeds |
//! | [`review`], [`excuses`], [`formats`], [`page`] | judge a state, and show it |
//!
//! Shards begin with copies of one state, so a merge must not add up what they have in common. Therefore each part only grows,
//! and a merge takes unions and maxima; see [`Counter`]. Neither the order of merges nor their repetition changes a count.

mod counter;
mod coverage;
mod directory;
mod excuses;
mod formats;
mod group;
pub(crate) mod inputs;
mod page;
mod review;
mod seeds;
mod sweep;
mod symptom;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use self::counter::Counter;
use self::coverage::Coverage;
pub(crate) use self::directory::Directory;
pub(crate) use self::excuses::Excuses;
use self::group::Group;
pub(crate) use self::review::Review;
use self::seeds::PlayedSeeds;
pub(crate) use self::sweep::{Plan, sweep};
use crate::sweep::Shard;

/// A state forgets what has not been seen in so many revisions.
const KEPT_REVISIONS: usize = 100;

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct State {
    /// The system and the options that are swept. With others, a seed would draw another universe.
    subject: String,
    /// `None` after a merge.
    last_sweep: Option<LastSweep>,
    /// By their ids.
    groups: BTreeMap<String, Group>,
    /// By [`Stamp::key`].
    revisions: BTreeMap<String, Revision>,
    seeds: PlayedSeeds,
    coverage: Coverage,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LastSweep {
    shard: Shard,
    /// Whether it has played a seed, or has found none left in its range.
    has_worked: bool,
    requires_probes: bool,
}

/// The start of a sweep. The names of revisions have no order, so its time gives them one.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stamp {
    unix_ms: u64,
    revision: String,
    /// The name of its [inputs]. Format 1 has none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    inputs: String,
}

impl Stamp {
    /// Sweeps with the same key add up their counts. The name of a revision has no space.
    fn key(&self) -> String {
        format!("{} {}", self.revision, self.inputs).trim_end().into()
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Revision {
    /// When its sweeps have begun.
    unix_ms: Bounds,
    seeds: Bounds,
    played: Counter,
    failed: Counter,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Bounds {
    min: u64,
    max: u64,
}

impl Bounds {
    fn of(number: u64) -> Self {
        Self { min: number, max: number }
    }

    fn merge(&mut self, other: Self) {
        *self = Self { min: self.min.min(other.min), max: self.max.max(other.max) };
    }
}

impl State {
    /// Returns a revision whose bounds include these.
    fn revision(&mut self, name: &str, unix_ms: Bounds, seeds: Bounds) -> &mut Revision {
        let empty = Revision { unix_ms, seeds, played: Counter::default(), failed: Counter::default() };
        let revision = self.revisions.entry(name.into()).or_insert(empty);
        revision.unix_ms.merge(unix_ms);
        revision.seeds.merge(seeds);
        revision
    }

    fn played(&self) -> u64 {
        self.revisions.values().map(|revision| revision.played.total()).sum()
    }

    fn merge(&mut self, other: Self) {
        let Self { subject: _, last_sweep: _, groups, revisions, seeds, coverage } = other;
        for (id, group) in groups {
            if let Some(own) = self.groups.get_mut(&id) {
                own.merge(group);
            } else {
                self.groups.insert(id, group);
            }
        }
        for (name, Revision { unix_ms, seeds, played, failed }) in revisions {
            let own = self.revision(&name, unix_ms, seeds);
            own.played.merge(&played);
            own.failed.merge(&failed);
        }
        self.seeds.merge(seeds);
        self.coverage.merge(coverage);
    }

    /// Returns the ids of the groups that are forgotten. An old revision stays while the rate of a group needs it.
    fn forget_the_old(&mut self) -> Vec<String> {
        let mut times: Vec<u64> = self.revisions.values().map(|revision| revision.unix_ms.max).collect();
        times.sort_unstable();
        let Some(&horizon) = times.iter().nth_back(KEPT_REVISIONS) else { return Vec::new() };
        let old = self.groups.extract_if(.., |_, group| !group.is_open() && group.last.unix_ms <= horizon);
        let forgotten = old.map(|(id, _)| id).collect();
        self.revisions.retain(|_, revision| {
            revision.unix_ms.max > horizon || self.groups.values().any(|group| group.spans(revision))
        });
        self.coverage.forget_until(horizon);
        forgotten
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_revisions_stay() {
        let mut state = State::default();
        for night in 0..150 {
            state.revision(&night.to_string(), Bounds::of(night), Bounds::of(night));
            state.forget_the_old();
        }
        assert_eq!(state.revisions.len(), KEPT_REVISIONS);
        assert!(state.revisions.contains_key("50"));
    }
}
