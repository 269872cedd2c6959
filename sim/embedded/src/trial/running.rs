//! A transaction before its commit: it writes, reads, spills and returns to savepoints.

use anyhow::Result;
use engine::mvcc::{Error, Isolation, Past, Read, Savepoint, Transaction, Txn, Version, View};

use super::model::{Footprint, History, RETIREMENT, Writes, check_read, draw_ranks, key, value};
use super::{Store, unless_full};
use sim_hardware::draw::{Dice, Draw as _, below};
use sim_harness::swarm::choose;

#[derive(Clone, Copy, Debug)]
pub enum Access {
    Write,
    Retire,
    Read,
    Spill,
    Save,
    RollBack,
    /// Moves to the latest snapshot, as under READ COMMITTED.
    Advance,
}

pub struct Running {
    pub txn: Txn,
    pub footprint: Footprint,
    savepoints: Vec<(Savepoint, Past, Writes)>,
}

impl Running {
    pub fn begin(dice: &mut Dice, snapshot: Version) -> Self {
        let isolation = choose(dice, &[Isolation::ReadCommitted, Isolation::Snapshot]);
        let footprint = Footprint { snapshot, ..Footprint::default() };
        Self { txn: Txn::new(snapshot, isolation, false), footprint, savepoints: Vec::new() }
    }

    /// `hot` are the keys that most accesses choose, so that these get many writes.
    pub fn access(
        &mut self,
        access: Access,
        hot: &[usize],
        dice: &mut Dice,
        store: &mut Store,
        history: &History,
    ) -> Result<()> {
        match access {
            Access::Write => {
                for _ in 0..=below(dice, 3) {
                    self.write(store, choose(dice, hot), draw_change(dice))?;
                }
            }
            Access::Retire => self.write(store, RETIREMENT, None)?,
            Access::Read => self.read(dice, store, history, Read::Constraint)?,
            Access::Spill => {
                store.storage_mut().threaten(dice);
                unless_full(store.spill(&mut self.txn))?;
            }
            Access::RollBack if !self.savepoints.is_empty() => {
                let place = below(dice, self.savepoints.len() as u64) as usize;
                let (savepoint, _, writes) = self.savepoints[place];
                self.txn.rollback_to(savepoint);
                self.footprint.writes = writes;
                self.savepoints.truncate(place + below(dice, 2) as usize);
                for (savepoint, past, _) in &mut self.savepoints {
                    *past = Past::at(*savepoint);
                }
            }
            Access::Save | Access::RollBack => {
                let savepoint = self.txn.savepoint();
                self.savepoints.push((savepoint, Past::at(savepoint), self.footprint.writes));
            }
            Access::Advance if self.txn.moves() => {
                let is_valid = self.txn.advance(store, store.applied())?.is_ok();
                history.check_verdict(&self.footprint, store.watermark(), is_valid)?;
                if is_valid {
                    self.footprint.snapshot = store.applied();
                }
            }
            Access::Advance => {}
        }
        self.read(dice, store, history, Read::Data)
    }

    fn write(&mut self, store: &Store, rank: usize, number: Option<u32>) -> Result<(), Error> {
        write(&mut View::new(store, &mut self.txn), &mut self.footprint.writes, rank, number)
    }

    /// Reads the present state of the transaction, or that at one of its savepoints.
    fn read(&mut self, dice: &mut Dice, store: &Store, history: &History, read: Read) -> Result<()> {
        let ranks = draw_ranks(dice);
        let committed = history.at(self.footprint.snapshot);
        let view = View::new(store, &mut self.txn);
        let writes = if let Some((_, past, writes)) = self.savepoints.get_mut(below(dice, 5) as usize) {
            check_read(dice, &*view.past(past), ranks.clone(), read, &writes.over(committed))?;
            *writes
        } else {
            check_read(dice, &view, ranks.clone(), read, &self.footprint.writes.over(committed))?;
            self.footprint.writes
        };
        for rank in ranks.filter(|_| read != Read::Data) {
            self.footprint.note_read(rank, writes.is_own[rank]);
        }
        Ok(())
    }
}

/// The number of a value, or `None` for a removal.
pub fn draw_change(dice: &mut Dice) -> Option<u32> {
    (below(dice, 3) > 0).then(|| dice.draw() as u32)
}

/// Writes to a transaction, and if that succeeds, to its model.
pub fn write(view: &mut dyn Transaction, writes: &mut Writes, rank: usize, number: Option<u32>) -> Result<(), Error> {
    match number {
        Some(number) => view.set(key(rank), value(number)),
        None => view.delete(key(rank)),
    }?;
    writes.state[rank] = number;
    writes.is_own[rank] = true;
    Ok(())
}
