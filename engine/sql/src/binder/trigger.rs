//! Binds the triggers of a table that a statement writes.

use std::sync::Arc;

use super::call::built_in;
use super::{Binder, Context, Result, Scope, Target, Typed};
use crate::algebra::Expr;
use crate::error::{SqlState, fail};
use crate::functions::routine::Called;
use crate::names::{self, QualifiedName};
use crate::schema::{Declared, Routine, Shape, Table, Trigger, Type};
use crate::syntax::parse_expression;
use crate::types::DataType;

/// The only built-in trigger function.
pub(crate) const TSVECTOR_TRIGGER: &str = "tsvector_update_trigger";

/// The enabled triggers of a table.
#[derive(Debug)]
pub(crate) struct Triggers {
    pub table: Arc<Table>,
    /// That of OLD and NEW.
    pub shape: Arc<Shape>,
    pub all: Vec<Armed>,
}

#[derive(Debug)]
pub(crate) struct Armed {
    pub trigger: Trigger,
    /// Reads the old row, followed by the new one.
    pub condition: Option<Expr>,
    pub reaction: Reaction,
}

#[derive(Debug)]
pub(crate) enum Reaction {
    Call(Called),
    /// Sets a column to an expression over the new row.
    Set(usize, Expr),
}

/// The columns of OLD and NEW. Bare names do not find them.
pub(super) fn old_and_new(table: &Table) -> Scope {
    let mut scope = Scope::of_table(table, "old");
    scope.append(Scope::of_table(table, "new"), table.columns.len());
    scope.columns.iter_mut().for_each(|column| column.merged = true);
    scope
}

impl Binder<'_> {
    /// Like [`Binder::target`], with the triggers.
    pub fn written(&self, table: Arc<Table>) -> Result<Target> {
        Ok(Target { triggers: self.triggers(&table)?, ..self.target(table)? })
    }

    fn triggers(&self, table: &Arc<Table>) -> Result<Option<Arc<Triggers>>> {
        let enabled = table.extras.triggers.iter().filter(|trigger| !trigger.is_disabled);
        let all = enabled.map(|trigger| self.arm(table, trigger)).collect::<Result<Vec<_>>>()?;
        Ok((!all.is_empty())
            .then(|| Arc::new(Triggers { table: Arc::clone(table), shape: Shape::of_table(table), all })))
    }

    pub fn arm(&self, table: &Table, trigger: &Trigger) -> Result<Armed> {
        let function = trigger.function_name();
        let reaction = if names::is_system(&function.schema) {
            tsvector_update(table, trigger)?
        } else {
            let mut called = self.called(&function, self.trigger_function(&function)?, None)?;
            if trigger.is_before && trigger.is_for_each_row {
                // Without lengths and domains, because the write checks them.
                let columns: Vec<_> = Shape::of_table(table).columns().collect();
                called.returns = Some(Type::Row(Shape::of_result(&columns, &[])));
            }
            Reaction::Call(called)
        };
        Ok(Armed { trigger: trigger.clone(), condition: self.when(table, trigger)?, reaction })
    }

    pub fn when(&self, table: &Table, trigger: &Trigger) -> Result<Option<Expr>> {
        let Some(text) = &trigger.condition else { return Ok(None) };
        let bind =
            || self.scoped(&old_and_new(table), Context::default(), "WHEN").condition(&parse_expression(text)?, "WHEN");
        let condition = self.in_dialect(table.dialect, bind)?;
        Self::without_query(&condition, "the condition of a trigger").map(|()| Some(condition))
    }

    /// A generated column of NEW that the condition of a BEFORE trigger reads, although it is not computed yet.
    pub fn reads_too_early<'t>(&self, table: &'t Table, trigger: &Trigger) -> Result<Option<&'t str>> {
        let mut found = None;
        if trigger.is_before
            && !table.extras.generated.is_empty()
            && let Some(condition) = self.when(table, trigger)?
        {
            condition.for_each_column(&mut |at| {
                let new = at.checked_sub(table.columns.len());
                found = found.or(new.filter(|new| table.extras.generated.contains_key(new)));
            });
        }
        Ok(found.map(|at| table.columns[at].name.as_str()))
    }

    pub fn trigger_function(&self, name: &QualifiedName) -> Result<Routine> {
        match self.routines(name)?.into_iter().find(|routine| routine.signature().next().is_none()) {
            Some(routine) if routine.returns == Some(Declared::Trigger) => Ok(routine),
            Some(_) => fail(SqlState::INVALID_OBJECT_DEFINITION, format!("{}() must return trigger", name.name)),
            None => fail(SqlState::UNDEFINED_FUNCTION, format!("there is no function {}()", name.name)),
        }
    }
}

fn tsvector_update(table: &Table, trigger: &Trigger) -> Result<Reaction> {
    if let [vector, configuration, texts @ ..] = &trigger.arguments[..]
        && let vector = table.column_position(vector)?
        && trigger.is_before
        && trigger.is_for_each_row
    {
        let mut parts = vec![Typed::constant(" ".into())];
        for name in texts {
            let at = table.column_position(name)?;
            parts.push(Typed::new(Expr::Column(at), Some(table.columns[at].datatype)).cast(DataType::Text)?);
        }
        let words =
            built_in("to_tsvector", [Typed::constant(configuration.as_str().into()), built_in("concat_ws", parts)?])?;
        return Ok(Reaction::Set(vector, super::typed::assign(words, table, vector)?));
    }
    let message =
        format!("{TSVECTOR_TRIGGER} must fire before each row, with a column, a configuration and text columns");
    fail(SqlState::INVALID_OBJECT_DEFINITION, message)
}
