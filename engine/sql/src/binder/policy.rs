//! Binds the policies of row-level security.
//!
//! Policies act in two ways. For the rows that a statement *finds*, they are the filter of the table's scan, so no operator
//! above ever gets a hidden row. The optimizer adds the user's conditions behind them in that filter, where they are evaluated
//! only for rows that have passed. For the rows that a statement *writes*, they are [`PolicyChecks`], whose violation is an
//! error.
//!
//! | statement | finds rows by the USING of | checks |
//! |---|---|---|
//! | SELECT | SELECT; with FOR UPDATE also UPDATE | |
//! | INSERT | | the new row: INSERT, SELECT* |
//! | UPDATE | UPDATE, SELECT* | the new row: UPDATE, SELECT* |
//! | DELETE | DELETE, SELECT* | |
//! | ON CONFLICT DO UPDATE | | as INSERT; then the old row and the new one: UPDATE, SELECT |
//! | MERGE | SELECT | as its action; the old row: UPDATE or DELETE |
//!
//! \* if the statement reads a column of the table, which is also when it needs the privilege SELECT.

use std::sync::Arc;

use super::{Binder, Context, Result, Scope, Target};
use crate::algebra::{Binary, Expr, Node, Scan};
use crate::catalog::{Age, Enforced};
use crate::error::{Error, Failure, SqlState};
use crate::functions::Function;
use crate::names::TEMPORARY;
use crate::schema::PolicyCommand::{self, Delete, Insert, Select, Update};
use crate::schema::{Policy, Table};
use crate::syntax::{ast, parse_expression};
use crate::types::Volatility;

/// What the rows of a writing statement must meet.
#[derive(Clone, Debug, Default)]
pub(crate) struct PolicyChecks {
    pub inserted: Vec<PolicyCheck>,
    /// For a row as an update leaves it.
    pub updated: Vec<PolicyCheck>,
    /// For an existing row that ON CONFLICT or MERGE has chosen, without the filter of its command.
    pub to_update: Vec<PolicyCheck>,
    pub to_delete: Vec<PolicyCheck>,
}

/// A condition over the table's columns. Unlike a CHECK constraint, it must be true: NULL violates it.
#[derive(Clone, Debug)]
pub(crate) struct PolicyCheck {
    /// The name of a restrictive policy; `None` for all permissive ones together.
    pub policy: Option<String>,
    pub condition: Expr,
}

impl PolicyChecks {
    pub fn conditions_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let all = [&mut self.inserted, &mut self.updated, &mut self.to_update, &mut self.to_delete];
        all.into_iter().flatten().map(|check| &mut check.condition)
    }
}

/// Which conditions of the policies a row must meet.
#[derive(Clone, Copy)]
enum Clause {
    Using(PolicyCommand),
    /// WITH CHECK, or USING for a policy without it.
    Check(PolicyCommand),
}

impl Clause {
    fn of(self, policy: &Policy) -> Option<&String> {
        let (command, text) = match self {
            Self::Using(command) => (command, policy.using.as_ref()),
            Self::Check(command) => (command, policy.check.as_ref().or(policy.using.as_ref())),
        };
        text.filter(|_| policy.command.is_none_or(|own| own == command))
    }
}

/// The policies that bind one use of a table.
pub(super) struct Guard<'g, 'a> {
    binder: &'g Binder<'a>,
    table: &'g Table,
    enforced: Enforced,
}

impl<'a> Binder<'a> {
    /// `None` if the statement may use all rows. A text that is only bound for its definition, as in CREATE VIEW, has no
    /// session and gets no policies: it does not depend on what they name.
    pub(super) fn guard<'g>(&'g self, table: &'g Table) -> Result<Option<Guard<'g, 'a>>> {
        if self.variables.is_none() {
            return Ok(None);
        }
        let schema = table.schema_name();
        let is_foreign = || self.catalog.variables().is_some() && self.catalog.temporary().as_deref() != Some(schema);
        if schema.starts_with(TEMPORARY) && is_foreign() {
            return Err(Error::unsupported("access to a temporary table of another session").into());
        }
        self.catalog.check_old_table(table)?;
        let enforced = self.catalog.enforce_row_security(table)?;
        Ok(enforced.map(|enforced| Guard { binder: self, table, enforced }))
    }

    /// Gives the scan of a query the filter of its policies, if any bind the user.
    pub(super) fn guarded(&self, mut scan: Node, table: &Table, locks_rows: bool) -> Result<Node> {
        if let Some(guard) = self.guard(table)? {
            guard.filter(&mut scan, if locks_rows { &[Update, Select] } else { &[Select] })?;
        }
        Ok(scan)
    }

    /// Binds a condition as CREATE POLICY has it, with the search path and the privileges of the session.
    pub fn new_policy(&self, table: &Table, condition: &ast::Expr) -> Result<Expr> {
        let scope = Scope::of_table(table, table.bare_name());
        self.scoped(&scope, Context::default(), "POLICY").condition(condition, "POLICY")
    }

    /// Binds a stored condition of a policy.
    pub fn policy(&self, table: &Table, text: &str) -> Result<Expr> {
        self.in_dialect(table.dialect, || self.new_policy(table, &parse_expression(text)?))
    }
}

