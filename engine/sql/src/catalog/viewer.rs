//! Decides whether an error or a system table may show values from the rows of a table.
//!
//! A statement can meet rows that its user may not read. With only UPDATE, `SET day = 1` can violate a key on `(token, day)`, and
//! a deadlock or `pg_locks` names the rows of other sessions. So each text with such values asks its [`Viewer`] first.

use super::{Catalog, Result};
use crate::schema::{Privilege, Table};
use crate::settings::Variables;
use engine_mvcc::Transaction;

/// Who will read a text about a row.
#[derive(Clone, Copy)]
pub(crate) enum Viewer<'a> {
    /// The current user of a session. Without a session, that is the superuser.
    User(Option<&'a Variables>),
    /// The user of an earlier statement, for which the answer was noted.
    Noted { may_read: bool },
}

impl Viewer<'_> {
    pub fn may_read(self, table: &Table, txn: &dyn Transaction) -> Result<bool> {
        match self {
            Self::User(variables) => Catalog::of_session(txn, variables).shows_values_of(table),
            Self::Noted { may_read } => Ok(may_read && !table.has_row_security()),
        }
    }
}

impl Catalog<'_> {
    /// Whether the user could select each row of a table. With row-level security, no user counts as such.
    pub(crate) fn shows_values_of(&self, table: &Table) -> Result<bool> {
        // A table of an old snapshot can have got its policies since.
        if table.has_row_security() || self.row_security(table)?.is_some() {
            return Ok(false);
        }
        let user = self.user()?;
        if user.has("superuser") {
            return Ok(true);
        }
        if !self.permits(&user, Privilege::Select, table.id)? {
            return Ok(false);
        }
        let schema = self.schema(&table.qualified_name().schema)?;
        schema.map_or(Ok(true), |schema| self.permits(&user, Privilege::Usage, schema))
    }
}
