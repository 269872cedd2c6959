//! Benchmarks whose dependencies the engine's own crate should not have: `cargo bench -p bench`. The library has what they share.

/// Pseudorandom numbers by a linear congruential generator (Knuth's constants for MMIX).
pub struct Numbers(pub u64);

impl Numbers {
    pub fn below(&mut self, n: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % n
    }
}
