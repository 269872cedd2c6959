//! The state of a writing statement, from its first write to its last trigger.
//!
//! A trigger, a volatile function or another part of a WITH can write between the statement's read of a row and its write. The
//! statement is then *interleaved*: it writes row by row, and first asks [who has written](super::command) the row meanwhile.
//! It would otherwise lose that write, and remove the wrong index entries.
//!
//! A volatile function also *watches* its statement: it sees the rows that are written so far. Such a statement computes each row
//! only after it has written the one before, so `VALUES (next_number()), (next_number())` gets two numbers. Its scans still read
//! the state at its start.

use std::borrow::Cow;
use std::sync::Arc;

use super::command::{Author, Command};
use super::trigger::Queue;
use super::usage::WriteCounter;
use super::write::{check_row_for, enforce};
use super::{Change, References, Result, apply, put_row};
use crate::algebra::{Expr, Node};
use crate::binder::{Returning, Target};
use crate::catalog::{Catalog, Viewer};
use crate::error::{Error, SqlState, fail};
use crate::executor::{self, Room, Spool};
use crate::functions::Function;
use crate::functions::environment::Environment;
use crate::locking::{claim_row, claim_table, skip_row};
use crate::memory::Reservation;
use crate::schema::{Event, Row, RowKey, Table};
use crate::settings::Variables;
use crate::settings::inputs::Ahead;
use crate::types::{Dialect, Value};
use engine_mvcc::locks::Mode;
use engine_mvcc::{self as mvcc, Past, Read, Savepoint, Transaction};

pub(crate) struct Writing<'a> {
    pub txn: &'a mut dyn Transaction,
    /// If it is watched, a second way into the transaction. Its source reads through that while it writes.
    reader: Option<&'a dyn Transaction>,
    pub params: Cow<'a, [Value]>,
    pub environment: Environment<'a>,
    /// While the action of a foreign key writes a table: the session, with the owner of that table as its user.
    pub(super) owner: Option<Box<Variables>>,
    pub(super) viewer: Viewer<'a>,
    /// Whether it belongs to a routine.
    pub is_nested: bool,
    /// Whether it has come to the actions of foreign keys.
    pub(super) is_in_actions: bool,
    pub(super) command: Command,
    /// For the bits of `command`, and the rows that the parts of a WITH have returned.
    memory: Option<Reservation>,
    /// The lock that the present UPDATE takes on a row before it knows the new values.
    update_mode: Mode,
    /// If it is interleaved, the state that its queries read.
    start: Option<Savepoint>,
    /// The state that its CHECK constraints and policies read, if one of them may read tables.
    pub(super) start_of_checks: Option<Past>,
    /// The tables of an interleaved statement, whose definitions must not change.
    tables: Vec<Arc<Table>>,
    pub(super) references: References<'a>,
    pub(super) queue: Queue<'a>,
    pub(super) counter: WriteCounter<'a>,
}

impl<'a> Writing<'a> {
    pub fn new(txn: &'a mut dyn Transaction, params: &'a [Value], environment: Environment<'a>) -> Self {
        let room = Room::new(txn, environment);
        Self {
            command: Command::begin(txn),
            txn,
            reader: None,
            params: params.into(),
            environment,
            owner: None,
            viewer: Viewer::User(environment.variables),
            is_nested: false,
            is_in_actions: false,
            memory: None,
            update_mode: Mode::FOR_NO_KEY_UPDATE,
            start: None,
            start_of_checks: None,
            tables: Vec::new(),
            references: References::new(room),
            queue: Queue::new(room),
            counter: WriteCounter::new(environment.ledger()),
        }
    }

    /// For a statement that calls a volatile function. `writer` is the [`Transaction::writer`] of `reader`.
    pub fn watched(
        reader: &'a dyn Transaction,
        writer: &'a mut dyn Transaction,
        params: &'a [Value],
        environment: Environment<'a>,
    ) -> Self {
        Self { reader: Some(reader), start: Some(reader.savepoint()), ..Self::new(writer, params, environment) }
    }

