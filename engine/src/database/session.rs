//! Sessions of a database: transactions, prepared statements, and queries that return rows one by one.

use std::ops::ControlFlow;
use std::sync::Arc;

use super::shared::{Hold, Shared, SpillGuard};
use crate::mvcc::{Isolation, Txn, Version};
use crate::node::Abort;
use crate::sql::executor::Settings;
use crate::sql::types::Value;
use crate::sql::{
    self, AsOf, Error, Failure, Kind, Output, Prepared, SessionState, SqlState, Step, Variables, catch_panic,
};
use crate::storage::Storage;

type Result<T> = std::result::Result<T, Failure>;

pub struct Session<S: Storage> {
    shared: Arc<Shared<S>>,
    /// Identifies the session in the numbers of its rows.
    number: u64,
    /// The number of transactions so far, which tells them apart.
    transactions: u64,
    state: SessionState,
    /// Keeps what the open transaction reads.
    hold: Option<Hold<S>>,
    spill: Option<SpillGuard<S>>,
}

impl<S: Storage> Session<S> {
    pub(super) fn new(shared: Arc<Shared<S>>, number: u64) -> Self {
        let variables = Variables::new(shared.options.statements, Settings::UNLIMITED);
        Self { shared, number, transactions: 0, state: SessionState::new(variables), hold: None, spill: None }
    }

    pub fn in_transaction(&self) -> bool {
        self.state.txn().is_some()
    }

    /// Runs statements that are separated by semicolons, up to the first one that fails. Outside BEGIN and COMMIT, each
    /// statement is a transaction of its own.
    pub fn execute(&mut self, sql: &str) -> Result<Vec<Output>> {
        let statements = catch_panic(|| sql::parse_all_within(sql, self.state.variables().limits()));
        let statements = statements.map_err(|error| self.fail(error.into()))?;
        statements.into_iter().map(|statement| self.run(&Prepared::new(statement), &[])).collect()
    }

    /// Parses a statement, which can then run many times.
    pub fn prepare(&self, sql: &str) -> Result<Prepared> {
        Ok(Prepared::new(catch_panic(|| sql::parse_within(sql, self.state.variables().limits()))?))
    }

