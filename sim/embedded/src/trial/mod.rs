//! Large transactions on a versioned store alone, against an exact [model].
//!
//! Through SQL, a spill or a stage costs milliseconds, and seldom meets a second one, a restart or a step of garbage collection.
//! A *trial* calls the store as its hosts do, on ten keys in memory. A step takes microseconds, and any step can follow any other.
//! After each one, reads of the present and the past are compared. In the end, only the live keys may be left.

mod commits;
mod model;
mod replicas;
mod running;
mod statement;
mod storage;

use std::rc::Rc;

use anyhow::{Context as _, Result, ensure};
use engine::knob;
use engine::mvcc::{self, Count, Export, Isolation, Part, Read, Snapshot, Transaction as _, Txn, Version, View};
use engine::storage::Storage as _;
use engine_base::latch::{Latch, schedule};
use sim_core::in_words;
use sim_core::machine::scaled;
use sim_core::threads;
use sim_harness::knobs::Knobs;

use self::commits::Staged;
use self::model::{History, RETIREMENT, SCHEMA, TABLES, Writes, check_read, compare, draw_ranks, prefix, range};
use self::replicas::PendingChecksum;
use self::running::{Access, Running};
use self::storage::Refusing;
use sim_hardware::draw::{Dice, below};
use sim_harness::swarm::{Swarm, choose};

type Store = mvcc::Store<Refusing>;

const STEPS: usize = 250;
const STEPS_AFTER_RETIREMENT: usize = 20;

/// The applied position, the watermark, and how far garbage is collected.
const POSITION_KEYS: usize = 3;

/// An embedded database copies spilled writes at their commit, and a node stages them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Host {
    Embedded,
    Node,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Access(Access),
    Statement,
    ReadDuringCollection,
    Commit,
    /// Makes stages overlap.
    CommitAll,
    /// A new transaction writes and commits at once.
    CommitShort,
    Abort,
    ContinueStage,
    AbandonStage,
    RepeatPart,
    MoveWatermark,
    Collect,
    Discard,
    FillDisk,
    Restart,
    /// Continues a copy of the store, as for a snapshot of Raft.
    Copy,
    Checksum,
}

impl Step {
    fn can_interrupt_commit(self) -> bool {
        matches!(self, Self::Access(_) | Self::Abort | Self::Collect | Self::Discard | Self::FillDisk)
    }
}

const FIXED: [(Step, usize); 3] =
    [(Step::Access(Access::Write), 14), (Step::Access(Access::Spill), 5), (Step::Commit, 5)];
const FIXED_ON_NODE: [(Step, usize); 4] =
    [(Step::CommitAll, 2), (Step::ContinueStage, 20), (Step::AbandonStage, 1), (Step::RepeatPart, 2)];
const VARIED: [(Step, usize); 18] = [
    (Step::ReadDuringCollection, 3),
    (Step::Statement, 3),
    (Step::Access(Access::Spill), 6),
    (Step::Access(Access::Read), 6),
    (Step::Access(Access::Save), 4),
    (Step::Access(Access::RollBack), 8),
    (Step::Access(Access::Advance), 3),
    (Step::Access(Access::Retire), 1),
    (Step::Commit, 3),
    (Step::CommitShort, 4),
    (Step::Abort, 1),
    (Step::MoveWatermark, 5),
    (Step::Collect, 6),
    (Step::Discard, 6),
    (Step::FillDisk, 4),
    (Step::Restart, 1),
    (Step::Copy, 2),
    (Step::Checksum, 4),
];
/// Nobody may use a retired table, so a trial then ends with some of these.
const AFTER_RETIREMENT: [Step; 7] =
    [Step::Abort, Step::MoveWatermark, Step::Collect, Step::FillDisk, Step::Restart, Step::Copy, Step::Checksum];

struct Trial {
    dice: Dice,
    host: Host,
    steps: Swarm<Step>,
    store: Rc<Latch<Store>>,
    /// The snapshot of the statement that the present step interrupts.
    statement_snapshot: Option<Version>,
    history: History,
    /// Each session has the keys that it writes, and may have a transaction.
    sessions: Vec<(Vec<usize>, Option<Running>)>,
    /// A transaction that has spilled into an earlier store.
    displaced: Option<Txn>,
    staged: Vec<Staged>,
    applied_parts: Vec<Part>,
    copy: Option<(Export, Store)>,
    checksum: Option<PendingChecksum>,
    /// What a cache of plans or results remembers of an earlier read.
    cached: Option<(Version, Snapshot)>,
}

