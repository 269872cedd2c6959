//! Fires triggers.
//!
//! BEFORE triggers run at once. AFTER triggers wait in a queue until the statement has written all rows, and its foreign keys have
//! had their effects. The queue is a [`Backlog`]. Transition tables stay in memory, and count in that of the host.

use std::sync::Arc;

use super::{Result, Writing};
use crate::binder::{Armed, Reaction, Target, Triggers};
use crate::executor::{self, Backlog, Room, size_of_row};
use crate::functions::routine::{Firing, TransitionTable, Variable};
use crate::memory::Reservation;
use crate::schema::{Event, Row, Table, Trigger, Type};
use crate::system;
use crate::types::{Array, DataType, Value};

/// The old row and the new one.
pub(super) type Pair = [Option<Row>; 2];

pub(super) struct Queue<'a> {
    groups: Vec<Group>,
    /// How many groups have their statement triggers in `pending`.
    ended: usize,
    /// See [`pack`].
    pending: Backlog<'a>,
}

/// The positions of a group and of its trigger, the width of the old row, whether there is a new one, and the values of both.
fn pack(group: usize, trigger: usize, [old, new]: &Pair) -> Row {
    let number = |number: usize| Value::Integer(number as i64);
    let head = [number(group), number(trigger), old.as_ref().map(|old| number(old.len())).into(), new.is_some().into()];
    head.into_iter().chain(old.iter().chain(new).flatten().cloned()).collect()
}

fn unpack(packed: &[Value]) -> (usize, usize, Pair) {
    let [Value::Integer(group), Value::Integer(trigger), width, Value::Boolean(has_new), values @ ..] = packed else {
        unreachable!("`pack` has made the row")
    };
    let width = if let Value::Integer(width) = width { Some(*width as usize) } else { None };
    let (old, new) = values.split_at(width.unwrap_or(0));
    (*group as usize, *trigger as usize, [width.map(|_| old.to_vec()), has_new.then(|| new.to_vec())])
}

/// The writes of one kind to one table.
struct Group {
    triggers: Arc<Triggers>,
    event: Event,
    /// The columns that UPDATE assigns.
    columns: Vec<usize>,
    /// The old and the new rows, if a trigger has a transition table for them.
    rows: [Arc<Vec<Row>>; 2],
    /// That of `rows`.
    memory: Reservation,
}

impl<'a> Queue<'a> {
    pub fn new(room: Room<'a>) -> Self {
        Self { groups: Vec::new(), ended: 0, pending: Backlog::new(room) }
    }

    fn group(&self, table: &Table, event: Event) -> Option<usize> {
        self.groups.iter().position(|group| group.triggers.table.id == table.id && group.event == event)
    }

    fn group_of_row(&self, table: &Table, rows: &Pair) -> Option<usize> {
        self.group(
            table,
            match rows {
                [None, _] => Event::Insert,
                [_, None] => Event::Delete,
                _ => Event::Update,
            },
        )
    }
}

impl Group {
    /// The positions of the triggers for a moment.
    fn due(&self, is_before: bool, is_for_each_row: bool) -> Vec<usize> {
        let is_due = |trigger: &Trigger| {
            (trigger.is_before, trigger.is_for_each_row) == (is_before, is_for_each_row)
                && trigger.events.contains(&self.event)
                && (self.event != Event::Update
                    || trigger.columns.is_empty()
                    || trigger.columns.iter().any(|column| self.columns.contains(column)))
        };
        (0..self.triggers.all.len()).filter(|&at| is_due(&self.triggers.all[at].trigger)).collect()
    }

    #[inline(never)]
    fn firing(&self, trigger: &Trigger, rows: &Pair, depth: u16) -> Firing {
        let Triggers { table, shape, .. } = &*self.triggers;
        let (schema, name) = (table.schema_name(), table.bare_name());
        let texts = [
            ("tg_name", &*trigger.name),
            ("tg_when", if trigger.is_before { "BEFORE" } else { "AFTER" }),
            ("tg_level", if trigger.is_for_each_row { "ROW" } else { "STATEMENT" }),
            ("tg_op", self.event.word()),
            ("tg_table_schema", schema),
            ("tg_table_name", name),
            ("tg_relname", name),
        ];
        let arguments: Array = trigger.arguments.iter().map(|text| text.as_str().into()).collect();
        let mut variables = vec![
            Variable::new("tg_relid", DataType::Oid.into(), system::oid(table.id).into()),
            Variable::new("tg_nargs", DataType::Int4.into(), Value::Integer(arguments.len() as i64)),
            Variable::new(
                "tg_argv",
                DataType::Text.array().into(),
                (!arguments.is_empty()).then_some(Value::Array(arguments)).into(),
            ),
        ];
        variables.extend(texts.map(|(name, text)| Variable::new(name, DataType::Text.into(), text.into())));
        let mut rows = rows.clone();
        // Generated columns are computed after the BEFORE triggers.
        if let Some(new) = rows[1].as_mut().filter(|_| trigger.is_before) {
            table.extras.generated.keys().for_each(|&column| new[column] = Value::Null);
        }
        variables.extend(["old", "new"].iter().zip(&rows).map(|(name, row)| {
            Variable::new(
                name,
                Type::Row(Arc::clone(shape)),
                row.as_ref().map(|row| shape.record(visible(table, row))).into(),
            )
        }));
        let tables = trigger.transition_tables.iter().zip(&self.rows).filter_map(|(name, rows)| {
            Some(TransitionTable { name: name.clone()?, shape: Arc::clone(shape), rows: Arc::clone(rows) })
        });
        Firing { table: table.id, variables, tables: tables.collect(), depth }
    }
}

