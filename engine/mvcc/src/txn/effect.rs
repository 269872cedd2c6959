//! Tells the transactions that free space from those that take it, so that a full disk can let the former through.

use super::Txn;
use crate::space::{self, OBJECT, RETIRED};

/// What a commit does to the amount of data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Effect {
    /// It sets rows or index entries, or removes nothing.
    #[default]
    Adds,
    /// It removes rows one by one.
    Deletes,
    /// It removes an object, or all rows of a large table.
    Drops,
}

impl Txn {
    #[doc(hidden)]
    pub fn effect(&self) -> Effect {
        let removed = || self.writes.iter().filter(|(_, value)| value.is_none()).map(|(key, _)| key);
        if self.added_bytes() > 0 {
            Effect::Adds
        } else if removed().any(|key| matches!(key.first(), Some(&(OBJECT | RETIRED)))) {
            Effect::Drops
        } else if self.spill_id().is_some() || removed().any(|key| space::is_data(key)) {
            Effect::Deletes
        } else {
            Effect::Adds
        }
    }
}
