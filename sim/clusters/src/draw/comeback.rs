//! Draws the comeback of a node: it is down for long, and then crashes again and again while it recovers and catches up.
//!
//! A node installs a snapshot at most once in a run, in a handful of calls, so a single crash hardly ever meets one of them. In a
//! *crash loop*, each crash comes a few calls later than the one before. The node has to begin its work anew each time, so the
//! crashes walk through all of it. SQLite tests its I/O errors in this way.
//!
//! ```text
//! n1  ------x x----------------------------     the others may restart meanwhile, and forget what n3 has missed
//! n2  ----------x x------------------------
//! n3  ---x             x -x --x ---x ------     down, and then killed before its 1st, 2nd, 3rd and 4th sync
//! ```

use std::time::Duration;

use sim_supervisor::cluster::{Aim, Cue, DiskCall, Fault};

use super::{Crash, Draft, KILL, POWER_LOSS, Span};
use crate::faults::Kind;

/// Each crash costs the CPU time of a start.
const MAX_CRASHES: u32 = 16;

/// How long a node is down after each crash of a loop.
const DOWN_US: u64 = 1_000;

impl Draft<'_> {
    /// `None` for three quarters of the seeds, and if no node may crash.
    pub(super) fn perhaps_comeback(&mut self) -> Option<Vec<Fault>> {
        let allowed = [(Kind::Kill, KILL), (Kind::PowerLoss, POWER_LOSS)];
        let allowed: Vec<_> = allowed.into_iter().filter(|(kind, _)| self.cluster.faults.contains(kind)).collect();
        if allowed.is_empty() || self.below(4) > 0 {
            return None;
        }
        let (_, crash) = self.choose(&allowed);
        let nodes = self.cluster.nodes.len();
        let node = self.below(nodes as u64) as usize;
        // The second half of the run is left for the loop.
        let eighth_us = self.cluster.duration_us / 8;
        let absence =
            Span { at_us: self.calm_us() + self.below(eighth_us / 2), for_us: eighth_us + self.below(eighth_us) };
        let mut faults = vec![absence.of(crash(node, None, 0))];
        if self.below(3) > 0 {
            for other in (0..nodes).filter(|other| *other != node) {
                let at_us = absence.at_us + absence.for_us / 2 + self.below(absence.for_us / 2);
                faults.push(Span { at_us, for_us: DOWN_US }.of(crash(other, None, 0)));
            }
        }
        faults.extend(self.crash_loop(node, absence.at_us, crash));
        Some(faults)
    }

    /// The nth crash waits for the nth start of the node from this time on.
    fn crash_loop(&mut self, node: usize, at_us: u64, crash: Crash) -> Vec<Fault> {
        let call = self.choose(&[DiskCall::Write, DiskCall::Sync, DiskCall::Name]);
        let step = self.choose(&[1, 1, 2, 5]);
        let first = self.below(u64::from(step)) as u32;
        let nth = |starts| {
            let mut aim = Aim::default();
            aim.cue = Some(Cue::Start);
            aim.skip = starts;
            aim.timeout = Duration::MAX;
            let fault = Span { at_us, for_us: DOWN_US }.of(crash(node, Some(call), first + starts * step));
            self.aim(vec![fault], &aim)
        };
        (0..MAX_CRASHES).flat_map(nth).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use sim_supervisor::cluster::FaultKind;

    use super::*;
    use crate::draw::draw;
    use crate::file::tests::changed;
    use crate::site::Hashes;

    #[test]
    fn each_crash_of_a_loop_waits_for_the_next_start_and_a_later_call() {
        let (cluster, mut loops) = (Arc::new(changed("#top", "faults = ['kill']").unwrap()), 0);
        for scenario in (0..100).map(|seed| draw(seed, &cluster, &Hashes::new())) {
            scenario.validate().unwrap();
            let skips = scenario.faults.iter().filter_map(|fault| match &fault.kind {
                FaultKind::Aimed { aim, kind } if let FaultKind::Kill { skip, .. } = **kind => {
                    (aim.cue == Some(Cue::Start)).then_some((aim.skip, skip))
                }
                _ => None,
            });
            let (starts, calls): (Vec<u32>, Vec<u32>) = skips.unzip();
            if !starts.is_empty() {
                assert!(starts.into_iter().eq(0..MAX_CRASHES) && calls.is_sorted_by(|a, b| a < b), "{calls:?}");
                loops += 1;
            }
        }
        assert!((8..30).contains(&loops), "{loops}");
    }
}
