//! The anomalies that a history can have, by their established names.
//!
//! Names and spelling are those of Adya ("Weak consistency", MIT 1999) and Elle (Kingsbury & Alvaro, VLDB 2020).

use serde::{Serialize, Serializer};

use super::level::Level;

/// An observation that some levels forbid, with its proof.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Anomaly {
    /// It decides which levels are [violated](Name::violates).
    pub name: Name,
    /// One sentence that says what happened.
    pub message: String,
    /// The observations that contradict each other, one per line, in an order that can be followed.
    pub evidence: Vec<String>,
    /// The transactions that took part, each once, as indices into [`crate::history::History::transactions`].
    pub transactions: Vec<usize>,
    /// The cycle of dependencies, if the anomaly is one. Each edge begins where the one before it ends, the first where
    /// the last one ends.
    pub cycle: Vec<Edge>,
}

/// The established name of an anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Name {
    /// Something was read that nobody wrote.
    GarbageRead,
    /// A transaction did not read what it had written itself.
    Internal,
    /// A transaction read a value before it wrote it.
    FutureRead,
    /// An element occurs twice in a list.
    DuplicateElements,
    /// Two reads of a list cannot both be prefixes of one list.
    IncompatibleOrder,
    /// A committed write was done on top of an aborted one.
    DirtyUpdate,
    /// Aborted read.
    G1a,
    /// Intermediate read: of a write that its own transaction overwrote.
    G1b,
    /// A transaction read one row or list twice and saw it change.
    NonRepeatableRead,
    /// Two transactions updated the same version.
    LostUpdate,
    /// A cycle of dependencies.
    Cycle {
        /// Which dependencies on data the cycle has.
        class: Class,
        /// Whether there is an anti-dependency of a predicate read (that could not be avoided). The class [`Class::G2`]
        /// is then called `G2`, and without one `G2-item`.
        predicate: bool,
        /// Whether the cycle needs the order of a session or real time.
        through: Through,
    },
}

/// The classes of cycles, by the kinds of their edges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// Only write-write dependencies.
    G0,
    /// Write-write dependencies and at least one write-read dependency.
    G1c,
    /// A transaction saw a write of another one, and later in its program a version from before that transaction.
    GMonotonic,
    /// A transaction saw only a part of another one.
    FracturedRead,
    /// A transaction missed a write that causally precedes it.
    Causality,
    /// Exactly one anti-dependency: read skew.
    GSingle,
    /// Each of two readers saw one of two writers and missed the other.
    LongFork,
    /// Several anti-dependencies, no two in a row.
    GNonadjacent,
    /// Several anti-dependencies, two of them in a row: write skew.
    G2,
}

/// What it takes to close a cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Through {
    /// Reads and writes alone.
    Data,
    /// Also session order.
    Session,
    /// Also real-time order.
    RealTime,
}

impl Name {
    /// Its name in files and reports.
    pub fn name(self) -> String {
        let (class, predicate, through) = match self {
            Self::GarbageRead => return "garbage-read".to_owned(),
            Self::Internal => return "internal".to_owned(),
            Self::FutureRead => return "future-read".to_owned(),
            Self::DuplicateElements => return "duplicate-elements".to_owned(),
            Self::IncompatibleOrder => return "incompatible-order".to_owned(),
            Self::DirtyUpdate => return "dirty-update".to_owned(),
            Self::G1a => return "G1a".to_owned(),
            Self::G1b => return "G1b".to_owned(),
            Self::NonRepeatableRead => return "non-repeatable-read".to_owned(),
            Self::LostUpdate => return "lost-update".to_owned(),
            Self::Cycle { class, predicate, through } => (class, predicate, through),
        };
        let class = match (class, predicate) {
            (Class::G0, _) => "G0",
            (Class::G1c, _) => "G1c",
            (Class::GMonotonic, _) => "G-monotonic",
            (Class::FracturedRead, _) => "fractured-read",
            (Class::Causality, _) => "causality-violation",
            (Class::GSingle, false) => "G-single",
            (Class::GSingle, true) => "G-single-predicate",
            (Class::LongFork, false) => "long-fork",
            (Class::LongFork, true) => "long-fork-predicate",
            (Class::GNonadjacent, false) => "G-nonadjacent",
            (Class::GNonadjacent, true) => "G-nonadjacent-predicate",
            (Class::G2, false) => "G2-item",
            (Class::G2, true) => "G2",
        };
        let suffix = match through {
            Through::Data => "",
            Through::Session => "-process",
            Through::RealTime => "-realtime",
        };
        format!("{class}{suffix}")
    }

