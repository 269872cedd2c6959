//! Runs the threads of a test one at a time, in an order that a seed decides.
//!
//! Each [`Latch`](super::Latch) that is created during such a run first takes a lock of shuttle, which decides who gets it. So
//! the lock behind that never blocks. All threads of a run share one thread of the operating system, and other tests are
//! not concerned.

use std::cell::Cell;
use std::ops::{Deref, DerefMut};

use shuttle::scheduler::RandomScheduler;
use shuttle::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use shuttle::{Config, Runner};

thread_local! {
    static RUNS: Cell<bool> = const { Cell::new(false) };
}

/// Runs a test with this many schedules. It starts its threads with `shuttle::thread`.
pub fn run(schedules: usize, test: impl Fn() + Send + Sync + 'static) {
    let mut config = Config::new();
    // Without optimization, SQL needs a large stack.
    config.stack_size = 4 << 20;
    RUNS.set(true);
    Runner::new(RandomScheduler::new_from_seed(1, schedules), config).run(test);
    RUNS.set(false);
}

/// The lock of shuttle; `None` outside of a run.
#[derive(Debug)]
pub struct Turns(Option<RwLock<()>>);

impl Default for Turns {
    fn default() -> Self {
        Self(RUNS.get().then(|| RwLock::new(())))
    }
}

impl Turns {
    pub fn read(&self) -> Option<RwLockReadGuard<'_, ()>> {
        self.0.as_ref().map(|lock| lock.read().expect("no thread has panicked"))
    }

    pub fn write(&self) -> Option<RwLockWriteGuard<'_, ()>> {
        self.0.as_ref().map(|lock| lock.write().expect("no thread has panicked"))
    }
}

/// The fields are dropped in this order, so the content is free when the next thread gets its turn.
pub struct Guard<C, T> {
    pub content: C,
    pub _turn: T,
}

impl<C: Deref, T> Deref for Guard<C, T> {
    type Target = C::Target;

    fn deref(&self) -> &C::Target {
        &self.content
    }
}

impl<C: DerefMut, T> DerefMut for Guard<C, T> {
    fn deref_mut(&mut self) -> &mut C::Target {
        &mut self.content
    }
}
