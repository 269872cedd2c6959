//! What GRANT can allow.

use serde::{Deserialize, Serialize};

/// In the order in which PostgreSQL shows them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Privilege {
    Insert,
    Select,
    Update,
    Delete,
    Truncate,
    References,
    Trigger,
    Execute,
    Usage,
    Create,
}

impl Privilege {
    pub const OF_TABLES: [Self; 7] =
        [Self::Insert, Self::Select, Self::Update, Self::Delete, Self::Truncate, Self::References, Self::Trigger];

    pub fn named(word: &str) -> Option<Self> {
        Self::OF_TABLES
            .into_iter()
            .chain([Self::Execute, Self::Usage, Self::Create])
            .find(|known| format!("{known:?}").eq_ignore_ascii_case(word))
    }
}
