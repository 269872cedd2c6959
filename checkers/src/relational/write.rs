//! INSERT, UPDATE, DELETE and MERGE.
//!
//! A statement chooses its rows in the tables as they were at its start, and writes them one by one. For each row, BEFORE
//! triggers run, generated columns are computed, and NOT NULL and the checks are tested. Foreign keys, deferrable constraints
//! and AFTER triggers follow when all rows are written.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::database::{Row, Table, are_distinct, is_same_set};
use super::expression::Scope;
use super::run::{Run, is_volatile};
use super::statement::{Column, Event, Expr, Index, Input, Name, OnConflict, Reaction, Rule, Timing, Write};
use super::value::{Kind, Value};
use super::{Answer, Judged, Refusal, Stop, require};

/// A row that was written.
pub(super) struct Change {
    pub id: u32,
    pub old: Option<Row>,
    pub new: Option<Row>,
}

/// The writes of a statement, or of a foreign key's action, to one table.
pub(super) struct Writes {
    pub name: Name,
    /// As it was before the first write.
    pub table: Arc<Table>,
    /// The columns that UPDATE assigns.
    pub assigned: Vec<Name>,
    pub changes: Vec<Change>,
}

impl Change {
    pub fn event(&self) -> Event {
        match (&self.old, &self.new) {
            (None, _) => Event::Insert,
            (_, None) => Event::Delete,
            _ => Event::Update,
        }
    }
}

impl Write {
    /// The events for which statement triggers fire, and what UPDATE assigns.
    fn events(&self) -> (Vec<Event>, &[(Name, Input)]) {
        match self {
            Self::Insert { conflict: Some(OnConflict { set, .. }), .. } if !set.is_empty() => {
                (vec![Event::Insert, Event::Update], set)
            }
            Self::Insert { .. } | Self::InsertSelect { .. } => (vec![Event::Insert], &[]),
            Self::Update { set, .. } => (vec![Event::Update], set),
            Self::Delete { .. } => (vec![Event::Delete], &[]),
            Self::Merge { delete, update, insert, .. } => {
                let inserts = (!insert.is_empty()).then_some(Event::Insert);
                let updates = (!update.is_empty()).then_some(Event::Update);
                (inserts.into_iter().chain(updates).chain(delete.as_ref().map(|_| Event::Delete)).collect(), update)
            }
        }
    }
}

impl Run {
    pub(super) fn write(&mut self, name: Name, write: &Write, returning: bool) -> Judged<Answer> {
        let table = self.database.table(name)?;
        let (events, set) = write.events();
        let assigned = set.iter().map(|(column, _)| *column).collect();
        let mut writes = Writes { name, table: Arc::clone(&table), assigned, changes: Vec::new() };
        for &event in &events {
            self.fire_for_statement(&table, true, event, &writes.assigned, 0);
        }
        match write {
            Write::Insert { columns, rows, conflict } => self.insert(&mut writes, columns, rows, conflict.as_ref())?,
            Write::InsertSelect { source, set, filter } => {
                self.insert_select(&mut writes, *source, set, filter.as_ref())?;
            }
            Write::Update { set, source, filter } => {
                require(returning || !is_volatile(set))?;
                self.update_or_delete(&mut writes, Some(set), *source, filter.as_ref())?;
            }
            Write::Delete { source, filter } => self.update_or_delete(&mut writes, None, *source, filter.as_ref())?,
            Write::Merge { source, on, delete, update, insert } => {
                require(!returning)?;
                self.merge(&mut writes, *source, on, delete.as_ref(), [update, insert])?;
            }
        }
        self.check_unique(&writes)?;
        self.stop_if_refused()?;
        for event in events {
            let count = writes.changes.iter().filter(|change| change.event() == event).count();
            self.fire_for_statement(&table, false, event, &writes.assigned, count);
        }
        self.settle(&writes)?;
        let rows = writes
            .changes
            .iter()
            .filter(|_| returning)
            .filter_map(|Change { old, new, .. }| new.as_ref().or(old.as_ref()));
        Ok(Answer::new(writes.changes.len() as u64, self.database.output(&table.names(), rows)))
    }

