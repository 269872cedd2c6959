//! Loops over words, without branches, which the compiler turns into vector instructions.
//!
//! Each is compiled for AVX2 and for any processor, and the first call chooses. Both versions come from the same source, and
//! Rust neither fuses nor reorders operations on floats, so all processors give the same bits.

use multiversion::multiversion;

use super::vector::Truth;
use crate::algebra::Binary;

/// Applies an operation to each pair. It is inlined, so that it gets the instructions of its caller.
#[expect(clippy::inline_always, reason = "a function of its own would be compiled for any processor")]
#[inline(always)]
fn pairwise<T: Copy>(a: &[i64], b: &[i64], blank: T, operation: impl Fn(i64, i64) -> T) -> Vec<T> {
    assert_eq!(a.len(), b.len(), "both operands have the selected rows");
    let mut results = vec![blank; a.len()];
    for position in 0..a.len() {
        results[position] = operation(a[position], b[position]);
    }
    results
}

/// `None` for an operator that is no comparison, or that treats NULL as a value.
#[multiversion(targets("x86_64+avx2"))]
pub(super) fn compare(op: Binary, a: &[i64], b: &[i64]) -> Option<Vec<Truth>> {
    Some(match op {
        Binary::Equal => pairwise(a, b, Truth::False, |a, b| (a == b).into()),
        Binary::NotEqual => pairwise(a, b, Truth::False, |a, b| (a != b).into()),
        Binary::Less => pairwise(a, b, Truth::False, |a, b| (a < b).into()),
        Binary::LessOrEqual => pairwise(a, b, Truth::False, |a, b| (a <= b).into()),
        Binary::Greater => pairwise(a, b, Truth::False, |a, b| (a > b).into()),
        Binary::GreaterOrEqual => pairwise(a, b, Truth::False, |a, b| (a >= b).into()),
        _ => return None,
    })
}

/// The least `n` for which all words lie within ±2^n.
#[multiversion(targets("x86_64+avx2"))]
pub(super) fn magnitude(words: &[i64]) -> u32 {
    let mut bits = 0;
    for word in words {
        bits |= word ^ (word >> 63);
    }
    i64::BITS - bits.leading_zeros()
}

/// `None` if a result might overflow. One look at the magnitudes saves a check of each result.
#[multiversion(targets("x86_64+avx2"))]
pub(super) fn integers(op: Binary, a: &[i64], b: &[i64]) -> Option<Vec<i64>> {
    let (of_a, of_b) = (magnitude(a), magnitude(b));
    let have_room = of_a.max(of_b) < 62;
    Some(match op {
        Binary::Add if have_room => pairwise(a, b, 0, i64::wrapping_add),
        Binary::Subtract if have_room => pairwise(a, b, 0, i64::wrapping_sub),
        Binary::Multiply if of_a + of_b < 63 => pairwise(a, b, 0, i64::wrapping_mul),
        Binary::Divide if have_room && !b.contains(&0) => pairwise(a, b, 0, i64::wrapping_div),
        Binary::Remainder if have_room && !b.contains(&0) => pairwise(a, b, 0, i64::wrapping_rem),
        _ => return None,
    })
}

#[inline]
fn float(word: i64) -> f64 {
    f64::from_bits(word as u64)
}

#[multiversion(targets("x86_64+avx2"))]
pub(super) fn floats(op: Binary, a: &[i64], b: &[i64]) -> Option<Vec<i64>> {
    Some(match op {
        Binary::Add => pairwise(a, b, 0, |a, b| (float(a) + float(b)).to_bits() as i64),
        Binary::Subtract => pairwise(a, b, 0, |a, b| (float(a) - float(b)).to_bits() as i64),
        Binary::Multiply => pairwise(a, b, 0, |a, b| (float(a) * float(b)).to_bits() as i64),
        Binary::Divide => pairwise(a, b, 0, |a, b| (float(a) / float(b)).to_bits() as i64),
        _ => return None,
    })
}

/// Whether all floats are finite and not zero.
#[multiversion(targets("x86_64+avx2"))]
pub(super) fn are_ordinary(floats: &[i64]) -> bool {
    let mut all = true;
    for word in floats {
        all &= (1..f64::INFINITY.to_bits() as i64).contains(&(word & i64::MAX));
    }
    all
}

/// Words that order as SQL orders these floats: both zeros are equal, and NaN is the greatest.
#[multiversion(targets("x86_64+avx2"))]
pub(super) fn ordered(floats: &[i64]) -> Vec<i64> {
    let mut words = floats.to_vec();
    for word in &mut words {
        let signed = if *word < 0 { (*word & i64::MAX).wrapping_neg() } else { *word };
        *word = if float(*word).is_nan() { i64::MAX } else { signed };
    }
    words
}

/// `None` if the sum might overflow.
#[multiversion(targets("x86_64+avx2"))]
pub(in crate::executor) fn sum(words: &[i64]) -> Option<i64> {
    let mut sum = 0i64;
    for word in words {
        sum = sum.wrapping_add(*word);
    }
    (magnitude(words) + words.len().next_power_of_two().ilog2() < 63).then_some(sum)
}

/// The positions for which `keep` is true.
#[inline]
pub(super) fn select(positions: &[u32], keep: impl Iterator<Item = bool>) -> Vec<u32> {
    let (mut kept, mut count) = (vec![0; positions.len()], 0);
    for (position, keep) in positions.iter().zip(keep) {
        // The processor would often guess a branch wrong, so each position is written, and the next may replace it.
        kept[count] = *position;
        count += usize::from(keep);
    }
    kept.truncate(count);
    kept
}
