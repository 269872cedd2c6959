//! A client of the mixed workload. It runs operations, judges their errors, and tracks what its open transaction has done.

use sim_core::event::{self, What};
use sim_core::in_words;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use checkers::history::{Micro, Outcome};
use engine::sql::SqlState;
use engine_postgres::driver::TextResult;

use super::causes::{self, AFTERMATH_NS, Cause, Since};
use super::history::{List, Snapshot};
use super::ingredients::{Ids, Kind, OfSession, OfTransaction, Step};
use super::work::{Ending, Level, Operation};
use super::{Client, Failure, Mix, PATIENCE, Request};

pub struct Session<'m, 'd> {
    pub mix: &'m Mix<'d>,
    /// From 1. The audit after the faults has 0.
    pub number: u8,
    client: Option<Box<dyn Client + 'd>>,
    transaction: Option<Transaction>,
    pub effects: Effects,
    pub ingredients: OfSession,
    /// The ingredient of the running step, which names its violations.
    kind: Kind,
    /// The errors that the running step expects.
    pub errors: &'static [SqlState],
    /// Whether the running operation has tried to change anything.
    pub has_written: bool,
    /// The keys of the lists that the running operation has tried to append to. `None` if it has steps that are not plain.
    plain_appends: Option<BTreeSet<u64>>,
    /// What it is doing that can make others fail.
    actions: Vec<Cause>,
    /// When it has sent its last request that got an answer.
    answered_ns: u64,
}

struct Transaction {
    level: Level,
    begun_ns: u64,
    /// READ COMMITTED does not use it.
    snapshot: Snapshot,
    /// The effects at BEGIN, and at each savepoint.
    savepoints: Vec<Effects>,
    ids: Ids,
}

/// All that a rollback undoes.
#[derive(Clone, Default)]
pub struct Effects {
    /// The uncommitted appends in their order, as keys and elements.
    appends: Vec<(u64, i64)>,
    /// The committed lists that must still be the same at the commit, with their keys.
    protected: Vec<(u64, List)>,
    pub ingredients: OfTransaction,
}

/// What a statement must see: a snapshot, and the appends of its own transaction so far.
#[derive(Clone)]
pub struct View {
    pub snapshot: Snapshot,
    own: BTreeMap<u64, List>,
}

impl View {
    pub fn has_written(&self, key: u64) -> bool {
        self.own.contains_key(&key)
    }

    pub fn own_appends(&self, key: u64) -> usize {
        self.own.get(&key).map_or(0, Vec::len)
    }
}

impl<'m, 'd> Session<'m, 'd> {
    pub fn new(mix: &'m Mix<'d>, number: u8, client: Option<Box<dyn Client + 'd>>) -> Self {
        Self {
            mix,
            number,
            client,
            transaction: None,
            effects: Effects::default(),
            ingredients: OfSession::default(),
            kind: Kind::Transactions,
            errors: &[],
            has_written: false,
            plain_appends: None,
            actions: Vec::new(),
            answered_ns: mix.database.now_ns(),
        }
    }

    /// `None` outside of a transaction.
    pub fn level(&self) -> Option<Level> {
        self.transaction.as_ref().map(|transaction| transaction.level)
    }

    /// `None` outside of a transaction.
    pub fn ids(&mut self) -> Option<&mut Ids> {
        self.transaction.as_mut().map(|transaction| &mut transaction.ids)
    }

    pub fn notifications(&self) -> Vec<String> {
        self.client.as_ref().map(|client| client.notifications().to_vec()).unwrap_or_default()
    }

    pub async fn perform(&mut self, operation: &Operation) -> Result<(), Failure> {
        self.has_written = false;
        self.plain_appends = operation.steps.iter().all(Step::is_plain).then(BTreeSet::new);
        self.act_as(&[Cause::Operation], async |session| session.finish(operation).await).await
    }

