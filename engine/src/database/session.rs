//! Sessions of a database: transactions, prepared statements, and queries that return rows one by one.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::background::Owner;
use super::checks::check_locks_left;
use super::locks::Patience;
use super::notify::has_effects;
use super::shared::{Shared, SpillGuard};
use super::snapshots::{Hold, Release};
use crate::locks::Request;
use crate::mvcc::{Isolation, Txn, View, space};
use crate::node::Abort;
use crate::sql::executor::{self, Settings};
use crate::sql::inputs::Inputs;
use crate::sql::locking::{Locker, Next};
use crate::sql::types::Value;
use crate::sql::{
    self, AsOf, Error, Failure, Kind, Locking, Output, Prepared, SessionState, SqlState, StatementEnd, Step, Variables,
    catch_panic,
};
use crate::storage::Storage;

type Result<T> = std::result::Result<T, Failure>;

/// Runs a statement once.
trait Work<S: Storage, T>: FnMut(&Shared<S>, &mut Txn, &Variables) -> Result<T> {}

impl<S: Storage, T, F: FnMut(&Shared<S>, &mut Txn, &Variables) -> Result<T>> Work<S, T> for F {}

/// Runs statements on a [`Database`](super::Database), one at a time. Dropping it rolls its open transaction back.
pub struct Session<S: Storage = crate::storage::AnyStorage> {
    shared: Arc<Shared<S>>,
    /// Identifies the session in the numbers of its rows.
    number: u64,
    /// The number of transactions so far, which tells them apart.
    transactions: u64,
    state: SessionState,
    locker: Locker,
    pub(super) inputs: Arc<Inputs>,
    /// Keeps what the present transaction reads.
    hold: Hold,
    spill: Option<SpillGuard<S>>,
    /// Whether the present statement has committed, and so owes the [upkeep](super::upkeep).
    has_committed: bool,
    /// `None` for a session of the database itself.
    _owner: Option<Arc<Owner>>,
}

impl<S: Storage> Session<S> {
    pub(super) fn new(shared: Arc<Shared<S>>, owner: Option<Arc<Owner>>) -> Self {
        let number = shared.sessions.fetch_add(1, Ordering::Relaxed) + 1;
        let variables = Variables::new(shared.options.statements, Settings::UNLIMITED);
        let seed = [shared.snapshots.latest(), shared.now().unwrap_or(0), number];
        let mut inputs = Inputs::new(seed, Arc::clone(&shared.blocks));
        inputs.learned = Arc::clone(&shared.learned);
        inputs.can_vacuum = true;
        inputs.can_checkpoint = true;
        inputs.caches = Arc::clone(&shared.caches);
        let inputs = Arc::new(inputs);
        Self {
            hold: shared.snapshots.hold(),
            shared,
            number,
            transactions: 0,
            state: SessionState::new(variables.with_inputs(Arc::clone(&inputs))),
            inputs,
            locker: Locker::new(number),
            spill: None,
            has_committed: false,
            _owner: owner,
        }
    }

    /// Whether a transaction is open, also one that has failed and waits for ROLLBACK.
    pub fn in_transaction(&self) -> bool {
        self.state.txn().is_some()
    }

    /// The notices of the last statement.
    pub fn take_notices(&self) -> Vec<String> {
        self.take_full_notices().iter().map(ToString::to_string).collect()
    }

    /// Like [`Session::take_notices`], with the levels of the notices.
    pub fn take_full_notices(&self) -> Vec<sql::Notice> {
        self.inputs.take_notices()
    }

    /// Where the notifications arrive that the session has asked for with LISTEN.
    pub fn inbox(&self) -> Arc<sql::Inbox> {
        Arc::clone(&self.inputs.inbox)
    }

    /// The settings that a client follows, if any setting has changed since the last call.
    pub fn take_reported(&mut self) -> Option<sql::Reported> {
        self.state.take_reported()
    }

    /// Makes the next statements fail, unless they have the columns that were described to a client.
    pub fn expect_columns(&self, description: Option<Arc<sql::Description>>) {
        self.inputs.expect_columns(description);
    }

    /// Lets statements see the server that this session belongs to.
    #[doc(hidden)]
    pub fn monitor(&self, monitor: Arc<dyn sql::monitor::Monitor>) {
        self.inputs.monitor(sql::monitor::Monitored::embedded(monitor));
    }