    fn insert(
        &mut self,
        writes: &mut Writes,
        columns: &[Name],
        rows: &[Vec<Input>],
        conflict: Option<&OnConflict>,
    ) -> Judged<()> {
        let table = Arc::clone(&writes.table);
        require(!columns.is_empty() && !rows.is_empty() && rows.iter().all(|row| row.len() == columns.len()))?;
        let sets: Vec<Vec<(Name, Input)>> =
            rows.iter().map(|row| columns.iter().copied().zip(row.iter().cloned()).collect()).collect();
        sets.iter().try_for_each(|set| self.check_set(&table, set, Scope::of(&[]), Event::Insert))?;
        let arbiters = conflict.map_or(Ok(Vec::new()), |conflict| self.arbiters(&table, conflict))?;
        for set in &sets {
            let Some(row) = self.proposed(writes, set, &Row::default())? else { continue };
            let now = self.database.table(writes.name)?;
            let mut rivals = BTreeSet::new();
            for index in &arbiters {
                rivals.extend(self.database.rival(&now, index, &row, None)?);
            }
            match (rivals.first(), conflict) {
                (Some(_), Some(conflict)) if conflict.set.is_empty() => continue,
                (Some(id), Some(conflict)) => {
                    require(rivals.len() == 1)?;
                    if writes.changes.iter().any(|change| change.id == *id) {
                        // A database may compute the later rows first, and report one of their errors.
                        self.certain.insert(Refusal::SameRowTwice);
                        continue;
                    }
                    let old = &now.rows[id];
                    if self.database.holds(conflict.filter.as_ref(), old, &row)? {
                        let new = self.assign(writes, &conflict.set, old, &row)?;
                        self.change(writes, *id, Some(new))?;
                    }
                }
                _ => self.store(writes, None, Some(row)),
            }
            // The order of VALUES is defined, so a later row cannot repair a duplicate.
            self.check_unique_now(writes)?;
        }
        Ok(())
    }