    /// Runs a statement, and returns all its rows at once. See also [`Session::query`].
    pub fn run(&mut self, prepared: &Prepared, params: &[Value]) -> Result<Output> {
        let result = match prepared.statement().kind() {
            Kind::Query => self
                .in_a_transaction(prepared, |shared, txn, variables| shared.execute(prepared, params, txn, variables)),
            kind => self.control(kind),
        };
        result.map_err(|failure| self.fail(failure))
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
                // Only a query opens as rows. Any other statement runs as a whole below.
                {
                    let context = environment.context(&view, params);
                    if let Some(mut rows) = catch_panic(|| plan.open(&context))? {
                        // Only the database's panics are caught. A panic in `row` is the caller's.
                        while let Some(batch) = catch_panic(|| rows.next_batch())? {
                            if batch.iter().any(|values| row(values).is_break()) {
                                break;
                            }
                        }
                        return Ok(());
                    }
                }
                catch_panic(|| plan.execute(params, &mut view, environment)).map(drop)
            })
        });
        result.map_err(|failure| self.fail(failure))
    }

    /// Marks the open transaction as failed, so that it can only be rolled back.
    fn fail(&mut self, failure: Failure) -> Failure {
        let panicked = matches!(&failure, Failure::Sql(error) if error.state == SqlState::INTERNAL_ERROR);
        self.state.fail(panicked);
        failure
    }

    /// Runs `work` in the open transaction, or in one of its own.
    fn in_a_transaction<T>(
        &mut self,
        prepared: &Prepared,
        mut work: impl FnMut(&Shared<S>, &mut Txn, &Variables) -> Result<T>,
    ) -> Result<T> {
        if self.in_transaction() {
            return self.in_open(prepared, work);
        }
        let (isolation, read_only) = self.state.variables().modes();
        if read_only || prepared.statement().is_read_only() {
            let (mut txn, _hold) = self.begin(prepared.statement().as_of(), isolation, true)?;
            return work(&self.shared, &mut txn, self.state.variables());
        }
        self.alone(isolation, work)
    }

    fn in_open<T>(
        &mut self,
        prepared: &Prepared,
        mut work: impl FnMut(&Shared<S>, &mut Txn, &Variables) -> Result<T>,
    ) -> Result<T> {
        let (txn, _) = self.state.parts(prepared.statement())?;
        // Under READ COMMITTED each statement reads the latest commit.
        if txn.moves() {
            let hold = self.shared.hold(None)?;
            if let Err(conflict) = txn.advance(&self.shared.store.read(), hold.at)? {
                return Err(Error::from(Abort::from(conflict)).into());
            }
            self.hold = Some(hold);
        }
        let (txn, variables) = self.state.parts(prepared.statement())?;
        let result = work(&self.shared, txn, variables);
        if self.spill.is_none() {
            self.spill = self.shared.spill_guard(txn);
        }
        result
    }

    /// Runs a statement that may write as a transaction of its own. It records no reads, because it commits only if
    /// nobody else has committed since it began. If somebody has, it runs again, and keeps others from committing.
    fn alone<T>(
        &mut self,
        isolation: Isolation,
        mut work: impl FnMut(&Shared<S>, &mut Txn, &Variables) -> Result<T>,
    ) -> Result<T> {
        let shared = Arc::clone(&self.shared);
        let mut committing = None;
        loop {
            let hold = shared.hold_end();
            let mut txn = self.transaction(hold.at, isolation, false).alone();
            let result = work(&shared, &mut txn, self.state.variables());
            let _spill = shared.spill_guard(&txn);
            let last = if result.is_ok() && txn.has_writes() {
                let committing = committing.get_or_insert_with(|| shared.committing.write());
                if shared.store.read().applied() != hold.at {
                    continue;
                }
                shared.commit(committing, txn)?
            } else {
                hold.at
            };
            drop(committing);
            // Also without writes: the result must not rest on commits that a crash can undo.
            shared.publish(last)?;
            return result;
        }
    }

    /// Runs a statement that controls the session or its transaction.
    fn control(&mut self, kind: Kind) -> Result<Output> {
        let step = self.state.step(kind);
        // However the transaction ends, nobody needs its snapshot or its spilled writes after this.
        let _guards = (!self.in_transaction()).then(|| (self.hold.take(), self.spill.take()));
        Ok(match step? {
            Step::Done(output) => output,
            Step::Begin { isolation, read_only, as_of } => {
                let (txn, hold) = self.begin(as_of, isolation, read_only)?;
                self.state.began(txn);
                self.hold = Some(hold);
                Output::Begin
            }
            Step::Commit(txn, variables) => {
                if txn.has_writes() {
                    let position = self.shared.commit(&mut self.shared.committing.write(), txn)?;
                    self.shared.publish(position)?;
                }
                self.state.committed(variables);
                Output::Commit
            }
            Step::Query => unreachable!("the caller runs queries"),
        })
    }

    fn begin(&mut self, as_of: Option<AsOf>, isolation: Isolation, read_only: bool) -> Result<(Txn, Hold<S>)> {
        let at = match as_of {
            None => None,
            Some(AsOf::Position(position)) => Some(position),
            Some(past) => Some(self.shared.position_at(past.time(self.shared.now())?)?),
        };
        let hold = self.shared.hold(at)?;
        let txn = self.transaction(hold.at, isolation, read_only);
        Ok((if as_of.is_some() { txn.in_the_past() } else { txn }, hold))
    }

    fn transaction(&mut self, at: Version, isolation: Isolation, read_only: bool) -> Txn {
        self.transactions += 1;
        Txn::new(at, isolation, read_only).identified(self.number, self.transactions)
    }
}
