//! The stacks of statements that run as coroutines, and the workers of a parallel query, which take turns in a drawn order.
//!
//! A worker stops before each access to the store. Its whole statement then stops too, so the node can commit and collect
//! garbage between any two accesses of any two workers.

use std::cell::RefCell;

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, ScopedCoroutine};
use engine::workers::{Work, Workers};
use sim_core::host::stacks;

use sim_hardware::draw::Dice;
use sim_hardware::draw::below;

/// Each has a stack. More workers would only take fewer parts each.
const MAX_WORKERS: usize = 4;

thread_local! {
    /// The stacks of statements that have ended. A new stack costs more than most statements.
    static STACKS: RefCell<Vec<DefaultStack>> = const { RefCell::new(Vec::new()) };
}

pub fn take_stack(bytes: usize) -> DefaultStack {
    STACKS.with_borrow_mut(Vec::pop).unwrap_or_else(|| stacks::for_coroutine(bytes))
}

fn keep_stack(stack: DefaultStack) {
    // After a panic, this can happen while the thread ends, which needs no stack any more.
    _ = STACKS.try_with(|stacks| stacks.borrow_mut().push(stack));
}

/// The engine catches panics in statements, so the stack cannot be unwound from outside. The statement ends by itself: its
/// node is gone, which has cancelled it.
pub fn finish<Yield, Return>(mut coroutine: Coroutine<(), Yield, Return>) {
    while !coroutine.done() {
        coroutine.resume(());
    }
    keep_stack(coroutine.into_stack());
}

pub struct Interleaved<'a> {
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
