//! A step check of ROLLBACK TO: the session is as it was at the savepoint.

use super::Block;
use crate::settings::Variables;

/// What later statements and the commit see of a transaction, besides its rows and locks.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct VisibleState {
    settings: Variables,
    settings_after_commit: Variables,
    notes: Vec<Vec<u8>>,
    is_read_only: bool,
    has_failed: bool,
}

impl Block {
    pub(super) fn visible_state(&self, session: &Variables) -> VisibleState {
        VisibleState {
            settings: self.variables(session).clone(),
            settings_after_commit: self.changed.as_ref().map_or(session, |changed| &changed.after).clone(),
            notes: self.txn.notes.clone(),
            is_read_only: self.txn.is_read_only(),
            has_failed: self.has_failed(),
        }
    }

    pub(super) fn check_rolled_back(&self, name: &str, session: &Variables) {
        let (last, saved) = self.savepoints.last().expect("a savepoint outlives a rollback to it");
        assert_eq!(last, name, "a later savepoint has outlived a rollback");
        if let Some(expected) = saved.for_check.as_deref() {
            assert_eq!(self.visible_state(session), *expected, "ROLLBACK TO {name} has not restored the session");
        }
    }
}
