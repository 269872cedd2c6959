//! Fires triggers. The log is compared without its order, so only the order of BEFORE triggers on one row matters.

use std::sync::Arc;

use super::database::{Row, Table};
use super::expression::Scope;
use super::run::Run;
use super::statement::{Event, Expr, Name, Reaction, Trigger};
use super::value::Value;
use super::write::Writes;
use super::{Judged, Refusal, require};

impl Table {
    /// The enabled triggers for an event, in the order of their names. `assigned` are the columns that UPDATE assigns.
    pub(super) fn triggers_for(&self, event: Event, assigned: &[Name]) -> impl Iterator<Item = (Name, &Trigger)> {
        let enabled = self.triggers.iter().filter(|(_, (_, is_enabled))| *is_enabled);
        enabled.map(|(name, (trigger, _))| (*name, trigger)).filter(move |(_, trigger)| {
            trigger.event == event && trigger.column.is_none_or(|column| assigned.contains(&column))
        })
    }
}

impl Run {
    pub(super) fn create_trigger(&mut self, table: Name, name: Name, trigger: &Trigger) -> Judged<()> {
        let Trigger { is_before, event, column, for_each_row, when, reaction } = trigger;
        let own = self.database.table(table)?;
        // Its function has the same number, and would replace that of another trigger.
        require(self.database.tables.values().all(|table| !table.triggers.contains_key(&name)))?;
        require(!for_each_row || *event != Event::Truncate)?;
        if let Some(column) = column {
            require(*event == Event::Update && own.column(*column)?.generated.is_none())?;
        }
        let columns = if *for_each_row { &own.columns[..] } else { &[] };
        let scope = Scope { own: columns, other: if *event == Event::Update { columns } else { &[] } };
        self.database.check_condition(when.as_ref(), scope)?;
        let has_new = *is_before && *for_each_row && *event != Event::Delete;
        match reaction {
            Reaction::Set(column, value) => {
                let column = own.column(*column)?;
                require(has_new && column.generated.is_none())?;
                self.database.check_assigned(value, scope, column.datatype.kind())?;
            }
            Reaction::Skip => require(*is_before && *for_each_row)?,
            Reaction::Log(Some(column)) => own.column(*column).and(require(*for_each_row))?,
            Reaction::Count => require(!is_before && !for_each_row && column.is_none() && *event != Event::Truncate)?,
            Reaction::Log(None) | Reaction::Raise => {}
        }
        let is_generated = |part: &Expr| part.as_column().is_some_and(|column| own.is_generated(column));
        self.refuse_if(
            has_new && when.as_ref().is_some_and(|when| when.has(&is_generated)),
            Refusal::InvalidDefinition,
        );
        self.database.table_mut(table).triggers.insert(name, (trigger.clone(), true));
        Ok(())
    }

    /// `count` is the number of rows in the transition table.
    pub(super) fn fire_for_statement(
        &mut self,
        table: &Table,
        is_before: bool,
        event: Event,
        assigned: &[Name],
        count: usize,
    ) {
        for (name, trigger) in table.triggers_for(event, assigned) {
            match trigger.reaction {
                _ if trigger.for_each_row || trigger.is_before != is_before => {}
                Reaction::Raise => _ = self.certain.insert(Refusal::Raised),
                Reaction::Count => self.log(name, &[Some(count.to_string())]),
                _ => self.log(name, &[]),
            }
        }
    }

    /// Returns false if a trigger skips the row.
    pub(super) fn fire_for_row(
        &mut self,
        writes: &Writes,
        is_before: bool,
        old: Option<&Row>,
        new: &mut Option<Row>,
    ) -> Judged<bool> {
        let event = match (old, &new) {
            (None, _) => Event::Insert,
            (_, None) => Event::Delete,
            _ => Event::Update,
        };
        let table = &writes.table;
        if is_before && let Some(new) = new {
            // Generated columns are computed after the BEFORE triggers.
            new.values.retain(|name, _| !table.is_generated(*name));
        }
        let triggers = table.triggers_for(event, &writes.assigned);
        for (name, trigger) in triggers.filter(|(_, trigger)| trigger.for_each_row && trigger.is_before == is_before) {
            let own = new.as_ref().or(old).expect("a change has a row");
            let other = old.unwrap_or(own);
            if !self.database.holds(trigger.when.as_ref(), own, other)? {
                continue;
            }
            match &trigger.reaction {
                Reaction::Set(column, value) => {
                    let value = self.database.evaluate(value, own, other)?;
                    let value = self.convert_early(table.column(*column)?, value)?;
                    new.as_mut().expect("only triggers with NEW assign").values.insert(*column, value);
                }
                Reaction::Skip => return Ok(false),
                Reaction::Raise => _ = self.certain.insert(Refusal::Raised),
                Reaction::Log(Some(column)) => {
                    let zone = self.database.local.zone;
                    let text = |row: Option<&Row>| row.map_or(&Value::Null, |row| row.get(*column)).cast_to_text(zone);
                    self.log(name, &[text(old), text(new.as_ref())]);
                }
                Reaction::Log(None) | Reaction::Count => self.log(name, &[]),
            }
        }
        Ok(true)
    }

    fn log(&mut self, trigger: Name, values: &[Option<String>]) {
        let values = values.iter().map(|value| value.clone().unwrap_or("-".to_owned()));
        let parts: Vec<String> = [format!("g{trigger:06}")].into_iter().chain(values).collect();
        Arc::make_mut(&mut self.database.log).push(parts.join("/"));
    }
}
