//! What a thread has allocated, for judges of memory and of work.
//!
//! A universe runs on one thread, so these counts are those of its code. They stay at zero unless the program's allocator reports to
//! this module. They depend on the compiler and on the profile, so they may decide a verdict by a wide margin, but never an event.

use std::cell::Cell;

thread_local! {
    static USAGE: Cell<Usage> = const { Cell::new(Usage { bytes: 0, allocations: 0 }) };
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Allocated and not freed. A thread can free what another one has allocated, so only differences mean something.
    pub bytes: isize,
    pub allocations: u64,
}

pub fn usage() -> Usage {
    USAGE.get()
}

#[inline]
pub fn note_allocation(bytes: usize) {
    let Usage { bytes: before, allocations } = USAGE.get();
    USAGE.set(Usage { bytes: before.wrapping_add_unsigned(bytes), allocations: allocations.wrapping_add(1) });
}

#[inline]
pub fn note_release(bytes: usize) {
    let usage = USAGE.get();
    USAGE.set(Usage { bytes: usage.bytes.wrapping_sub_unsigned(bytes), ..usage });
}

/// Runs the work of simulated hardware. What a disk holds is in memory here, but not on a real machine.
pub(crate) fn uncounted<T>(work: impl FnOnce() -> T) -> T {
    let before = USAGE.get();
    let result = work();
    USAGE.set(before);
    result
}
