//! Sorts the entries of a new index, with the keys and the runs of the [external sort](super::sort).
//!
//! Unlike sorted rows, sorted pairs outlive their context, which borrows the transaction that they are written to.

use super::Context;
use super::sort::{FAN_IN, Merge, record_into};
use super::sort_keys::Keys;
use super::spill::{File, Writer};
use crate::error::Failure;
use engine_storage::Pair;

/// A pair in memory.
#[derive(Clone, Copy)]
struct Entry {
    /// See [`Keys::prefixes`].
    prefix: u64,
    number: u32,
    key_length: u32,
}

/// Pairs in memory. Each value follows its key, which does not change the order.
#[derive(Default)]
struct Buffer {
    pairs: Keys,
    entries: Vec<Entry>,
}

impl Buffer {
    fn size(&self) -> usize {
        self.pairs.size() + self.entries.len() * size_of::<Entry>()
    }

    fn sort(&mut self) {
        let prefixes = self.pairs.prefixes();
        for entry in &mut self.entries {
            entry.prefix = prefixes.get(entry.number);
        }
        self.entries.sort_unstable_by(|a, b| {
            a.prefix.cmp(&b.prefix).then_with(|| prefixes.rest(a.number).cmp(prefixes.rest(b.number)))
        });
    }

    fn pair(&self, entry: Entry) -> (&[u8], &[u8]) {
        self.pairs.get(entry.number).split_at(entry.key_length as usize)
    }
}

/// Collects pairs. No key may be a proper prefix of another.
pub(crate) struct PairSorter<'a> {
    ctx: &'a Context<'a>,
    /// Beyond this many bytes, the buffer becomes a run.
    most: usize,
    buffer: Buffer,
    /// The runs, by how often their pairs were merged. Merging early keeps the open files few.
    levels: Vec<Vec<File>>,
}

impl<'a> PairSorter<'a> {
    /// Keeps to `most` bytes and to `work_mem`, if the transaction's writes can leave the memory too.
    pub fn new(ctx: &'a Context<'a>, most: usize) -> Self {
        let most = if ctx.spills_writes() { most.min(ctx.memory_limit()) } else { usize::MAX };
        Self { ctx, most, buffer: Buffer::default(), levels: Vec::new() }
    }

    pub fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), Failure> {
        if self.buffer.size() > self.most {
            self.write_run()?;
        }
        let Buffer { pairs, entries } = &mut self.buffer;
        pairs.next().extend_from_slice(key);
        pairs.next().extend_from_slice(value);
        entries.push(Entry { prefix: 0, number: pairs.end(), key_length: key.len() as u32 });
        Ok(())
    }

    fn write_run(&mut self) -> Result<(), Failure> {
        let (mut buffer, mut writer) = (std::mem::take(&mut self.buffer), Writer::new(self.ctx)?);
        buffer.sort();
        buffer.entries.iter().try_for_each(|entry| write_pair(&mut writer, buffer.pair(*entry)))?;
        let mut run = writer.finish()?;
        for runs in &mut self.levels {
            runs.push(run);
            if runs.len() < FAN_IN.get() {
                return Ok(());
            }
            let (mut merge, mut writer) = (Merge::new(runs.drain(..), 0)?, Writer::new(self.ctx)?);
            while let Some(pair) = merge.next_record()? {
                self.ctx.count_row(0)?;
                write_pair(&mut writer, pair)?;
            }
            run = writer.finish()?;
        }
        self.levels.push(vec![run]);
        Ok(())
    }

    /// Ends the input.
    pub fn finish(mut self) -> Result<SortedPairs, Failure> {
        if self.levels.is_empty() {
            self.buffer.sort();
            return Ok(SortedPairs(Place::Memory { buffer: self.buffer, next: 0 }));
        }
        self.write_run()?;
        Ok(SortedPairs(Place::Runs(Merge::new(self.levels.into_iter().flatten(), 0)?)))
    }
}

fn write_pair(writer: &mut Writer<'_>, (key, value): (&[u8], &[u8])) -> Result<(), Failure> {
    writer.write(|bytes| record_into(bytes, key, |bytes| bytes.extend_from_slice(value)))
}

/// Pairs in the order of their keys.
pub(crate) struct SortedPairs(Place);

enum Place {
    Memory { buffer: Buffer, next: usize },
    Runs(Merge),
}

impl SortedPairs {
    pub fn next_pair(&mut self) -> Result<Option<Pair>, Failure> {
        let pair = match &mut self.0 {
            Place::Memory { buffer, next } => {
                *next += 1;
                buffer.entries.get(*next - 1).map(|entry| buffer.pair(*entry))
            }
            Place::Runs(merge) => merge.next_record()?,
        };
        Ok(pair.map(|(key, value)| (key.to_vec(), value.to_vec())))
    }
}