    /// Makes the open transaction fail, as an error in a statement would.
    pub fn fail_transaction(&mut self) {
        self.state.fail(false);
        self.release(false);
    }

    /// Runs statements that are separated by semicolons, up to the first one that fails. Outside BEGIN and COMMIT, each
    /// statement is a transaction of its own.
    #[inline(never)]
    pub fn execute(&mut self, sql: &str) -> Result<Vec<Output>> {
        let statements = catch_panic(|| sql::parse_all_within(sql, self.state.variables().limits()));
        if let Err(error) = &statements {
            self.inputs.end_statement(StatementEnd::Failed(error.state), self.in_transaction());
        }
        let statements = self.end(statements.map_err(Failure::from))?;
        let text = Arc::from(sql);
        let prepare = |(number, statement)| Prepared::new(statement).parsed_from(Arc::clone(&text), number);
        statements.into_iter().enumerate().map(|statement| self.run(&prepare(statement), &[])).collect()
    }

    /// Parses a statement, which can then run many times.
    #[inline(never)]
    pub fn prepare(&self, sql: &str) -> Result<Prepared> {
        let statement = catch_panic(|| sql::parse_within(sql, self.state.variables().limits()))?;
        Ok(Prepared::new(statement).parsed_from(sql.into(), 0))
    }

    /// Runs a statement, and returns all its rows at once. See also [`Session::query`].
    #[inline(never)]
    pub fn run(&mut self, prepared: &Prepared, params: &[Value]) -> Result<Output> {
        let result = match prepared.statement().kind() {
            Kind::Query => self
                .in_a_transaction(prepared, |shared, txn, variables| shared.execute(prepared, params, txn, variables)),
            kind => self.control(kind),
        };
        self.count_statement(&result, matches!(result, Ok(Output::Rollback)));
        self.end(result)
    }

    /// Runs a query, and passes its rows to `row` one by one until that breaks. Only rows that the query itself needs
    /// are kept in memory. Other statements run as in [`Session::run`], without rows.
    pub fn query(
        &mut self,
        prepared: &Prepared,
        params: &[Value],
        mut row: impl FnMut(&[Value]) -> ControlFlow<()>,
    ) -> Result<()> {
        if prepared.statement().kind() != Kind::Query {
            return self.run(prepared, params).map(drop);
        }
        let result = self.in_a_transaction(prepared, |shared, txn, variables| {
            shared.with_environment(variables, |environment| {
                let mut view = shared.view(txn);
                let plan = catch_panic(|| prepared.plan(params, &view, environment))?;
                // A single row needs no operators. It can also wait for its locks, which saves a second run.
                if let Some(node) = plan.point() {
                    return catch_panic(|| executor::collect(node, &environment.context(&view, params)));
                }
                if plan.streams(&view)? {
                    let context = environment.context(&view, params);
                    if let Some(mut rows) = catch_panic(|| plan.open(&context))? {
                        // Only the database's panics are caught. A panic in `row` is the caller's.
                        while let Some(batch) = catch_panic(|| rows.next_batch())? {
                            if batch.iter().any(|values| row(values).is_break()) {
                                break;
                            }
                        }
                        return Ok(Vec::new());
                    }
                }
                Ok(match catch_panic(|| plan.execute(params, &mut view, environment))? {
                    Output::Select { rows, .. } => rows,
                    _ => Vec::new(),
                })
            })
        });
        self.count_statement(&result, false);
        // The rows of a query with locks are final only now.
        _ = self.end(result)?.iter().try_for_each(|values| row(values));
        Ok(())
    }

    fn count_statement<T>(&self, result: &Result<T>, is_rollback: bool) {
        let end = match result {
            Ok(_) if is_rollback => StatementEnd::RolledBack,
            Ok(_) => StatementEnd::Succeeded,
            Err(Failure::Sql(error)) => StatementEnd::Failed(error.state),
            Err(Failure::Storage(_)) => StatementEnd::Failed(SqlState::INTERNAL_ERROR),
        };
        self.inputs.end_statement(end, self.in_transaction());
    }

