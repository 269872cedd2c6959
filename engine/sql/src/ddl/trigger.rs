//! Creates, alters and drops triggers. They are part of their table's definition.

use std::sync::Arc;

use super::alter::rename_in;
use super::drop::dependent;
use super::{Change, Result};
use crate::binder::TSVECTOR_TRIGGER;
use crate::catalog::put_table;
use crate::dml::Writing;
use crate::error::{Error, SqlState, fail};
use crate::locking::{Writers, claim_placement, claim_table, unclaimed};
use crate::names::{self, QualifiedName};
use crate::schema::{Event, Privilege, Table, Trigger};
use crate::syntax::ast::{Name, ObjectKind};
use crate::syntax::parse_expression;
use engine_mvcc::locks::Mode;

fn position(table: &Table, name: &str) -> Result<usize> {
    let missing =
        || fail(SqlState::UNDEFINED_OBJECT, format!("table {:?} has no trigger {name:?}", table.qualified_name()));
    table.extras.triggers.iter().position(|trigger| trigger.name == name).map_or_else(missing, Ok)
}

/// ENABLE or DISABLE TRIGGER; without a name for all.
pub(super) fn switch(table: &mut Table, name: Option<&str>, disables: bool) -> Result<()> {
    let meant = name.map_or(Ok(0..table.extras.triggers.len()), |name| position(table, name).map(|at| at..at + 1))?;
    table.extras.triggers[meant].iter_mut().for_each(|trigger| trigger.is_disabled = disables);
    Ok(())
}

/// Drops the triggers that name a column; without `cascade`, fails if there are any.
pub(super) fn release_column(table: &mut Table, position: usize, cascade: bool) -> Result<()> {
    let name = &table.columns[position].name;
    let names_it = |text: &String| rename_in(text, name, "") != rename_in(text, name, name);
    let uses = |trigger: &Trigger| trigger.columns.contains(&position) || trigger.condition.iter().any(names_it);
    if let Some(trigger) = table.extras.triggers.iter().find(|trigger| !cascade && uses(trigger)) {
        return Err(dependent(format!("trigger {:?} depends on column {name:?}", trigger.name)).into());
    }
    table.extras.triggers.retain(|trigger| !uses(trigger));
    Ok(())
}

