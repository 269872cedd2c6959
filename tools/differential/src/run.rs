//! Runs the numbered cases of a seed, on several threads.

use std::sync::atomic::{AtomicU64, Ordering};

use commands::Progress;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use rustix::time::{ClockId, clock_gettime};

use crate::ast::Case;
use crate::coverage::Tally;
use crate::judge::{Mismatch, judge};
use crate::shrink::shrink;

/// The minimum and maximum number of bytes that a case is generated from.
const BYTES: (usize, usize) = (1_000, 8_000);

#[derive(Clone, Copy, Debug)]
pub struct Run {
    /// The minimum number of queries, unless the run ends early because of mismatches.
    pub queries: u64,
    pub seed: u64,
    /// The number of threads.
    pub jobs: u64,
    /// The number of mismatches after which the run ends.
    pub most: u64,
    /// The only case to run; `None` runs all in order.
    pub case: Option<u64>,
}

#[derive(Clone, Debug)]
pub struct Found {
    pub case: u64,
    /// How many queries the same thread had run before.
    pub queries: u64,
    /// The case after shrinking.
    pub small: Case,
    /// The mismatch that the shrunk case causes.
    pub mismatch: Mismatch,
}

/// The bytes from which a case is generated.
pub fn bytes(seed: u64, number: u64) -> Vec<u8> {
    // The seed and the number form the key, so that each case can be generated without those before it.
    let mut key = [0; 32];
    key[..8].copy_from_slice(&seed.to_le_bytes());
    key[8..16].copy_from_slice(&number.to_le_bytes());
    let mut rng = ChaCha8Rng::from_seed(key);
    let length = BYTES.0 + (rng.next_u64() as usize) % (BYTES.1 - BYTES.0);
    let mut bytes = vec![0; length];
    rng.fill_bytes(&mut bytes);
    bytes
}

pub fn case(seed: u64, number: u64) -> Case {
    crate::case_of(&bytes(seed, number))
}

/// Judges a case and shrinks it if there is a mismatch.
pub fn play(case: Case, tally: &mut Tally) -> anyhow::Result<Option<(Case, Mismatch)>> {
    judge(&case, tally)?.map(|mismatch| shrink(case, mismatch)).transpose()
}

/// Runs cases until there were enough queries or mismatches. Calls `tell` with each mismatch at once. Returns the
/// coverage, the mismatches in the order of their cases, and the CPU time in seconds.
pub fn run(run: &Run, tell: &(dyn Fn(&Found) + Sync)) -> anyhow::Result<(Tally, Vec<Found>, f64)> {
    let progress = Progress::new(run.queries, "queries", None);
    progress.say("0 mismatches");
    // The judge catches panics and reports them as mismatches, so the default hook would only clutter the output.
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    let (next, found) = (AtomicU64::new(0), AtomicU64::new(0));
    let results: Vec<anyhow::Result<(Tally, Vec<Found>)>> = std::thread::scope(|scope| {
        let threads: Vec<_> =
            (0..run.jobs).map(|_| scope.spawn(|| work(run, &progress, &next, &found, tell))).collect();
        let joined = threads.into_iter().map(|thread| match thread.join() {
            Ok(result) => result,
            Err(panic) => std::panic::resume_unwind(panic),
        });
        joined.collect()
    });
    std::panic::set_hook(hook);
    drop(progress);
    let (mut tally, mut all) = (Tally::default(), Vec::new());
    for result in results {
        let (some, found) = result?;
        tally.add(some);
        all.extend(found);
    }
    all.sort_by_key(|found| found.case);
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Ok((tally, all, time.tv_sec as f64 + time.tv_nsec as f64 * 1e-9))
}

fn work(
    run: &Run,
    progress: &Progress,
    next: &AtomicU64,
    found: &AtomicU64,
    tell: &(dyn Fn(&Found) + Sync),
) -> anyhow::Result<(Tally, Vec<Found>)> {
    let mut tally = Tally::default();
    let mut mine = Vec::new();
    loop {
        let number = next.fetch_add(1, Ordering::Relaxed);
        let number = match run.case {
            // With --case, the first thread runs that case and all others end here.
            Some(_) if number > 0 => break,
            Some(only) => only,
            None if progress.done() >= run.queries => break,
            None => number,
        };
        if found.load(Ordering::Relaxed) >= run.most {
            break;
        }
        let before = tally.queries;
        if let Some((small, mismatch)) = play(case(run.seed, number), &mut tally)? {
            let total = found.fetch_add(1, Ordering::Relaxed) + 1;
            progress.say(format!("{total} mismatches"));
            let found = Found { case: number, queries: tally.queries, small, mismatch };
            progress.aside(|| tell(&found));
            mine.push(found);
        }
        progress.advance(tally.queries - before);
    }
    Ok((tally, mine))
}