    /// Ends a statement. After a failure, the open transaction can only be rolled back.
    fn end<T>(&mut self, result: Result<T>) -> Result<T> {
        self.inputs.expose_values();
        if let Err(failure) = &result {
            self.state.fail(matches!(failure, Failure::Sql(error) if error.state == SqlState::INTERNAL_ERROR));
        } else {
            self.state.adopt_settings();
        }
        self.release(result.is_ok());
        if (result.is_ok() || !self.in_transaction()) && should_check!("a statement leaves no locks behind", 192) {
            check_locks_left(&self.shared.locks.of_session(self.number), self.state.txn());
        }
        if result.is_ok() && should_check!("the head and the published position follow the store", 128) {
            self.shared.check_positions();
        }
        if std::mem::take(&mut self.has_committed) && result.is_ok() {
            self.shared.keep_up();
        }
        result
    }

    /// Gives up the snapshot and the locks that the session no longer needs after a statement.
    fn release(&mut self, has_succeeded: bool) {
        if !self.in_transaction() {
            self.hold.release();
        }
        if let Some(request) = self.locker.release(self.state.txn(), has_succeeded) {
            self.shared.locks.tell(self.number, request, self.shared.snapshots.latest());
        }
    }

    /// Runs `work` in the open transaction, or in one of its own, until its result stands.
    fn in_a_transaction<T>(&mut self, prepared: &Prepared, mut work: impl Work<S, T>) -> Result<T> {
        let is_reading = self.state.variables().modes().1 || self.shared.is_read_only(prepared.statement());
        let (is_reading, is_open) = (is_reading || prepared.statement().as_of().is_some(), self.in_transaction());
        let takes_locks = self.state.variables().locking() != Locking::Off;
        self.inputs.begin(self.shared.now(), is_open);
        let takes_steps = !is_open && prepared.statement().takes_steps();
        if takes_steps {
            self.inputs.allow_steps([self.number, self.transactions, self.shared.head.applied()]);
        }
        loop {
            let locks = &self.shared.locks;
            let may_meet_locks = || if is_reading { locks.blocks_queries() } else { locks.is_used() };
            let waits = takes_locks && !is_open && may_meet_locks();
            let result = if is_open {
                self.in_open(prepared, &mut work)
            } else if waits || takes_steps || self.locker.is_needed() || self.inputs.defers() {
                self.alone_with_locks(prepared, &mut work)
            } else if is_reading {
                self.read_alone(prepared, &mut work)
            } else {
                self.write_alone(&mut work)
            };
            match result {
                Ok(Some(output)) => return Ok(output),
                // The work of all steps counts for `statement_timeout`.
                Ok(None) if takes_steps => {
                    self.shared.background.closing.check()?;
                    self.inputs.rewind_effects();
                    continue;
                }
                Ok(None) => {}
                Err(failure) if failure.is(SqlState::SEQUENCE_FIRST) => self.reserve()?,
                Err(failure) if failure.is(SqlState::VACUUM_FIRST) => self.maintain()?,
                Err(failure) => return Err(failure),
            }
            self.inputs.rewind();
        }
    }

    /// Does the VACUUM or CHECKPOINT that a statement has stopped for.
    fn maintain(&mut self) -> Result<()> {
        if self.inputs.wants_checkpoint() {
            self.shared.checkpoint()?;
        } else {
            self.shared.vacuum(self.inputs.wants_full_vacuum())?;
        }
        self.inputs.grant_vacuum();
        if let Some(mut claims) = self.state.txn().and_then(Txn::claims) {
            claims.begin_again();
        }
        Ok(())
    }

    /// Prepares the next run of a statement that has stopped for a sequence.
    fn reserve(&mut self) -> Result<()> {
        let wanted = self.inputs.wanted().expect("the statement has stopped for it");
        match self.shared.reserve(&wanted) {
            Err(Failure::Sql(error)) => self.inputs.refuse(error)?,
            reserved => reserved.map(|()| self.inputs.grant(&wanted))?,
        }
        if let Some(mut claims) = self.state.txn().and_then(Txn::claims) {
            claims.begin_again();
        }
        Ok(())
    }

