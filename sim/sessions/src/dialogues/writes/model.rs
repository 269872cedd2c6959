//! What a write does, in order: BEFORE triggers, constraints, the rows, the actions of the foreign key, and AFTER triggers.

use std::rc::Rc;

use super::schema::{Action, CHILD, DEFAULTS, ForeignKey, PARENT, Schema};
use super::triggers::{Moment, TRIGGERS, Trigger};
use crate::dialogues::rows::{Row, Value};

/// The class of all violated constraints. Which one is noticed first depends on the order of the rows.
pub const VIOLATION: &str = "23";

/// Why a statement has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// With the SQLSTATE, or its class.
    Error(&'static str),
    /// Several answers would be right. Such a statement is not sent.
    Unspecified,
}

pub type Outcome<T = ()> = Result<T, Stop>;

pub fn require(condition: bool, state: &'static str) -> Outcome {
    if condition { Ok(()) } else { Err(Stop::Error(state)) }
}

pub fn assume(condition: bool) -> Outcome {
    if condition { Ok(()) } else { Err(Stop::Unspecified) }
}

/// A row before and after a write.
pub type Change = [Option<Row>; 2];
/// Whether an UPDATE assigns each column.
pub type Columns = [bool; 3];

type Run<T> = Rc<dyn Fn(&mut State) -> Outcome<T>>;

/// SQL, and the closure that models it.
#[derive(Clone)]
pub struct Statement<T = Vec<Row>> {
    pub sql: String,
    pub run: Run<T>,
}

