//! A statement that shares the store: between any two blocks that it reads or spills, others take steps.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::atomic::AtomicBool;

use anyhow::Result;
use engine::mvcc::{Isolation, Read, Transaction, Txn, View};
use engine_base::latch::Latch;

use super::model::{Footprint, RETIREMENT, State, check_read, compare, draw_ranks, key};
use super::running::{Running, draw_change, write};
use super::{Step, Trial, unless_full};
use sim_hardware::draw::{Dice, Draw as _, below};

impl Trial {
    pub fn run_statement(&mut self, session: usize) -> Result<()> {
        let store = Rc::clone(&self.store);
        let mut dice = Dice::of([self.dice.draw(), 0, 0, 0]);
        let running = self.sessions[session].1.take();
        let mut running = running.unwrap_or_else(|| Running::begin(&mut dice, store.read().applied()));
        let committed = *self.history.at(running.footprint.snapshot);
        self.statement_snapshot = Some(running.footprint.snapshot);

        let others = RefCell::new((&mut *self, anyhow::Ok(())));
        let pause = || {
            if let (trial, result @ Ok(())) = &mut *others.borrow_mut() {
                *result = trial.interrupt_statement();
            }
        };
        let cancelled = AtomicBool::new(false);
        let mut view = View::spilling(&store, &mut running.txn).interrupted(&pause, &cancelled);
        let result = execute(&mut dice, &mut view, &mut running.footprint, &committed);
        drop(view);
        others.into_inner().1.and(result)?;

        self.statement_snapshot = None;
        // A restart ends all transactions.
        if Rc::ptr_eq(&store, &self.store) {
            self.sessions[session].1 = Some(running);
        }
        Ok(())
    }

    /// Collects all garbage between two blocks of a read. That happens on a copy, so the garbage stays for further tries.
    pub fn read_during_collection(&mut self) -> Result<()> {
        let store = Latch::new(self.cloned_store()?);
        let at = store.read().applied();
        let pauses_left = Cell::new(Some(1 + below(&mut self.dice, 10)));
        let collected = Cell::new(Ok(0));
        let pause = || {
            if pauses_left.get() == Some(0) {
                collected.set(store.write().collect(at + 1, at));
            }
            pauses_left.update(|left| left?.checked_sub(1));
        };
        let cancelled = AtomicBool::new(false);
        let mut txn = Txn::new(at, Isolation::Snapshot, true);
        let view = View::shared(&store, &mut txn).interrupted(&pause, &cancelled);
        check_read(&mut self.dice, &view, self.history.readable(at), Read::Data, self.history.at(at))?;
        collected.replace(Ok(0))?;
        Ok(())
    }

    fn interrupt_statement(&mut self) -> Result<()> {
        match (below(&mut self.dice, 4), self.steps.choose(&mut self.dice)) {
            _ if self.history.has_retired() => Ok(()),
            (_, Step::Statement) | (1.., _) => Ok(()),
            (_, step) => self.step(step),
        }
    }
}

/// Asks whether keys exist and writes some of them, like an INSERT, and then reads all keys.
fn execute(dice: &mut Dice, view: &mut dyn Transaction, footprint: &mut Footprint, committed: &State) -> Result<()> {
    for _ in 0..below(dice, 3) {
        for rank in draw_ranks(dice) {
            compare("a key exists", &view.exists(&key(rank))?, &footprint.writes.over(committed)[rank].is_some())?;
            footprint.note_read(rank, footprint.writes.is_own[rank]);
            if below(dice, 2) == 0 {
                unless_full(write(view, &mut footprint.writes, rank, draw_change(dice)))?;
            }
        }
    }
    check_read(dice, view, 0..RETIREMENT, Read::Data, &footprint.writes.over(committed))
}
