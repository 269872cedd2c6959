//! A storage in memory whose disk is full at chosen moments.

use std::ops::Range;

use engine::disk::{self, ErrorKind};
use engine::storage::{Batch, Block, Entry, Error, KeyRange, Lent, Memory, Packed, Pair, Status, Storage};

use sim_hardware::draw::{Dice, below};

#[derive(Clone, Default)]
pub struct Refusing {
    memory: Memory,
    batches: u64,
    refused: Range<u64>,
}

impl Refusing {
    /// Now and then refuses one of the next three batches. This aims at steps that are too rare for a fault to meet by chance.
    pub fn threaten(&mut self, dice: &mut Dice) {
        if below(dice, 4) == 0 {
            self.refuse(below(dice, 3), 1);
        }
    }

    /// Takes `after` more batches, and then refuses `count` of them.
    pub fn refuse(&mut self, after: u64, count: u64) {
        let first = self.batches + 1 + after;
        self.refused = first..first + count;
    }
}

impl Storage for Refusing {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.memory.get(key)
    }

    fn scan(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Pair, Error>> + '_ {
        self.memory.scan(range)
    }

    fn scan_keys(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Vec<u8>, Error>> + '_ {
        self.memory.scan_keys(range)
    }

    fn entries(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Entry<'_>, Error>> + '_ {
        self.memory.entries(range)
    }

    fn last_up_to(&self, key: &[u8]) -> Result<Option<Entry<'_>>, Error> {
        self.memory.last_up_to(key)
    }

    fn lend_last(&self, keys: &Packed) -> Option<Vec<Option<Lent<'_>>>> {
        self.memory.lend_last(keys)
    }

    fn find(&self, key: &[u8], reverse: bool) -> Result<Option<(Block, usize)>, Error> {
        self.memory.find(key, reverse)
    }

    fn apply(&mut self, batch: Batch) -> Result<(), Error> {
        self.batches += 1;
        if self.refused.contains(&self.batches) {
            return Err(disk::Error::new("write to", "data", ErrorKind::NoSpace).into());
        }
        self.memory.apply(batch)
    }

    fn flush(&mut self) -> Result<(), Error> {
        Ok(())
    }

    fn status(&self) -> Status {
        self.memory.status()
    }
}
