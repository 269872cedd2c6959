//! A transaction between its statements: savepoints, new snapshots, validation, and the three ways to commit.

use std::ops::Bound;

use engine::mvcc::{
    Commit, Conflict, Head, Isolation, Known, Mark, Outgoing, PackedKeys, Savepoint, StageId, Txn, View,
};

use super::keys::{self, KeySet};
use super::model::{Claimed, Model};
use super::statement::Statement;
use super::{Checked, Round};

#[derive(Clone, Copy)]
struct Saved {
    savepoint: Savepoint,
    mark: Mark,
    writes: usize,
    notes: usize,
    claimed: Claimed,
}

pub struct Running {
    pub txn: Txn,
    pub model: Model,
    savepoints: Vec<Saved>,
}

/// A commit whose parts are on their way.
pub struct Staging {
    outgoing: Outgoing,
    existing: PackedKeys,
    pub has_spilled: bool,
    pub model: Model,
}

impl Running {
    pub fn begin(round: &mut Round<'_>) -> Self {
        let snapshot = if round.scene.one_in(8) { round.draw_readable() } else { round.history.applied };
        let isolation = round.scene.choose(&[Isolation::ReadCommitted, Isolation::Snapshot, Isolation::Serializable]);
        let is_read_only = round.scene.one_in(10);
        let mut txn = Txn::new(snapshot, isolation, is_read_only);
        if !is_read_only && round.scene.one_in(4) {
            // SET TRANSACTION and a late first query lead to the same.
            txn = Txn::new(0, Isolation::Snapshot, true);
            txn.set_isolation(isolation);
            txn.allow_writes();
            txn.begin_at(snapshot);
        }
        if let Some(bytes) = round.memory {
            txn = txn.within_memory(bytes);
        }
        round.record(format!("it begins at {snapshot} under {isolation:?}; read-only: {is_read_only}"));
        let model =
            Model { snapshot, isolation, is_read_only, may_escalate: round.memory.is_some(), ..Model::default() };
        let mut running = Self { txn, model, savepoints: Vec::new() };
        if round.scene.one_in(2) {
            running.take_locks(round);
        } else if round.scene.one_in(3) {
            // As for an advisory lock.
            running.txn.take_locks(false);
        }
        running.save();
        running
    }

    pub fn take_locks(&mut self, round: &Round<'_>) {
        round.record("it takes locks".into());
        self.txn.take_locks(true);
        self.model.takes_locks = true;
    }

    pub fn toggle_read_only(&mut self) {
        self.model.refuses_writes ^= true;
        self.txn.refuse_writes(self.model.refuses_writes);
    }

    /// Continues with a copy that was serialised, unless spilled writes tie the transaction to its store.
    pub fn serialise(&mut self) {
        if self.txn.spill_id().is_none() {
            let bytes = postcard::to_stdvec(&self.txn).expect("a transaction is plain data");
            self.txn = postcard::from_bytes(&bytes).expect("so it decodes");
        }
    }

    fn saved(&self) -> Saved {
        let Model { writes, notes, claimed, .. } = &self.model;
        Saved {
            savepoint: self.txn.savepoint(),
            mark: self.txn.mark(),
            writes: writes.len(),
            notes: notes.len(),
            claimed: *claimed,
        }
    }

    pub fn save(&mut self) {
        self.savepoints.push(self.saved());
    }

    pub fn roll_back(&mut self, round: &mut Round<'_>) {
        let number = round.scene.below(self.savepoints.len() + 1).min(self.savepoints.len() - 1);
        self.savepoints.truncate(number + 1);
        self.txn.roll_back_claims(self.savepoints[number].mark);
        self.restore(round, self.savepoints[number]);
    }

    fn restore(&mut self, round: &Round<'_>, saved: Saved) {
        round.record(format!("it keeps {} writes", saved.writes));
        self.txn.rollback_to(saved.savepoint);
        self.model.writes.truncate(saved.writes);
        self.model.notes.truncate(saved.notes);
        self.model.claimed = saved.claimed;
    }