impl Guard<'_, '_> {
    pub fn insert(&self, target: &mut Target, reads: bool, updates: bool) -> Result<()> {
        let mut checks = PolicyChecks { inserted: self.new_row(Insert, reads)?, ..PolicyChecks::default() };
        if updates {
            checks.to_update = [self.checks(Clause::Using(Update))?, self.checks(Clause::Using(Select))?].concat();
            checks.updated = self.new_row(Update, true)?;
        }
        arm(target, checks);
        Ok(())
    }

    pub fn update(&self, target: &mut Target, source: &mut Node, reads: bool) -> Result<()> {
        arm(target, PolicyChecks { updated: self.new_row(Update, reads)?, ..PolicyChecks::default() });
        self.filter(source, if reads { &[Update, Select] } else { &[Update] })
    }

    pub fn delete(&self, source: &mut Node, reads: bool) -> Result<()> {
        self.filter(source, if reads { &[Delete, Select] } else { &[Delete] })
    }

    /// `actions` are the commands of its clauses.
    pub fn merge(&self, target: &mut Target, source: &mut Node, actions: &[PolicyCommand]) -> Result<()> {
        let mut checks = PolicyChecks::default();
        if actions.contains(&Insert) {
            checks.inserted = self.new_row(Insert, false)?;
        }
        if actions.contains(&Update) {
            checks.to_update = self.checks(Clause::Using(Update))?;
            checks.updated = self.new_row(Update, true)?;
        }
        if actions.contains(&Delete) {
            checks.to_delete = self.checks(Clause::Using(Delete))?;
        }
        arm(target, checks);
        self.filter(source, &[Select])
    }

    /// Lets the first scan of a plan return only the rows that all these commands may use.
    fn filter(&self, node: &mut Node, commands: &[PolicyCommand]) -> Result<()> {
        let mut conditions = Vec::new();
        for &command in commands {
            conditions.extend(self.checks(Clause::Using(command))?.into_iter().map(|check| check.condition));
        }
        let scan = first_scan(node);
        assert!(
            scan.table.id == self.table.id && scan.filter.is_none(),
            "the plan begins with a new scan of the table"
        );
        scan.filter = connected(Binary::And, conditions);
        Arc::make_mut(&mut scan.table).extras.security.guards_scan = true;
        Ok(())
    }

    /// A statement that reads its table must also be able to see the row that it writes.
    fn new_row(&self, command: PolicyCommand, reads: bool) -> Result<Vec<PolicyCheck>> {
        let mut checks = self.checks(Clause::Check(command))?;
        if reads {
            checks.extend(self.checks(Clause::Using(Select))?);
        }
        Ok(checks)
    }

    /// One check for the permissive policies, and then one for each restrictive policy.
    fn checks(&self, clause: Clause) -> Result<Vec<PolicyCheck>> {
        let of_kind = |is_permissive| {
            let policies = self.enforced.policies.iter().filter(move |policy| policy.is_permissive == is_permissive);
            policies.filter_map(move |policy| Some((policy, clause.of(policy)?)))
        };
        let permissive = of_kind(true).map(|(policy, text)| self.bind(policy, text)).collect::<Result<_>>()?;
        let Some(condition) = connected(Binary::Or, permissive) else {
            return Ok(vec![PolicyCheck { policy: None, condition: Expr::Constant(false.into()) }]);
        };
        let mut checks = vec![PolicyCheck { policy: None, condition }];
        for (policy, text) in of_kind(false) {
            checks.push(PolicyCheck { policy: Some(policy.name.clone()), condition: self.bind(policy, text)? });
        }
        Ok(checks)
    }

