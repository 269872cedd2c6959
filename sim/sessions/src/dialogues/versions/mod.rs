//! The versioned store and its transactions, called directly. Without SQL, a case takes a few microseconds.
//!
//! Each step is a round on a new store in memory, with its own knobs and its own mix of operations. Up to three transactions take
//! turns on 24 keys, beside other commits, garbage collection and restarts. The model is exact: after each turn it knows which
//! keys a transaction must have locked, which ones its commit must validate, and the verdict. So a forgotten read shows at once,
//! and not only when another transaction happens to change that key.

mod keys;
mod model;
mod statement;
mod store;
mod transaction;

use std::fmt::Debug;

use engine::mvcc::{Error, Snapshot, Store, Version};
use engine::storage::{AnyStorage, KeyRange};
use engine_base::latch::Latch;

use self::keys::{TABLES, Values};
use self::model::{Commit, History};
use self::statement::{CALLS, Call};
use self::transaction::{Running, Staging};
use super::direct::{self, Knobs};
use crate::said::Wrong;
use crate::scene::Scene;
use sim_harness::swarm::Swarm;

const TURNS_PER_STEP: usize = 100;

const KNOBS: [(&str, &[usize]); 13] = [
    ("mvcc.recent_keys", &[0, 2, 3, 4, 6, 12, 1_000]),
    ("mvcc.sweep_batch", &[1, 3, 1_000]),
    ("mvcc.sweep_step", &[16, 17, 19, 1_000]),
    ("mvcc.gap_misses", &[1, 1, 2]),
    ("mvcc.vacant_run", &[1, 1, 2, 64]),
    ("mvcc.long_scan", &[0, 3, 128]),
    ("mvcc.write_buffer", &[400, 1 << 20, 1 << 20, 1 << 20, 1 << 20]),
    ("mvcc.spill_run", &[2, 2, 3, 1_000]),
    ("mvcc.spill_bundle", &[1, 60, 1_000]),
    ("locks.unindexed", &[0, 2, 5, 24]),
    ("locks.memory", &[1 << 20]),
    ("locks.listed_reads", &[0, 2, 1_000]),
    ("check.skip", &[0, 1, 1, 1, 1, 1]),
];

#[derive(Clone, Copy, Debug)]
enum Turn {
    Statement,
    Savepoint,
    RollBack,
    TakeLocks,
    ToggleReadOnly,
    Serialise,
    Commit,
    Stage,
    OtherCommit,
    Watermark,
    Maintain,
    Restart,
    Audit,
}

const FIXED: [(Turn, usize); 4] = [(Turn::Statement, 16), (Turn::Commit, 2), (Turn::OtherCommit, 2), (Turn::Audit, 2)];
const VARIED: [(Turn, usize); 10] = [
    (Turn::Savepoint, 3),
    (Turn::RollBack, 3),
    (Turn::TakeLocks, 1),
    (Turn::ToggleReadOnly, 1),
    (Turn::Serialise, 1),
    (Turn::Stage, 2),
    (Turn::OtherCommit, 6),
    (Turn::Watermark, 2),
    (Turn::Maintain, 2),
    (Turn::Restart, 1),
];

enum Stop {
    Wrong(Wrong),
    Engine(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Engine(error)
    }
}

type Checked<T = ()> = Result<T, Stop>;

struct Round<'r> {
    scene: &'r mut Scene,
    store: &'r Latch<Store>,
    history: History,
    calls: Swarm<Call>,
    /// How many tables the transactions use.
    tables: usize,
    /// The bytes beyond which transactions spill and escalate.
    memory: Option<usize>,
    last_number: u32,
    last_key: usize,
    last_range: KeyRange,
    /// A snapshot that an earlier statement has read.
    cached: Option<(Snapshot, Values)>,
    running: [Option<Running>; 3],
    staging: Vec<Staging>,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    (0..steps).try_for_each(|_| play_round(scene)).map_err(|stop| match stop {
        Stop::Wrong(wrong) => wrong,
        Stop::Engine(error) => {
            Wrong { message: "the store fails without a reason".into(), evidence: vec![error.to_string()] }
        }
    })
}

