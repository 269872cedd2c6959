//! Creates, alters and drops the policies of row-level security. They are part of their table's definition.

use std::collections::BTreeSet;

use super::drop::dependent;
use super::{Change, Result};
use crate::catalog::{Object, Role, put_table};
use crate::error::{Error, SqlState, fail};
use crate::locking::claim_table;
use crate::schema::{Policy, PolicyCommand, Table};
use crate::syntax::ast::{Expr, PolicyAction, PolicyChange, PolicyClauses};
use engine_mvcc::Read;
use engine_mvcc::locks::Mode;

/// A table has OIDs for that many.
const MAX_POLICIES: usize = 256;

pub(super) fn position(table: &Table, name: &str) -> Result<usize> {
    let missing =
        || fail(SqlState::UNDEFINED_OBJECT, format!("table {:?} has no policy {name:?}", table.qualified_name()));
    table.policies().iter().position(|policy| policy.name == name).map_or_else(missing, Ok)
}

fn take(table: &mut Table, name: &str) -> Result<Policy> {
    position(table, name).map(|at| table.policies_mut().remove(at))
}

fn add(table: &mut Table, policy: Policy) -> Result<()> {
    let name = table.qualified_name();
    let Err(at) = table.policies().binary_search_by(|other| other.name.cmp(&policy.name)) else {
        return fail(SqlState::DUPLICATE_OBJECT, format!("policy {:?} of table {name:?} already exists", policy.name));
    };
    if table.policies().len() == MAX_POLICIES {
        let error = Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("table {name:?} has {MAX_POLICIES} policies"));
        return Err(error.with_hint("join some of their conditions with OR").into());
    }
    table.policies_mut().insert(at, policy);
    Ok(())
}

impl Change<'_> {
    pub(super) fn change_policy(&mut self, change: &PolicyChange, if_exists: bool) -> Result<()> {
        let PolicyChange { name, table, action } = change;
        let has_it = |table: &Table| position(table, name).is_ok();
        if if_exists && !self.session().relation(table)?.is_some_and(|found| found.table().is_some_and(has_it)) {
            self.skip("policy", name, &format!("for relation {:?} does not exist", table.name));
            return Ok(());
        }
        let mut table = table.clone();
        self.find(&mut table, None)?;
        let mut table = self.table(&table)?;
        if table.extras.view.is_some() {
            return fail(SqlState::WRONG_OBJECT_TYPE, "a materialized view cannot have policies");
        }
        claim_table(self.txn, &table, Mode::AccessExclusive);
        let policy = match action {
            PolicyAction::Create { is_permissive, command, clauses } => {
                let new = Policy {
                    name: name.clone(),
                    command: *command,
                    is_permissive: *is_permissive,
                    roles: None,
                    using: None,
                    check: None,
                    comment: None,
                };
                self.with_clauses(&table, new, clauses)?
            }
            PolicyAction::Alter(clauses) => {
                let old = take(&mut table, name)?;
                self.with_clauses(&table, old, clauses)?
            }
            PolicyAction::Rename(to) => Policy { name: to.clone(), ..take(&mut table, name)? },
            PolicyAction::Drop => return take(&mut table, name).and_then(|_| put_table(self.txn, table)),
        };
        add(&mut table, policy)?;
        put_table(self.txn, table)
    }

    fn with_clauses(&mut self, table: &Table, mut policy: Policy, clauses: &PolicyClauses) -> Result<Policy> {
        let PolicyClauses { roles, using, check } = clauses;
        match policy.command {
            Some(PolicyCommand::Insert) if using.is_some() => {
                let error = Error::new(SqlState::SYNTAX_ERROR, "a policy for INSERT cannot have USING");
                return Err(error.with_hint("use WITH CHECK").into());
            }
            Some(command @ (PolicyCommand::Select | PolicyCommand::Delete)) if check.is_some() => {
                let message = format!("a policy for {} cannot have WITH CHECK", command.word());
                return Err(Error::new(SqlState::SYNTAX_ERROR, message).with_hint("use USING").into());
            }
            _ => {}
        }
        if let Some(roles) = roles {
            policy.roles = self.policy_roles(roles)?;
        }
        if let Some(using) = using {
            policy.using = Some(self.policy_text(table, using)?);
        }
        if let Some(check) = check {
            policy.check = Some(self.policy_text(table, check)?);
        }
        Ok(policy)
    }

    fn policy_roles(&mut self, names: &[String]) -> Result<Option<BTreeSet<u32>>> {
        let named = names.iter().filter(|name| *name != "public");
        let roles = named.map(|name| self.keep_role(name)).collect::<Result<BTreeSet<u32>>>()?;
        if !names.iter().any(|name| name == "public") {
            return Ok(Some(roles));
        }
        if !roles.is_empty() {
            self.notice("the policy applies to PUBLIC, which includes the other roles".into());
        }
        Ok(None)
    }

    /// Checks a new condition, and returns the text to store.
    fn policy_text(&self, table: &Table, condition: &(Expr, String)) -> Result<String> {
        self.bind(|binder| binder.new_policy(table, &condition.0))?;
        let (_, text) = self.qualify(table, condition)?;
        self.bind(|binder| binder.policy(table, &text)).map(|_| text)
    }

    /// Fails if a policy names a role that is to be dropped.
    pub(super) fn check_no_policy_for(&self, role: &Role) -> Result<()> {
        let names_it = |policy: &&Policy| policy.roles.as_ref().is_some_and(|roles| roles.contains(&role.id));
        for (name, object) in self.catalog().objects(Read::Schema)? {
            if let Object::Table(table) = object
                && let Some(policy) = table.policies().iter().find(names_it)
            {
                let message = format!("policy {:?} of table {name:?} applies to role {:?}", policy.name, role.name);
                return Err(dependent(message).with_hint("drop the policy, or give it other roles").into());
            }
        }
        Ok(())
    }
}
