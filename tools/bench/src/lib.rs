//! Benchmarks whose dependencies the engine's own crate should not have: `cargo bench -p bench`. The library has what they share.

use rustix::time::{ClockId, clock_gettime};

pub fn clock_seconds(clock: ClockId) -> f64 {
    let time = clock_gettime(clock);
    time.tv_sec as f64 + time.tv_nsec as f64 * 1e-9
}

/// The CPU time of this thread.
pub fn cpu_seconds() -> f64 {
    clock_seconds(ClockId::ThreadCPUTime)
}

/// Pseudorandom numbers by a linear congruential generator (Knuth's constants for MMIX).
pub struct Numbers(pub u64);

impl Numbers {
    pub fn below(&mut self, n: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % n
    }
}