    /// The unique indexes whose conflicts ON CONFLICT handles.
    fn arbiters<'t>(&mut self, table: &'t Table, conflict: &OnConflict) -> Judged<Vec<&'t Index>> {
        let OnConflict { keys, condition, set, filter } = conflict;
        let (own, both) = (Scope::of(&table.columns), Scope { own: &table.columns, other: &table.columns });
        keys.iter().try_for_each(|key| self.database.kind(key, own).map(drop))?;
        self.database.check_condition(condition.as_ref(), own)?;
        self.database.check_condition(filter.as_ref(), both)?;
        require(!keys.is_empty() || set.is_empty() && condition.is_none())?;
        require(!is_volatile(set) && (!set.is_empty() || filter.is_none()))?;
        self.check_set(table, set, both, Event::Update)?;
        let mut arbiters = Vec::new();
        for index in table.unique_indexes().filter(|index| keys.is_empty() || is_same_set(&index.keys, keys)) {
            require(index.timing() == Timing::NotDeferrable)?;
            if keys.is_empty() || index.condition.is_none() || index.condition == *condition {
                arbiters.push(index);
            } else {
                // One condition might imply the other one.
                require(condition.is_none())?;
            }
        }
        if arbiters.is_empty() && !keys.is_empty() {
            // Other spellings of an expression or of its literals might fit an index.
            require(keys.iter().all(|key| key.as_column().is_some()))?;
            self.certain.insert(Refusal::NoArbiter);
        }
        Ok(arbiters)
    }

    fn insert_select(
        &mut self,
        writes: &mut Writes,
        source: Name,
        set: &[(Name, Input)],
        filter: Option<&Expr>,
    ) -> Judged<()> {
        let source = self.database.other_table(source)?;
        let scope = Scope { own: &[], other: &source.columns };
        require(!set.is_empty() && !is_volatile(set) && set.iter().all(|(_, input)| *input != Input::Default))?;
        self.database.check_condition(filter, scope)?;
        self.check_set(&writes.table, set, scope, Event::Insert)?;
        for other in source.rows.values() {
            if self.database.holds(filter, other, other)?
                && let Some(row) = self.proposed(writes, set, other)?
            {
                self.store(writes, None, Some(row));
            }
        }
        Ok(())
    }

    /// Without `set`, it deletes.
    fn update_or_delete(
        &mut self,
        writes: &mut Writes,
        set: Option<&[(Name, Input)]>,
        source: Option<Name>,
        filter: Option<&Expr>,
    ) -> Judged<()> {
        let table = Arc::clone(&writes.table);
        // No source is like one with a single row without columns.
        let alone = || Ok(Arc::new(Table { rows: [(0, Row::default())].into(), ..Table::default() }));
        let source = source.map_or_else(alone, |name| self.database.other_table(name))?;
        let scope = Scope { own: &table.columns, other: &source.columns };
        self.database.check_condition(filter, scope)?;
        let mut chosen = Vec::new();
        for (&id, old) in &table.rows {
            let mut partners = Vec::new();
            for other in source.rows.values() {
                partners.extend(self.database.holds(filter, old, other)?.then_some(other));
            }
            // UPDATE would take any one of several partners.
            require(set.is_none() || partners.len() <= 1)?;
            chosen.extend(partners.into_iter().map(|other| (id, old, other)));
        }
        if let Some(set) = set {
            // The model tries two orders, which are all that two rows have.
            require(!set.is_empty() && (chosen.len() <= 2 || !is_volatile(set)))?;
            self.check_set(&table, set, scope, Event::Update)?;
        }
        if self.is_reversed {
            chosen.reverse();
        }
        // A row that a trigger skips is still there for its next partner.
        let mut changed = BTreeSet::new();
        for (id, old, other) in chosen {
            if changed.contains(&id) {
                continue;
            }
            let (new, before) =
                (set.map(|set| self.assign(writes, set, old, other)).transpose()?, writes.changes.len());
            self.change(writes, id, new)?;
            changed.extend((writes.changes.len() > before).then_some(id));
        }
        Ok(())
    }

    fn merge(
        &mut self,
        writes: &mut Writes,
        source: Name,
        on: &Expr,
        delete: Option<&Expr>,
        [update, insert]: [&[(Name, Input)]; 2],
    ) -> Judged<()> {
        let (table, source) = (Arc::clone(&writes.table), self.database.other_table(source)?);
        let scope = Scope { own: &table.columns, other: &source.columns };
        require(!is_volatile(update) && !is_volatile(insert))?;
        self.database.check_condition(Some(on), scope)?;
        self.database.check_condition(delete, scope)?;
        self.check_set(&table, update, scope, Event::Update)?;
        if !insert.is_empty() {
            self.check_set(&table, insert, Scope { own: &[], ..scope }, Event::Insert)?;
        }
        let mut seen = BTreeSet::new();
        for other in source.rows.values() {
            let mut is_matched = false;
            for (&id, old) in &table.rows {
                if !self.database.holds(Some(on), old, other)? {
                    continue;
                }
                is_matched = true;
                let new = match delete {
                    Some(_) if self.database.holds(delete, old, other)? => None,
                    _ if update.is_empty() => continue,
                    _ => Some(self.assign(writes, update, old, other)?),
                };
                if !seen.insert(id) {
                    // A change that a trigger skips need not count.
                    require(table.triggers.values().all(|(trigger, _)| trigger.reaction != Reaction::Skip))?;
                    self.certain.insert(Refusal::SameRowTwice);
                    self.possible.insert(Refusal::Unique);
                }
                self.change(writes, id, new)?;
            }
            if !is_matched
                && !insert.is_empty()
                && let Some(row) = self.proposed(writes, insert, other)?
            {
                self.store(writes, None, Some(row));
            }
        }
        Ok(())
    }

    /// Checks the types of assignments, and finds the errors that need no row.
    fn check_set(&mut self, table: &Table, set: &[(Name, Input)], scope: Scope<'_>, event: Event) -> Judged<()> {
        require(are_distinct(&set.iter().map(|(name, _)| name).collect::<Vec<_>>()))?;
        for (name, input) in set {
            let column = table.column(*name)?;
            let kind = column.datatype.kind();
            self.refuse_if(column.generated.is_some() && *input != Input::Default, Refusal::GeneratedAlways);
            match input {
                Input::Default => {}
                Input::Expr(expr) => self.database.check_assigned(expr, scope, kind)?,
                Input::Quotient(dividend, divisor) => {
                    require(kind.is_number() && self.database.kind(dividend, scope)? == Kind::Int)?;
                    require(self.database.kind(divisor, scope)? == Kind::Int)?;
                }
                Input::Call(function, argument) => {
                    let own = self.database.functions.get(function).ok_or(Stop::Undefined)?.datatype.kind();
                    let given = if let Expr::Literal(value) = argument {
                        value.kind()
                    } else {
                        Some(self.database.kind(argument, scope)?)
                    };
                    require(own.converts_to(kind) && given.is_none_or(|given| given == own))?;
                    self.database.check_assigned(argument, scope, own)?;
                }
                Input::Above(read) => require(kind.is_number() && table.column(*read)?.datatype.kind() == Kind::Int)?,
            }
        }
        // A planner may convert constants before it knows whether there are rows.
        for column in table.columns.iter().filter(|column| column.generated.is_none()) {
            let constant = match set.iter().find(|(name, _)| *name == column.name).map(|(_, input)| input) {
                Some(Input::Expr(Expr::Literal(value)) | Input::Call(_, Expr::Literal(value))) => value.clone(),
                Some(Input::Default) => self.database.default_of(column),
                None if event == Event::Insert => self.database.default_of(column),
                _ => continue,
            };
            self.convert_early(column, constant)?;
        }
        Ok(())
    }

    /// The row that an INSERT proposes, ready to be stored. `None` if a trigger skips it.
    fn proposed(&mut self, writes: &Writes, set: &[(Name, Input)], other: &Row) -> Judged<Option<Row>> {
        let mut defaults = Row::default();
        for column in writes.table.columns.iter().filter(|column| set.iter().all(|(name, _)| *name != column.name)) {
            let value = self.convert_early(column, self.database.default_of(column))?;
            defaults.values.insert(column.name, value);
        }
        let mut new = Some(self.assign(writes, set, &defaults, other)?);
        let goes_on = self.fire_for_row(writes, true, None, &mut new)?;
        new.filter(|_| goes_on).map(|row| self.complete(&writes.table, row)).transpose()
    }

    /// `old` with new values in some columns.
    fn assign(&mut self, writes: &Writes, set: &[(Name, Input)], old: &Row, other: &Row) -> Judged<Row> {
        let mut new = old.clone();
        for (name, input) in set {
            let (column, database) = (writes.table.column(*name)?, &self.database);
            let value = match input {
                Input::Default => database.default_of(column),
                Input::Expr(expr) => database.evaluate(expr, old, other)?,
                Input::Quotient(dividend, divisor) => {
                    match (database.evaluate(dividend, old, other)?, database.evaluate(divisor, old, other)?) {
                        (Value::Int(dividend), Value::Int(divisor)) => {
                            self.refuse_if(divisor == 0, Refusal::DivisionByZero);
                            Value::Int(dividend.checked_div(divisor).unwrap_or(0))
                        }
                        _ => Value::Null,
                    }
                }
                Input::Call(function, argument) => {
                    let value = database.evaluate(argument, old, other)?;
                    self.certain.extend(database.domain_errors(Some(database.functions[function].domain), &value)?);
                    value
                }
                Input::Above(read) => {
                    let values =
                        database.tables[&writes.name].rows.values().filter_map(|row| row.get(*read).hundredths());
                    Value::Int(values.max().map_or(0, |greatest| greatest / 100) as i32 + 1)
                }
            };
            new.values.insert(*name, self.convert_early(column, value)?);
        }
        Ok(new)
    }

    /// Converts a value that may never be stored: a trigger can still replace it, or skip its row.
    pub(super) fn convert_early(&mut self, column: &Column, value: Value) -> Judged<Value> {
        let (value, error) = column.datatype.assign(value);
        self.possible.extend(error.into_iter().chain(self.database.domain_errors(column.domain, &value)?));
        Ok(value)
    }

    /// Updates a row, or deletes it.
    pub(super) fn change(&mut self, writes: &mut Writes, id: u32, mut new: Option<Row>) -> Judged<()> {
        if self.fire_for_row(writes, true, Some(&writes.table.rows[&id]), &mut new)? {
            let new = new.map(|row| self.complete(&writes.table, row)).transpose()?;
            self.store(writes, Some(id), new);
        }
        Ok(())
    }

    /// Computes the generated columns of a row, and checks all that the row can violate alone.
    pub(super) fn complete(&mut self, table: &Table, mut row: Row) -> Judged<Row> {
        for column in &table.columns {
            let value = match &column.generated {
                Some(expr) => self.database.evaluate(expr, &row, &row)?,
                None => row.get(column.name).clone(),
            };
            let (value, error) = column.datatype.assign(value);
            self.certain.extend(error.into_iter().chain(self.database.domain_errors(column.domain, &value)?));
            self.refuse_if(column.not_null && value == Value::Null, Refusal::NotNull);
            row.values.insert(column.name, value);
        }
        for constraint in &table.constraints {
            if let Rule::Check(condition) = &constraint.rule {
                let is_violated = self.database.evaluate(condition, &row, &row)? == Value::Bool(false);
                self.refuse_if(is_violated, Refusal::Check);
            }
        }
        Ok(row)
    }

    /// Without `id`, the row is new.
    fn store(&mut self, writes: &mut Writes, id: Option<u32>, new: Option<Row>) {
        let rows = &mut self.database.table_mut(writes.name).rows;
        let old = id.map(|id| writes.table.rows[&id].clone());
        // A deleted row's number is not used again within its statement.
        let last = rows.keys().next_back().max(writes.table.rows.keys().next_back());
        let id = id.unwrap_or(last.map_or(0, |last| last + 1));
        match &new {
            Some(new) => rows.insert(id, new.clone()),
            None => rows.remove(&id),
        };
        writes.changes.push(Change { id, old, new });
    }

    /// Checks the last written row against the unique indexes that cannot be deferred.
    fn check_unique_now(&mut self, writes: &Writes) -> Judged<()> {
        let is_duplicate = self.has_rival(&self.database.tables[&writes.name], writes.changes.last())?;
        self.refuse_if(is_duplicate, Refusal::Unique);
        Ok(())
    }

    /// Checks all written rows against those indexes. A row may also meet the old key of one that is written after it.
    pub(super) fn check_unique(&mut self, writes: &Writes) -> Judged<()> {
        let is_duplicate = self.has_rival(&self.database.tables[&writes.name], &writes.changes)?;
        self.refuse_if(is_duplicate, Refusal::Unique);
        if self.has_rival(&writes.table, &writes.changes)? {
            self.possible.insert(Refusal::Unique);
        }
        Ok(())
    }

    fn has_rival<'c>(&self, table: &Table, changes: impl IntoIterator<Item = &'c Change>) -> Judged<bool> {
        for Change { id, new, .. } in changes {
            for index in table.unique_indexes().filter(|index| index.timing() == Timing::NotDeferrable) {
                if let Some(new) = new
                    && self.database.rival(table, index, new, Some(*id))?.is_some()
                {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
