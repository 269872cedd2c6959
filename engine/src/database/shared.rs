//! What the sessions of a database share, and how they commit.
//!
//! Three things are separate, so that none waits for the others:
//!
//! - *Reading.* A statement uses the store for moments only, see [`View::shared`]. [`Snapshots`] keeps what it reads.
//! - *Committing.* One thread at a time validates and applies its transaction ([`Shared::commit`]).
//! - *Syncing.* One thread at a time makes everything durable that is applied by then ([`Shared::publish`]), so threads
//!   that wait share the next sync. Only then do new transactions see the commits, because a crash could undo them until
//!   then.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use super::DatabaseOptions;
use super::background::Background;
use super::locks::Locks;
use super::notify::Listeners;
use super::snapshots::{Hold, Snapshots};
use super::space::Allowance;
use super::upkeep::Upkeep;
use crate::disk;
use crate::mvcc::{self, Era, Head, SpillId, Store, Time, Txn, Version, View};
use crate::node::Abort;
use crate::node::past::require_in_era;
use crate::plugin::Plugins;
use crate::sql::executor::{Spill, SpillFile};
use crate::sql::functions::{Registry, Scalar};
use crate::sql::sequence::{Blocks, State, Wanted};
use crate::sql::types::Value;
use crate::sql::{
    AsOf, AutomaticIndexes, Environment, Error, Failure, Output, Prepared, QueryCaches, Variables, catch_panic,
};
use crate::storage::Storage;
use engine_base::latch::Latch;
use engine_base::workers::Workers;

type Result<T> = std::result::Result<T, Failure>;

knob! {
    /// The least number of versions to write between two garbage collections.
    pub(super) COLLECT_AFTER = "database.collect_after", 1 << 14, at least 1
}

/// Creates a temporary file on the disk of a store. The number tells the names of such files apart. This is a function
/// and no object, because it is `Send` whatever the disk is.
pub(super) type CreateTemporary<S> = fn(&S, &AtomicU64) -> std::result::Result<Box<dyn SpillFile>, disk::Error>;

pub(super) type OwnedWorkers<S> = Box<dyn Workers<Latch<Store<S>>> + Send + Sync + RefUnwindSafe + UnwindSafe>;

pub(super) struct Shared<S: Storage> {
    /// Readers write to the latch, so it must not share a cache line with the other fields.
    pub store: Box<Latch<Store<S>>>,
    pub head: Head,
    /// For parallel queries.
    pub workers: OnceLock<OwnedWorkers<S>>,
    pub snapshots: Snapshots,
    pub locks: Locks,
    pub blocks: Arc<Blocks>,
    pub learned: Arc<crate::sql::Learned>,
    pub listeners: Listeners,
    pub upkeep: Upkeep,
    pub background: Background,
    pub caches: Arc<QueryCaches>,
    /// Held by the thread that builds them.
    pub automatic_indexes: Latch<AutomaticIndexes>,
    /// Counts BEGINs, to tell the younger of two transactions at one snapshot.
    pub begins: AtomicU64,
    /// Held by the thread that commits.
    pub committing: Latch<Committing>,
    /// Held by the thread that syncs.
    syncing: Latch<()>,
    /// Statements take a copy, so that functions can be added while they run.
    functions: Latch<Registry>,
    /// Whether the program has added any. Otherwise statements do not take that latch.
    has_functions: AtomicBool,
    pub options: DatabaseOptions,
    /// The number of sessions so far.
    pub sessions: AtomicU64,
    /// No later commit gets an earlier time: a query has read the past up to here, which must stay as it was.
    passed: AtomicU64,
    /// Where queries put data that exceeds their memory. `None` if they may not.
    temporary: Option<CreateTemporary<S>>,
    /// The number of temporary files so far.
    files: AtomicU64,
    /// Whether large transactions spill into the store.
    spills: bool,
    /// Whether a commit waits for a sync.
    syncs: bool,
    /// The last field, so that the plugins shut down after the store is gone.
    _plugins: Plugins,
}

impl<S: Storage> Drop for Shared<S> {
    fn drop(&mut self) {
        let Some(store) = self.store.get_mut() else { return };
        // A large commit that has failed still has writes at the next position.
        for state in self.blocks.release() {
            if !store.has_leftovers()
                && let Err(error) = state.apply(store.applied() + 1, store)
            {
                tracing::warn!(%error, "a sequence has a gap, because its reserved values were not freed");
            }
        }
        if let Err(error) = store.storage_mut().close() {
            tracing::warn!(%error, "the store was not closed, so it takes longer to open it again");
        }
    }
}