    /// The reservation that lasts until the statement ends.
    pub fn memory(&mut self) -> &mut Reservation {
        self.memory.get_or_insert_with(|| self.environment.reservation())
    }

    pub(super) fn is_watched(&self) -> bool {
        self.reader.is_some()
    }

    pub fn interleave(&mut self) {
        self.start.get_or_insert_with(|| self.txn.savepoint());
    }

    pub(super) fn is_interleaved(&self) -> bool {
        self.start.is_some()
    }

    /// What the code of the written table runs with.
    pub(super) fn acting(&self) -> Environment<'_> {
        self.environment.or_as(self.owner.as_deref())
    }

    pub(super) fn context(&self) -> executor::Context<'_> {
        self.acting().context(&*self.txn, &self.params)
    }

    /// Evaluates expressions over written rows. With a `start`, subqueries see the state at that point and none of the
    /// writes since.
    pub(super) fn evaluate<T>(
        &self,
        start: Option<&mut Past>,
        f: impl FnOnce(&executor::Context<'_>) -> Result<T>,
    ) -> Result<T> {
        match start {
            None => f(&self.context()),
            Some(start) => f(&self.acting().context(&*self.txn.past(start), &self.params)),
        }
    }

    /// Runs a query of the statement.
    pub fn read<T>(&self, f: impl FnOnce(&executor::Context<'_>) -> Result<T>) -> Result<T> {
        let start = self.start.filter(|start| *start != self.txn.savepoint() || self.txn.writer().is_some());
        self.evaluate(start.map(Past::at).as_mut(), f)
    }

    /// Marks the statement's start; `None` if no expression has a subquery or a routine that could tell.
    pub(super) fn start<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Option<Past> {
        let mut reads = false;
        for expr in exprs {
            expr.walk(0, &mut |_, expr| {
                reads |= matches!(expr, Expr::Subquery(_) | Expr::Call(Function::Routine(_), _));
            });
        }
        reads.then(|| Past::at(self.start.unwrap_or_else(|| self.txn.savepoint())))
    }

    pub(super) fn start_of(&self, returning: Option<&Returning>) -> Option<Past> {
        self.start(returning.into_iter().flat_map(|returning| &returning.exprs))
    }

    /// Reads the rows for a write to a table.
    pub(super) fn collect(&self, table: &Table, node: &Node) -> Result<(Spool, Option<Ahead<'a>>)> {
        claim_table(self.txn, table, Mode::RowExclusive);
        self.read_ahead(|context| Spool::of(node, context), Spool::may_have_several)
    }

    /// Like [`Writing::read`], for rows that are all computed before the first is written. Keep the second result until the last is.
    pub(super) fn read_ahead<T>(
        &self,
        f: impl FnOnce(&executor::Context<'_>) -> Result<T>,
        are_several: impl FnOnce(&T) -> bool,
    ) -> Result<(T, Option<Ahead<'a>>)> {
        let mark =
            self.environment.variables.and_then(Variables::inputs).map(|inputs| (inputs, inputs.sequence_changes()));
        let rows = self.read(f)?;
        let ahead = mark.filter(|_| are_several(&rows)).and_then(|(inputs, mark)| inputs.ahead_since(mark));
        Ok((rows, ahead))
    }

    /// Lets `write` take the rows for a table one by one. A watched statement computes each row only when it is taken.
    pub(super) fn with_rows<T>(
        &mut self,
        table: &Table,
        node: &Node,
        write: impl FnOnce(&mut Self, &mut dyn Iterator<Item = Result<Row>>) -> Result<T>,
    ) -> Result<T> {
        let Some((reader, start)) = self.reader.zip(self.start) else {
            let (rows, _ahead) = self.collect(table, node)?;
            return write(self, &mut rows.rows());
        };
        claim_table(self.txn, table, Mode::RowExclusive);
        let (mut start, params, environment) = (Past::at(start), self.params.clone(), self.environment);
        let past = reader.past(&mut start);
        let context = environment.context(&*past, &params);
        let mut rows = executor::open(node, &context)?;
        write(self, &mut std::iter::from_fn(|| rows.next_row().transpose()))
    }

    /// Like [`Writing::collect`], for one row of constants and parameters. That is the commonest INSERT, and needs no executor.
    pub(super) fn plain_row(&self, table: &Table, node: &Node) -> Option<Row> {
        let Node::Values { rows, .. } = node else { return None };
        // The row is a step. That matters within a routine, and if the statement may take none before it becomes a job.
        let counts_steps = self.is_nested || self.environment.options.settings.steps == 0;
        let ([exprs], false) = (&rows[..], counts_steps) else { return None };
        let mut row: Row = Value::nulls(exprs.len()).collect();
        for (value, expr) in row.iter_mut().zip(exprs) {
            let given = match expr {
                Expr::Constant(value) => value,
                Expr::Parameter(position) => self.params.get(*position)?,
                _ => return None,
            };
            value.set(given);
        }
        claim_table(self.txn, table, Mode::RowExclusive);
        Some(row)
    }

    /// Announces writes of one kind. `columns` are those that UPDATE assigns.
    #[inline]
    pub fn begin(&mut self, target: &Target, event: Event, columns: &[usize]) -> Result<()> {
        if let Some(run) = &self.environment.functions.run {
            run.unseen_writes.begin_write(&target.table);
        }
        if self.txn.modes().1 {
            if !crate::catalog::is_read_only_in(target.table.schema_name(), self.txn, self.environment.variables) {
                self.txn.declare_private(&target.table.whole_prefix());
            } else if self.environment.dialect() == Dialect::Postgres {
                // PostgreSQL refuses the statement even if it finds no rows.
                return Err(mvcc::Error::ReadOnly.into());
            }
        }
        if target.checks_call_routines && self.start_of_checks.is_none() {
            self.start_of_checks = Some(Past::at(self.start.unwrap_or_else(|| self.txn.savepoint())));
        }
        if target.triggers.is_none() && !self.is_interleaved() {
            return Ok(());
        }
        self.interleave();
        self.tables.push(Arc::clone(&target.table));
        if event == Event::Update {
            self.update_mode = update_mode(&target.table, columns);
        }
        self.before_statement(target, event, columns)
    }

    /// Expects another definition of a table from now on, because the statement itself has stored that.
    pub fn redefine(&mut self, before: &Table, after: &Table) {
        self.tables.iter_mut().filter(|table| ***table == *before).for_each(|table| *table = Arc::new(after.clone()));
    }

    /// [`check_row_for`], where only a volatile function sees the writes of the statement. The policies come first.
    #[inline]
    pub(super) fn check_row(&mut self, target: &Target, event: Event, mut row: Row) -> Result<Row> {
        self.environment.report_collected(self.txn)?;
        if target.policies.is_some() {
            self.admit_new(target, event, &mut row)?;
        }
        let Some(start) = self.start_of_checks.as_mut().filter(|_| target.checks_call_routines) else {
            return check_row_for(target, row, Some(self.viewer), || self.context());
        };
        let past = self.txn.past(start);
        check_row_for(target, row, Some(self.viewer), || {
            self.environment.or_as(self.owner.as_deref()).context(&*past, &self.params)
        })
    }

    /// Checks the values that a write changes against their domains. That is for a BEFORE trigger, which must not get
    /// a wrong value. Generated columns and those that COPY has left out have no value yet.
    pub(super) fn check_new_domain_values(&mut self, target: &Target, old: Option<&Row>, new: &Row) -> Result<()> {
        let is_given =
            |column: usize| !target.table.extras.generated.contains_key(&column) && !target.left_out.contains(&column);
        let is_new = |column: usize| is_given(column) && old.is_none_or(|old| old[column] != new[column]);
        let checks = target.checks.iter().filter(|check| check.is_of_domain_of(is_new));
        let Some(start) = self.start_of_checks.as_mut().filter(|_| target.checks_call_routines) else {
            return enforce(checks, new, &self.context());
        };
        let past = self.txn.past(start);
        enforce(checks, new, &self.environment.or_as(self.owner.as_deref()).context(&*past, &self.params))
    }

    /// Writes a checked row of a statement without ON CONFLICT. In a [load](mvcc::Claims), its keys take no locks.
    pub(super) fn put_plain(&mut self, table: &Table, row: &Row) -> Result<RowKey> {
        let mark = |txn: &dyn Transaction, is_inserting| {
            if let Some(mut claims) = txn.claims() {
                claims.is_inserting = is_inserting;
            }
        };
        mark(self.txn, !self.is_interleaved());
        let result = put_row(table, row, self.txn, self.viewer);
        mark(self.txn, false);
        result
    }

    /// Who has changed a row since the statement has read it.
    pub(super) fn author(&mut self, table: &Table, key: &RowKey, old: Option<&Row>) -> Result<Option<Author>> {
        let Some(old) = old.filter(|_| self.is_interleaved()) else { return Ok(None) };
        if !self.is_in_actions {
            return self.command.author(self.txn, &table.row_key(key));
        }
        // An action has not read its rows at the start, but between other writes. So the values have to tell.
        let stored =
            self.txn.read(&table.row_key(key), Read::Data)?.map(|bytes| table.decode_row(&bytes)).transpose()?;
        // A row that is older than an index lacks its computed columns, but an index-only scan takes them from the entry.
        let is_same = |(column, (stored, old)): (usize, (&Value, &Value))| stored == old || table.is_computed(column);
        let is_stored = stored.is_some_and(|stored| stored.iter().zip(old).enumerate().all(is_same));
        Ok((!is_stored).then_some(Author::Routine))
    }

    /// Checks and writes one row, with its triggers. Returns the change as it was made, with the new key; `None` if it is skipped.
    pub(super) fn write(&mut self, target: &Target, change: Change) -> Result<Option<Change>> {
        match self.author(&target.table, &change.key, change.old.as_ref())? {
            None => self.write_present(&self.for_change(target, &change), change),
            Some(Author::Own) => Ok(None),
            Some(Author::Routine) => Err(changed_by_routine(&target.table).into()),
        }
    }

    /// Like [`Writing::write`], for a row that is known to be unchanged so far.
    pub(super) fn write_present(&mut self, target: &Target, change: Change) -> Result<Option<Change>> {
        let (table, key, mut rows) = (&target.table, change.key, [change.old, change.new]);
        let old_key = (rows[0].is_some() && self.is_interleaved()).then(|| table.row_key(&key));
        // A BEFORE trigger decides on a locked row, also if it skips the row or fails.
        let (event, mode) =
            if rows[1].is_some() { (Event::Update, self.update_mode) } else { (Event::Delete, Mode::FOR_UPDATE) };
        if let Some(old_key) = old_key.as_ref().filter(|_| target.has_before_row_trigger(event)) {
            claim_row(self.txn, old_key, mode);
        }
        if !self.before_row(target, &mut rows)? {
            return old_key.iter().try_for_each(|old_key| skip_row(self.txn, old_key)).map(|()| None);
        }
        let event = if rows[0].is_some() { Event::Update } else { Event::Insert };
        rows[1] = rows[1].take().map(|new| self.check_row(target, event, new)).transpose()?;
        if self.author(table, &key, rows[0].as_ref())?.is_some() {
            return Err(changed_by_routine(table).into());
        }
        let mut old = if self.is_interleaved() { rows[0].clone() } else { rows[0].take() };
        self.complete(target, old.as_mut())?;
        let change = Change { key: key.clone(), old, new: rows[1].clone() };
        self.counter.add(table, std::slice::from_ref(&change));
        let first = self.txn.savepoint().writes();
        let new_key = apply(table, vec![change], self.txn, &mut self.references, self.viewer)?;
        if old_key.is_some() {
            let memory = self.memory.get_or_insert_with(|| self.environment.reservation());
            self.command.note(first..self.txn.savepoint().writes(), memory)?;
        }
        self.after_row(table, &rows)?;
        let [old, new] = rows;
        Ok(Some(Change { key: new_key.unwrap_or(key), old, new }))
    }

    /// Like [`Writing::write`], but all at once if possible. Returns how many changes were made.
    pub(super) fn write_all(&mut self, target: &Target, mut changes: Vec<Change>) -> Result<u64> {
        if self.is_interleaved() {
            return changes.into_iter().map(|change| Ok(u64::from(self.write(target, change)?.is_some()))).sum();
        }
        changes.iter_mut().try_for_each(|change| self.check_change(&self.for_change(target, change), change))?;
        let count = changes.len() as u64;
        self.counter.add(&target.table, &changes);
        apply(&target.table, changes, self.txn, &mut self.references, self.viewer).map(|_| count)
    }

    /// Gives both rows of a change their stored form, in a statement that is not interleaved.
    pub(super) fn check_change(&mut self, target: &Target, Change { old, new, .. }: &mut Change) -> Result<()> {
        let event = if old.is_some() { Event::Update } else { Event::Insert };
        self.complete(target, old.as_mut())?;
        *new = new.take().map(|new| self.check_row(target, event, new)).transpose()?;
        Ok(())
    }

    /// The actions of foreign keys assign other columns in each row, so only the values tell which ones they keep.
    fn for_change<'t>(&self, target: &'t Target, change: &Change) -> Cow<'t, Target> {
        match (&change.old, &change.new) {
            (Some(old), Some(new)) if self.is_in_actions => target.sparing(|column| old[column] == new[column]),
            _ => Cow::Borrowed(target),
        }
    }

    /// Ends a part of a statement whose WITH writes.
    pub fn end_part(&mut self) -> Result<()> {
        self.after_statement()
    }

    /// For each round of a loop that runs no query. It counts as work, and fails if the statement has to end or to become a job.
    pub(super) fn checkpoint(&self) -> Result<()> {
        self.context().count_row(0)
    }

    /// Applies and checks the foreign keys, and fires the AFTER triggers.
    #[inline]
    pub fn finish(&mut self) -> Result<()> {
        if self.is_interleaved() || !self.references.is_empty() {
            self.settle()?;
        }
        self.counter.flush();
        Ok(())
    }

    fn settle(&mut self) -> Result<()> {
        self.end_writes()?;
        self.is_in_actions = true;
        References::settle(self)?;
        self.end_writes()?;
        self.fire_queued()
    }

    fn end_writes(&mut self) -> Result<()> {
        for table in std::mem::take(&mut self.tables) {
            if Catalog::new(&*self.txn).table(&table.qualified_name())?.as_ref() != Some(&table) {
                let message = format!(
                    "a trigger or function cannot alter {:?} while its statement writes to it",
                    table.qualified_name()
                );
                return fail(SqlState::OBJECT_IN_USE, message);
            }
        }
        self.after_statement()
    }
}

/// The lock for an update that assigns `columns`. It is stronger if a foreign key can refer to one of them.
pub(super) fn update_mode(table: &Table, columns: &[usize]) -> Mode {
    let unique = table.referable_indexes().flat_map(|index| &index.columns);
    let assigns_key = unique.map(|by| &by.column).chain(&table.primary_key).any(|column| columns.contains(column));
    if assigns_key { Mode::FOR_UPDATE } else { Mode::FOR_NO_KEY_UPDATE }
}

fn changed_by_routine(table: &Table) -> Error {
    let message =
        format!("a trigger or function has changed a row of {:?} that its statement changes", table.qualified_name());
    Error::new(SqlState::TRIGGERED_DATA_CHANGE, message).with_hint("use an AFTER trigger")
}
