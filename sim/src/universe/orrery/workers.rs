//! The workers of a parallel query, as coroutines that take turns in a drawn order.
//!
//! A worker stops before each access to the store. Its whole statement then stops too, so the node can commit and collect
//! garbage between any two accesses of any two workers.

use std::cell::RefCell;

use corosensei::{CoroutineResult, ScopedCoroutine};
use engine::workers::{Work, Workers};

use super::running::{keep_stack, take_stack};
use crate::hardware::draw::{Dice, below};

/// Each has a stack. More workers would only take fewer parts each.
const MAX_WORKERS: usize = 4;

pub(crate) struct Interleaved<'a> {
    pub dice: RefCell<Dice>,
    pub stack_bytes: usize,
    /// Stops the statement.
    pub pause: &'a dyn Fn(),
}

/// Lets a worker go on until its next stop. Returns false if it has ended.
type Resume<'a> = &'a mut dyn FnMut() -> bool;

impl Interleaved<'_> {
    /// Starts so many more workers, each within the scope of the one before, and then runs all to their ends.
    fn start(&self, count: usize, work: &dyn Fn(&dyn Fn()), mut workers: Vec<Resume<'_>>) {
        if count == 0 {
            while !workers.is_empty() {
                let chosen = below(&mut *self.dice.borrow_mut(), workers.len() as u64) as usize;
                if workers[chosen]() {
                    (self.pause)();
                } else {
                    _ = workers.swap_remove(chosen);
                }
            }
            return;
        }
        let mut stack = take_stack(self.stack_bytes);
        ScopedCoroutine::with_stack(&mut stack, |worker, ()| work(&|| worker.suspend(()))).scope(|mut worker| {
            let mut resume = || worker.resume(()) == CoroutineResult::Yield(());
            let mut all: Vec<Resume<'_>> = vec![&mut resume];
            all.extend(workers.into_iter().map(|other| other as Resume<'_>));
            self.start(count - 1, work, all);
        });
        keep_stack(stack);
    }
}

impl<T> Workers<T> for Interleaved<'_> {
    fn run(&self, shared: &T, count: usize, work: Work<'_, T>) {
        let count = 1 + below(&mut *self.dice.borrow_mut(), count.min(MAX_WORKERS) as u64) as usize;
        self.start(count, &|pause| work(shared, pause), Vec::new());
    }
}