fn play_round(scene: &mut Scene) -> Checked {
    scene.begin_group();
    let _knobs = Knobs::draw(scene, &KNOBS);
    let store = Latch::new(Store::new(AnyStorage::in_memory())?);
    let turns = Swarm::draw(&mut scene.dice, &FIXED, &VARIED);
    let (transactions, first_writes) = (1 + scene.below(3), scene.below(30));
    let mut round = Round {
        store: &store,
        history: History { commits: vec![Commit::default()], applied: 0, watermark: 0 },
        calls: Swarm::draw(&mut scene.dice, &[(Call::Write, 2)], &CALLS),
        tables: 1 + scene.below(TABLES),
        memory: scene.one_in(4).then(|| scene.below(3_000)),
        last_number: 0,
        last_key: keys::draw_key(scene, 1),
        last_range: keys::draw_range(scene, 1),
        cached: None,
        running: Default::default(),
        staging: Vec::new(),
        scene,
    };
    round.commit_blindly(first_writes)?;
    for _ in 0..TURNS_PER_STEP {
        if round.scene.skips_turn() {
            continue;
        }
        let (turn, number) = (turns.choose(&mut round.scene.dice), round.scene.below(transactions));
        round.take_turn(turn, number)?;
        round.continue_stage()?;
    }
    round.finish()
}

impl Round<'_> {
    #[expect(clippy::needless_pass_by_value, reason = "callers build the text for this call")]
    fn record(&self, text: String) {
        self.scene.machine.record_as(&text, || sim_core::event::What::note(sim_core::words::plain(&text)));
    }

    fn require(&self, holds: bool, rule: &str, evidence: &dyn Debug) -> Checked {
        direct::require(self.scene, holds, rule, evidence).map_err(Stop::Wrong)
    }

    fn compare<T: Debug + PartialEq>(&self, what: &str, found: &T, expected: &T) -> Checked {
        direct::compare(self.scene, what, found, expected).map_err(Stop::Wrong)
    }

    fn unique(&mut self) -> u32 {
        self.last_number += 1;
        self.last_number
    }

    fn take_turn(&mut self, turn: Turn, number: usize) -> Checked {
        self.record(format!("{turn:?} at {}, for transaction {number}", self.history.applied));
        let mut running = self.running[number].take().unwrap_or_else(|| Running::begin(self));
        match turn {
            Turn::Statement => match running.run(self) {
                Err(Stop::Engine(Error::SnapshotTooOld { .. })) if running.model.snapshot < self.history.watermark => {
                    return Ok(());
                }
                result => result?,
            },
            Turn::Savepoint => running.save(),
            Turn::RollBack => running.roll_back(self),
            Turn::TakeLocks => running.take_locks(self),
            Turn::ToggleReadOnly => running.toggle_read_only(),
            Turn::Serialise => running.serialise(),
            // Only an embedded database commits spilled writes in place, and it has no stages.
            Turn::Commit if running.txn.spill_id().is_none() || self.store.read().oldest_staged().is_none() => {
                return running.commit(self);
            }
            Turn::Commit | Turn::Stage => {
                let staging = running.stage(self);
                self.staging.push(staging);
                return Ok(());
            }
            Turn::OtherCommit => {
                let count = self.scene.choose(&[0, 1, 1, 1, 2, 4]);
                self.commit_blindly(count)?;
            }
            Turn::Watermark => {
                let staged = self.staging.iter().map(|staging| staging.model.snapshot);
                self.move_watermark(staged.fold(running.model.snapshot, Version::min))?;
            }
            Turn::Maintain => self.maintain()?,
            Turn::Restart => {
                // Spilled writes end with their process. The other transactions go on, as on another replica.
                self.running[number] = Some(running);
                for slot in &mut self.running {
                    slot.take_if(|running| running.txn.spill_id().is_some());
                }
                self.staging.retain(|staging| !staging.has_spilled);
                return self.restart();
            }
            Turn::Audit => self.audit()?,
        }
        // One conflict hides all others, so such a transaction soon makes room.
        if running.check(self)? || self.scene.one_in(2) {
            self.running[number] = Some(running);
        }
        Ok(())
    }

    fn continue_stage(&mut self) -> Checked {
        let number = self.scene.below(3);
        if number < self.staging.len() {
            self.record(format!("stage {number} goes on at {}", self.history.applied));
            let rest = self.staging.remove(number).proceed(self)?;
            self.staging.extend(rest);
        }
        Ok(())
    }

    /// Nobody may use a retired prefix, so prefixes are retired only after the last transaction.
    fn finish(&mut self) -> Checked {
        for _ in 0..12 {
            match self.scene.below(16) {
                0..3 => self.retire()?,
                3 => self.restart()?,
                4 => self.copy()?,
                5..7 => self.audit()?,
                _ => self.interfere(Version::MAX)?,
            }
        }
        self.finish_collection()?;
        self.audit()
    }
}
