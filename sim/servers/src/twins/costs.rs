//! Judges what jobs cost: the memory that they really allocate must stay near what the engine has counted.
//!
//! The allocator counts for a whole thread. So only a *frugal* cluster is judged: a single node, whose uncounted buffers are small.
//! The same run shows whether a job works for long without a step, at which alone it could notice a cancellation.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use engine::sql::SessionId;
use engine::sql::memory::MemoryBudget;
use sim_core::verdict::Verdict;
use sim_hardware::heap;

use crate::environment::{Environment, Interleaving, Setting};
use crate::machines::World;
use crate::stores::Store;

/// The sizes of the programs. At the first, 300 uncounted bytes for each row exceed the slack, and at the last 100.
pub(super) const SIZES: [u32; 3] = [8_000, 8_000, 24_000];

/// The size of a program whose rows have a padding. Its simulated files are in memory, and take 20 times the bytes of its rows.
pub(super) const MOST_WIDE_ROWS: u32 = 8_000;

/// The size of a program with a loop. Some loops take quadratic time, as they do in PostgreSQL.
pub(super) const ROUNDS: u32 = 1_500;

/// The engine only estimates sizes, and a growing vector has up to twice the room that it uses.
const FACTOR: isize = 3;
/// For the batches and buffers of a job, which do not grow with its rows. A sort that spills and passes its rows on has 2,085 KiB.
const SLACK_BYTES: isize = 2_304 << 10;

/// Memory is uncounted if it stays so for this many steps. For a step or two, one owner can have given its reservation back before the
/// next one has made its own: a routine and its caller, or a job and its connection.
const LASTING_STEPS: usize = 3;

/// Between two steps, a job looks at about a thousand rows.
const MOST_ALLOCATIONS_OF_STEP: u64 = 200_000;

const FRUGAL_KNOBS: [(&str, usize); 16] = [
    ("btree.keep_record", 0),
    ("btree.log_chunk", 32 << 10),
    ("btree.logged_pages", 16),
    ("btree.resident_bytes", 0),
    ("check.skip", 1),
    ("ddl.memory", 32 << 10),
    ("executor.batch", 32),
    ("join.kept", 32 << 10),
    ("locks.memory", 64 << 10),
    ("mvcc.recent_keys", 256),
    ("mvcc.spill_chunk", 32 << 10),
    ("node.result_part", 32 << 10),
    ("node.steps_at_once", 100),
    ("spill.block", 4 << 10),
    ("spool.memory", 32 << 10),
    ("statistics.sample", 300),
];

pub(super) fn frugal(cluster: &crate::Scenario) -> crate::Scenario {
    let environment = Environment {
        disks: None,
        jobs: Some(Interleaving { held_ppm: 0 }),
        settings: vec![(Setting::TransactionMemory, 64 << 10)],
        knobs: FRUGAL_KNOBS.into_iter().map(|(name, value)| (name.into(), value)).collect(),
    };
    crate::Scenario { environment, stores: vec![Store::frugal()], ..cluster.clone() }
}

#[derive(Clone, Copy, Default)]
pub(super) struct Work {
    pub jobs: u64,
    pub steps: u64,
}

impl Work {
    pub fn since(self, before: Self) -> Self {
        Self { jobs: self.jobs - before.jobs, steps: self.steps - before.steps }
    }
}

/// The work of the jobs of each session, and the worst that any job has done since it was last judged.
#[derive(Default)]
pub struct Costs {
    /// By `pg_backend_pid()`.
    work: RefCell<BTreeMap<u32, Work>>,
    /// The bytes that a job had allocated and counted, when they were furthest apart.
    memory: Cell<(isize, isize)>,
    longest_step: Cell<u64>,
    /// The steps of all jobs.
    steps: Cell<u64>,
}

impl Costs {
    pub(super) fn work(&self, process: u32) -> Work {
        self.work.borrow().get(&process).copied().unwrap_or_default()
    }

    /// A job begins.
    pub fn meter(&self, budget: MemoryBudget, session: SessionId) -> Meter {
        let process = session.process();
        self.work.borrow_mut().entry(process).or_default().jobs += 1;
        Meter {
            budget,
            process,
            first_bytes: heap::usage().bytes,
            least_counted: usize::MAX,
            latest: [(0, 0); LASTING_STEPS],
            steps: self.steps.get(),
        }
    }
}

/// Follows one job.
pub struct Meter {
    budget: MemoryBudget,
    process: u32,
    first_bytes: isize,
    /// After any step so far. That includes the fixed amount which a job reserves for buffers that are small here.
    least_counted: usize,
    /// The bytes that were allocated and counted after each of the latest steps.
    latest: [(isize, isize); LASTING_STEPS],
    /// What [`Costs::steps`] is as long as no other job takes a step.
    steps: u64,
}

fn excess((allocated, counted): (isize, isize)) -> isize {
    allocated - FACTOR * counted
}

impl Meter {
    /// Lets the job take a step. `step` returns `None` if the job has ended.
    pub fn measure<T>(&mut self, costs: &Costs, step: impl FnOnce() -> Option<T>) -> Option<T> {
        let before = heap::usage();
        let stop = step();
        let (after, used) = (heap::usage(), self.budget.used());
        self.least_counted = self.least_counted.min(used);
        let memory = (after.bytes - self.first_bytes, (used - self.least_counted).cast_signed());
        self.latest.rotate_left(1);
        self.latest[0] = memory;
        let lasting = self.latest.into_iter().min_by_key(|memory| excess(*memory)).expect("there are several");
        // The heap and the budget are those of all jobs, so a job is judged only while it runs alone.
        let is_alone = costs.steps.replace(costs.steps.get() + 1) == self.steps;
        self.steps += 1;
        if is_alone && stop.is_some() && excess(lasting) > excess(costs.memory.get()) {
            costs.memory.set(lasting);
        }
        costs.longest_step.update(|longest| longest.max(after.allocations - before.allocations));
        costs.work.borrow_mut().entry(self.process).or_default().steps += 1;
        stop
    }
}

/// Judges the jobs of the statement that has just ended.
pub(super) fn judge(world: &World, statement: &str) -> Result<(), Verdict> {
    let (memory @ (allocated, counted), longest_step) = (world.costs.memory.take(), world.costs.longest_step.take());
    // Without a job, or in a program with another allocator, nothing was measured.
    world.record.compared("costs", u64::from(longest_step > 0));
    // The figures differ between builds, so they stay out of the story and its digest.
    let fail = |anomaly, message| Err(Verdict::Safety(world.record.finding("costs", anomaly, message)));
    if excess(memory) > SLACK_BYTES {
        let (allocated, counted) = (allocated >> 10, counted >> 10);
        return fail(
            "uncounted-memory",
            format!("{allocated} KiB are allocated, and {counted} KiB counted, in {statement}"),
        );
    }
    if longest_step > MOST_ALLOCATIONS_OF_STEP {
        return fail("long-step", format!("nothing could cancel {longest_step} allocations in a row, in {statement}"));
    }
    Ok(())
}
