//! A branch: a run that equals another one up to the n-th pass of a probe, and goes on with other random choices.
//!
//! A [`Fork`](crate::odds::Fork) counts events, and omits some later faults, to measure what a failure needs. A branch looks for
//! failures, so it keeps all faults and can add a crash. Its moment keeps its meaning when shrinking removes unrelated events.
//! And each report counts probes anyway, so finding such moments costs a run nothing.

use std::cell::Cell;
use std::fmt;

use engine_base::probe::{PROBES, Probe};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::hardware::draw::Dice;
use crate::overlaps::Overlaps;

/// The probe of planted bugs. A real bug has none, so no search may aim at it.
pub const PLANTED: &str = "a planted bug acted";

/// Whether a probe tells what the code has done. The others count step checks and planted bugs.
pub fn is_of_behaviour(probe: &str) -> bool {
    probe != PLANTED && !probe.starts_with(engine_base::check::PREFIX)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Branch {
    /// The [id](probe_id) of a probe, or of a pair of overlapping activities.
    pub probe: u32,
    /// How many passes of the probe come before the one at which the run branches.
    pub earlier_passes: u32,
    pub seed: u32,
    /// Hits the machine that has passed the probe, unless that part of the run must be free of faults.
    pub crash: Option<Crash>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Crash {
    Kill,
    PowerLoss,
}

/// A hash of the name, because faults are `Copy`. Traces store it. It is never 0.
pub fn probe_id(name: &str) -> u32 {
    (xxh3_64(name.as_bytes()) as u32).max(1)
}

impl Branch {
    pub fn new(probe: u32, earlier_passes: u32, seed: u32, crash: Option<Crash>) -> Self {
        Self { probe, earlier_passes, seed, crash }
    }

    /// Replaces a crash that is not allowed by the other kind, or else removes it.
    #[must_use]
    pub fn restricted(self, is_allowed: impl Fn(Crash) -> bool) -> Self {
        let allowed = |wanted| [wanted, Crash::PowerLoss, Crash::Kill].into_iter().find(|crash| is_allowed(*crash));
        Self { crash: self.crash.and_then(allowed), ..self }
    }

    fn find_probe(self) -> Option<&'static Probe> {
        PROBES.iter().find(|probe| probe_id(probe.name) == self.probe)
    }
}

impl fmt::Display for Branch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let crash = match self.crash {
            None => "",
            Some(Crash::Kill) => "a kill and ",
            Some(Crash::PowerLoss) => "a power loss and ",
        };
        write!(f, "{crash}other random choices at pass {} of ", u64::from(self.earlier_passes) + 1)?;
        match self.find_probe() {
            Some(probe) => write!(f, "\"{}\"", probe.name),
            None => write!(f, "the overlap or probe {}", self.probe),
        }
    }
}

/// The branch of this thread's run, until its moment has come.
pub struct PendingBranch {
    branch: Cell<Option<Branch>>,
    probe: Option<&'static Probe>,
    run_seed: u64,
}

impl PendingBranch {
    pub fn new(branch: Option<Branch>, run_seed: u64) -> Self {
        Self { branch: Cell::new(branch), probe: branch.and_then(Branch::find_probe), run_seed }
    }

    /// Returns the dice for the new choices, and the crash, once: when the probe was passed often enough.
    #[inline]
    pub fn take_if_due(&self, overlaps: Option<&Overlaps>) -> Option<(Dice, Option<Crash>)> {
        let branch = self.branch.get()?;
        let passes = match self.probe {
            Some(probe) => probe.hits.get(),
            None => overlaps?.count_of(branch.probe),
        };
        if passes <= u64::from(branch.earlier_passes) {
            return None;
        }
        self.branch.set(None);
        Some((Dice::of([branch.seed.into(), self.run_seed, 0, 0]), branch.crash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_branch_is_due_once() {
        let pending = PendingBranch::new(Some(Branch::new(probe_id("overlap: crash + locks"), 1, 0, None)), 0);
        let overlaps = Overlaps::default();
        let _locks = overlaps.begin("locks");
        for is_due in [false, true, false] {
            drop(overlaps.begin("crash"));
            assert_eq!(pending.take_if_due(Some(&overlaps)).is_some(), is_due);
        }
    }

    #[test]
    fn only_allowed_crashes_remain() {
        let branch = Branch::new(1, 0, 0, Some(Crash::Kill));
        assert_eq!(branch.restricted(|_| true), branch);
        assert_eq!(branch.restricted(|crash| crash == Crash::PowerLoss).crash, Some(Crash::PowerLoss));
        assert_eq!(branch.restricted(|_| false).crash, None);
    }
}
