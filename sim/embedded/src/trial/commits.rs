//! The three ways to commit: in one batch, by copying spilled writes, and as a stage of several parts.

use std::collections::VecDeque;

use anyhow::Result;
use engine::mvcc::{Commit, Error, Outgoing, Part, Stage, StageId, Txn, Version};

use super::model::{Footprint, Writes, compare};
use super::running::Running;
use super::{Host, Store, Trial, unless_full};
use sim_hardware::draw::{Draw as _, below};
use sim_harness::swarm::choose;

/// The log entries of a stage that are still to be applied. They outlive a restart of the store.
pub struct Staged {
    id: StageId,
    parts: VecDeque<Part>,
    rest: Commit,
    footprint: Footprint,
}

impl Trial {
    pub fn commit(&mut self, Running { txn, footprint, .. }: Running) -> Result<()> {
        // A host skips the commit of a transaction without writes.
        if !txn.has_writes() {
            return compare("a transaction has writes", &false, &footprint.writes.is_own.contains(&true));
        }
        let has_spilled = txn.spill_id().is_some();
        if self.host == Host::Node && (has_spilled || below(&mut self.dice, 2) == 0) {
            return self.stage(txn, &footprint);
        }
        let is_valid = txn.validate_shared(&self.store)?.is_ok();
        self.history.check_verdict(&footprint, self.store.read().watermark(), is_valid)?;
        if !is_valid {
            return Ok(());
        }
        if has_spilled {
            return self.copy_spilled(txn, &footprint.writes);
        }
        let writes = txn.into_commit().writes;
        self.apply(&footprint.writes, |store, position| {
            store.commit_at(footprint.writes.time(position), position, writes.clone(), [])
        })
    }

    /// Others go on between its steps. If it stops early, it leaves what a crash would.
    fn copy_spilled(&mut self, txn: Txn, writes: &Writes) -> Result<()> {
        let Some(mut commit) = self.change(|store| store.begin_large(txn))? else { return Ok(()) };
        while let Some(has_more) = self.change(|store| store.continue_large(&mut commit))? {
            let step = self.steps.choose(&mut self.dice);
            if step.can_interrupt_commit() {
                self.step(step)?;
            }
            if below(&mut self.dice, 12) == 0 {
                return self.restart();
            }
            if !has_more {
                self.store.write().storage_mut().threaten(&mut self.dice);
                if self.change(|store| store.finish_large(&commit, writes.time(store.applied() + 1)))?.is_some() {
                    self.history.commit(writes);
                }
                break;
            }
        }
        Ok(())
    }

    fn stage(&mut self, txn: Txn, footprint: &Footprint) -> Result<()> {
        let id = StageId(self.dice.draw());
        let mut outgoing = Outgoing::new(id, txn);
        self.store.write().storage_mut().threaten(&mut self.dice);
        let mut parts = VecDeque::new();
        while let Some(part) = self.store.write().next_part(&mut outgoing, choose(&mut self.dice, &[1, 15, 60, 200]))? {
            parts.push_back(part);
        }
        self.staged.push(Staged { id, parts, rest: outgoing.into_rest(), footprint: *footprint });
        Ok(())
    }

    /// Applies the next entry of one of the stages.
    pub fn continue_stage(&mut self, abandons: bool) -> Result<()> {
        let place = below(&mut self.dice, self.staged.len().max(1) as u64) as usize;
        let Some(staged) = self.staged.get_mut(place) else { return Ok(()) };
        if !abandons && let Some(part) = staged.parts.pop_front() {
            self.applied_parts.push(part);
            return self.apply_part(0);
        }
        let Staged { id, rest, footprint, .. } = self.staged.swap_remove(place);
        if !abandons {
            let is_valid = self.store.read().validate(&rest)?.is_ok()
                && matches!(self.store.read().stage(id), Some(Stage::Open(_)));
            self.history.check_verdict(&footprint, self.store.read().watermark(), is_valid)?;
            if is_valid {
                return self.apply(&footprint.writes, |store, position| {
                    store.commit_stage(id, footprint.writes.time(position), position, [])
                });
            }
        }
        self.apply(&Writes::default(), |store, position| store.abandon_stage(id, position, []))
    }

    /// Applies the part that so many others have followed.
    pub fn apply_part(&mut self, age: usize) -> Result<()> {
        let Some(part) = self.applied_parts.iter().nth_back(age).cloned() else { return Ok(()) };
        self.apply(&Writes::default(), |store, position| store.add_part(position, part.clone()))
    }

    /// `None` if the disk is full.
    fn change<T>(&self, change: impl FnOnce(&mut Store) -> Result<T, Error>) -> Result<Option<T>> {
        unless_full(change(&mut self.store.write()))
    }

    /// Takes the next position, as soon as the disk has space.
    pub fn apply(&mut self, writes: &Writes, entry: impl Fn(&mut Store, Version) -> Result<(), Error>) -> Result<()> {
        while self.change(|store| entry(store, self.history.next_position()))?.is_none() {
            self.check_store()?;
        }
        self.history.commit(writes);
        Ok(())
    }
}
