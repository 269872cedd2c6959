//! Random choices made of integers: chances in parts per million, bounded numbers and exponential delays.
//!
//! A run must make the same choices on every platform. So nothing here uses floats or the platform's mathematical
//! library. A choice with only one possible result (a chance of zero or one, a range of one value) takes nothing from
//! the random source, so that runs without faults do not pay for them.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use rand_xoshiro::SplitMix64;
use xxhash_rust::xxh3::xxh3_64;

pub trait Draw {
    /// Returns 64 random bits.
    fn draw(&mut self) -> u64;
}

impl Draw for ChaCha8Rng {
    fn draw(&mut self) -> u64 {
        self.next_u64()
    }
}

/// The random source for one named choice. The name consists of numbers, which stand for something like "the 12th
/// append from node 1 to node 3".
///
/// Each random choice has its own name, so adding or removing one leaves the others unchanged. The generator is
/// `SplitMix64` (Steele, Lea and Flood, "Fast Splittable Pseudorandom Number Generators", 2014), which starts from a hash
/// of the name. That is good enough for a few numbers.
#[derive(Clone, Debug)]
pub struct Dice(SplitMix64);

impl Dice {
    pub fn of(name: [u64; 4]) -> Self {
        let mut bytes = [0; 32];
        for (place, part) in bytes.chunks_exact_mut(8).zip(name) {
            place.copy_from_slice(&part.to_le_bytes());
        }
        Self(SplitMix64::seed_from_u64(xxh3_64(&bytes)))
    }
}

impl Draw for Dice {
    fn draw(&mut self) -> u64 {
        self.0.next_u64()
    }
}

/// A rate of 100 percent, in parts per million.
pub const MILLION: u32 = 1_000_000;

/// Returns true with a probability of `ppm` in a million.
pub fn chance(rng: &mut impl Draw, ppm: u32) -> bool {
    match ppm {
        0 => false,
        MILLION.. => true,
        _ => below(rng, u64::from(MILLION)) < u64::from(ppm),
    }
}

/// Returns a number below `bound`, or 0 if `bound` is 0. The results are not perfectly even, but the bias is at most
/// `bound` / 2^64.
pub fn below(rng: &mut impl Draw, bound: u64) -> u64 {
    if bound <= 1 {
        return 0;
    }
    ((u128::from(rng.draw()) * u128::from(bound)) >> 64) as u64
}

/// Returns an exponentially distributed number with this mean. It is at most about 45 times the mean.
///
/// The method is inversion: -mean * ln(u) for a random `u`. The logarithm is computed in fixed point. The leading zeros
/// of `u` give the integer part of log2(u), and a parabola approximates the rest with an error below 0.01.
pub fn exponential(rng: &mut impl Draw, mean: u64) -> u64 {
    /// ln 2 in units of 2^-16.
    const LN_2: u128 = 45_426;
    /// The curve log2(1 + f) lies above the line f by about this times f (1 - f), in units of 2^-16.
    const BULGE: u64 = 22_544;
    if mean == 0 {
        return 0;
    }
    // Zero has no logarithm.
    let u = rng.draw() | 1;
    let zeros = u.leading_zeros();
    // The 16 bits after the leading one. They are the fraction of the mantissa, in units of 2^-16.
    let fraction = ((u << zeros) << 1) >> 48;
    let log2 = fraction + ((((fraction * (65_536 - fraction)) >> 16) * BULGE) >> 16);
    let minus_log2 = (u64::from(zeros) << 16) + (65_536 - log2);
    let scaled = (u128::from(mean) * ((u128::from(minus_log2) * LN_2) >> 16)) >> 16;
    scaled.min(u128::from(u64::MAX)) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chances_come_out_near_their_rate() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for ppm in [0, 1_000, 250_000, 999_000, MILLION, u32::MAX] {
            let hits = (0..100_000).filter(|_| chance(&mut rng, ppm)).count() as i64;
            let expected = i64::from(ppm.min(MILLION)) / 10;
            assert!((hits - expected).abs() <= 600, "{ppm} ppm gave {hits} of 100000");
        }
        assert!((0..1_000).all(|_| !chance(&mut rng, 0) && chance(&mut rng, MILLION)));
    }

    #[test]
    fn a_certain_draw_takes_nothing() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let before = rng.clone();
        assert!(!chance(&mut rng, 0) && chance(&mut rng, MILLION));
        assert_eq!((below(&mut rng, 0), below(&mut rng, 1), exponential(&mut rng, 0)), (0, 0, 0));
        assert_eq!(rng, before);
    }

    #[test]
    fn exponential_has_the_quantiles_of_its_name() {
        let mut rng = ChaCha8Rng::seed_from_u64(2);
        let mut samples: Vec<u64> = (0..100_000).map(|_| exponential(&mut rng, 1_000_000)).collect();
        samples.sort_unstable();
        // Quantiles of Exp(1) in millionths: ln(1 / (1 - q)).
        for (quantile, expected) in [(10_000, 105_361), (50_000, 693_147), (90_000, 2_302_585), (99_000, 4_605_170)] {
            let got = samples[quantile] as i64;
            assert!((got - expected).abs() <= expected / 50 + 10_000, "quantile {quantile}: {got}, not {expected}");
        }
        let mean = samples.iter().sum::<u64>() / samples.len() as u64;
        assert!((985_000..1_015_000).contains(&mean), "mean {mean}");
    }
}
