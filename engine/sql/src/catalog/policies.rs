//! Decides which policies of a table bind a statement.
//!
//! The policies are part of the table's definition, so a change of them ends the plans that have read it. A transaction with an
//! old snapshot has an old definition, and takes the policies from that of the [present](super::present) instead.

use super::{Age, Catalog, Result, Role};
use crate::error::{Error, SqlState};
use crate::schema::{Policy, Table};

/// Row-level security that binds a user on a table.
pub(crate) struct Enforced {
    /// The number of the user's role.
    pub user: u32,
    /// The policies for the user's roles. If there is no permissive one, no row passes.
    pub policies: Vec<Policy>,
    /// At an old snapshot: the present definition of the table, whose columns the policies name.
    pub present: Option<(Table, Age)>,
}

fn bypasses(user: &Role) -> bool {
    user.has("superuser") || user.has("bypassrls")
}

impl Catalog<'_> {
    /// `None` if the user sees and writes all rows of the table.
    pub fn row_security(&self, table: &Table) -> Result<Option<Enforced>> {
        if !table.has_row_security() && self.age().is_none() {
            return Ok(None);
        }
        self.row_security_for(&self.policy_user()?, table)
    }

    pub(super) fn row_security_for(&self, user: &Role, table: &Table) -> Result<Option<Enforced>> {
        if bypasses(user) {
            return Ok(None);
        }
        let present = match self.age() {
            None => None,
            // As in PostgreSQL, the subqueries of a policy read a kept snapshot.
            Some(age) => self
                .table_today(table)?
                .filter(|today| age == Age::Past || today.extras.security != table.extras.security)
                .map(|today| (today, age)),
        };
        // A table that was dropped since has only the policies that it had then.
        let security = &present.as_ref().map_or(table, |(today, _)| today).extras.security;
        if !security.is_enabled {
            return Ok(None);
        }
        let groups = self.groups(user, true)?;
        let is_in_key_action = self.variables.is_some_and(|variables| variables.lookup().is_in_key_action);
        if (!security.is_forced || is_in_key_action) && groups.contains(&self.properties(table.id)?.owner) {
            return Ok(None);
        }
        let is_meant = |policy: &&Policy| policy.roles.as_ref().is_none_or(|roles| !roles.is_disjoint(&groups));
        let policies = security.policies.iter().filter(is_meant).cloned().collect();
        Ok(Some(Enforced { user: user.id, policies, present }))
    }

    /// Like [`Catalog::row_security`], for a statement that reads or writes the table. With `row_security = off`, a client
    /// such as `pg_dump` asks for all rows or an error.
    pub fn enforce_row_security(&self, table: &Table) -> Result<Option<Enforced>> {
        let enforced = self.row_security(table)?;
        if enforced.is_some() && self.variables.is_some_and(|variables| !variables.lookup().row_security) {
            let message =
                format!("query would be affected by row-level security policy for table {:?}", table.qualified_name());
            let hint = "set row_security to on, or use a role with BYPASSRLS";
            return Err(Error::new(SqlState::INSUFFICIENT_PRIVILEGE, message).with_hint(hint).into());
        }
        Ok(enforced)
    }

    /// Within a view that is its owner, even if a superuser reads the view.
    fn policy_user(&self) -> Result<Role> {
        match self.view.get() {
            Some(view) => self.role_numbered(self.properties(view)?.owner, ""),
            None => self.user(),
        }
    }
}