    /// Does something that can make other clients fail.
    pub async fn act_as<T>(
        &mut self,
        causes: &[Cause],
        action: impl AsyncFnOnce(&mut Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let database = self.mix.database;
        for cause in causes {
            database.causes().begin_action(*cause);
        }
        self.actions.extend(causes);
        let result = action(self).await;
        let aftermath_ns = if outcome_of(&result) == Outcome::Unknown { AFTERMATH_NS } else { 0 };
        for cause in self.actions.drain(self.actions.len() - causes.len()..) {
            database.causes().end_action(cause, database.now_ns() + aftermath_ns);
        }
        result
    }

    /// Runs an operation, and leaves no transaction open.
    async fn finish(&mut self, operation: &Operation) -> Result<(), Failure> {
        let mut result = self.attempt(operation).await;
        if operation.ending == Ending::Disconnect {
            self.disconnect();
        }
        let mut outcome = outcome_of(&result);
        if let Some(mut transaction) = self.transaction.take() {
            outcome = Outcome::Failed;
            self.return_to(transaction.savepoints.swap_remove(0));
            result = result.and(self.insist("ROLLBACK").await);
        }
        self.mix.database.count(outcome, self.has_written);
        result
    }

    /// Leaves the transaction open unless it gets to its COMMIT.
    async fn attempt(&mut self, operation: &Operation) -> Result<(), Failure> {
        if self.client.is_none() {
            self.connect().await?;
        }
        self.take(&Step::CHECK_SESSION).await?;
        if let Some(level) = operation.level {
            let (snapshot, begun_ns) = (self.view().snapshot, self.mix.database.now_ns());
            let savepoints = vec![self.effects.clone()];
            self.transaction = Some(Transaction { level, begun_ns, snapshot, savepoints, ids: Ids::default() });
            self.exchange(Request::Query(&operation.beginning.sql(level))).await?;
        }
        // What a step has done is at stake until its transaction ends.
        let mut active = BTreeMap::new();
        for step in &operation.steps {
            active.entry(step.kind()).or_insert_with(|| self.mix.database.overlaps().begin(step.kind().name()));
            match self.take(step).await {
                Err(_) if self.savepoints() > 0 && self.client.is_some() => self.roll_back_to_savepoint().await?,
                result => result?,
            }
        }
        if operation.level.is_some() && operation.ending == Ending::Commit {
            self.commit().await?;
        }
        Ok(())
    }

    async fn take(&mut self, step: &Step) -> Result<(), Failure> {
        (self.kind, self.errors) = (step.kind(), step.errors());
        let result = step.perform(self).await;
        (self.kind, self.errors) = (Kind::Transactions, &[]);
        result
    }

    pub async fn connect(&mut self) -> Result<(), Failure> {
        let (plain_appends, actions) = (self.plain_appends.take(), std::mem::take(&mut self.actions));
        *self = Self { plain_appends, actions, ..Self::new(self.mix, self.number, None) };
        let mut settings = vec![("application_name", format!("c{}", self.number))];
        if self.mix.work.has_lockless_clients && self.number.is_multiple_of(2) {
            settings.push(("implicit_locks", "off".into()));
        }
        // On tables so small, the optimizer would seldom choose an index.
        if self.mix.fresh_number() % 2 == 0 {
            settings.push(("enable_seqscan", "off".into()));
        }
        let client = self.mix.database.connect(self.number, settings).await;
        self.client = Some(client.inspect_err(|failure| self.judge_failure("its login", self.answered_ns, failure))?);
        Ok(())
    }

    pub fn disconnect(&mut self) {
        drop(self.take_client());
    }

    fn take_client(&mut self) -> Option<Box<dyn Client + 'd>> {
        let client = self.client.take()?;
        self.mix.ingredients.heard.borrow_mut().insert(client.notifications().to_vec());
        self.note("disconnects");
        self.expect_end_of(self.number);
        self.mix.ingredients.with_temporary_table.borrow_mut().remove(&self.number);
        Some(client)
    }

    /// When the session of a client ends, its node drops its temporary table. That changes the schema like any other DROP.
    pub fn expect_end_of(&self, client: u8) {
        if self.mix.ingredients.with_temporary_table.borrow().contains(&client) {
            let database = self.mix.database;
            database.causes().begin_action(Cause::Commit);
            database.causes().end_action(Cause::Commit, database.now_ns() + AFTERMATH_NS);
        }
    }