/// What only the thread that commits uses.
#[derive(Default)]
pub(super) struct Committing {
    /// Set if the last commit has found that the clock was set back.
    next_era: Option<Era>,
    /// Versions written since the last garbage collection.
    written: u64,
    /// Up to this many, the store need not be asked for its size.
    not_before: u64,
    allowance: Allowance,
    /// All positions after the first one, up to the second one, were taken by upkeep.
    upkeep: (Version, Version),
}

impl Committing {
    /// Whether a statement that has read at one position would read the same at the other. If upkeep counted as a change, the statistics of
    /// one bulk load would make the next one run twice.
    pub fn is_unchanged(&self, at: Version, applied: Version) -> bool {
        let (after, last) = self.upkeep;
        at == applied || after <= at && last == applied
    }

    /// Notes that the positions after `before` were taken by upkeep.
    pub fn note_upkeep(&mut self, before: Version, applied: Version) {
        let (after, last) = self.upkeep;
        self.upkeep = (if last == before { after } else { before }, applied);
    }
}

/// Discards the spilled writes of a transaction when it is dropped.
pub(super) struct SpillGuard<S: Storage> {
    shared: Arc<Shared<S>>,
    id: SpillId,
}

impl<S: Storage> Drop for SpillGuard<S> {
    fn drop(&mut self) {
        // The next process finds the writes.
        if self.shared.store.is_poisoned() {
            return;
        }
        self.shared.store.write().end_spill(self.id);
        if let Err(error) = self.shared.in_steps(|store| store.discard_step(Some(self.id))) {
            tracing::warn!(%error, "the writes of a large transaction stay until the database is opened again");
        }
    }
}

impl<S: Storage> Shared<S> {
    pub fn new(
        store: Store<S>,
        options: DatabaseOptions,
        temporary: Option<CreateTemporary<S>>,
        plugins: Plugins,
    ) -> Result<Self> {
        // A local variable is dropped before the parameters, so after an error the store goes before the plugins.
        let (mut store, functions) = (store, plugins.functions());
        let spills = store.storage().room_to_spill()?.is_some();
        let syncs = options.sync && !store.storage().is_volatile();
        let snapshots = Snapshots::new(store.applied(), store.watermark());
        let has_functions = functions.plugins().next().is_some();
        Ok(Self {
            upkeep: Upkeep::new(&mut store, &options),
            background: Background::default(),
            head: Head::of(&store),
            store: Box::new(Latch::new(store)),
            has_functions: has_functions.into(),
            snapshots,
            workers: OnceLock::new(),
            locks: Locks::default(),
            blocks: Arc::default(),
            learned: Arc::default(),
            listeners: Listeners::default(),
            caches: Arc::default(),
            automatic_indexes: Latch::default(),
            begins: AtomicU64::new(0),
            committing: Latch::default(),
            syncing: Latch::default(),
            functions: Latch::new(functions),
            options,
            sessions: AtomicU64::default(),
            passed: AtomicU64::default(),
            temporary,
            files: AtomicU64::default(),
            spills,
            syncs,
            _plugins: plugins,
        })
    }

    /// The store as a transaction sees it. After writes, the caller must ask for a [`Shared::spill_guard`].
    pub fn view<'a>(&'a self, txn: &'a mut Txn) -> View<'a, S> {
        let view = if self.spills { View::spilling(&self.store, txn) } else { View::shared(&self.store, txn) };
        view.with_head(&self.head).with_workers(self.workers.get().map(|workers| &**workers as _))
    }

    /// The guard of a transaction that has spilled. The caller keeps it until the transaction has ended.
    pub fn spill_guard(self: &Arc<Self>, txn: &Txn) -> Option<SpillGuard<S>> {
        txn.spill_id().map(|id| SpillGuard { shared: Arc::clone(self), id })
    }

    /// Repeats a step until it returns false. Threads that wait for the store get their turn in between.
    fn in_steps(&self, mut step: impl FnMut(&mut Store<S>) -> std::result::Result<bool, mvcc::Error>) -> Result<()> {
        while step(&mut self.store.write())? {
            self.store.give_way();
        }
        Ok(())
    }

    /// The present time, if the database can tell it.
    pub fn now(&self) -> Option<Time> {
        self.options.time.map(|time| time())
    }

    /// The milliseconds that remain of `statement_timeout`, if there is a clock to count them.
    pub fn time_left(&self, variables: &Variables) -> Option<u64> {
        let timeout_ms = Some(variables.options().settings.timeout).filter(|&ms| ms < u64::MAX)?;
        let now_ms = self.options.clock?().as_millis() as u64;
        Some(variables.meter()?.deadline_ms(timeout_ms, || now_ms).saturating_sub(now_ms))
    }

    /// Holds the last commit, which need not be durable.
    pub fn hold_end(&self, hold: &Hold) -> Version {
        self.snapshots.begin_at_end(hold, || self.head.applied())
    }

