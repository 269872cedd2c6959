//! The random bytes of encryption. They all grow from one seed, which the host provides, so a simulation stays deterministic.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use ring::rand::{SecureRandom as _, SystemRandom};

use super::key::Secret;
use crate::disk::{Error, ErrorKind};

/// A source of bytes that nobody can predict, and that never repeat. It cannot be cloned, because a copy would repeat them.
pub struct Entropy {
    seed: Secret,
    draws: AtomicU64,
}

impl Entropy {
    /// Takes a seed from the operating system.
    pub fn from_os() -> Result<Self, Error> {
        let mut seed = [0; 32];
        let failed = |_| Error::new("read", "random bytes", ErrorKind::Other("the operating system has none".into()));
        SystemRandom::new().fill(&mut seed).map_err(failed)?;
        Ok(Self { seed: Secret::new(&seed), draws: AtomicU64::new(0) })
    }

    /// Only for tests and simulations: anybody who guesses the seed can decrypt what was encrypted with it.
    pub fn predictable(seed: u64) -> Self {
        Self { seed: Secret::new(&seed.to_be_bytes()), draws: AtomicU64::new(0) }
    }

    pub(super) fn draw<const N: usize>(&self) -> [u8; N] {
        self.seed.derive("draw", &self.draws.fetch_add(1, Ordering::Relaxed).to_be_bytes())
    }
}

impl fmt::Debug for Entropy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entropy").finish_non_exhaustive()
    }
}