    fn note(&self, text: &str) {
        self.mix.database.note(format!("c{}: {text}", self.number));
    }

    /// An error that nothing explains fails the run.
    pub async fn send(&mut self, request: Request<'_>) -> Result<TextResult, Failure> {
        let result = self.exchange(request).await;
        if result.is_err() && self.transaction.is_some() {
            self.check_aborted(request).await?;
        }
        result
    }

    /// Each error must abort its transaction, whichever layer has raised it.
    async fn check_aborted(&mut self, failed: Request<'_>) -> Result<(), Failure> {
        let errors = std::mem::replace(&mut self.errors, &[SqlState::IN_FAILED_TRANSACTION]);
        let is_refused = self.exchange(Request::Query("SELECT 1")).await.is_err();
        self.errors = errors;
        self.require(is_refused, "not-aborted", || format!("the transaction goes on after the failure of {failed}"))
    }

    async fn exchange(&mut self, request: Request<'_>) -> Result<TextResult, Failure> {
        if self.client.is_none() {
            return Err(Failure::Lost);
        }
        let causes = match &self.plain_appends {
            _ if self.transaction.is_some() && !matches!(request, Request::Query("COMMIT")) => Vec::new(),
            Some(keys) => keys.iter().copied().map(Cause::Append).collect(),
            None => vec![Cause::Commit],
        };
        self.act_as(&causes, async |session| session.await_answer(request).await).await
    }

    async fn await_answer(&mut self, request: Request<'_>) -> Result<TextResult, Failure> {
        let (client, sent_ns) = (self.client.as_mut().expect("it is connected"), self.mix.database.now_ns());
        self.mix.database.record(What::Request { client: self.number.into(), text: format!("sends {request}") });
        let result = client.send(request).await;
        match &result {
            Ok(result) => self.mix.database.record(What::answer(
                self.number.into(),
                event::Outcome::Ok,
                format!("gets {}", result.tag),
            )),
            Err(failure) => self.judge_failure(&request.to_string(), sent_ns, failure),
        }
        self.answered_ns = sent_ns;
        if result.as_ref().is_err_and(Failure::ends_connection)
            && let Some(client) = self.take_client()
        {
            client.give_up(request);
        }
        result
    }