    /// Whether a history with this anomaly is impossible under a level. For a lost update under
    /// [`Level::CursorStability`] this is unknown, as a history does not tell which reads went through a cursor.
    pub fn violates(self, level: Level) -> bool {
        use Level::{
            Causal, CursorStability, ReadAtomic, ReadCommitted, RepeatableRead, Serializable, SnapshotIsolation,
            StrictSerializable, StrongSessionSerializable, StrongSessionSnapshotIsolation, StrongSnapshotIsolation,
        };
        // The weakest levels that forbid it, if neither sessions nor real time take part.
        let weakest: &[Level] = match self {
            Self::GarbageRead | Self::Internal | Self::FutureRead | Self::DuplicateElements => {
                &[Level::ReadUncommitted]
            }
            Self::IncompatibleOrder | Self::DirtyUpdate | Self::G1a | Self::G1b => &[ReadCommitted, CursorStability],
            Self::NonRepeatableRead => &[ReadAtomic, RepeatableRead, SnapshotIsolation],
            Self::LostUpdate => &[RepeatableRead, SnapshotIsolation],
            Self::Cycle { class, predicate, .. } => match (class, predicate) {
                (Class::G0, _) => &[Level::ReadUncommitted],
                (Class::G1c, _) => &[ReadCommitted, CursorStability],
                (Class::GMonotonic, false) => &[ReadCommitted, RepeatableRead, SnapshotIsolation],
                (Class::GMonotonic, true) => &[ReadCommitted, SnapshotIsolation],
                (Class::FracturedRead, false) => &[ReadAtomic, RepeatableRead, SnapshotIsolation],
                (Class::FracturedRead, true) => &[ReadAtomic, SnapshotIsolation],
                (Class::Causality, false) => &[Causal, RepeatableRead, SnapshotIsolation],
                (Class::Causality, true) => &[Causal, SnapshotIsolation],
                (Class::GSingle | Class::LongFork | Class::GNonadjacent, false) => &[RepeatableRead, SnapshotIsolation],
                (Class::GSingle | Class::LongFork | Class::GNonadjacent, true) => &[SnapshotIsolation],
                (Class::G2, false) => &[RepeatableRead],
                (Class::G2, true) => &[Serializable],
            },
        };
        // Only levels that respect sessions or real time can be violated by a cycle that needs them.
        let enough = match self {
            Self::Cycle { through: Through::RealTime, .. } => {
                matches!(level, StrongSnapshotIsolation | StrictSerializable)
            }
            Self::Cycle { through: Through::Session, .. } => matches!(
                level,
                ReadCommitted
                    | ReadAtomic
                    | Causal
                    | StrongSessionSnapshotIsolation
                    | StrongSnapshotIsolation
                    | StrongSessionSerializable
                    | StrictSerializable
            ),
            _ => true,
        };
        enough && weakest.iter().any(|weakest| level.implies(*weakest))
    }

    /// A name for violations of one level: it violates the level and those that imply it, but no others. For
    /// [`Level::CursorStability`] there is none, since all that is known to violate it violates
    /// [`Level::ReadCommitted`] as well.
    pub(super) fn of_level(level: Level) -> Self {
        let (class, predicate, through) = match level {
            Level::ReadUncommitted => (Class::G0, false, Through::Data),
            Level::ReadCommitted => (Class::GMonotonic, true, Through::Session),
            Level::ReadAtomic => (Class::FracturedRead, true, Through::Session),
            Level::Causal => (Class::Causality, true, Through::Session),
            Level::CursorStability => (Class::G1c, false, Through::Data),
            Level::RepeatableRead => (Class::G2, false, Through::Data),
            Level::SnapshotIsolation => (Class::GNonadjacent, true, Through::Data),
            Level::StrongSessionSnapshotIsolation => (Class::GNonadjacent, true, Through::Session),
            Level::StrongSnapshotIsolation => (Class::GNonadjacent, true, Through::RealTime),
            Level::Serializable => (Class::G2, true, Through::Data),
            Level::StrongSessionSerializable => (Class::G2, true, Through::Session),
            Level::StrictSerializable => (Class::G2, true, Through::RealTime),
        };
        Self::Cycle { class, predicate, through }
    }
}

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name())
    }
}

impl Serialize for Name {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A dependency that orders two transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Edge {
    /// The earlier transaction, as an index into [`crate::history::History::transactions`].
    pub from: usize,
    /// The later transaction, as such an index.
    pub to: usize,
    /// The observation that proves the order.
    pub why: Why,
}

/// What a dependency is about. Rows and lists have separate keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Object {
    /// The row with this key.
    Row(u64),
    /// The list with this key.
    List(u64),
}

/// Why one transaction precedes another. The version of a row is its value (`None`: absent), that of a list is its last
/// element (`None`: empty).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the comment of each variant explains its fields")]
pub enum Why {
    /// The second overwrote a version of the first.
    Ww {
        object: Object,
        /// What the first wrote.
        before: Option<i64>,
        /// What the second wrote.
        after: Option<i64>,
        /// Whether a read shows both in this order. If not, the order is inferred.
        shown: bool,
    },
    /// The second read a version of the first.
    Wr {
        object: Object,
        /// What was written and read.
        version: Option<i64>,
    },
    /// Anti-dependency: the first read a version that the second overwrote.
    Rw {
        object: Object,
        /// What the first read.
        seen: Option<i64>,
        /// What the second wrote.
        next: Option<i64>,
        /// Whether a read shows what the second wrote.
        shown: bool,
    },
    /// Because of a write of the first, a row is missing from the answer to a predicate read of the second.
    PredicateWr {
        key: u64,
        /// What the first wrote.
        version: Option<i64>,
    },
    /// Predicate anti-dependency: the answer to the first lacks a row that is there since a write of the second.
    PredicateRw {
        key: u64,
        /// What the second wrote.
        next: Option<i64>,
    },
    /// The same client ran the first before the second.
    Session,
    /// The first was acknowledged before the second was invoked.
    RealTime,
    /// The first made the initial state.
    Initial,
}

impl Why {
    /// The established short name of such an edge.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Ww { .. } => "ww",
            Self::Wr { .. } => "wr",
            Self::Rw { .. } => "rw",
            Self::PredicateWr { .. } => "wrp",
            Self::PredicateRw { .. } => "rwp",
            Self::Session => "session",
            Self::RealTime => "rt",
            Self::Initial => "initial",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_level_accuses_what_implies_it() {
        for level in Level::ALL.into_iter().filter(|level| *level != Level::CursorStability) {
            for other in Level::ALL {
                assert_eq!(Name::of_level(level).violates(other), other.implies(level), "{level} {other}");
            }
        }
        let unstable = Name::of_level(Level::CursorStability);
        assert!(Level::ALL.into_iter().all(|level| unstable.violates(level)), "{unstable}");
    }
}
