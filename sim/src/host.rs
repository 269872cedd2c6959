//! The machine that plays universes: its time, its stacks and its signals. None of them influences what happens in a
//! universe.

pub(crate) use sim_core::host::interrupt;
pub use sim_core::host::{WallClock, thread_cpu_us};

pub(crate) mod stacks {
    pub(crate) use sim_core::host::stacks::{SHALLOW, for_coroutine, spawn, spawn_worker};

    /// In bytes. Enough for the deepest statement, which needs 2 MiB with optimisation and up to 128 MiB without.
    pub(crate) const ANY_STATEMENT: usize = if cfg!(unoptimised) { 128 << 20 } else { 16 << 20 };
}