    /// Returns the first value of each row, with an empty text for NULL.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<String>, Failure> {
        self.send(Request::Query(sql)).await.map(first_column)
    }

    /// Runs a statement without which the state of the session would be unknown. So it disconnects after a failure.
    pub async fn insist(&mut self, sql: &str) -> Result<(), Failure> {
        self.query(sql).await.map(drop).inspect_err(|_| self.disconnect())
    }

    fn judge_failure(&self, request: &str, sent_ns: u64, failure: &Failure) {
        let is_in_doubt = failure.state().is_none_or(|state| state == SqlState::STATEMENT_COMPLETION_UNKNOWN);
        let outcome = if is_in_doubt { event::Outcome::Unknown } else { event::Outcome::Failed };
        self.mix.database.record(What::answer(self.number.into(), outcome, format!("gets {failure}")));
        self.mix.database.compared("errors");
        if !self.has_cause(failure.state(), sent_ns) {
            let message = format!("c{} has got an error that nothing explains: {failure}, for {request}", self.number);
            self.mix.database.fail(
                "errors",
                failure.state().as_ref().map_or("no-answer", |state| state.code()),
                message,
            );
        }
    }

    /// Whether a request that was sent at this time may get this error, or no answer.
    fn has_cause(&self, state: Option<SqlState>, sent_ns: u64) -> bool {
        let database = self.mix.database;
        let taken = Duration::from_nanos(database.now_ns() - sent_ns);
        let was_at_work = |cause, since_ns| database.causes().was_at_work(cause, since_ns, &self.actions);
        match state {
            Some(state) if self.errors.contains(&state) || self.ingredients.limits.explain(state, taken) => {
                return true;
            }
            Some(SqlState::SNAPSHOT_TOO_OLD) if !database.has_collected() && !database.has_wrong_clocks() => {
                return false;
            }
            // Its wait for the locks of others has no bound.
            None if taken >= PATIENCE && was_at_work(Cause::Operation, sent_ns) => return true,
            _ => {}
        }
        let (causes, since) = causes::of(state);
        let since_ns = match since {
            Since::Request => sent_ns,
            Since::Transaction => self.transaction.as_ref().map_or(sent_ns, |transaction| transaction.begun_ns),
            Since::LastAnswer => self.answered_ns,
        };
        let was_appended = |keys| database.causes().was_appended(keys, since_ns, &self.actions);
        causes.iter().any(|cause| was_at_work(*cause, since_ns))
            || causes.contains(&Cause::Commit) && self.contended_lists().is_some_and(was_appended)
    }

    /// The keys of the lists to which another client's append can be a conflict. A lock can grow to the rows between two keys.
    fn contended_lists(&self) -> Option<RangeInclusive<u64>> {
        // A constraint ties different rows together.
        let conflicts_only_by_rows = matches!(self.level(), Some(Level::ReadCommitted | Level::RepeatableRead))
            && !self.mix.work.has(Kind::Schema);
        match self.plain_appends.as_ref().filter(|_| conflicts_only_by_rows) {
            Some(keys) => Some(*keys.first()?..=*keys.last()?),
            None => Some(0..=u64::MAX),
        }
    }

    /// Fails the run in the name of the running step's ingredient, unless this holds.
    pub fn require(&self, holds: bool, anomaly: &str, otherwise: impl FnOnce() -> String) -> Result<(), Failure> {
        self.mix.database.compared(self.kind.name());
        if holds { Ok(()) } else { Err(self.violation(anomaly, &otherwise())) }
    }

    pub fn violation(&self, anomaly: &str, message: &str) -> Failure {
        self.mix.database.fail(self.kind.name(), anomaly, format!("c{}: {message}", self.number));
        Failure::Lost
    }

    /// The number of savepoints.
    pub fn savepoints(&self) -> usize {
        self.transaction.as_ref().map_or(0, |transaction| transaction.savepoints.len() - 1)
    }

    fn saved(&mut self) -> &mut Vec<Effects> {
        &mut self.transaction.as_mut().expect("savepoints are used inside of transactions").savepoints
    }

    /// All savepoints have one name, so the other statements mean the latest one.
    pub async fn set_savepoint(&mut self) -> Result<(), Failure> {
        self.query("SAVEPOINT s").await?;
        let effects = self.effects.clone();
        self.saved().push(effects);
        Ok(())
    }

    pub async fn release_savepoint(&mut self) -> Result<(), Failure> {
        self.query("RELEASE s").await?;
        self.saved().pop();
        Ok(())
    }

    pub async fn roll_back_to_savepoint(&mut self) -> Result<(), Failure> {
        self.query("ROLLBACK TO s").await?;
        let effects = self.saved().last().expect("BEGIN has saved some").clone();
        self.return_to(effects);
        Ok(())
    }

    /// Records the appends that are undone, so that a read of them is named as an aborted read.
    fn return_to(&mut self, effects: Effects) {
        let later = std::mem::replace(&mut self.effects, effects).appends;
        let undone = later.into_iter().skip(self.effects.appends.len());
        let operations = undone.map(|(key, element)| Micro::Append { key, element }).collect();
        let now_ns = self.mix.database.now_ns();
        self.mix.history.borrow_mut().add(now_ns, now_ns, Outcome::Failed, operations);
    }

    async fn commit(&mut self) -> Result<(), Failure> {
        let begun_ns = self.mix.database.now_ns();
        let result = self.exchange(Request::Query("COMMIT")).await;
        let mut transaction = self.transaction.take().expect("BEGIN has come first");
        let validated = match transaction.level {
            Level::Serializable => self.mix.history.borrow().reads(transaction.snapshot).to_vec(),
            Level::ReadCommitted | Level::RepeatableRead => Vec::new(),
        };
        let outcome = outcome_of(&result);
        self.record_commit(begun_ns, outcome, validated);
        match outcome {
            Outcome::Ok => self.effects.ingredients.commit(),
            Outcome::Failed => self.effects = transaction.savepoints.swap_remove(0),
            Outcome::Unknown => self.effects = Effects::default(),
        }
        let tag = result?.tag;
        self.require(tag == "COMMIT", "silent-rollback", || format!("a sound transaction has ended with {tag}"))
    }

    fn record_commit(&mut self, begun_ns: u64, outcome: Outcome, mut operations: Vec<Micro>) {
        let protected = std::mem::take(&mut self.effects.protected);
        if self.effects.appends.is_empty() {
            return;
        }
        operations.extend(protected.into_iter().map(|(key, elements)| Micro::ReadList { key, elements }));
        if outcome == Outcome::Failed {
            operations.clear();
        }
        operations.extend(self.effects.appends.drain(..).map(|(key, element)| Micro::Append { key, element }));
        let id = self.mix.history.borrow_mut().add(begun_ns, self.mix.database.now_ns(), outcome, operations);
        self.note(&in_words!("its commit T{id} is {outcome:?}"));
    }

    /// The view of the next statement.
    pub fn view(&self) -> View {
        let snapshot = match &self.transaction {
            Some(Transaction { level: Level::RepeatableRead | Level::Serializable, snapshot, .. }) => *snapshot,
            _ => self.mix.history.borrow_mut().begin_snapshot(self.mix.database.now_ns()),
        };
        let mut own: BTreeMap<u64, List> = BTreeMap::new();
        for &(key, element) in &self.effects.appends {
            own.entry(key).or_default().push(element);
        }
        View { snapshot, own }
    }

    /// Records lists that a statement has returned. If they are `protected`, nobody else may change them before the commit.
    pub fn saw(&mut self, view: &View, lists: &[(u64, List)], is_protected: bool) -> Result<(), Failure> {
        if let [(key, list), ..] = lists {
            let end = &list[list.len().saturating_sub(3)..];
            self.note(&in_words!("in T{}, list {key} has {}, ending with {end:?}", view.snapshot.0, list.len()));
        }
        for (key, list) in lists {
            let own = view.own.get(key).map_or(&[][..], Vec::as_slice);
            self.require(list.ends_with(own), "own-write", || {
                format!("list {key} is {list:?} after appending {own:?}")
            })?;
            let committed = &list[..list.len() - own.len()];
            // Under READ COMMITTED, a written row is as old as its write, and not as the statement's snapshot.
            if own.is_empty() {
                self.mix.history.borrow_mut().read(view.snapshot, *key, committed, self.mix.database.now_ns());
            }
            if is_protected || own.first().is_some_and(|first| self.effects.appends.contains(&(*key, *first))) {
                self.effects.protected.push((*key, committed.to_vec()));
            }
        }
        Ok(())
    }

    /// Records a statement that appends `element` to the lists `keys`, and returns them.
    pub async fn append(
        &mut self,
        keys: impl Iterator<Item = u64>,
        element: i64,
        statement: impl AsyncFnOnce(&mut Self) -> Result<Vec<(u64, List)>, Failure>,
    ) -> Result<Vec<(u64, List)>, Failure> {
        let view = self.view();
        let begun_ns = self.mix.database.now_ns();
        self.has_written = true;
        for key in keys {
            self.effects.appends.push((key, element));
            self.plain_appends.as_mut().map(|appends| appends.insert(key));
        }
        let result = statement(self).await;
        let mut before = result.as_ref().cloned().unwrap_or_default();
        for (key, list) in &mut before {
            let last = list.pop();
            self.require(last == Some(element), "own-write", || {
                in_words!("list {key} ends with {last:?}, not {element}")
            })?;
        }
        self.saw(&view, &before, true)?;
        if self.transaction.is_none() {
            self.record_commit(begun_ns, outcome_of(&result), Vec::new());
        }
        result
    }
}

pub fn first_column(result: TextResult) -> Vec<String> {
    result.rows.into_iter().map(|row| row.into_iter().next().flatten().unwrap_or_default()).collect()
}

/// The outcome of a commit with this answer.
pub fn outcome_of<T>(result: &Result<T, Failure>) -> Outcome {
    match result {
        Ok(_) => Outcome::Ok,
        Err(failure) if failure.is_in_doubt() => Outcome::Unknown,
        Err(_) => Outcome::Failed,
    }
}
