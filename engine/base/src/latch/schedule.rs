//! Lets a test run its threads one at a time, in an order that it decides.
//!
//! All threads of such a test are coroutines on one thread of the operating system, so none may block. Each
//! [`Latch`](super::Latch) that is created during [`run`] calls the test's scheduler instead: before a thread takes the latch,
//! for as long as the latch is busy, and before the thread releases it. Other latches pay one comparison for this at each
//! end. It cannot be left out with `cfg(test)`, because the tests that need it are in other crates.

use std::cell::Cell;
use std::ops::{Deref, DerefMut};

thread_local! {
    static SWITCH: Cell<Option<fn()>> = const { Cell::new(None) };
}

/// Runs a test. `switch` lets the scheduler choose the thread that goes on, as `shuttle::thread::yield_now` does.
pub fn run(switch: fn(), test: impl FnOnce()) {
    SWITCH.set(Some(switch));
    test();
    SWITCH.set(None);
}

/// How the threads at a latch take turns. It is empty unless the latch was created during a run.
#[derive(Debug)]
pub(super) struct Turns(Option<fn()>);

impl Default for Turns {
    fn default() -> Self {
        Self(SWITCH.get())
    }
}

impl Turns {
    pub fn is_scheduled(&self) -> bool {
        self.0.is_some()
    }

    /// Lets other threads go on until the latch is free.
    #[inline]
    pub fn take(&self, is_busy: impl Fn() -> bool) -> Turn {
        if let Some(switch) = self.0 {
            wait(switch, &is_busy);
        }
        Turn(self.0)
    }
}

#[cold]
fn wait(switch: fn(), is_busy: &dyn Fn() -> bool) {
    switch();
    while is_busy() {
        switch();
    }
}

/// Lets other threads go on when it is dropped.
pub(super) struct Turn(Option<fn()>);

impl Turn {
    pub fn guard<C>(self, content: C) -> Guard<C> {
        Guard { _turn: self, content }
    }
}

impl Drop for Turn {
    #[inline]
    fn drop(&mut self) {
        if let Some(switch) = self.0
            && !std::thread::panicking()
        {
            switch();
        }
    }
}

/// The fields are dropped in this order, so other threads also run while the latch is still held.
pub(super) struct Guard<C> {
    _turn: Turn,
    content: C,
}

impl<C: Deref> Deref for Guard<C> {
    type Target = C::Target;

    fn deref(&self) -> &C::Target {
        &self.content
    }
}

impl<C: DerefMut> DerefMut for Guard<C> {
    fn deref_mut(&mut self) -> &mut C::Target {
        &mut self.content
    }
}