impl<T> Statement<T> {
    pub fn new(sql: impl Into<String>, run: impl Fn(&mut State) -> Outcome<T> + 'static) -> Self {
        Self { sql: sql.into(), run: Rc::new(run) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Event {
    Insert,
    Update,
    Delete,
}

impl Event {
    pub const ALL: [Self; 3] = [Self::Insert, Self::Update, Self::Delete];

    pub fn of(change: Change) -> Self {
        match change {
            [None, _] => Self::Insert,
            [_, None] => Self::Delete,
            _ => Self::Update,
        }
    }

    pub fn sql(self) -> &'static str {
        ["INSERT", "UPDATE", "DELETE"][self as usize]
    }
}

/// What lasts for one writing statement.
#[derive(Clone, Default)]
pub struct Progress {
    before: Option<[Vec<Row>; 2]>,
    /// Whether it may check keys after each row, so that rows cannot exchange them.
    pub is_row_by_row: bool,
    /// The rows that the write in its WITH has returned, once that has run.
    pub common_rows: Option<Vec<Row>>,
    /// The write in its WITH, until that runs, if the main statement reads its rows.
    pub read_common: Option<Statement>,
    /// The assigned columns, for each table and event that has begun.
    assigned: [[Option<Columns>; 3]; 2],
    changes: [Vec<Change>; 2],
    queued: Vec<(Rc<Trigger>, Event, Change)>,
}

#[derive(Clone)]
pub struct State {
    pub schema: Schema,
    /// Each with whether it is enabled.
    pub triggers: [Option<(Rc<Trigger>, bool)>; TRIGGERS],
    pub tables: [Vec<Row>; 2],
    pub log: Vec<Row>,
    pub progress: Progress,
    /// The variables of the running routine, its rows so far, and the error that it handles.
    pub variables: [Value; 5],
    pub results: Vec<Row>,
    pub caught: Option<&'static str>,
    /// The client gets each warning once, however often the engine runs the statement.
    pub warnings: usize,
}

impl State {
    pub fn new(schema: Schema) -> Self {
        let (triggers, tables, log, progress, variables, results, caught) = Default::default();
        Self { schema, triggers, tables, log, progress, variables, results, caught, warnings: 0 }
    }

    /// The rows that a query sees.
    pub fn visible(&self, table: usize) -> &[Row] {
        &self.progress.before.as_ref().unwrap_or(&self.tables)[table]
    }

    pub fn changes(&self, table: usize) -> impl Iterator<Item = Change> {
        self.progress.changes[table].iter().copied()
    }

    /// Runs the write in WITH, if the main statement reads it. That statement has fired its BEFORE STATEMENT triggers.
    pub fn read_common(&mut self) -> Outcome {
        if let Some(common) = self.progress.read_common.take() {
            self.progress.common_rows = Some((common.run)(self)?);
        }
        Ok(())
    }

    /// Runs a write with all that follows it.
    pub fn complete(&mut self, write: &Statement, is_row_by_row: bool) -> Outcome<Vec<Row>> {
        self.progress = Progress { before: Some(self.tables.clone()), is_row_by_row, ..Progress::default() };
        let outcome = (write.run)(self).and_then(|rows| {
            self.progress.common_rows = None;
            self.schema.foreign_key.map_or(Ok(()), |key| self.enforce(key))?;
            for (trigger, event, change) in std::mem::take(&mut self.progress.queued) {
                trigger.fire(self, event, change);
            }
            Ok(rows)
        });
        self.progress = Progress::default();
        outcome
    }

    fn triggers_of(&self, table: usize) -> Vec<Rc<Trigger>> {
        let enabled =
            self.triggers.iter().flatten().filter(|(trigger, is_enabled)| *is_enabled && trigger.table == table);
        enabled.map(|(trigger, _)| Rc::clone(trigger)).collect()
    }

    /// Fires or queues the triggers of a moment. Returns `None` if one skips the change.
    pub fn pass(&mut self, moment: Moment, table: usize, event: Event, mut change: Change) -> Option<Change> {
        let assigned = self.progress.assigned[table][event as usize].expect("the event has begun");
        for trigger in self.triggers_of(table) {
            match moment {
                _ if trigger.moment != moment || !trigger.is_due(self, event, assigned, change) => {}
                Moment::BeforeStatement | Moment::BeforeRow => change = trigger.fire(self, event, change)?,
                Moment::AfterRow | Moment::AfterStatement => self.progress.queued.push((trigger, event, change)),
            }
        }
        Some(change)
    }

    /// Statement triggers fire once for each table and event.
    pub fn begin(&mut self, table: usize, event: Event, assigned: Columns) -> Outcome {
        let triggers = self.triggers_of(table);
        self.progress.is_row_by_row |= !triggers.is_empty();
        if let Some(earlier) = self.progress.assigned[table][event as usize].replace(assigned) {
            return assume(triggers.iter().filter_map(|trigger| trigger.column).all(|at| earlier[at] == assigned[at]));
        }
        for moment in [Moment::BeforeStatement, Moment::AfterStatement] {
            self.pass(moment, table, event, [None; 2]);
        }
        Ok(())
    }

    /// The change as it is to be stored. `None` if it is skipped.
    pub fn admit(&mut self, table: usize, change: Change) -> Outcome<Option<Change>> {
        let change = self.pass(Moment::BeforeRow, table, Event::of(change), change);
        require(change.and_then(|[_, new]| new).is_none_or(|new| self.schema.tables[table].accepts(new)), VIOLATION)?;
        Ok(change)
    }

    /// Stores admitted changes whose order is not defined.
    pub fn store(&mut self, table: usize, changes: &[Change]) -> Outcome {
        let (definition, rows) = (self.schema.tables[table], &mut self.tables[table]);
        rows.retain(|&row| changes.iter().all(|&[old, _]| old != Some(row)));
        for &[old, new] in changes {
            let Some(new) = new else { continue };
            require(!rows.iter().any(|&row| definition.collide(row, new)), VIOLATION)?;
            let mut others = changes.iter().filter_map(|&[other, _]| other.filter(|_| other != old));
            assume(!(self.progress.is_row_by_row && others.any(|other| definition.collide(other, new))))?;
            rows.push(new);
        }
        for &change in changes {
            self.progress.changes[table].push(change);
            self.pass(Moment::AfterRow, table, Event::of(change), change);
        }
        Ok(())
    }

    /// Returns the changes that were made.
    pub fn write(&mut self, table: usize, changes: &[Change]) -> Outcome<Vec<Change>> {
        let admitted = changes.iter().filter_map(|&change| self.admit(table, change).transpose());
        let admitted = admitted.collect::<Outcome<Vec<Change>>>()?;
        self.store(table, &admitted).map(|()| admitted)
    }

    /// The changes that take the parent from a child.
    fn losses(&self, key: ForeignKey, child: Row) -> impl Iterator<Item = (Action, Option<Row>)> {
        let is_parent = move |row: Option<Row>| row.is_some_and(|row| key.refers(child, row));
        let losses = self.changes(PARENT).filter(move |&[old, new]| is_parent(old) && !is_parent(new));
        losses.map(move |[_, new]| (if new.is_some() { key.on_update } else { key.on_delete }, new))
    }

    fn enforce(&mut self, key: ForeignKey) -> Outcome {
        // An action fires the statement triggers of the child even if it finds no row.
        for [old, new] in self.progress.changes[PARENT].clone() {
            let values = |row: Row| key.columns.iter().map(|&[_, at]| row[at]).collect::<Option<Vec<_>>>();
            if old.and_then(values).is_none_or(|lost| new.and_then(values) == Some(lost)) {
                continue;
            }
            let event = match if new.is_some() { key.on_update } else { key.on_delete } {
                Action::None | Action::Restrict => continue,
                Action::Cascade if new.is_none() => Event::Delete,
                _ => Event::Update,
            };
            self.begin(CHILD, event, [0, 1, 2].map(|at| key.columns.iter().any(|&[own, _]| own == at)))?;
        }
        let mut changes = Vec::new();
        for child in self.tables[CHILD].clone() {
            assume(self.losses(key, child).count() <= 1)?;
            let Some((action, parent)) = self.losses(key, child).next() else { continue };
            let mut new = child;
            for &[own, referenced] in key.columns {
                new[own] = match (action, parent) {
                    (Action::Cascade, Some(parent)) => parent[referenced],
                    (Action::SetDefault, _) => DEFAULTS[own],
                    _ => None,
                };
            }
            let change = match (action, parent) {
                (Action::None | Action::Restrict, _) => continue,
                (Action::Cascade, None) => [Some(child), None],
                _ => [Some(child), Some(new)],
            };
            changes.push(change);
        }
        self.write(CHILD, &changes)?;
        let is_valid = |&child: &Row| {
            key.holds(child, &self.tables[PARENT])
                && self.losses(key, child).all(|(action, _)| action != Action::Restrict)
        };
        require(self.tables[CHILD].iter().all(is_valid), VIOLATION)
    }
}