    /// Runs a statement. With locks, it may be undone as after a wait.
    pub fn run(&mut self, round: &mut Round<'_>) -> Checked {
        if self.txn.moves() && !round.scene.one_in(4) {
            self.advance(round)?;
        }
        if let Some(mut claims) = self.txn.claims() {
            let escalates = round.scene.one_in(20);
            self.model.may_escalate |= escalates;
            claims.begin(Known { escalates, ..Known::default() });
        }
        let (before, store) = (self.saved(), round.store);
        let is_shared = !round.scene.one_in(3);
        let mut statement = Statement { round, model: &mut self.model, is_shared };
        if is_shared {
            statement.run(&mut View::spilling(store, &mut self.txn), 2)?;
        } else {
            let store = store.read();
            let head = Head::of(&store);
            statement.run(&mut View::new(&store, &mut self.txn).with_head(&head), 2)?;
        }
        if self.model.takes_locks {
            if is_shared {
                self.txn.take_locks(false).drop_escalated();
            }
            if round.scene.one_in(6) {
                self.check_chosen(round, &before)?;
                self.txn.take_locks(false).begin_again();
                self.restore(round, before);
            }
        }
        Ok(())
    }

    /// A statement that runs again keeps to the rows that it has written, unless one of them is gone.
    fn check_chosen(&self, round: &Round<'_>, before: &Saved) -> Checked {
        let history = &round.history;
        if self.model.snapshot < history.watermark {
            return Ok(());
        }
        let rows = keys::set_of(
            self.model.writes[before.writes..].iter().map(|write| write.0).filter(|&key| keys::is_row(key)),
        );
        let all_exist = keys::members(rows & history.changed_since(self.model.snapshot))
            .all(|key| history.latest().values[key].is_some());
        let chosen = self.txn.rows_since(before.savepoint, &round.store.read())?.map(|rows| named(rows.iter()));
        if chosen.is_none() && self.txn.spill_id().is_some() {
            return Ok(());
        }
        round.compare("the chosen rows", &chosen, &all_exist.then_some(rows))
    }

    fn advance(&mut self, round: &Round<'_>) -> Checked {
        let verdict = self.txn.advance(&round.store.read(), round.history.applied)?;
        // Without anything to validate, even a snapshot that is too old can move.
        if verdict.is_err() || self.model.validated() | self.model.claimed.existing != 0 {
            judge(round, &self.model, &verdict)?;
        }
        if verdict.is_ok() {
            self.model.snapshot = round.history.applied;
        }
        round.compare("the snapshot", &self.txn.snapshot(), &self.model.snapshot)
    }

    /// Compares all that the transaction has noted. Returns whether it could commit.
    pub fn check(&self, round: &Round<'_>) -> Checked<bool> {
        let Self { txn, model, .. } = self;
        round.compare("whether there are writes", &txn.has_writes(), &!model.writes.is_empty())?;
        round.compare("the keys that must exist", &named(txn.existing().iter()), &model.claimed.existing)?;
        if txn.spill_id().is_none() {
            round.compare("the validated keys", &validated(&txn.clone().into_commit()), &model.validated())?;
        }
        if let Some(claims) = txn.claims() {
            let mut locks = [0; 8];
            for lock in claims.locks() {
                let covered = match &lock.end {
                    Some(end) => keys::within(&(Bound::Included(lock.key.to_vec()), Bound::Excluded(end.to_vec()))),
                    None => keys::named(&lock.key),
                };
                let compared = if model.may_escalate { model.claimed.locks[lock.mode as usize] } else { KeySet::MAX };
                locks[lock.mode as usize] |= covered & compared;
            }
            round.compare("the locked keys of each mode", &locks, &model.claimed.locks)?;
            let is_stale = model.unlocked.iter().enumerate().any(|(table, read_at)| {
                read_at.is_some_and(|read_at| round.history.changed_since(read_at) & keys::of_table(table) != 0)
            });
            let is_current = claims.unlocked.are_current(&round.store.read());
            round.require(!(is_stale && is_current), "a change of what was read without locks is noticed", model)?;
        }
        judge(round, model, &txn.validate_shared(round.store)?)
    }

