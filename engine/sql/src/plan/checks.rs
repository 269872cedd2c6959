//! Step checks of plans: a plan against a new one without the optimizer, and the catalog and the tables after a statement.

use super::{Body, Plan, Result};
use crate::binder::Target;
use crate::catalog::checks::{Objects, check_cross_references};
use crate::catalog::{Catalog, Object};
use crate::error::{Failure, SqlState};
use crate::executor::{Origin, PlainRun};
use crate::functions::Registry;
use crate::functions::environment::Environment;
use crate::locking::observer::{MAX_OBSERVED, observe};
use crate::schema::{Row, Table};
use crate::settings::{Options, Variables};
use crate::syntax::ast::Statement;
use crate::types::Value;
use engine_mvcc::{Read, Transaction, space};

/// Panics if the rows of a table contradict its indexes or constraints. The layer `session` has the code for that.
pub(crate) type TableCheck = fn(&Table, &dyn Transaction, &Registry) -> Result<()>;

impl Plan {
    /// For the statement of a client. Those of routines can run in the middle of a write.
    pub(crate) fn with_table_check(self, check: TableCheck) -> Self {
        Self { table_check: Some(check), ..self }
    }

    /// The version of the schema says that the catalog entries of the plan are unchanged.
    pub(super) fn check_seen(&self, txn: &dyn Transaction) -> Result<()> {
        let changed = observe(txn, |txn| {
            for (key, planned) in self.seen.iter().filter(|(key, _)| key.first() != Some(&space::ESTIMATES)) {
                if txn.get(key, Read::Schema)? != *planned {
                    return Ok(Some(key.escape_ascii().to_string()));
                }
            }
            Ok(None)
        })?;
        assert_eq!(changed.flatten(), None, "a plan is reused although this key of the catalog has changed");
        Ok(())
    }

    /// Binds the statement again, which also checks its privileges, and compares the rows of both plans.
    pub(crate) fn check_against_new(
        &self,
        statement: &Statement,
        params: &[Value],
        txn: &dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<()> {
        // The past is read with the privileges of the present, which can change at any time.
        if self.momentary || txn.present().is_some() {
            return Ok(());
        }
        let Some(new) = self.bound_again(statement, txn, environment)? else { return Ok(()) };
        assert_eq!(self.columns(), new.columns(), "a plan has other columns than a new one");
        if let Some((old, new)) = target(&self.body).zip(target(&new.body)) {
            assert_eq!(old.table, new.table, "a plan writes to an outdated table");
            assert_eq!(old.checks.len(), new.checks.len(), "a plan has outdated constraints");
            assert_eq!(old.policies.is_some(), new.policies.is_some(), "a plan has outdated policies");
            // An index-only scan has values for computed columns that the stored row lacks.
            if !old.table.extras.indexing.computed.is_empty() {
                return Ok(());
            }
        } else if !matches!(self.body, Body::Query { .. }) {
            return Ok(());
        }
        if let Some((planned, bound)) = self.body.source().zip(new.body.source())
            && let Some(plain) = PlainRun::of(bound, params, txn, environment.variables)?
            && let Some(optimized) = PlainRun::of(planned, params, txn, environment.variables)?
        {
            plain.assert_agrees(&optimized.rows, Origin::OtherPlan);
        }
        Ok(())
    }

    fn bound_again(
        &self,
        statement: &Statement,
        txn: &dyn Transaction,
        environment: Environment<'_>,
    ) -> Result<Option<Self>> {
        let variables = environment.variables.map(Variables::for_check);
        let environment = Environment {
            functions: environment.functions,
            options: Options { optimize: false, ..Options::default() },
            variables: variables.as_ref(),
            spill: None,
            clock: None,
        };
        let bound = observe(txn, |txn| {
            match Self::with_interpreter(self.new_interpreter, statement, &self.params, None, txn, environment) {
                // This class also has the errors of names and types.
                Err(Failure::Sql(error)) if error.state.has_class_of(SqlState::INSUFFICIENT_PRIVILEGE) => {
                    Ok(Err(error))
                }
                other => other.map(Ok),
            }
        })?;
        Ok(bound.map(|bound| bound.expect("a statement with a valid plan can be planned again")))
    }

    pub(crate) fn check_cached_rows(
        &self,
        rows: &[Row],
        params: &[Value],
        txn: &dyn Transaction,
        variables: &Variables,
    ) -> Result<()> {
        if let Some(node) = self.body.source()
            && let Some(plain) = PlainRun::of(node, params, txn, Some(variables))?
        {
            plain.assert_agrees(rows, Origin::ResultCache);
        }
        Ok(())
    }

    /// The catalog before a schema change that is to be checked.
    #[inline]
    pub(super) fn catalog_for_check(&self, txn: &dyn Transaction) -> Result<Option<Objects>> {
        let is_change = self.table_check.is_some() && matches!(self.body, Body::Direct(_));
        if is_change && should_check!("a schema change leaves the catalog and its tables consistent") {
            return all_objects(txn);
        }
        Ok(None)
    }

    /// After the statement has succeeded. `before` is from [`Plan::catalog_for_check`].
    pub(super) fn check_effects(
        &self,
        before: Option<&Objects>,
        txn: &dyn Transaction,
        functions: &Registry,
    ) -> Result<()> {
        // A note may excuse the violation of a deferred constraint.
        let Some(check_table) = self.table_check.filter(|_| txn.notes().is_empty()) else { return Ok(()) };
        let tables = if let Some(before) = before {
            check_catalog(before, txn)?
        } else if let Some(target) = target(&self.body)
            && should_check!("a write leaves indexes and constraints intact", MAX_OBSERVED)
        {
            observe(txn, |txn| with_children(&target.table, txn))?.unwrap_or_default()
        } else {
            Vec::new()
        };
        tables.iter().try_for_each(|table| check_table(table, txn, functions))
    }
}

fn target(body: &Body) -> Option<&Target> {
    match body {
        Body::Insert(insert) => Some(&insert.target),
        Body::Update(update) => Some(&update.target),
        Body::Delete(delete) => Some(&delete.target),
        Body::Merge(merge) => Some(&merge.target),
        _ => None,
    }
}

fn all_objects(txn: &dyn Transaction) -> Result<Option<Objects>> {
    let objects = observe(txn, |txn| Catalog::new(txn).objects(Read::Schema))?;
    Ok(objects.map(|objects| objects.into_iter().collect()))
}

/// Returns the tables whose definitions have changed.
fn check_catalog(before: &Objects, txn: &dyn Transaction) -> Result<Vec<Table>> {
    let after = all_objects(txn)?.unwrap_or_default();
    check_cross_references(&after);
    let mut tables = Vec::new();
    for (name, object) in after.into_iter().filter(|(name, object)| before.get(name) != Some(object)) {
        let is_listed = observe(txn, |txn| Catalog::new(txn).knows_references(&name, &object))?;
        assert_ne!(is_listed, Some(false), "{name:?} is not listed with an object that it depends on");
        if let Object::Table(table) = object {
            tables.push(table);
        }
    }
    Ok(tables)
}

/// The present definitions of a table and of those that refer to it.
fn with_children(table: &Table, txn: &dyn Transaction) -> Result<Vec<Table>> {
    let mut tables = Vec::new();
    for name in table.children().chain([table.qualified_name()]) {
        tables.extend(Catalog::new(txn).table(&name)?.as_deref().cloned());
    }
    Ok(tables)
}
