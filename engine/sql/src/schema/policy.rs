//! Row-level security, as a table stores it: two switches, and the policies in the order of their names.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Table;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RowSecurity {
    /// Without it, the policies are only stored.
    pub(crate) is_enabled: bool,
    /// Whether the policies also bind the owner of the table.
    pub(crate) is_forced: bool,
    pub(crate) policies: Vec<Policy>,
    /// Set only in the table of a scan whose filter begins with policies. The optimizer must leave them there.
    #[serde(skip)]
    pub(crate) guards_scan: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Policy {
    pub name: String,
    /// `None` is ALL.
    pub command: Option<PolicyCommand>,
    /// A row must pass one permissive policy, and all restrictive ones.
    pub is_permissive: bool,
    /// The numbers of the roles that it applies to. `None` is PUBLIC.
    pub roles: Option<BTreeSet<u32>>,
    /// USING, as SQL text: which existing rows a command finds.
    pub using: Option<String>,
    /// WITH CHECK, as SQL text: which new rows a command may write.
    pub check: Option<String>,
    pub comment: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PolicyCommand {
    Select,
    Insert,
    Update,
    Delete,
}

impl PolicyCommand {
    pub const ALL: [Self; 4] = [Self::Select, Self::Insert, Self::Update, Self::Delete];

    pub fn word(self) -> &'static str {
        ["SELECT", "INSERT", "UPDATE", "DELETE"][self as usize]
    }
}

impl Policy {
    pub fn conditions(&self) -> impl Iterator<Item = &String> {
        self.using.iter().chain(&self.check)
    }

    pub fn conditions_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.using.iter_mut().chain(&mut self.check)
    }
}

impl Table {
    pub(crate) fn policies(&self) -> &[Policy] {
        &self.extras.security.policies
    }

    pub(crate) fn policies_mut(&mut self) -> &mut Vec<Policy> {
        &mut self.extras.security.policies
    }

    /// Whether some user may not see all rows. Errors and `pg_locks` then show no values of the table to anybody, because
    /// many of them are made where the user is not known.
    pub(crate) fn has_row_security(&self) -> bool {
        self.extras.security.is_enabled
    }

    /// Whether this is the table of a scan that policies filter.
    pub(crate) fn is_guarded(&self) -> bool {
        self.extras.security.guards_scan
    }
}
