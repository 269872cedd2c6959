//! Threads of a system as [tasks]: code that blocks, run one piece at a time in virtual time.
//!
//! Each thread is a coroutine with a stack of its own. It stops at each [latch](engine_base::latch) that it takes, waits for
//! or releases, and its task then sleeps for a drawn time. So the seed decides how the threads interleave, at the only places
//! where they can affect each other. A latch must have been created by such a thread, or within [`scheduled`].

use std::cell::Cell;
use std::ptr::NonNull;

use corosensei::{Coroutine, CoroutineResult, Yielder};
use engine_base::latch::schedule;

use crate::host::stacks;
use crate::{isolation, tasks};

thread_local! {
    /// Suspends the coroutine that runs now. `None` whenever none runs.
    static RUNNING: Cell<Option<NonNull<Yielder<(), ()>>>> = const { Cell::new(None) };
}

/// Runs a thread within the present task. `pause_ns` says for how long it stops each time. A thread that waits for a latch
/// asks again and again, so not all pauses may be 0.
///
/// If the task is dropped before the thread has ended, whatever the thread holds is leaked.
pub async fn run<T: 'static>(
    stack_bytes: usize,
    mut pause_ns: impl FnMut() -> u64,
    work: impl FnOnce() -> T + 'static,
) -> T {
    let mut thread =
        Thread(Coroutine::with_stack(stacks::for_coroutine(stack_bytes), |yielder: &Yielder<(), ()>, ()| {
            RUNNING.set(Some(NonNull::from(yielder)));
            let _end = End;
            work()
        }));
    loop {
        let mut step = CoroutineResult::Yield(());
        schedule::run(switch, || step = thread.0.resume(()));
        isolation::resume_caught_panic();
        match step {
            CoroutineResult::Return(result) => return result,
            CoroutineResult::Yield(()) => tasks::sleep_ns(pause_ns()).await,
        }
    }
}

/// Runs work outside of any thread, so that threads can share the latches which it creates.
pub fn scheduled<T>(work: impl FnOnce() -> T) -> T {
    let mut result = None;
    schedule::run(switch, || result = Some(work()));
    result.expect("the work has run")
}

/// Lets other tasks run. Outside of a thread, it does nothing.
#[expect(unsafe_code, reason = "a latch calls a plain function, which cannot borrow from the coroutine")]
pub fn switch() {
    let Some(yielder) = RUNNING.take() else { return };
    // SAFETY: The yielder lives as long as its coroutine's function. `RUNNING` points to it only while that function runs: it
    // is taken here before the coroutine stops, and by `End` when the function ends.
    unsafe { yielder.as_ref() }.suspend(());
    RUNNING.set(Some(yielder));
}

/// Marks the end of a coroutine's function, also by a panic.
struct End;

impl Drop for End {
    fn drop(&mut self) {
        RUNNING.set(None);
    }
}

struct Thread<T: 'static>(Coroutine<(), (), T>);

/// A thread that has not ended is abandoned, which happens only after a panic or a deadlock. To unwind it would run the
/// system's code again, which may catch the unwinding, or wait for a latch for ever.
impl<T> Drop for Thread<T> {
    #[expect(unsafe_code, reason = "frees a stack without unwinding it")]
    fn drop(&mut self) {
        if self.0.started() && !self.0.done() {
            // SAFETY: The coroutine never runs again. Nothing outside of it points into its stack: its function is `'static`,
            // and it stops only in `switch`, where threads share data through latches on the heap.
            unsafe { self.0.force_reset() };
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use engine_base::latch::Latch;

    use super::*;
    use crate::hardware::draw::{Dice, below};

    /// Two threads add 1 to a number three times each. With `holds`, they keep the latch from the read to the write.
    fn count(seed: u64, holds: bool) -> u64 {
        tasks::run(seed, async move {
            let number = Rc::new(run(stacks::SHALLOW, || 1, || Latch::new(0)).await);
            let done = Rc::new(RefCell::new(0));
            for thread in 0..2 {
                let (number, done, mut dice) = (Rc::clone(&number), Rc::clone(&done), Dice::of([seed, thread, 0, 0]));
                let work = move || {
                    for _ in 0..3 {
                        if holds {
                            *number.write() += 1;
                        } else {
                            let before = *number.read();
                            *number.write() = before + 1;
                        }
                    }
                    *done.borrow_mut() += 1;
                };
                tasks::spawn(tasks::UNIVERSE, run(stacks::SHALLOW, move || 1 + below(&mut dice, 100), work));
            }
            tasks::sleep_ns(1_000_000).await;
            assert_eq!(*done.borrow(), 2);
            *number.read()
        })
    }

    #[test]
    fn the_seed_decides_how_threads_interleave_at_latches() {
        assert!((0..20).all(|seed| count(seed, true) == 6));
        let racy = || (0..20).map(|seed| count(seed, false)).collect::<Vec<u64>>();
        assert_eq!(racy(), racy());
        assert!(racy().iter().any(|&sum| sum < 6), "no update was lost: {:?}", racy());
    }

    #[test]
    fn a_thread_that_waits_for_ever_is_abandoned() {
        let ended = tasks::run(1, async {
            let deadlock = || {
                let latch = Latch::new(());
                let (_first, _second) = (latch.write(), latch.write());
            };
            tasks::before(1_000, std::pin::pin!(run(stacks::SHALLOW, || 10, deadlock))).await
        });
        assert_eq!(ended, None);
    }
}
