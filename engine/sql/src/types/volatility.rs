//! What the result of a function or a cast depends on.
//!
//! Each built-in function declares its [`Volatility`], and CREATE FUNCTION does so for a routine. An index or a generated column
//! stores results, so it takes immutable expressions only. The planner may evaluate a stable expression once for a statement, and
//! must evaluate a volatile one as often as it is written. The classes are those of PostgreSQL 15, also where Orrery lacks the
//! setting that makes a function stable there: `to_char` has no locale yet, but a stored result must stay right if it gets one.

use serde::{Deserialize, Serialize};

use crate::types::DataType;

/// Ordered by how much it promises, so an expression has the minimum of its parts. The catalog stores a variant as its position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Volatility {
    /// Each call can have another result, or change something.
    #[default]
    Volatile,
    /// The same arguments give the same result within a statement. It can depend on settings, the time, or the catalog.
    Stable,
    /// The same arguments always give the same result.
    Immutable,
}

impl Volatility {
    pub(crate) fn of_cast(from: DataType, to: DataType) -> Self {
        use DataType::{Array, Date, Enum, Interval, Record, Time, TimeTz, Timestamp, TimestampTz, Xml};
        let is_text = |of: DataType| of.widest() == DataType::Text || matches!(of, DataType::CiText | DataType::Padded);
        let is_stable = match (from, to) {
            _ if from == to => false,
            (Array(_), Array(_)) => return Self::of_cast(from.element(), to.element()),
            (TimestampTz, _) | (_, TimestampTz) | (Time, TimeTz) => true,
            // The notations of these types depend on settings or on the catalog. A time can be read from `now`.
            (Array(_) | Date | Enum(_) | Interval | Record | Timestamp, _) if is_text(to) => true,
            (_, Array(_) | Date | Enum(_) | Interval | Record | Time | TimeTz | Timestamp | Xml) => is_text(from),
            _ => false,
        };
        if is_stable { Self::Stable } else { Self::Immutable }
    }

    /// As in `pg_proc.provolatile`.
    pub(crate) fn letter(self) -> &'static str {
        match self {
            Self::Volatile => "v",
            Self::Stable => "s",
            Self::Immutable => "i",
        }
    }
}