impl Change<'_> {
    fn table_of_trigger(&self, name: &Name, needs: Option<Privilege>) -> Result<Table> {
        let mut name = name.clone();
        self.find(&mut name, needs)?;
        self.table(&name)
    }

    pub(super) fn create_trigger(
        &mut self,
        table: &Name,
        mut trigger: Trigger,
        function: &Name,
        columns: &[String],
        replaces: bool,
    ) -> Result<()> {
        let mut table = self.table_of_trigger(table, Some(Privilege::Trigger))?;
        trigger.columns = columns.iter().map(|name| table.column_position(name)).collect::<Result<_>>()?;
        if function.name == TSVECTOR_TRIGGER && function.schema.as_deref().is_none_or(names::is_system) {
            trigger.function = QualifiedName::of_routine(names::CATALOG, TSVECTOR_TRIGGER).encode();
        } else {
            let function = self.full_name(ObjectKind::Routine, function)?;
            let routine = self.bind(|binder| binder.trigger_function(&function))?;
            self.session().require(Privilege::Execute, routine.id, &function)?;
            trigger.function = function.encode();
        }
        if let Some(text) = trigger.condition.take() {
            trigger.condition = Some(self.qualify(&table, &(parse_expression(&text)?, text))?.1);
        }
        self.check_trigger(&table, &trigger)?;
        if let (true, Ok(at)) = (replaces, position(&table, &trigger.name)) {
            trigger.comment = table.extras.triggers.remove(at).comment;
        }
        // As with a new index, only writers have to notice. Queries and FOR UPDATE go on.
        claim_table(self.txn, &table, Mode::ShareRowExclusive);
        Writers::Ordinary.fence(self.txn, &table)?;
        Writers::BesideBuild.fence(self.txn, &table)?;
        self.store_indexes(Self::with_trigger(table, trigger)?)
    }

    fn check_trigger(&self, table: &Table, trigger: &Trigger) -> Result<()> {
        if table.extras.view.is_some() {
            return fail(SqlState::WRONG_OBJECT_TYPE, "a materialized view cannot have triggers");
        }
        let has = |event| trigger.events.contains(&event);
        if trigger.is_for_each_row && has(Event::Truncate) {
            return Err(Error::unsupported("a TRUNCATE trigger for each row").into());
        }
        if let Some(column) = self.bind(|binder| binder.reads_too_early(table, trigger))? {
            let message = format!("WHEN of a BEFORE trigger cannot read the generated column {column:?} of NEW");
            let hint = "name the columns that it is computed from, or use an AFTER trigger";
            return Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message).with_hint(hint).into());
        }
        let mut reads = [false; 2];
        if let Some(condition) = self.bind(|binder| binder.arm(table, trigger))?.condition {
            condition.for_each_column(&mut |column| reads[column / table.columns.len()] = true);
        }
        for (side, (name, without)) in [("OLD", Event::Insert), ("NEW", Event::Delete)].into_iter().enumerate() {
            if reads[side] && (has(without) || !trigger.is_for_each_row) {
                return fail(
                    SqlState::INVALID_OBJECT_DEFINITION,
                    format!("WHEN cannot read {name} in this kind of trigger"),
                );
            }
            if trigger.transition_tables[side].is_some() && (has(without) || has(Event::Truncate) || trigger.is_before)
            {
                return fail(SqlState::INVALID_OBJECT_DEFINITION, format!("this kind of trigger has no {name} TABLE"));
            }
        }
        Ok(())
    }

    fn with_trigger(mut table: Table, trigger: Trigger) -> Result<Table> {
        let Err(at) = table.extras.triggers.binary_search_by(|other| other.name.cmp(&trigger.name)) else {
            return fail(
                SqlState::DUPLICATE_OBJECT,
                format!("trigger {:?} of table {:?} already exists", trigger.name, table.qualified_name()),
            );
        };
        table.extras.triggers.insert(at, trigger);
        Ok(table)
    }

    pub(super) fn rename_trigger(&mut self, table: &Name, from: &str, to: &str) -> Result<()> {
        let mut table = self.table_of_trigger(table, None)?;
        let trigger = position(&table, from).map(|at| table.extras.triggers.remove(at))?;
        put_table(self.txn, Self::with_trigger(table, Trigger { name: to.into(), ..trigger })?)
    }

    pub(super) fn drop_trigger(&mut self, table: &Name, name: &str, if_exists: bool) -> Result<()> {
        if if_exists
            && self
                .session()
                .relation(table)?
                .is_none_or(|own| own.table().is_none_or(|own| position(own, name).is_err()))
        {
            self.skip("trigger", name, &format!("for relation {:?} does not exist", table.name));
            return Ok(());
        }
        let mut table = self.table_of_trigger(table, None)?;
        position(&table, name).map(|at| table.extras.triggers.remove(at))?;
        put_table(self.txn, table)
    }

    /// Deletes all rows of some tables, between their TRUNCATE triggers.
    pub(super) fn clear_tables(&mut self, tables: &[Table], is_in_routine: bool) -> Result<()> {
        let armed = tables.iter().filter(|table| !table.extras.triggers.is_empty());
        let targets = armed.map(|table| self.bind(|binder| binder.written(Arc::new(table.clone()))));
        let targets = targets.collect::<Result<Vec<_>>>()?;
        let mut writing = Writing::new(self.txn, &[], self.environment);
        targets.iter().try_for_each(|target| writing.begin(target, Event::Truncate, &[]))?;
        for table in tables {
            let mut change = Change { txn: writing.txn, environment: self.environment };
            // A trigger may have changed it, and the statement may name it twice.
            let before = change.table_named(&table.qualified_name())?;
            if is_in_routine {
                // The statement that has called the routine may go on to write under the present prefix.
                change.delete_rows(&before)?;
            } else if change.discard_table(&before)? {
                let mut after = before.clone();
                after.next_generation()?;
                writing.redefine(&before, &after);
                claim_placement(writing.txn, &after);
                unclaimed(writing.txn, |txn| put_table(txn, after))?;
            }
        }
        writing.finish()
    }
}