    /// Every change of the store that takes a position goes through this.
    pub fn advance<T>(&self, change: impl FnOnce(&mut Store<S>) -> T) -> T {
        let mut store = self.store.write();
        let result = change(&mut store);
        self.head.follow(&store);
        result
    }

    pub fn add_function(&self, function: &'static Scalar) -> std::result::Result<(), Error> {
        self.has_functions.store(true, Ordering::Release);
        self.functions.write().add(function)
    }

    fn functions(&self) -> Registry {
        if self.has_functions.load(Ordering::Acquire) { self.functions.read().clone() } else { Registry::default() }
    }

    /// The last position up to a time, which must not be in the future. Afterwards no commit gets this
    /// time or an earlier one, so the result stays right.
    pub fn position_at(&self, as_of: AsOf) -> Result<Version> {
        let position = {
            // A commit chooses its time while nobody else reads the store.
            let store = self.store.read();
            let now = self.now();
            let time = store.era().store_time(as_of.time(now)?);
            require_in_era(&store, time, self.reached_time(&store), now.expect("a time was resolved"))?;
            if time < store.time() {
                store.position_at(time)?
            } else {
                self.passed.fetch_max(time + 1, Ordering::Relaxed);
                store.applied()
            }
        };
        self.publish(position)?;
        Ok(position)
    }

    /// Frees the next position of what a failed large commit has written there. Nobody else may commit meanwhile.
    pub fn remove_leftovers(&self) -> Result<()> {
        if self.spills && self.store.read().has_leftovers() {
            self.in_steps(Store::undo_step)?;
            self.store.write().discard_step(None)?;
        }
        Ok(())
    }

    /// Makes the change of a sequence durable that a statement has stopped for.
    pub fn reserve(&self, wanted: &Wanted) -> Result<()> {
        let _committing = self.committing.write();
        let stored = State::read(wanted.sequence.instance, &self.store.read())?;
        if let Some(block) = self.blocks.plan(wanted, stored, 0)? {
            self.remove_leftovers()?;
            let position = self.head.applied() + 1;
            self.advance(|store| block.state.apply(position, store))?;
            self.publish(position)?;
            self.blocks.follow(&block.state);
            self.blocks.insert(block);
        }
        Ok(())
    }

    /// Stores the positions of sequences that a statement has deferred until its result stands.
    #[inline]
    pub fn store_deferred(&self, variables: &Variables) -> Result<()> {
        let Some(inputs) = variables.inputs() else { return Ok(()) };
        while let Some(wanted) = inputs.deferred() {
            self.reserve(&wanted)?;
            inputs.grant(&wanted);
        }
        Ok(())
    }