/// Runs a trial with knobs of its own, and then sets `knobs` again. No other thread runs meanwhile.
pub(super) fn run(seed: u32, knobs: &Knobs) -> Result<()> {
    let mut dice = Dice::of([seed.into(), 0, 0, 0]);
    for knob in
        knob::all().into_iter().filter(|knob| knob.name.starts_with("mvcc.") || knob.name.starts_with("memory."))
    {
        let small = (knob.least + scaled(&mut dice, 255) as usize).min(knob.default);
        knob.set(choose(&mut dice, &[knob.least, small, small, knob.default]));
    }
    let mut result = Ok(());
    schedule::run(|| (), || result = Trial::draw(dice).and_then(Trial::run));
    sim_harness::knobs::apply(knobs);
    // When the thread goes on, its new latches are scheduled again.
    threads::switch();
    result
}

/// `None` if the disk is full.
fn unless_full<T>(result: Result<T, mvcc::Error>) -> Result<Option<T>> {
    match result {
        Err(mvcc::Error::Storage(error)) if error.is_full() => Ok(None),
        result => Ok(Some(result?)),
    }
}

impl Trial {
    fn draw(mut dice: Dice) -> Result<Self> {
        let host = choose(&mut dice, &[Host::Embedded, Host::Node]);
        let fixed = if host == Host::Node { [&FIXED[..], &FIXED_ON_NODE[..]].concat() } else { FIXED.to_vec() };
        let steps = Swarm::draw(&mut dice, &fixed, &VARIED);
        let mut sessions = Vec::new();
        for _ in 0..=below(&mut dice, 3) {
            let keys = (0..2 + below(&mut dice, 6)).map(|_| below(&mut dice, RETIREMENT as u64) as usize);
            sessions.push((keys.collect(), None));
        }
        Ok(Self {
            dice,
            host,
            steps,
            store: Rc::new(Latch::new(Store::new(Refusing::default())?)),
            statement_snapshot: None,
            history: History::new(),
            sessions,
            displaced: None,
            staged: Vec::new(),
            applied_parts: Vec::new(),
            copy: None,
            checksum: None,
            cached: None,
        })
    }

    fn run(mut self) -> Result<()> {
        for number in 1..=STEPS {
            let step = self.steps.choose(&mut self.dice);
            self.step(step).with_context(|| in_words!("step {number} of the host {:?} is {step:?}", self.host))?;
            if self.history.has_retired() {
                for _ in 0..STEPS_AFTER_RETIREMENT {
                    let step = choose(&mut self.dice, &AFTER_RETIREMENT);
                    self.step(step).with_context(|| in_words!("{step:?} after step {number} has retired a table"))?;
                }
                break;
            }
        }
        self.check_leftovers()
    }

    fn step(&mut self, step: Step) -> Result<()> {
        let Self { dice, store, history, sessions, .. } = self;
        let session = below(dice, sessions.len() as u64) as usize;
        let applied = store.read().applied();
        tracing::debug!("session {session} at position {applied}: {step:?}");
        let (keys, running) = &mut sessions[session];
        match step {
            Step::Access(access) => {
                let running = running.get_or_insert_with(|| Running::begin(dice, applied));
                return running.access(access, keys, dice, &mut store.write(), history);
            }
            Step::Statement => return self.run_statement(session),
            Step::ReadDuringCollection => return self.read_during_collection(),
            Step::Commit => running.take().map_or(Ok(()), |running| self.commit(running))?,
            Step::CommitAll => {
                for session in 0..self.sessions.len() {
                    let running = self.sessions[session].1.take().filter(|_| !self.history.has_retired());
                    running.map_or(Ok(()), |running| self.commit(running))?;
                }
            }
            Step::CommitShort => {
                let mut short = Running::begin(dice, applied);
                let choices = [draw_ranks(dice).start, choose(dice, keys)];
                let rank = choose(dice, &choices);
                short.access(Access::Write, &[rank], dice, &mut store.write(), history)?;
                self.commit(short)?;
            }
            Step::Abort => {
                *running = None;
                self.check_displaced()?;
            }
            Step::ContinueStage => self.continue_stage(false)?,
            Step::AbandonStage => self.continue_stage(true)?,
            Step::RepeatPart => {
                let age = scaled(dice, 15) as usize;
                self.apply_part(age)?;
            }
            Step::MoveWatermark => {
                let readers = sessions.iter().filter_map(|(_, running)| Some(running.as_ref()?.footprint.snapshot));
                let wanted = applied.saturating_sub(scaled(dice, 31)).max(store.read().watermark());
                let watermark = readers.chain(self.statement_snapshot).fold(wanted, Version::min);
                self.apply(&Writes::default(), |store, position| store.move_watermark(position, watermark))?;
            }
            Step::Collect => (0..=scaled(dice, 7)).try_for_each(|_| store.write().maintain().map(drop))?,
            Step::Discard => {
                store.write().end_dropped_spills();
                (0..=scaled(dice, 7)).try_for_each(|_| store.write().discard_step(None).map(drop))?;
            }
            Step::FillDisk => store.write().storage_mut().refuse(scaled(dice, 15), 1 + scaled(dice, 3)),
            Step::Restart => self.restart()?,
            Step::Copy => self.continue_copy()?,
            Step::Checksum => return self.continue_checksum(),
        }
        self.check_store()
    }