    /// Like the next three functions, returns `None` if the statement has to run again.
    fn in_open<T>(&mut self, prepared: &Prepared, work: &mut impl Work<S, T>) -> Result<Option<T>> {
        let (txn, variables) = self.state.parts(prepared.statement())?;
        // Under READ COMMITTED each statement reads the latest commit.
        let moves = txn.moves() || self.locker.lacks_snapshot() && !txn.is_in_the_past();
        let latest = if moves { self.shared.snapshots.latest() } else { txn.snapshot() };
        if latest > txn.snapshot() {
            if txn.moves()
                && let Err(conflict) = txn.advance(&self.shared.store.read(), latest)?
            {
                return Err(Error::from(Abort::from(conflict)).into());
            }
            self.hold.advance(latest);
        }
        self.locker.prepare(txn, prepared.statement(), variables.locking(), latest);
        if should_check!("an open transaction holds its snapshot") {
            self.shared.check_snapshot(txn, &self.hold);
        }
        let result = work(&self.shared, txn, variables);
        if self.spill.is_none() {
            self.spill = self.shared.spill_guard(txn);
        }
        lock(&self.shared, &mut self.locker, txn, variables, result)
    }

    fn read_alone<T>(&mut self, prepared: &Prepared, work: &mut impl Work<S, T>) -> Result<Option<T>> {
        let mut txn = self.begin(prepared.statement().as_of(), self.state.variables().modes().0, true)?;
        let _release = Release(&self.hold);
        let result = work(&self.shared, &mut txn, self.state.variables());
        let _spill = self.shared.spill_guard(&txn);
        let output = lock(&self.shared, &mut self.locker, &mut txn, self.state.variables(), result)?;
        if output.is_some() && has_effects(&txn) {
            // It can have written to temporary tables.
            let (sender, has_writes) = ((self.number, &self.inputs.inbox), txn.has_writes());
            let position = self.shared.commit_for(sender, &mut self.shared.committing.write(), txn)?;
            if has_writes {
                self.shared.publish(position)?;
                self.inputs.committed(position);
                self.has_committed = true;
            }
        }
        Ok(output)
    }

    /// Runs a statement that may write as a transaction of its own, while nobody has locks. It records no reads, because it
    /// commits only if nobody else has committed since it began. If somebody has, it runs again, and keeps others from
    /// committing.
    fn write_alone<T>(&mut self, work: &mut impl Work<S, T>) -> Result<Option<T>> {
        let (shared, variables) = (&self.shared, self.state.variables());
        let mut committing = None;
        let _release = Release(&self.hold);
        loop {
            let at = shared.hold_end(&self.hold);
            self.transactions += 1;
            let mut txn = Txn::new(at, variables.modes().0, false).identified(self.number, self.transactions).alone();
            let result = work(shared, &mut txn, variables);
            let _spill = shared.spill_guard(&txn);
            // To store a sequence takes a position, so this transaction would not be the next one.
            if self.inputs.defers() {
                return Ok(None);
            }
            let result = lock(shared, &mut self.locker, &mut txn, variables, result);
            let last = if matches!(result, Ok(Some(_))) && has_effects(&txn) {
                let committing = committing.get_or_insert_with(|| shared.committing.write());
                if shared.locks.is_used() && variables.locking() != Locking::Off {
                    return Ok(None);
                }
                if !committing.is_unchanged(at, shared.head.applied()) {
                    self.inputs.rewind();
                    continue;
                }
                let position = shared.commit_for((self.number, &self.inputs.inbox), committing, txn)?;
                self.inputs.committed(position);
                self.has_committed = true;
                position
            } else {
                at
            };
            drop(committing);
            // Also without writes: the result must not rest on commits that a crash can undo.
            shared.publish(last)?;
            return result;
        }
    }

    fn alone_with_locks<T>(&mut self, prepared: &Prepared, work: &mut impl Work<S, T>) -> Result<Option<T>> {
        let ((isolation, read_only), as_of) = (self.state.variables().modes(), prepared.statement().as_of());
        let isolation = prepared.statement().isolation_alone(isolation);
        let mut txn = self.begin(as_of, isolation, read_only || as_of.is_some())?;
        let _release = Release(&self.hold);
        let (shared, variables) = (&self.shared, self.state.variables());
        self.locker.prepare_alone(&mut txn, variables.locking() != Locking::Off);
        let result = work(shared, &mut txn, variables);
        let _spill = shared.spill_guard(&txn);
        let output = lock(shared, &mut self.locker, &mut txn, variables, result)?;
        if output.is_some() && has_effects(&txn) {
            let is_step = sql::is_step(&txn);
            let committed = shared.commit_for((self.number, &self.inputs.inbox), &mut shared.committing.write(), txn);
            match committed {
                Err(Failure::Sql(Error { state: SqlState::SERIALIZATION_FAILURE, .. })) => {
                    return shared.publish_all().map(|()| None);
                }
                committed => shared.publish(committed.inspect(|&position| self.inputs.committed(position))?)?,
            }
            self.has_committed = true;
            if is_step {
                if let Some(request) = self.locker.release(None, true) {
                    shared.locks.tell(self.number, request, shared.snapshots.latest());
                }
                return Ok(None);
            }
        }
        Ok(output)
    }