    /// Runs `work` with what statements run in.
    pub fn with_environment<T>(&self, variables: &Variables, work: impl FnOnce(Environment<'_>) -> T) -> T {
        let functions = self.functions();
        let (options, clock) = (variables.options(), self.options.clock);
        let spill = self.temporary.is_some().then_some(self as &dyn Spill);
        work(Environment { functions: &functions, options, variables: Some(variables), spill, clock })
    }

    /// Like [`Statement::is_read_only`](crate::sql::Statement::is_read_only). The program's own functions do not write.
    pub fn is_read_only(&self, statement: &crate::sql::Statement) -> bool {
        statement.is_read_only_with(|name| self.functions().is_scalar(name))
    }

    pub fn execute(
        &self,
        prepared: &Prepared,
        params: &[Value],
        txn: &mut Txn,
        variables: &Variables,
    ) -> Result<Output> {
        self.with_environment(variables, |environment| {
            catch_panic(|| prepared.execute(params, &mut self.view(txn), environment))
        })
    }

    /// Commits a transaction that has writes, unless it is in conflict with an earlier one. Returns its position, which
    /// the caller must [publish](Shared::publish).
    pub fn commit(&self, committing: &mut Committing, txn: Txn) -> Result<Version> {
        self.remove_leftovers()?;
        if !committing.allowance.spend(&txn) {
            committing.allowance.renew(&txn, self.store.read().storage())?;
        }
        let is_checked = should_check!("an embedded database commits only valid transactions", 128);
        let verdict = if is_checked { txn.validate_shared(&self.store)? } else { Ok(()) };
        let position = if txn.spill_id().is_some() {
            self.commit_large(committing, txn)?
        } else {
            self.commit_small(committing, txn)?
        };
        assert_eq!(verdict, Ok(()), "position {position} was committed despite a conflict");
        if let Some(era) = committing.next_era.take() {
            return self.begin_era(era).map(|()| position);
        }
        // Collect once as many versions were written as about half of the keys there are. So the work stays in
        // proportion to the writes.
        if committing.written > committing.not_before.max(COLLECT_AFTER.get() as u64) {
            committing.not_before = self.store.read().storage().status().keys / 2;
            if committing.written > committing.not_before && self.collect(position)? {
                *committing = Committing::default();
            }
        }
        Ok(position)
    }

    /// Commits spilled writes. Others can read meanwhile.
    fn commit_large(&self, committing: &mut Committing, txn: Txn) -> Result<Version> {
        if let Err(conflict) = txn.validate_shared(&self.store)? {
            return Err(Error::from(Abort::from(conflict)).into());
        }
        let mut commit = self.store.write().begin_large(txn)?;
        self.in_steps(|store| store.continue_large(&mut commit))?;
        committing.written += commit.written;
        self.upkeep.note_written(commit.written);
        Ok(self.advance(|store| store.finish_large(&commit, self.commit_time(store, committing)))?)
    }

    /// The time of a commit. The caller must have locked the store, see [`Shared::position_at`].
    fn commit_time(&self, store: &Store<S>, committing: &mut Committing) -> Option<Time> {
        let (now, reached) = (self.now()?, self.reached_time(store));
        committing.next_era = store.era().successor(reached, now);
        // The time is a key too. Uncounted, it would keep commits of one row from ever writing half of all keys.
        committing.written += 1;
        Some(store.era().store_time(now).max(reached))
    }

    /// No commit can get an earlier time any more.
    fn reached_time(&self, store: &Store<S>) -> Time {
        store.time().max(self.passed.load(Ordering::Relaxed))
    }

    fn begin_era(&self, era: Era) -> Result<()> {
        match self.advance(|store| store.commit(store.applied() + 1, [(Era::KEY.to_vec(), Some(era.encode()))], [])) {
            // The commit before has succeeded. A later one tries this again.
            Err(mvcc::Error::Storage(error)) if error.is_full() => Ok(()),
            result => Ok(result?),
        }
    }

    fn commit_small(&self, committing: &mut Committing, txn: Txn) -> Result<Version> {
        if committing.is_unchanged(txn.snapshot(), self.head.applied()) {
            // Nothing has happened since, so nothing can conflict.
            return self.apply(committing, txn.into_writes());
        }
        assert!(!txn.is_alone(), "somebody has committed during a single statement");
        // Others can read during a validation.
        let (existing, commit, store) = (txn.existing(), txn.into_commit(), self.store.read());
        let valid = store.validate(&commit)?.and(store.validate_existing(&existing, commit.snapshot)?);
        valid.map_err(|conflict| Error::from(Abort::from(conflict)))?;
        drop(store);
        self.apply(committing, commit.writes.into_iter())
    }

    fn apply(
        &self,
        committing: &mut Committing,
        writes: impl ExactSizeIterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
    ) -> Result<Version> {
        self.upkeep.note_written(writes.len() as u64);
        committing.written += writes.len() as u64;
        let position = self.head.applied() + 1;
        self.advance(|store| store.commit_at(self.commit_time(store, committing), position, writes, []))?;
        Ok(position)
    }

    /// Lets the next commits collect what neither an open transaction nor the promised history reads. Returns false if that
    /// is nothing.
    pub fn collect(&self, position: Version) -> Result<bool> {
        let watermark = self.snapshots.retire(position.saturating_sub(self.options.history));
        if watermark <= self.store.read().watermark() {
            return Ok(false);
        }
        match self.advance(|store| store.move_watermark(position + 1, watermark)) {
            // The commit before has succeeded. A later one tries this again.
            Err(mvcc::Error::Storage(error)) if error.is_full() => Ok(false),
            result => Ok(result.map(|()| true)?),
        }
    }

    /// Lets the next snapshot see all commits so far.
    pub fn publish_all(&self) -> Result<()> {
        self.publish(self.head.applied())
    }

    /// Makes the commits up to a position durable, and then visible to new transactions.
    pub fn publish(&self, position: Version) -> Result<()> {
        let is_done = || self.snapshots.latest() >= position;
        if is_done() {
            return Ok(());
        }
        if !self.syncs {
            self.snapshots.publish(position);
            return Ok(());
        }
        let _turn = self.syncing.write();
        // The sync of another thread may have included them.
        if is_done() {
            return Ok(());
        }
        let (applied, flushing) = {
            let store = self.store.read();
            (store.applied(), store.storage().flushing())
        };
        match flushing {
            Some(flush) => flush()?,
            None => self.store.write().storage_mut().flush()?,
        }
        self.snapshots.publish(applied);
        Ok(())
    }
}

impl<S: Storage> Spill for Shared<S> {
    fn create(&self) -> std::result::Result<Box<dyn SpillFile>, disk::Error> {
        let create = self.temporary.expect("statements only get this if there is a place for temporary files");
        create(self.store.read().storage(), &self.files)
    }
}