    fn restart(&mut self) -> Result<()> {
        let storage = self.store.read().storage().clone();
        self.replace_store(Store::new(storage)?);
        Ok(())
    }

    fn replace_store(&mut self, store: Store) {
        self.store = Rc::new(Latch::new(store));
        self.copy = None;
        for Running { txn, .. } in self.sessions.iter_mut().filter_map(|(_, running)| running.take()) {
            if txn.spill_id().is_some() {
                self.displaced = Some(txn);
            }
        }
    }

    /// Compares what the store says about one readable position.
    fn check_store(&mut self) -> Result<()> {
        let Self { dice, store, history, cached, .. } = self;
        let store = &*store.read();
        compare("the next position", &(store.applied() + 1), &history.next_position())?;
        let at = store.applied() - scaled(dice, store.applied() - store.watermark());
        let state = history.at(at);
        let mut txn = Txn::new(at, Isolation::Snapshot, true);
        let view = View::new(store, &mut txn);
        check_read(dice, &view, history.readable(at), Read::Data, state).with_context(|| format!("position {at}"))?;
        if below(dice, 4) == 0 {
            history.check_times(dice, store)?;
        }
        let ranks = draw_ranks(dice);
        let has_changed = store.changed_since(&range(dice, &ranks), at)?.is_some();
        compare("a range has changed", &has_changed, &history.last_writes[ranks].iter().any(|&last| last > at))?;
        let snapshot = view.schema().context("a readable position has no snapshot")?;
        if let Some((then, earlier)) = cached.replace((at, snapshot)) {
            let before = history.at(then);
            ensure!(!snapshot.has_schema_of(&earlier) || before[SCHEMA] == state[SCHEMA], "a stale plan is valid");
            for (table, rows) in TABLES.into_iter().enumerate() {
                let is_same = before[rows.clone()] == state[rows];
                ensure!(is_same || !view.may_reuse(&prefix(table), &earlier), "a stale result is valid");
            }
        }
        Ok(())
    }

    fn check_leftovers(self) -> Result<()> {
        let Self { mut dice, store, history, sessions, copy, .. } = self;
        drop((sessions, copy));
        let store = &mut *store.write();
        store.storage_mut().refuse(0, 0);
        store.end_dropped_spills();
        while store.discard_step(None)? {}
        let last = history.next_position();
        let mut state = *history.at(last - 1);
        if history.has_retired() {
            state[TABLES[1].clone()].fill(None);
        }
        for (table, ranks) in TABLES.into_iter().enumerate() {
            let mut count = Count::new(&prefix(table), store)?;
            while count.step(store)? {}
            count.forget(last);
            compare("the live versions of a count", &count.versions, &(state[ranks].iter().flatten().count() as u64))?;
        }
        store.collect(last, last)?;
        let mut txn = Txn::new(last, Isolation::Snapshot, true);
        check_read(&mut dice, &View::new(store, &mut txn), 0..RETIREMENT, Read::Data, &state)?;
        let live = POSITION_KEYS + usize::from(store.time() > 0) + state.iter().flatten().count();
        compare("the keys that are left in the end", &store.storage().status().keys, &(live as u64))
    }
}
