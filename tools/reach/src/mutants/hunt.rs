//! Sweeps with one mutant switched on, until a universe fails or the time is over.
//!
//! The seeds are played in batches, each by a process of its own, so a mutant that hangs or crashes ends only its batch. Each
//! batch is also played once without any mutant. A seed that fails there does not count, and a digest that differs from
//! there shows that the mutant has changed a run. A batch that never comes to the place of a mutant, or in which a dropped
//! condition never decides, would go the same way with it. So only its time is counted.

#![expect(clippy::disallowed_types, reason = "threads of the host share the batches")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use anyhow::Context;
use serde::{Deserialize, Serialize};

use super::sites::{REACHED, SWITCH};

/// How many seeds one process plays.
const BATCH: u64 = 10;

/// After this many CPU seconds a batch hangs. It takes one or two in an optimised build.
const HANG_SECONDS: u64 = 20;

/// The memory of one process, in KiB. A mutant that allocates in an endless loop must not take the machine down.
const MEMORY_KIB: u64 = 8 << 20;

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "fate")]
pub enum Fate {
    /// A universe has failed, or the sweep did not end normally.
    Noticed { cpu_seconds: f64, how: String },
    /// All universes have passed, though at least one had other events. Either the checkers miss a bug, or the mutant
    /// changes only what is not promised, such as the time of a message.
    ChangesRuns,
    /// All universes had the same events as without the mutant. Either it is no mistake, or no seed brings about the case in
    /// which it is one.
    ChangesNoRun,
    /// No universe in the time came to its place, or had the case that a dropped condition is there for.
    NotReached,
}

/// What is needed of the output of `sim sweep --json`.
#[derive(Deserialize)]
struct Summary {
    cpu_us: u64,
    digest: String,
    failures: Vec<Failure>,
    /// The mutants to whose places the sweep has come.
    #[serde(skip)]
    reached: BTreeSet<usize>,
}

#[derive(Deserialize)]
struct Failure {
    seed: u64,
    outcome: Outcome,
}

#[derive(Deserialize)]
struct Outcome {
    verdict: String,
    checker: String,
    anomaly: String,
}

pub struct Hunter {
    sim: PathBuf,
    failures: PathBuf,
    cpu_seconds: u64,
    /// The batches without a mutant, by their first seed.
    originals: Mutex<BTreeMap<u64, Arc<Summary>>>,
}

impl Hunter {
    /// The traces of failures go to the folder `failures`, into a folder for each mutant.
    pub fn new(sim: &Path, failures: PathBuf, cpu_seconds: u64) -> Self {
        Self { sim: sim.to_owned(), failures, cpu_seconds, originals: Mutex::default() }
    }

    /// The batch without a mutant.
    fn original(&self, first: u64) -> anyhow::Result<Arc<Summary>> {
        let mut originals = self.originals.lock().expect("no hunt panics");
        if let Some(known) = originals.get(&first) {
            return Ok(Arc::clone(known));
        }
        let original = self.sweep(first, "none")?;
        let original = original.with_context(|| format!("the sweep from seed {first} crashes without a mutant"))?;
        Ok(Arc::clone(originals.entry(first).or_insert(Arc::new(original))))
    }

    pub fn hunt(&self, mutant: usize) -> anyhow::Result<Fate> {
        let (mut cpu_us, mut fate) = (0, Fate::NotReached);
        for first in (0..).step_by(BATCH as usize) {
            if cpu_us >= self.cpu_seconds * 1_000_000 {
                break;
            }
            let original = self.original(first)?;
            if !original.reached.contains(&mutant) {
                cpu_us += original.cpu_us;
                continue;
            }
            let Some(mutated) = self.sweep(first, &mutant.to_string())? else {
                let how = format!("the sweep from seed {first} hangs or crashes");
                return Ok(Fate::Noticed { cpu_seconds: cpu_us as f64 / 1e6, how });
            };
            cpu_us += mutated.cpu_us;
            let is_new = |failure: &&Failure| original.failures.iter().all(|known| known.seed != failure.seed);
            if let Some(Failure { seed, outcome: Outcome { verdict, checker, anomaly } }) =
                mutated.failures.iter().find(is_new)
            {
                let how = format!("{verdict}/{checker}/{anomaly}, seed {seed}");
                return Ok(Fate::Noticed { cpu_seconds: cpu_us as f64 / 1e6, how });
            }
            let has_changed = mutated.digest != original.digest || fate == Fate::ChangesRuns;
            fate = if has_changed { Fate::ChangesRuns } else { Fate::ChangesNoRun };
        }
        Ok(fate)
    }

    /// Plays one batch. `None` if a signal has ended the process: it has crashed, or used up its time or its memory.
    fn sweep(&self, first: u64, mutant: &str) -> anyhow::Result<Option<Summary>> {
        let limits = format!("ulimit -c 0; ulimit -t {HANG_SECONDS}; ulimit -d {MEMORY_KIB}; exec \"$@\"");
        let mut sweep = Command::new("sh");
        sweep.args(["-c", &limits, "sh"]).arg(&self.sim).args([
            "sweep",
            "--json",
            "--jobs",
            "1",
            "--recheck",
            "0",
            "--reports",
            "0",
        ]);
        sweep.args(["--seeds", &format!("{first}..{}", first + BATCH), "--failures"]).arg(self.failures.join(mutant));
        let output = sweep.env(SWITCH, mutant).output().context("cannot start a sweep")?;
        if output.status.code().is_none() {
            return Ok(None);
        }
        let summary: Summary = serde_json::from_slice(&output.stdout)
            .with_context(|| format!("the sweep with {SWITCH}={mutant} has printed no summary ({})", output.status))?;
        let log = String::from_utf8_lossy(&output.stderr);
        let reached = log.lines().filter_map(|line| line.split_once(REACHED)?.1.parse().ok()).collect();
        Ok(Some(Summary { reached, ..summary }))
    }
}
