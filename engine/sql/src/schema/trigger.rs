//! Triggers, as their table stores them: in the order of their names, in which they fire.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Trigger {
    pub name: String,
    /// The qualified name of its function, as the catalog has it. A built-in one is in `pg_catalog`.
    pub function: String,
    pub arguments: Vec<String>,
    pub is_before: bool,
    pub is_for_each_row: bool,
    pub events: Vec<Event>,
    /// The positions of the columns of UPDATE OF.
    pub columns: Vec<usize>,
    /// WHEN, as SQL text.
    pub condition: Option<String>,
    /// The names of OLD TABLE and NEW TABLE.
    pub transition_tables: [Option<String>; 2],
    pub is_disabled: bool,
    pub comment: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Event {
    Insert,
    Delete,
    Update,
    Truncate,
}

impl Event {
    pub const ALL: [Self; 4] = [Self::Insert, Self::Delete, Self::Update, Self::Truncate];

    pub fn word(self) -> &'static str {
        ["INSERT", "DELETE", "UPDATE", "TRUNCATE"][self as usize]
    }
}
