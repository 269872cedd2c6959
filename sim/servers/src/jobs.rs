//! Runs the jobs of a server as coroutines, in place of threads.
//!
//! A job stops between any two of its steps, as do its parallel workers. A task of the machine lets it take some steps, and then
//! sleeps, so the node has turns in between. Some jobs are held for long at one step, like a thread that has lost its core.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::Duration;

use corosensei::Coroutine;
use engine::sql::Output;
use madsim::time::sleep;
use server::hosting::Job;
use sim_core::machine::scaled;
use tokio::sync::mpsc::Sender;
use tokio::sync::mpsc::error::TrySendError;

use super::environment::Interleaving;
use super::machines::{Machine, World};
use crate::twins::costs::Meter;
use sim_core::host::stacks;
use sim_hardware::draw::{Dice, below, chance};
use sim_harness::coroutines::{Interleaved, finish, take_stack};

/// After so many sleeps, a job takes twice as many steps at once. So a million steps take less than 200 ms.
const SLEEPS_PER_DOUBLING: u64 = 8;

/// So many steps of a job are candidates for its hold.
const HELD_STEPS: u64 = 512;

/// Long enough for an election.
const LONGEST_HOLD_MS: u64 = 1_500;

/// The jobs of one process. To be dropped after its node, which cancels them.
pub(super) struct Jobs<'a> {
    world: &'a Rc<World>,
    machine: &'a Rc<Machine>,
    /// A kill drops the tasks in any order. These references keep each job until it is cancelled.
    running: RefCell<Vec<Rc<RefCell<Running>>>>,
}

impl<'a> Jobs<'a> {
    pub fn new(world: &'a Rc<World>, machine: &'a Rc<Machine>) -> Self {
        Self { world, machine, running: RefCell::default() }
    }

    pub fn start(&self, job: Job) {
        if self.machine.resources.0.read().lacks_threads {
            return job.refuse(&std::io::ErrorKind::WouldBlock.into());
        }
        let Some(interleaving) = self.world.scenario.environment.jobs else {
            let duration = Duration::from_millis(self.world.below(50) as u64);
            madsim::task::spawn_local(async move {
                sleep(duration).await;
                job.run();
            });
            return;
        };
        let meter = self.world.costs.meter(job.memory(), job.session());
        let job = Rc::new(RefCell::new(Running::new(job, self.world.new_dice())));
        let mut running = self.running.borrow_mut();
        running.retain(|other| Rc::strong_count(other) > 1);
        running.push(Rc::clone(&job));
        madsim::task::spawn_local(drive(Rc::clone(self.world), Rc::clone(self.machine), job, meter, interleaving));
    }
}

async fn drive(
    world: Rc<World>,
    machine: Rc<Machine>,
    job: Rc<RefCell<Running>>,
    mut meter: Meter,
    interleaving: Interleaving,
) {
    let dice = &mut world.new_dice();
    let held_step = chance(dice, interleaving.held_ppm).then(|| scaled(dice, HELD_STEPS));
    let first_slice = 1 + scaled(dice, 64);
    let mut next_sleep = below(dice, first_slice);
    let mut sleeps = 0;
    for step in 0.. {
        if held_step == Some(step) && world.is_disturbed.get() && !machine.is_guest {
            sleep(Duration::from_millis(below(dice, LONGEST_HOLD_MS))).await;
        }
        machine.jobs_held.wait().await;
        let stop = meter.measure(&world.costs, || job.borrow_mut().resume());
        // The job has a thread of its own, so the node does not wait for its use of the disk.
        machine.disk_clock.skip(machine.disk.take_busy_us());
        world.halt_without_power(&machine).await;
        let has_triggered = world.check_probes(&machine);
        match stop {
            None => return,
            // The next attempt to send finds out if the client is gone.
            Some(Stop::Client(parts)) => drop(parts.reserve().await),
            Some(Stop::Step) if step >= next_sleep || has_triggered => {
                sleep(Duration::from_millis(1)).await;
                sleeps += 1;
                next_sleep = step + (first_slice << (sleeps / SLEEPS_PER_DOUBLING).min(16));
            }
            Some(Stop::Step) => {}
        }
    }
}

struct Running {
    /// `None` only while this is dropped.
    coroutine: Option<Coroutine<(), Stop, ()>>,
    is_abandoned: Rc<Cell<bool>>,
}

/// Why a job has stopped.
enum Stop {
    Step,
    /// Its client has yet to take the last part of its rows.
    Client(Sender<Output>),
}

impl Running {
    fn new(job: Job, dice: Dice) -> Self {
        let is_abandoned = Rc::new(Cell::new(false));
        let gives_up = Rc::clone(&is_abandoned);
        let stack_bytes = stacks::ANY_STATEMENT;
        let coroutine = Coroutine::with_stack(take_stack(stack_bytes), move |coroutine, ()| {
            let pause = || coroutine.suspend(Stop::Step);
            let workers = Interleaved { dice: dice.into(), stack_bytes, pause: &pause };
            job.run_on(Some(&workers), &pause, |parts, mut part| {
                loop {
                    match parts.try_send(part) {
                        Ok(()) => return ControlFlow::Continue(()),
                        Err(TrySendError::Full(unsent)) if !gives_up.get() => part = unsent,
                        Err(_) => return ControlFlow::Break(()),
                    }
                    coroutine.suspend(Stop::Client(parts.clone()));
                }
            });
        });
        Self { coroutine: Some(coroutine), is_abandoned }
    }

    /// `None` if the job has ended.
    fn resume(&mut self) -> Option<Stop> {
        self.coroutine.as_mut()?.resume(()).as_yield()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.is_abandoned.set(true);
        if let Some(coroutine) = self.coroutine.take() {
            finish(coroutine);
        }
    }
}
