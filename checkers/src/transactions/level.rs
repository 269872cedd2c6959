//! Consistency levels, by their established names.
//!
//! The levels from [`Level::SnapshotIsolation`] and [`Level::Serializable`] down to repeatable read are Adya's ("Weak
//! consistency", MIT 1999) and ignore who ran a transaction and when. `strong-session-*` adds session order,
//! [`Level::StrongSnapshotIsolation`] and [`Level::StrictSerializable`] add real-time order too.
//! [`Level::ReadCommitted`], [`Level::ReadAtomic`] and [`Level::Causal`] are those of Biswas and Enea ("On the
//! complexity of checking transactional consistency", OOPSLA 2019), which include session order. So a serializable
//! history need not be causal, but a strong-session-serializable one satisfies all weaker levels.

use serde::{Deserialize, Serialize};

/// A promise about what concurrent transactions can observe. `docs/simulator/anomalies.md` lists what each forbids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
    /// Reads see final writes of committed transactions, and never an older state than the transaction has already
    /// seen.
    ReadCommitted = 0,
    /// A transaction that sees one write of another sees all of its writes.
    ReadAtomic,
    /// A transaction that sees another one also sees everything that causally precedes it.
    Causal,
    /// Read committed, and no row is overwritten between its read through a cursor and its update.
    CursorStability,
    /// Serializable except for predicate reads (Adya's PL-2.99).
    RepeatableRead,
    /// Every transaction reads from a snapshot, and of two that write the same object, the later one saw the earlier.
    SnapshotIsolation,
    /// Snapshots include earlier transactions of the same client.
    StrongSessionSnapshotIsolation,
    /// Snapshots include all transactions that ended before this one began.
    StrongSnapshotIsolation,
    /// Some serial order explains all transactions.
    Serializable,
    /// The serial order respects that of each client.
    StrongSessionSerializable,
    /// The serial order respects real time.
    StrictSerializable,
    /// Committed transactions do not overwrite each other in a cycle (Adya's PL-1). Reads may see any write. It is
    /// declared last so that the others keep their serialized numbers, but sorts first.
    ReadUncommitted = -1,
}

impl Level {
    /// All levels: read uncommitted, and those of [`ALL`](Self::ALL).
    pub(crate) fn every() -> impl Iterator<Item = Self> {
        std::iter::once(Self::ReadUncommitted).chain(Self::ALL)
    }

    /// All levels from read committed on. Of two that can be compared, the weaker one comes first.
    pub const ALL: [Self; 11] = [
        Self::ReadCommitted,
        Self::ReadAtomic,
        Self::Causal,
        Self::CursorStability,
        Self::RepeatableRead,
        Self::SnapshotIsolation,
        Self::StrongSessionSnapshotIsolation,
        Self::StrongSnapshotIsolation,
        Self::Serializable,
        Self::StrongSessionSerializable,
        Self::StrictSerializable,
    ];

    /// Its name in files and on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read-uncommitted",
            Self::ReadCommitted => "read-committed",
            Self::ReadAtomic => "read-atomic",
            Self::Causal => "causal",
            Self::CursorStability => "cursor-stability",
            Self::RepeatableRead => "repeatable-read",
            Self::SnapshotIsolation => "snapshot-isolation",
            Self::StrongSessionSnapshotIsolation => "strong-session-snapshot-isolation",
            Self::StrongSnapshotIsolation => "strong-snapshot-isolation",
            Self::Serializable => "serializable",
            Self::StrongSessionSerializable => "strong-session-serializable",
            Self::StrictSerializable => "strict-serializable",
        }
    }

    /// Whether every history that is possible under this level is possible under `weaker`.
    pub fn implies(self, weaker: Self) -> bool {
        use Level::{
            Causal, CursorStability, ReadAtomic, ReadCommitted, RepeatableRead, Serializable, SnapshotIsolation,
            StrictSerializable, StrongSessionSerializable, StrongSessionSnapshotIsolation, StrongSnapshotIsolation,
        };
        let implied: &[Self] = match self {
            Self::ReadUncommitted | ReadCommitted | CursorStability => &[],
            ReadAtomic => &[ReadCommitted],
            Causal => &[ReadAtomic, ReadCommitted],
            RepeatableRead | SnapshotIsolation => &[CursorStability],
            Serializable => &[RepeatableRead, SnapshotIsolation, CursorStability],
            StrongSessionSnapshotIsolation => &[SnapshotIsolation, CursorStability, Causal, ReadAtomic, ReadCommitted],
            StrongSnapshotIsolation => {
                &[StrongSessionSnapshotIsolation, SnapshotIsolation, CursorStability, Causal, ReadAtomic, ReadCommitted]
            }
            StrongSessionSerializable => &[
                Serializable,
                StrongSessionSnapshotIsolation,
                SnapshotIsolation,
                RepeatableRead,
                CursorStability,
                Causal,
                ReadAtomic,
                ReadCommitted,
            ],
            StrictSerializable => return true,
        };
        self == weaker || weaker == Self::ReadUncommitted || implied.contains(&weaker)
    }
}

impl std::fmt::Display for Level {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

impl std::str::FromStr for Level {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Self::every().find(|level| level.name() == name).ok_or_else(|| format!("no consistency level `{name}`"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_they_are_written() {
        for level in Level::ALL {
            assert_eq!(level.name().parse(), Ok(level));
            assert_eq!(serde_json::to_value(level).unwrap(), level.name());
        }
        assert_eq!("snapshot".parse::<Level>(), Err("no consistency level `snapshot`".to_owned()));
    }

    #[test]
    fn implication_is_an_order() {
        for one in Level::ALL {
            assert!(one.implies(one));
            for two in Level::ALL {
                assert!(one == two || !(one.implies(two) && two.implies(one)), "{one} {two}");
                for three in Level::ALL {
                    assert!(!(one.implies(two) && two.implies(three)) || one.implies(three), "{one} {two} {three}");
                }
            }
        }
    }
}