    pub fn commit(self, round: &mut Round<'_>) -> Checked {
        let Self { txn, model, .. } = self;
        let time = round.draw_time();
        if txn.spill_id().is_some() {
            if !judge(round, &model, &txn.validate_shared(round.store)?)? {
                return Ok(());
            }
            let mut store = round.store.write();
            let mut commit = store.begin_large(txn)?;
            while store.continue_large(&mut commit)? {}
            round.history.applied = store.finish_large(&commit, time)?;
        } else {
            let (existing, commit) = (txn.existing(), txn.into_commit());
            if !decide(round, &model, &existing, &commit)? {
                return Ok(());
            }
            round.store.write().commit_at(time, round.history.next_position(), commit.writes, [])?;
        }
        round.history.commit(time, &model.writes, 0);
        Ok(())
    }

    pub fn stage(self, round: &mut Round<'_>) -> Staging {
        let (existing, has_spilled) = (self.txn.existing(), self.txn.spill_id().is_some());
        Staging {
            outgoing: Outgoing::new(StageId(round.unique().into()), self.txn),
            existing,
            has_spilled,
            model: self.model,
        }
    }
}

impl Staging {
    /// Sends the next part, or decides the commit.
    pub fn proceed(mut self, round: &mut Round<'_>) -> Checked<Option<Self>> {
        let (id, store) = (self.outgoing.stage(), round.store);
        if self.model.snapshot < round.history.watermark {
            return Ok(None);
        }
        if store.read().parts_of(id).is_none() {
            let has_conflict = self.model.conflicts(&round.history) != 0;
            return round.require(has_conflict, "only a conflict aborts a stage", &self.model).map(|()| None);
        }
        let part = store.write().next_part(&mut self.outgoing, 1 + round.scene.below(60))?;
        if let Some(part) = part {
            store.write().add_part(round.history.next_position(), part)?;
            return Ok(Some(self));
        }
        if decide(round, &self.model, &self.existing, &self.outgoing.into_rest())? && !round.scene.one_in(6) {
            let time = round.draw_time();
            store.write().commit_stage(id, time, round.history.next_position(), [])?;
            round.history.commit(time, &self.model.writes, 0);
        } else {
            store.write().abandon_stage(id, round.history.next_position(), [])?;
        }
        Ok(None)
    }
}

fn named(all: impl Iterator<Item = impl AsRef<[u8]>>) -> KeySet {
    all.fold(0, |set, key| set | keys::named(key.as_ref()))
}

fn validated(commit: &Commit) -> KeySet {
    let single = named(commit.writes.iter().map(|write| &write.0).chain(&commit.read_keys));
    commit.read_ranges.iter().fold(single, |set, range| set | keys::within(range))
}

/// Validates a commit as a replica does.
fn decide(round: &Round<'_>, model: &Model, existing: &PackedKeys, commit: &Commit) -> Checked<bool> {
    let store = round.store.read();
    judge(round, model, &store.validate_existing(existing, commit.snapshot)?.and(store.validate(commit)?))
}

/// Checks a verdict of validation, and returns whether it allows a commit.
fn judge(round: &Round<'_>, model: &Model, verdict: &Result<(), Conflict>) -> Checked<bool> {
    let history = &round.history;
    let (conflicts, is_too_old) = (model.conflicts(history), model.snapshot < history.watermark);
    let is_right = match verdict {
        Ok(()) => !is_too_old && conflicts == 0,
        Err(Conflict::TooOld { .. }) => is_too_old,
        Err(Conflict::Write { key, version } | Conflict::Read { key, version }) => {
            let rival = history.since(model.snapshot).iter().find(|commit| commit.position == *version);
            !is_too_old && rival.is_some_and(|rival| rival.changed & conflicts & keys::named(key) != 0)
        }
    };
    round.require(is_right, "validation finds exactly the conflicts", &(verdict, conflicts, model))?;
    Ok(verdict.is_ok())
}
