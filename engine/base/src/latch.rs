//! The one place where threads wait for each other.
//!
//! The engine itself has no threads, but a host may use a database from several. What these share is behind a [`Latch`].
//! What readers need is only locked for moments, never while a statement runs or a disk syncs for long. Nobody takes a latch
//! that the same thread holds already.
//!
//! Tests can run threads by a [`schedule`], which decides at each latch who goes on.

#![expect(clippy::disallowed_types, reason = "all other code uses this latch")]

pub mod schedule;

use std::ops::{Deref, DerefMut};
use std::sync::TryLockError::WouldBlock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{RwLock, RwLockWriteGuard};

use self::schedule::{Guard, Turns};

/// Data that many threads can read at the same time, or one can change.
#[derive(Debug, Default)]
pub struct Latch<T> {
    content: RwLock<T>,
    /// How many threads have begun to wait for the latch, and how many of them have got it.
    waited: AtomicUsize,
    served: AtomicUsize,
    turns: Turns,
}

impl<T: Clone> Clone for Latch<T> {
    fn clone(&self) -> Self {
        Self::new(self.read().clone())
    }
}

/// After a panic halfway through a change, the data is in doubt.
const IN_DOUBT: &str = "a thread has panicked while it changed shared data";

impl<T> Latch<T> {
    pub fn new(content: T) -> Self {
        Self {
            content: RwLock::new(content),
            waited: AtomicUsize::new(0),
            served: AtomicUsize::new(0),
            turns: Turns::default(),
        }
    }

    /// The content, if no thread has panicked while it changed that.
    pub fn get_mut(&mut self) -> Option<&mut T> {
        self.content.get_mut().ok()
    }

    /// Whether a thread has panicked while it changed the content.
    pub fn is_poisoned(&self) -> bool {
        self.content.is_poisoned()
    }

    /// Whether the threads at this latch run by a [`schedule`]. Then they share one real thread, which must never block.
    pub fn is_scheduled(&self) -> bool {
        self.turns.is_scheduled()
    }

    #[cold]
    fn wait<G>(&self, take: impl FnOnce() -> G) -> G {
        self.waited.fetch_add(1, Ordering::Relaxed);
        let guard = take();
        self.served.fetch_add(1, Ordering::Relaxed);
        guard
    }

    /// Lets the threads that wait now take the latch. The latch is not fair, so a thread that takes it again at once would
    /// keep them out.
    pub fn give_way(&self) {
        let waited = self.waited.load(Ordering::Relaxed);
        while self.served.load(Ordering::Relaxed) < waited {
            std::thread::yield_now();
        }
    }

    /// # Panics
    /// If a thread has panicked while it changed the content.
    pub fn read(&self) -> impl Deref<Target = T> {
        let turn = self.turns.take(|| matches!(self.content.try_read(), Err(WouldBlock)));
        turn.guard(
            self.content.try_read().map_err(drop).or_else(|()| self.wait(|| self.content.read())).expect(IN_DOUBT),
        )
    }

    /// # Panics
    /// As [`Latch::read`].
    pub fn write(&self) -> Exclusive<'_, T> {
        let turn = self.turns.take(|| matches!(self.content.try_write(), Err(WouldBlock)));
        // The error of a poisoned lock holds that lock, so it must be dropped before the wait.
        let locked = self.content.try_write().map_err(drop).or_else(|()| self.wait(|| self.content.write()));
        Exclusive(turn.guard(locked.expect(IN_DOUBT)))
    }
}

/// The content of a latch, which no other thread can use until this is dropped.
#[must_use = "the latch is released at once"]
pub struct Exclusive<'a, T>(Guard<RwLockWriteGuard<'a, T>>);

impl<T> Deref for Exclusive<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for Exclusive<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::Latch;

    #[test]
    #[should_panic = "a thread has panicked while it changed shared data"]
    fn a_poisoned_latch_refuses_a_writer_instead_of_waiting_for_itself() {
        let latch = Latch::new(0);
        let change = || {
            let _content = latch.write();
            panic!("halfway through a change");
        };
        assert!(catch_unwind(AssertUnwindSafe(change)).is_err());
        drop(latch.write());
    }
}