fn visible(table: &Table, row: &Row) -> Row {
    table.columns.iter().zip(row).filter(|(column, _)| !column.dropped).map(|(_, value)| value.clone()).collect()
}

impl Writing<'_> {
    /// Fires the BEFORE STATEMENT triggers, unless the statement has begun such writes before.
    pub(super) fn before_statement(&mut self, target: &Target, event: Event, columns: &[usize]) -> Result<()> {
        let Some(triggers) = target.triggers.clone() else { return Ok(()) };
        let mut columns = columns.to_vec();
        for (generated, expr) in &target.generated {
            expr.for_each_column(&mut |read| columns.extend(columns.contains(&read).then_some(*generated)));
        }
        if let Some(group) = self.queue.group(&target.table, event) {
            self.queue.groups[group].columns = columns;
            return Ok(());
        }
        let memory = self.environment.reservation();
        self.queue.groups.push(Group { triggers, event, columns, rows: Default::default(), memory });
        self.fire_before(self.queue.groups.len() - 1, false, &mut [None, None]).map(drop)
    }

    /// Lets triggers change the new row. Returns false if one of them skips the write.
    pub(super) fn before_row(&mut self, target: &Target, rows: &mut Pair) -> Result<bool> {
        let table = &target.table;
        let Some(group) = self.queue.group_of_row(table, rows) else { return Ok(true) };
        // A trigger sees the values as their columns hold them. Generated columns come later.
        for (column, value) in table.columns.iter().zip(rows[1].iter_mut().flatten()) {
            if let Some(digits) = column.details.digits {
                *value = value.fit(digits)?;
            }
            super::write::fit_length(value, column)?;
        }
        // Without such a trigger, it is enough that the write checks the domains.
        if let [old, Some(new)] = rows
            && !target.checks.is_empty()
            && !self.queue.groups[group].due(true, true).is_empty()
        {
            self.check_new_domain_values(target, old.as_ref(), new)?;
        }
        self.fire_before(group, true, rows)
    }

    fn fire_before(&mut self, group: usize, is_for_each_row: bool, rows: &mut Pair) -> Result<bool> {
        for trigger in self.queue.groups[group].due(true, is_for_each_row) {
            if self.applies(group, trigger, rows)? && !self.fire(group, trigger, rows)? && is_for_each_row {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn after_row(&mut self, table: &Table, rows: &Pair) -> Result<()> {
        let Some(at) = self.queue.group_of_row(table, rows) else { return Ok(()) };
        let group = &mut self.queue.groups[at];
        for (side, row) in rows.iter().enumerate() {
            if let Some(row) = row
                && group.triggers.all.iter().any(|armed| armed.trigger.transition_tables[side].is_some())
            {
                group.memory.add(size_of_row(row))?;
                Arc::make_mut(&mut group.rows[side]).push(visible(table, row));
            }
        }
        self.enqueue(at, true, rows)
    }

    /// Queues the AFTER STATEMENT triggers of all writes that have begun since the last call.
    pub(super) fn after_statement(&mut self) -> Result<()> {
        let first = std::mem::replace(&mut self.queue.ended, self.queue.groups.len());
        (first..self.queue.ended).rev().try_for_each(|group| self.enqueue(group, false, &[None, None]))
    }

    fn enqueue(&mut self, group: usize, is_for_each_row: bool, rows: &Pair) -> Result<()> {
        for trigger in self.queue.groups[group].due(false, is_for_each_row) {
            if self.applies(group, trigger, rows)? {
                self.queue.pending.push(pack(group, trigger, rows))?;
            }
        }
        Ok(())
    }

    pub(super) fn fire_queued(&mut self) -> Result<()> {
        self.queue.pending.take().each(|packed| {
            let (group, trigger, mut rows) = unpack(packed);
            self.fire(group, trigger, &mut rows).map(drop)
        })
    }

    /// Evaluates WHEN.
    #[inline(never)]
    fn applies(&self, group: usize, trigger: usize, rows: &Pair) -> Result<bool> {
        let Triggers { table, all, .. } = &*self.queue.groups[group].triggers;
        let Some(condition) = &all[trigger].condition else { return Ok(true) };
        let both = rows.clone().map(|row| row.unwrap_or_else(|| Value::nulls(table.columns.len()).collect())).concat();
        let context = self.context().within_triggers(self.is_in_actions.into());
        Ok(executor::truth(condition, &both, &context)? == Some(true))
    }

    /// Puts the result of a trigger into the new row. Returns false if it is NULL.
    fn fire(&mut self, group: usize, trigger: usize, rows: &mut Pair) -> Result<bool> {
        let group = &self.queue.groups[group];
        let Armed { trigger, reaction, .. } = &group.triggers.all[trigger];
        match reaction {
            Reaction::Call(called) => {
                let environment = self.environment.or_as(self.owner.as_deref());
                let depth = 1 + u16::from(self.is_in_actions && trigger.is_before);
                let result = called.fire(group.firing(trigger, rows, depth), self.txn, environment)?;
                let table = &group.triggers.table;
                let places = rows[1].iter_mut().flatten().enumerate().filter(|(at, _)| !table.columns[*at].dropped);
                for ((at, place), value) in places.zip(result.parts()) {
                    if !table.extras.generated.contains_key(&at) {
                        place.clone_from(value);
                    }
                }
                return Ok(!matches!(result, Value::Null));
            }
            Reaction::Set(column, expr) => {
                let mut is_stale = group.event != Event::Update;
                expr.for_each_column(&mut |read| is_stale |= group.columns.contains(&read));
                if let Some(new) = rows[1].as_mut().filter(|_| is_stale) {
                    new[*column] = executor::evaluate(expr, new, &self.context())?;
                }
            }
        }
        Ok(true)
    }
}
