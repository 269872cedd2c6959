//! Workers: how a host lends its threads to one statement.
//!
//! The engine divides a query into parts, but starts no thread. It asks its host to run one function several times at once.
//! Each call takes parts until none is left. A real host uses [`Threads`], and a simulator lets coroutines take turns.

use std::num::NonZero;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;

/// What each worker does. It gets what all share, and a function to call wherever another worker may take a turn.
pub type Work<'a, T> = &'a (dyn Fn(&T, &dyn Fn()) + Sync);

/// The shared value is a parameter, so that only a host with real threads needs it to be `Sync`.
pub trait Workers<T> {
    /// Calls `work` at least once and at most `count` times, and returns when all calls have.
    fn run(&self, shared: &T, count: usize, work: Work<'_, T>);
}

/// The calling thread, and further threads of the operating system. All statements of a process together get one further
/// thread less than there are cores.
pub struct Threads;

/// The deepest statements need up to half of this. Only the used part takes memory.
pub(crate) const STACK: usize = if cfg!(debug_assertions) { 256 << 20 } else { 32 << 20 };

static FREE_CORES: LazyLock<AtomicUsize> =
    LazyLock::new(|| AtomicUsize::new(thread::available_parallelism().map_or(1, NonZero::get) - 1));

/// The right to one further thread.
struct Core;

impl Core {
    fn take() -> Option<Self> {
        FREE_CORES.fetch_update(Relaxed, Relaxed, |free| free.checked_sub(1)).ok().map(|_| Self)
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        FREE_CORES.fetch_add(1, Relaxed);
    }
}

impl<T: Sync> Workers<T> for Threads {
    fn run(&self, shared: &T, count: usize, work: Work<'_, T>) {
        thread::scope(|scope| {
            for core in (1..count).map_while(|_| Core::take()) {
                let started = thread::Builder::new().name("part".into()).stack_size(STACK).spawn_scoped(scope, || {
                    work(shared, &|| {});
                    drop(core);
                });
                // The other threads take the parts of one that the system refuses.
                if started.is_err() {
                    break;
                }
            }
            work(shared, &|| {});
        });
    }
}
