//! The digest of a run: a hash over all events, in order.
//!
//! Equal seeds must lead to equal digests, in debug and release builds and on every machine. The hash combines each
//! 64-bit word with two lanes by a rotation, an exclusive or, and a multiplication by an odd number. Each of these
//! steps is reversible, so two runs that differ in a single word differ in both lanes from then on. [`Digest::value`]
//! mixes the lanes with xxh3. Byte strings enter as their xxh3-128 hash.
//!
//! The digest finds accidental differences. It does not protect against forgery.

use std::fmt;

use postcard::ser_flavors::Flavor;
use serde::Serialize;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed, xxh3_128};

/// Says what digests cover. Digests of different versions differ even if the runs are equal. Version 1 left out the
/// statements of clients and the answers to them.
pub const VERSION: u32 = 2;

/// The version of the digest in a file that names none.
pub fn first_version() -> u32 {
    1
}

/// Says why a digest of this version cannot be compared with one of this program. `None` if it can.
pub fn why_incomparable(version: u32) -> Option<&'static str> {
    match version {
        VERSION => None,
        ..VERSION => Some("an older digest leaves out the statements of clients and their answers"),
        _ => Some("a newer digest covers other events"),
    }
}

/// The multipliers and start values are fractional digits of pi, made odd.
const MULTIPLIER_A: u64 = 0x243f_6a88_85a3_08d3;
const MULTIPLIER_B: u64 = 0x1319_8a2e_0370_7345;
const START_A: u64 = 0xa409_3822_299f_31d0;
const START_B: u64 = 0x082e_fa98_ec4e_6c89;

/// A rolling hash over events. It is displayed as 16 hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    a: u64,
    b: u64,
    events: u64,
}

impl Default for Digest {
    fn default() -> Self {
        Self { a: START_A, b: START_B, events: 0 }
    }
}

impl Digest {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds an event. Its `kind` determines the order of its parts. The number of parts is hashed too, so that two
    /// different lists of events never lead to the same words.
    #[inline]
    pub fn event(&mut self, kind: u8, parts: &[u64]) {
        self.events += 1;
        self.word(u64::from(kind) | (parts.len() as u64) << 8);
        for &part in parts {
            self.word(part);
        }
    }

    /// Adds a byte string to the last event.
    #[inline]
    pub fn bytes(&mut self, bytes: &[u8]) {
        let hash = xxh3_128(bytes);
        self.word(bytes.len() as u64);
        self.word(hash as u64);
        self.word((hash >> 64) as u64);
    }

    /// The hash of all events so far. More events can follow.
    pub fn value(&self) -> u64 {
        let mut words = [0; 24];
        words[..8].copy_from_slice(&self.a.to_le_bytes());
        words[8..16].copy_from_slice(&self.b.to_le_bytes());
        words[16..].copy_from_slice(&self.events.to_le_bytes());
        xxh3_64(&words)
    }

    /// The number of events.
    pub fn events(&self) -> u64 {
        self.events
    }

    #[inline]
    fn word(&mut self, word: u64) {
        self.a = (self.a.rotate_left(29) ^ word).wrapping_mul(MULTIPLIER_A);
        self.b = (self.b.rotate_left(41) ^ word).wrapping_mul(MULTIPLIER_B);
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.value())
    }
}

/// A hash of all fields of a value, as one part of an event. It allocates nothing.
pub fn fingerprint(value: &impl Serialize) -> u64 {
    postcard::serialize_with_flavor(value, Fingerprint(START_A)).expect("what is sent can be encoded")
}

/// Hashes the bytes of an encoding instead of storing them.
struct Fingerprint(u64);

impl Flavor for Fingerprint {
    type Output = u64;

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0 = (self.0.rotate_left(29) ^ u64::from(byte)).wrapping_mul(MULTIPLIER_A);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        // Most pieces are small numbers, which take one byte.
        if let [byte] = bytes {
            return self.try_push(*byte);
        }
        self.0 = xxh3_64_with_seed(bytes, self.0);
        Ok(())
    }

    fn finalize(self) -> postcard::Result<u64> {
        Ok(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(events: &[(u8, &[u64])]) -> u64 {
        let mut digest = Digest::new();
        for (kind, parts) in events {
            digest.event(*kind, parts);
        }
        digest.value()
    }

    /// If another platform or build computed other digests, no trace could be replayed there.
    #[test]
    fn golden() {
        let mut digest = Digest::new();
        assert_eq!(digest.to_string(), "b1d20bb39575057d");
        digest.event(1, &[]);
        digest.event(2, &[3, u64::MAX]);
        assert_eq!(digest.to_string(), "5ba0bad1e4fade75");
        digest.bytes(b"");
        digest.bytes(b"the same sky");
        assert_eq!((digest.to_string().as_str(), digest.events()), ("a931f1414aebca6f", 2));
    }

    #[test]
    fn order_kind_and_grouping_matter() {
        let different = [
            of(&[]),
            of(&[(0, &[])]),
            of(&[(0, &[]), (0, &[])]),
            of(&[(0, &[0])]),
            of(&[(0, &[0, 0])]),
            of(&[(1, &[0])]),
            of(&[(0, &[1]), (0, &[2])]),
            of(&[(0, &[2]), (0, &[1])]),
            of(&[(0, &[1, 2])]),
            of(&[(0, &[1]), (2, &[])]),
        ];
        for (i, left) in different.iter().enumerate() {
            assert!(different[i + 1..].iter().all(|right| left != right), "number {i} is not alone");
        }
        let split = |parts: &[&[u8]]| {
            let mut digest = Digest::new();
            for part in parts {
                digest.bytes(part);
            }
            digest.value()
        };
        assert_ne!(split(&[b"ab", b"c"]), split(&[b"a", b"bc"]));
    }

    #[test]
    fn any_single_changed_word_changes_the_digest() {
        bolero::check!().with_type().with_iterations(effort::scaled(1_000)).cloned().for_each(
            |(words, place, flip): (Vec<u64>, usize, u64)| {
                if words.is_empty() || flip == 0 {
                    return;
                }
                let mut changed = words.clone();
                let place = place % words.len();
                changed[place] ^= flip;
                assert_ne!(of(&[(7, &words)]), of(&[(7, &changed)]));
            },
        );
    }
}
