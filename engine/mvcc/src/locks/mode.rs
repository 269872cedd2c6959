//! The modes of locks, and which of them conflict. They are those of PostgreSQL.

use serde::{Deserialize, Serialize};

/// In Gray's terms, `RowShare` is IS, `RowExclusive` is IX, `Share` is S, `ShareRowExclusive` is SIX, and `Exclusive` is X.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Mode {
    AccessShare,
    RowShare,
    RowExclusive,
    ShareUpdateExclusive,
    Share,
    ShareRowExclusive,
    Exclusive,
    AccessExclusive,
}

impl Mode {
    /// Rows have four of the modes.
    pub const FOR_KEY_SHARE: Self = Self::AccessShare;
    pub const FOR_SHARE: Self = Self::RowShare;
    pub const FOR_NO_KEY_UPDATE: Self = Self::Exclusive;
    pub const FOR_UPDATE: Self = Self::AccessExclusive;

    pub fn conflicts_with(self, other: Self) -> bool {
        // One character for each mode, in the order above.
        let conflicts = match self {
            Self::AccessShare => b".......x",
            Self::RowShare => b"......xx",
            Self::RowExclusive => b"....xxxx",
            Self::ShareUpdateExclusive => b"...xxxxx",
            Self::Share => b"..xx.xxx",
            Self::ShareRowExclusive => b"..xxxxxx",
            Self::Exclusive => b".xxxxxxx",
            Self::AccessExclusive => b"xxxxxxxx",
        };
        conflicts[other as usize] == b'x'
    }
}
