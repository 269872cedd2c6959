//! The end of a write: the actions of foreign keys, AFTER triggers, and the constraints that wait for all rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::database::Row;
use super::run::Run;
use super::statement::{Event, ForeignKey, KeyAction, Name, Reaction, Rule, Timing};
use super::value::Value;
use super::write::{Change, Writes};
use super::{Judged, Refusal, require};

/// What the actions of one statement have done.
#[derive(Default)]
struct Cascade {
    /// The tables with changed rows.
    written: BTreeSet<Name>,
    /// The parent rows whose keys RESTRICT protects, each with the referring table and its foreign key.
    restricted: Vec<(Name, ForeignKey, Row)>,
}

impl Run {
    pub(super) fn settle(&mut self, writes: &Writes) -> Judged<()> {
        let mut cascade = Cascade::default();
        self.react(writes, &mut cascade)?;
        for (child, key, parent) in &cascade.restricted {
            self.refuse_if(!self.children(*child, key, parent).is_empty(), Refusal::ForeignKey);
        }
        self.check_due()?;
        self.end_excuses();
        Ok(())
    }

    fn react(&mut self, writes: &Writes, cascade: &mut Cascade) -> Judged<()> {
        if writes.changes.is_empty() {
            return Ok(());
        }
        // What a second action finds in a table depends on the order of the foreign keys.
        require(cascade.written.insert(writes.name))?;
        for Change { old, new, .. } in &writes.changes {
            self.fire_for_row(writes, false, old.as_ref(), &mut new.clone())?;
        }
        self.review_excuses(writes);
        let references = self.database.references_to(writes.name);
        let database = &mut self.database;
        let is_involved = |table: Name, rule: &Rule| {
            table == writes.name || matches!(rule, Rule::Foreign(key) if key.parent == writes.name)
        };
        database.local.has_deferred_checks |= database.tables.iter().any(|(name, table)| {
            table.constraints.iter().any(|own| database.is_deferred(own) && is_involved(*name, &own.rule))
        });
        // All rows are looked up before the first action, because a check may come before the action that removes its row.
        let mut actions = Vec::new();
        for (child, key) in &references {
            let mut affected = Vec::new();
            for Change { old, new, .. } in &writes.changes {
                let Some(old) = old.as_ref().filter(|old| old.key(&key.referenced).is_some()) else { continue };
                // Another spelling of the same key counts as a change.
                if new.as_ref().is_some_and(|new| key.referenced.iter().all(|name| old.get(*name) == new.get(*name))) {
                    continue;
                }
                let action = if new.is_some() { key.on_update } else { key.on_delete };
                let children = self.children(*child, key, old);
                if matches!(action, KeyAction::NoAction | KeyAction::Restrict) {
                    let has_actions = references.len() > 1 || *child == writes.name;
                    self.possible.extend((has_actions && !children.is_empty()).then_some(Refusal::ForeignKey));
                    cascade
                        .restricted
                        .extend((action == KeyAction::Restrict).then(|| (*child, key.clone(), old.clone())));
                } else {
                    affected.push((action, new.as_ref(), children));
                }
            }
            actions.push((*child, key, affected));
        }
        for (child, key, affected) in actions.into_iter().filter(|(_, _, affected)| !affected.is_empty()) {
            let has_rows = affected.iter().any(|(_, _, children)| !children.is_empty());
            require(!cascade.written.contains(&child) || child == writes.name && !has_rows)?;
            let table = self.database.table(child)?;
            let mut own =
                Writes { name: child, table: Arc::clone(&table), assigned: key.columns.clone(), changes: Vec::new() };
            // An action is one statement, or one for each parent row. And a trigger that undoes it leaves orphans in PostgreSQL.
            let events = [Event::Update, Event::Delete].into_iter();
            require(events.flat_map(|event| table.triggers_for(event, &key.columns)).all(|(_, trigger)| {
                trigger.for_each_row && matches!(trigger.reaction, Reaction::Log(_) | Reaction::Raise)
            }))?;
            for (action, parent, children) in affected {
                self.act(&mut own, key, action, parent, &children)?;
            }
            self.check_unique(&own)?;
            self.react(&own, cascade)?;
        }
        Ok(())
    }

    /// Applies an action to the rows that referred to one parent row. `parent` is that row now, unless it was deleted.
    fn act(
        &mut self,
        writes: &mut Writes,
        key: &ForeignKey,
        action: KeyAction,
        parent: Option<&Row>,
        children: &[u32],
    ) -> Judged<()> {
        let table = Arc::clone(&writes.table);
        // PostgreSQL checks the default at once, even if the foreign key is deferred.
        require(action != KeyAction::SetDefault || key.timing == Timing::NotDeferrable || children.is_empty())?;
        let mut values = Vec::new();
        for (name, referenced) in key.columns.iter().zip(&key.referenced) {
            let column = table.column(*name)?;
            let value = match (action, parent) {
                (KeyAction::Cascade, None) => return children.iter().try_for_each(|id| self.change(writes, *id, None)),
                (KeyAction::Cascade, Some(parent)) => parent.get(*referenced).clone(),
                (KeyAction::SetDefault, _) => self.database.default_of(column),
                _ => Value::Null,
            };
            values.push((*name, self.convert_early(column, value)?));
        }
        for id in children {
            let mut new = table.rows[id].clone();
            new.values.extend(values.clone());
            self.change(writes, *id, Some(new))?;
        }
        Ok(())
    }

    /// The numbers of the rows that refer to a parent row.
    fn children(&self, child: Name, key: &ForeignKey, parent: &Row) -> Vec<u32> {
        let wanted = parent.key(&key.referenced);
        let rows = self.database.tables[&child].rows.iter();
        rows.filter(|(_, row)| row.key(&key.columns) == wanted).map(|(id, _)| *id).collect()
    }

    /// An old orphan that gets another key must have a parent. If it keeps its key, the database may check it or not.
    fn review_excuses(&mut self, writes: &Writes) {
        for Change { id, old, new } in &writes.changes {
            let (Some(old), Some(new)) = (old, new) else { continue };
            for constraint in writes.table.constraints.iter().filter(|own| new.excused.contains(&own.name)) {
                let Rule::Foreign(key) = &constraint.rule else { continue };
                self.possible.insert(Refusal::ForeignKey);
                if key.columns.iter().any(|name| old.get(*name).key() != new.get(*name).key()) {
                    let rows = &mut self.database.table_mut(writes.name).rows;
                    rows.get_mut(id).expect("the row was updated").excused.remove(&constraint.name);
                }
            }
        }
    }

    /// An old orphan that has got a parent must keep one.
    fn end_excuses(&mut self) {
        for (name, table) in self.database.tables.clone() {
            for constraint in table.constraints.iter().filter(|constraint| !constraint.is_valid) {
                let Rule::Foreign(key) = &constraint.rule else { continue };
                for (id, row) in table.rows.iter().filter(|(_, row)| row.excused.contains(&constraint.name)) {
                    if !self.database.is_orphan(row, key) {
                        let rows = &mut self.database.table_mut(name).rows;
                        rows.get_mut(id).expect("it is a row of the table").excused.remove(&constraint.name);
                    }
                }
            }
        }
    }
}
