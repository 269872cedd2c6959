//! Counts which features and faults were active at the same time.
//!
//! Many bugs need two things to come together, so a sweep that has seen each of them alone says little. Each pair is reported like a
//! probe, as `overlap: crash + locks`. Sweeps thus sum pairs up, merge them, and require them with `--require-probes`.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crate::branch::probe_id;

/// Begins the name of a pair among the probes.
pub(crate) const PREFIX: &str = "overlap: ";

#[derive(Default)]
pub struct Overlaps {
    /// How many instances of each activity are going on.
    active: RefCell<BTreeMap<&'static str, u32>>,
    /// The name and the count of each pair, by its id as a probe.
    pairs: RefCell<BTreeMap<u32, (String, u64)>>,
}

/// The activity ends when this is dropped.
#[must_use]
pub struct Active<'o> {
    overlaps: &'o Overlaps,
    activity: &'static str,
}

impl Overlaps {
    pub fn begin(&self, activity: &'static str) -> Active<'_> {
        let mut active = self.active.borrow_mut();
        for (&other, _) in active.iter().filter(|(other, instances)| **other != activity && **instances > 0) {
            let pair = name(activity, other);
            self.pairs.borrow_mut().entry(probe_id(&pair)).or_insert((pair, 0)).1 += 1;
        }
        *active.entry(activity).or_default() += 1;
        Active { overlaps: self, activity }
    }

    /// How often each pair has overlapped, for [`Report::probes`](crate::report::Report::probes).
    pub fn counts(&self) -> BTreeMap<String, u64> {
        self.pairs.borrow().values().cloned().collect()
    }

    pub(crate) fn count_of(&self, id: u32) -> u64 {
        self.pairs.borrow().get(&id).map_or(0, |(_, count)| *count)
    }
}

impl Drop for Active<'_> {
    fn drop(&mut self) {
        self.overlaps.active.borrow_mut().entry(self.activity).and_modify(|instances| *instances -= 1);
    }
}

fn name(one: &str, other: &str) -> String {
    format!("{PREFIX}{} + {}", one.min(other), one.max(other))
}

/// The names of all pairs of these activities.
pub(crate) fn all_pairs<'a>(activities: &'a [&str]) -> impl Iterator<Item = String> + 'a {
    activities.iter().flat_map(|one| activities.iter().filter(move |other| one < *other).map(|other| name(one, other)))
}

/// Adds the pairs of the named activities that have no count. A sweep of several systems has no list of its activities.
pub(crate) fn with_missing_pairs(counts: &[(&String, &u64)]) -> BTreeMap<String, u64> {
    let mut activities: Vec<&str> =
        counts.iter().flat_map(|(pair, _)| pair.trim_start_matches(PREFIX).split(" + ")).collect();
    activities.sort_unstable();
    activities.dedup();
    let mut pairs: BTreeMap<String, u64> = all_pairs(&activities).map(|pair| (pair, 0)).collect();
    pairs.extend(counts.iter().map(|(pair, count)| ((*pair).clone(), **count)));
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_active_at_once_overlaps() {
        let overlaps = Overlaps::default();
        drop(overlaps.begin("vacuum"));
        let _locks = overlaps.begin("locks");
        drop(overlaps.begin("locks"));
        drop(overlaps.begin("crash"));
        assert_eq!(overlaps.counts(), [("overlap: crash + locks".to_owned(), 1)].into());
        assert_eq!(all_pairs(&["locks", "crash", "locks"]).next().as_deref(), Some("overlap: crash + locks"));
    }
}