    /// The tables of its subqueries get their own policies, which may lead back to this condition.
    fn bind(&self, policy: &Policy, text: &str) -> Result<Expr> {
        let (binder, open) = (self.binder, (self.table.id, self.enforced.user, text.to_string()));
        if binder.open_policies.borrow().contains(&open) {
            let message =
                format!("infinite recursion detected in policy for relation {:?}", self.table.qualified_name());
            let hint = format!("let policy {:?} read the table through a SECURITY DEFINER function", policy.name);
            return Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message).with_hint(hint).into());
        }
        binder.open_policies.borrow_mut().push(open);
        let table = self.enforced.present.as_ref().map_or(self.table, |(present, _)| present);
        let bound = binder.in_definition(|| binder.policy(table, text));
        binder.open_policies.borrow_mut().pop();
        let Some((present, age)) = &self.enforced.present else { return bound };
        let condition = match bound {
            // It names an object that the old catalog lacks.
            Err(Failure::Sql(error))
                if [SqlState::UNDEFINED_TABLE, SqlState::UNDEFINED_FUNCTION].contains(&error.state) =>
            {
                return Err(self.refusal(policy, "uses a newer table or routine", *age));
            }
            other => other?,
        };
        self.check_for_old_rows(policy, &condition, present, *age).map(|()| condition)
    }

    fn refusal(&self, policy: &Policy, obstacle: &str, age: Age) -> Failure {
        let reason = format!("its policy {:?} {obstacle}", policy.name);
        age.refusal(&format!("table {:?}", self.table.qualified_name()), &reason)
    }

    /// A policy of the present can judge an old row only by that row. Its subqueries and routines would read the past, where
    /// a user may have rights that are gone by now.
    fn check_for_old_rows(&self, policy: &Policy, condition: &Expr, present: &Table, age: Age) -> Result<()> {
        let mut obstacle = reads_tables(condition).then(|| "has a subquery or calls a routine".to_string());
        condition.for_each_column(&mut |at| {
            let now = &present.columns[at];
            if self.table.columns.get(at).is_none_or(|then| then.datatype != now.datatype) {
                obstacle = Some(format!("reads the newer column {:?}", now.name));
            }
        });
        obstacle.map_or(Ok(()), |obstacle| Err(self.refusal(policy, &obstacle, age)))
    }
}

/// Whether no row of a table decides if the query shows another one to its user. A join or a subquery could ask a table of members.
pub(super) fn judges_rows_alone(query: &Node) -> bool {
    let (mut joins, mut groups, mut asks_session) = (false, false, false);
    query.for_each_node(&mut |node| match node {
        Node::Join(_) | Node::Set { .. } | Node::With { .. } => joins = true,
        Node::Aggregate(_) | Node::Window { .. } | Node::Number { .. } => groups = true,
        _ => {}
    });
    query.walk(0, &mut |_, expr| {
        joins |= matches!(expr, Expr::Subquery(_) | Expr::Call(Function::Routine(_), _));
        asks_session |= matches!(expr, Expr::Call(function, _) if function.volatility() != Volatility::Immutable);
    });
    !(joins || groups && asks_session)
}

fn arm(target: &mut Target, mut checks: PolicyChecks) {
    target.checks_call_routines |= checks.conditions_mut().any(|condition| reads_tables(condition));
    target.policies = Some(Box::new(checks));
}

fn reads_tables(condition: &Expr) -> bool {
    let mut reads = false;
    condition.walk(0, &mut |_, expr| reads |= matches!(expr, Expr::Subquery(_) | Expr::Call(Function::Routine(_), _)));
    reads
}

/// Connects conditions in their order. The tree is balanced, so that many policies need little stack.
fn connected(op: Binary, mut conditions: Vec<Expr>) -> Option<Expr> {
    if conditions.len() < 2 {
        return conditions.pop();
    }
    let second = conditions.split_off(conditions.len() / 2);
    Some(Expr::Binary(op, Box::new(connected(op, conditions)?), Box::new(connected(op, second)?)))
}

/// The scan of the table that a statement writes is the leftmost one of its source.
fn first_scan(node: &mut Node) -> &mut Scan {
    match node {
        Node::Scan(scan) => scan,
        Node::Filter { input, .. } | Node::Project { input, .. } | Node::With { body: input, .. } => first_scan(input),
        Node::Join(join) => first_scan(&mut join.left),
        other => unreachable!("{other:?} is not above the table of a write"),
    }
}
