//! A statement that runs apart from its node, and takes virtual time.
//!
//! The engine runs such a statement as a whole. Here it is a coroutine with a stack of its own, which stops before each
//! access to the store, and at the checkpoints of other long work. It goes on in a later turn of the node. In between, the node serves others, applies commits and
//! collects garbage, as it does beside the threads of a server.

use corosensei::{Coroutine, CoroutineResult};
use engine::node::{Done, Job, Replica};
use engine::sql::executor::Spill;
use scenarios::{FaultKind, Scenario, WorkloadKind};
use sim_harness::coroutines::{Interleaved, finish, take_stack};

use super::postgres::Parts;
use super::temporary::JobFiles;
use crate::hardware::draw::{Dice, below};
use sim_core::host::stacks;

/// How long an access to the store takes, in nanoseconds. Each statement has one of these. With the longest, a commit
/// can happen before each access.
const PACES: [u64; 4] = [50_000, 50_000, 1_000_000, 20_000_000];

/// Some statements stall at one of their first accesses, like a thread that loses its core, and go on when garbage has been
/// collected. That is the worst moment for a reader. This many accesses are candidates.
const STALLS: u64 = 12;

/// How large the stack of each statement of a universe must be. Only scripts and visitors can have statements of any depth.
pub(super) fn stack_bytes(scenario: &Scenario) -> usize {
    let has_visitors = scenario.faults.iter().any(|fault| matches!(fault.kind, FaultKind::Statement { .. }));
    if matches!(scenario.workload.kind(), WorkloadKind::Sql | WorkloadKind::File) || has_visitors {
        stacks::ANY_STATEMENT
    } else {
        stacks::SHALLOW
    }
}

pub(super) struct Running {
    /// `None` only while this is dropped.
    coroutine: Option<Coroutine<(), Stop, Done>>,
    /// When the next access is over.
    next_ns: u64,
    pace_ns: u64,
    /// From then on, accesses take no time. A client that asks again ends the statement, so one that always took longer
    /// would never end.
    patient_until_ns: u64,
    stall: Stall,
}

/// Why a statement has stopped.
enum Stop {
    Access,
    /// Its client has yet to take the last part of its rows.
    Client,
}

enum Stall {
    Never,
    /// After this many more accesses.
    After(u64),
    /// Until the watermark is another one.
    At(u64),
}

impl Running {
    pub fn start(
        (job, files, parts): (Job, Option<JobFiles>, Option<Parts>),
        replica: Replica,
        stack_bytes: usize,
        now_ns: u64,
        longest_ns: u64,
        collects_soon: bool,
        dice: &mut Dice,
    ) -> Self {
        let coroutine = Coroutine::with_stack(take_stack(stack_bytes), move |coroutine, ()| {
            let files = files.as_ref().map(|files| files as &dyn Spill);
            let pause = || coroutine.suspend(Stop::Access);
            let workers = Interleaved { dice: Dice::of([now_ns, 0, 0, 0]).into(), stack_bytes, pause: &pause };
            let Some(parts) = parts else { return job.run_on(Some(&workers), &replica, files, &pause, None) };
            let mut take = |part| parts.pass(part, || coroutine.suspend(Stop::Client));
            job.run_on(Some(&workers), &replica, files, &pause, Some(&mut take))
        });
        let pace_ns = PACES[below(dice, PACES.len() as u64) as usize];
        let stall =
            if collects_soon && below(dice, 2) == 0 { Stall::After(3 + below(dice, STALLS)) } else { Stall::Never };
        Self { coroutine: Some(coroutine), next_ns: now_ns, pace_ns, patient_until_ns: now_ns + longest_ns, stall }
    }

    /// Goes on with what is over by now. Returns the result at the end.
    ///
    /// The node waits for the disk operations of its jobs, as it waits for their latch in a server. There it gets the latch
    /// between any two accesses. So here the job stops after an access if `is_node_due`.
    pub fn go_on(&mut self, now_ns: u64, watermark: u64, is_node_due: impl Fn() -> bool) -> Option<Done> {
        while self.next_ns <= now_ns || self.patient_until_ns <= now_ns {
            self.stall = match self.stall {
                Stall::At(before) if before == watermark && now_ns < self.patient_until_ns => return None,
                Stall::At(_) | Stall::Never => Stall::Never,
                Stall::After(0) => Stall::At(watermark),
                Stall::After(accesses) => Stall::After(accesses - 1),
            };
            self.next_ns += self.pace_ns;
            match self.coroutine.as_mut()?.resume(()) {
                CoroutineResult::Return(done) => return Some(done),
                CoroutineResult::Yield(Stop::Access) if is_node_due() => return None,
                CoroutineResult::Yield(Stop::Access) => {}
                CoroutineResult::Yield(Stop::Client) => return None,
            }
        }
        None
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(coroutine) = self.coroutine.take() {
            finish(coroutine);
        }
    }
}
