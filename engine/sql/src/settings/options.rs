//! The settings that the layers above get as plain values: the limits of an execution, and which statements take locks.

use crate::error::{Error, SqlState};

#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Whether to run the optimizer. Tests switch it off to compare results.
    pub optimize: bool,
    pub settings: Settings,
}

impl Default for Options {
    fn default() -> Self {
        Self { optimize: true, settings: Settings::default() }
    }
}

/// The limits of an execution. What SET changes is in [`crate::Variables`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Memory that operators may keep, in bytes. Sizes are estimates.
    pub memory: usize,
    /// Size of all temporary files together, in bytes.
    pub temporary: u64,
    /// Steps: rows that operators look at.
    pub steps: u64,
    /// Statement timeout in milliseconds. Where there is no clock, each counts as [`STEPS_PER_MILLISECOND`] steps.
    pub timeout: u64,
}

pub const STEPS_PER_MILLISECOND: u64 = 1000;

impl Settings {
    pub const UNLIMITED: Self = Self { memory: usize::MAX, temporary: u64::MAX, steps: u64::MAX, timeout: u64::MAX };

    /// The error of a statement whose time is over.
    #[doc(hidden)]
    pub fn timed_out(&self) -> Error {
        Error::new(SqlState::QUERY_CANCELED, format!("the statement exceeded its timeout of {} ms", self.timeout))
            .with_hint("raise statement_timeout, or process fewer rows")
    }

    pub(crate) fn most_steps(&self) -> u64 {
        self.steps.min(self.timeout.saturating_mul(STEPS_PER_MILLISECOND))
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self { memory: 256 << 20, temporary: 16 << 30, ..Self::UNLIMITED }
    }
}

/// The setting `implicit_locks`: which transactions lock what they write. One that asks for a lock on a row or a table
/// does so in any case from then on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Locking {
    /// None. Nothing waits, and the first committer wins.
    Off,
    /// Those under READ COMMITTED, and statements outside of a transaction.
    ReadCommitted,
    /// All, as in PostgreSQL.
    On,
}

impl Locking {
    pub(crate) const ALL: [Self; 3] = [Self::Off, Self::ReadCommitted, Self::On];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::ReadCommitted => "read committed",
            Self::On => "on",
        }
    }
}
