//! Sweeps with one mutant switched on, until a universe fails or the time is over.
//!
//! Each seed is played by a process of its own, so a mutant that hangs or crashes ends only that one. Each seed is also played
//! once without any mutant. A seed that fails there does not count, and a digest that differs from there shows that the mutant
//! has changed the run. A run that never comes to the place of a mutant, or in which a dropped condition never decides, would
//! go the same way with it. So only its time is counted.

#![expect(clippy::disallowed_types, reason = "threads of the host share the original runs")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use anyhow::Context;
use commands::Progress;
use serde::{Deserialize, Serialize};

use super::sites::{REACHED, SWITCH};

/// A run hangs if it takes this many CPU seconds more than twice its time without the mutant.
const HANG_SECONDS: u64 = 20;

/// The CPU seconds of a run without a mutant.
const ORIGINAL_SECONDS: u64 = 600;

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
    first_seed: u64,
    cpu_seconds: u64,
    /// The runs without a mutant, by their seeds.
    originals: Mutex<BTreeMap<u64, Arc<Summary>>>,
}

impl Hunter {
    /// The traces of failures go to the folder `failures`, into a folder for each mutant.
    pub fn new(sim: &Path, failures: PathBuf, first_seed: u64, cpu_seconds: u64) -> Self {
        Self { sim: sim.to_owned(), failures, first_seed, cpu_seconds, originals: Mutex::default() }
    }

    /// The mutants that the first seeds reach.
    pub fn reached(&self, seeds: u64) -> anyhow::Result<BTreeSet<usize>> {
        let (progress, mut reached) = (Progress::new(seeds, "seeds", None), BTreeSet::new());
        for seed in (self.first_seed..).take(seeds as usize) {
            reached.extend(&self.original(seed)?.reached);
            progress.advance(1);
        }
        Ok(reached)
    }

    /// The run without a mutant.
    fn original(&self, seed: u64) -> anyhow::Result<Arc<Summary>> {
        let mut originals = self.originals.lock().expect("no hunt panics");
        if let Some(known) = originals.get(&seed) {
            return Ok(Arc::clone(known));
        }
        let original = self.sweep(seed, "none", ORIGINAL_SECONDS)?;
        let original = original.with_context(|| format!("seed {seed} crashes without a mutant"))?;
        Ok(Arc::clone(originals.entry(seed).or_insert(Arc::new(original))))
    }

    pub fn hunt(&self, mutant: usize) -> anyhow::Result<Fate> {
        let (mut cpu_us, mut fate) = (0, Fate::NotReached);
        for seed in self.first_seed.. {
            if cpu_us >= self.cpu_seconds * 1_000_000 {
                break;
            }
            let original = self.original(seed)?;
            if !original.reached.contains(&mutant) {
                cpu_us += original.cpu_us;
                continue;
            }
            let limit = HANG_SECONDS + 2 * original.cpu_us / 1_000_000;
            let Some(mutated) = self.sweep(seed, &mutant.to_string(), limit)? else {
                let how = format!("seed {seed} hangs or crashes");
                return Ok(Fate::Noticed { cpu_seconds: cpu_us as f64 / 1e6, how });
            };
            cpu_us += mutated.cpu_us;
            if original.failures.is_empty()
                && let [Failure { outcome: Outcome { verdict, checker, anomaly } }] = &mutated.failures[..]
            {
                let how = format!("{verdict}/{checker}/{anomaly}, seed {seed}");
                return Ok(Fate::Noticed { cpu_seconds: cpu_us as f64 / 1e6, how });
            }
            let has_changed = mutated.digest != original.digest || fate == Fate::ChangesRuns;
            fate = if has_changed { Fate::ChangesRuns } else { Fate::ChangesNoRun };
        }
        Ok(fate)
    }

    /// Plays one seed. `None` if a signal has ended the process: it has crashed, or used up its time or its memory.
    fn sweep(&self, seed: u64, mutant: &str, cpu_seconds: u64) -> anyhow::Result<Option<Summary>> {
        let limits = format!("ulimit -c 0; ulimit -t {cpu_seconds}; ulimit -d {MEMORY_KIB}; exec \"$@\"");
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
        sweep.args(["--seeds", &format!("{seed}..{}", seed + 1), "--failures"]).arg(self.failures.join(mutant));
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