    /// Runs a statement that controls the session or its transaction.
    fn control(&mut self, kind: Kind) -> Result<Output> {
        self.inputs.rewind_effects();
        let step = self.state.step(kind);
        // However the transaction ends, nobody needs its spilled writes after this.
        let _spill = (!self.in_transaction()).then(|| self.spill.take());
        Ok(match step? {
            Step::Done(output) => output,
            Step::Begin { isolation, read_only, as_of } => {
                let txn = self.begin(as_of, isolation, read_only)?;
                let began = (txn.snapshot(), self.shared.begins.fetch_add(1, Ordering::Relaxed));
                self.locker.begin(began, self.state.variables().locking());
                self.inputs.begin(self.shared.now(), false);
                self.state.began(txn);

                Output::Begin
            }
            Step::Commit(mut txn, variables) => {
                if !txn.notes.is_empty() {
                    sql::before_commit(&mut View::shared(&self.shared.store, &mut txn))?;
                }
                if has_effects(&txn) {
                    let sender = (self.number, &self.inputs.inbox);
                    let position = self.shared.commit_for(sender, &mut self.shared.committing.write(), txn)?;
                    self.shared.publish(position)?;
                    self.inputs.committed(position);
                    self.has_committed = true;
                }
                self.state.committed(variables);
                Output::Commit
            }
            Step::Query => unreachable!("the caller runs queries"),
        })
    }

    fn begin(&mut self, as_of: Option<AsOf>, isolation: Isolation, read_only: bool) -> Result<Txn> {
        let at = match as_of {
            None => None,
            Some(AsOf::Position(position)) => Some(position),
            Some(past) => Some(self.shared.position_at(past)?),
        };
        let at = self.shared.snapshots.begin(&self.hold, at)?;
        self.transactions += 1;
        let txn = Txn::new(at, isolation, read_only).identified(self.number, self.transactions);
        Ok(if as_of.is_some() { txn.in_the_past() } else { txn })
    }
}

impl<S: Storage> Drop for Session<S> {
    fn drop(&mut self) {
        if self.inputs.temporary().is_some()
            && let Err(failure) = self.execute("ROLLBACK; RESET ALL; SET implicit_locks = off; DISCARD TEMP")
        {
            tracing::warn!(%failure, "temporary tables remain until DISCARD ORPHANED TEMP");
        }
        self.shared.locks.leave(self.number);
        self.shared.listeners.leave(self.number);
    }
}

/// Gets the locks that a statement has claimed. Returns `None` if it has to run again.
#[inline]
fn lock<S: Storage, T>(
    shared: &Shared<S>,
    locker: &mut Locker,
    txn: &mut Txn,
    variables: &Variables,
    result: Result<T>,
) -> Result<Option<T>> {
    if result.is_ok() && !locker.is_needed() {
        return shared.store_deferred(variables).and(result).map(Some);
    }
    let mut next = locker.ran(txn, result.as_ref().err())?;
    loop {
        next = match next {
            Next::Done => return shared.store_deferred(variables).and(result).map(Some),
            Next::Again => return shared.publish_all().map(|()| None),
            Next::Ask(request) => {
                let is_explicit = txn.claims().is_some_and(|claims| claims.attempt.is_explicit);
                let patience = match variables.longest_wait() {
                    Some(ms) => Patience::Milliseconds(shared.time_left(variables).map_or(ms, |left| left.min(ms))),
                    None if is_explicit || variables.locking() == Locking::On => Patience::ForEver,
                    None => Patience::ForOthers,
                };
                let writes =
                    matches!(&request, Request::Acquire(wanted) if !wanted.locks.iter().all(space::is_of_query));
                let answer =
                    shared.locks.ask(locker.session(), request, patience).ok_or_else(|| variables.waited_too_long())?;
                if writes {
                    // A single statement that has seen no locks may be committing.
                    drop(shared.committing.read());
                }
                if is_explicit {
                    shared.publish_all()?;
                }
                locker.answered(answer, txn, &shared.store.read(), variables)?
            }
        };
    }
}
