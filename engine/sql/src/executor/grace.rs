//! Joins partition by partition when the right side of a hash join does not fit in memory (the GRACE hash join;
//! Kitsuregawa, Tanaka and Moto-oka, 1983).
//!
//! Rows with equal keys fall into the same partition. A partition whose right side does not fit either, because it is
//! large or because many rows share a key, is joined in parts: each part of the right rows reads all left rows again,
//! and the join remembers which left rows have had a partner until the last part.
//!
//! A row whose key fails to evaluate is also compared with all rows of the other side; [`super::hash_join`] says why.

use std::rc::Rc;

use super::Context;
use super::batch::{Batch, WANTED};
use super::context::Memory;
use super::evaluate::Env;
use super::hash_join::{Condition, Probe, Table};
use super::join::Shape;
use super::spill::{File, Reader, Writer};
use crate::error::Failure;

knob! {
    /// The number of partitions.
    COUNT = "hash_join.partitions", 32, at least 2
}

pub(super) struct Partitions<'a> {
    ctx: &'a Context<'a>,
    /// The number of key columns.
    keys: usize,
    /// Left and right side of each partition, until all rows are written.
    writers: Vec<(Writer<'a>, Writer<'a>)>,
    /// Left and right side of the partitions still to join, the next one last.
    files: Vec<(Rc<File>, Rc<File>)>,
    /// Left and right rows whose keys fail to evaluate.
    unknown: (Batch, Batch),
    memory: Memory<'a>,
    current: Option<Current<'a>>,
}

struct Current<'a> {
    left: Rc<File>,
    right: Reader,
    memory: Memory<'a>,
    part: Option<Part>,
    /// Which left rows have had a partner in an earlier part. Unused if one part suffices.
    partnered: Vec<bool>,
}

/// As many of a partition's right rows as fit in memory.
struct Part {
    table: Table,
    left: Reader,
    probe: Probe,
    /// The position in the partition of the first row of the current left batch, and the length of that batch.
    base: usize,
    count: usize,
    left_done: bool,
    /// The next right row to check for having had no partner.
    lone: usize,
    /// No right rows follow these.
    last: bool,
    /// This part is the whole partition.
    only: bool,
}

impl<'a> Partitions<'a> {
    pub fn new(ctx: &'a Context<'a>, keys: usize, shape: Shape) -> Result<Self, Failure> {
        let writers =
            (0..COUNT.get()).map(|_| Ok((Writer::new(ctx)?, Writer::new(ctx)?))).collect::<Result<_, Failure>>()?;
        let unknown = (Batch::new(shape.left), Batch::new(shape.right));
        Ok(Self { ctx, keys, writers, files: Vec::new(), unknown, memory: Memory::new(ctx), current: None })
    }

    /// The partition of a hash. It uses other bits than the hash table does, or the rows of one partition would collide
    /// there.
    fn of(hash: u64) -> usize {
        (hash >> 40) as usize % COUNT.get()
    }

    pub fn add_right(&mut self, batch: &Batch, condition: &mut Condition<'_>, env: Env<'_>) -> Result<(), Failure> {
        self.ctx.step(batch.len())?;
        for (position, row) in batch.iter().enumerate() {
            let keeps = condition.keeps_right();
            let Some(key) = condition.right.of_any(batch, position, env)? else {
                self.memory.must_take(size_of_val(row))?;
                // Partition 0 gets the row as well: an outer join still has to return it.
                self.unknown.1.push(row);
                self.writers[0].1.write_row(row)?;
                continue;
            };
            if key.is_comparable() || keeps {
                self.writers[Self::of(key.image().hash)].1.write_row(row)?;
            }
        }
        Ok(())
    }

    /// Adds left rows. All right rows must have been added.
    pub fn add_left(&mut self, batch: &Batch, condition: &mut Condition<'_>, env: Env<'_>) -> Result<(), Failure> {
        self.ctx.step(batch.len())?;
        for (position, row) in batch.iter().enumerate() {
            for right in self.unknown.1.iter() {
                condition.fail(row, right, env)?;
            }
            let Some(key) = condition.left.of_any(batch, position, env)? else {
                self.memory.must_take(size_of_val(row))?;
                self.unknown.0.push(row);
                self.writers[0].0.write_row(row)?;
                continue;
            };
            if key.is_comparable() || condition.shape.gives_lone_left() {
                self.writers[Self::of(key.image().hash)].0.write_row(row)?;
            }
        }
        Ok(())
    }

    /// Ends the input, and compares the left rows without a key with all right rows.
    pub fn seal(&mut self, condition: &Condition<'_>, env: Env<'_>) -> Result<(), Failure> {
        for (left, right) in self.writers.drain(..).rev() {
            self.files.push((Rc::new(left.finish()?), Rc::new(right.finish()?)));
        }
        if self.unknown.0.is_empty() {
            return Ok(());
        }
        for (_, right) in &self.files {
            let mut reader = Reader::new(Rc::clone(right));
            let mut rows = Batch::new(condition.shape.right);
            while reader.read_rows(&mut rows, WANTED.get())? {
                let batch = std::mem::replace(&mut rows, Batch::new(condition.shape.right));
                for left in self.unknown.0.iter() {
                    for right in batch.iter() {
                        condition.fail(left, right, env)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Joins until `out` has `want` rows or no partition is left.
    pub fn run(
        &mut self,
        condition: &mut Condition<'_>,
        env: Env<'_>,
        (out, want): (&mut Batch, usize),
    ) -> Result<(), Failure> {
        while out.len() < want {
            if self.current.is_none() {
                let Some((left, right)) = self.files.pop() else { break };
                let (right, memory) = (Reader::new(right), Memory::new(self.ctx));
                self.current = Some(Current { left, right, memory, part: None, partnered: Vec::new() });
            }
            let Some(current) = &mut self.current else { break };
            if current.run(self.keys, condition, env, (out, want))? {
                self.current = None;
            }
        }
        Ok(())
    }
}

impl Current<'_> {
    /// Fills a hash table with the next right rows, up to their end or the memory limit.
    fn load(&mut self, keys: usize, condition: &mut Condition<'_>, env: Env<'_>, only: bool) -> Result<Part, Failure> {
        self.memory.clear();
        let mut table = Table::new(condition, keys);
        let mut last = true;
        let mut batch = Batch::new(condition.shape.right);
        while self.right.read_rows(&mut batch, (WANTED.get() / 8).max(1))? {
            let rows = std::mem::replace(&mut batch, Batch::new(condition.shape.right));
            if !self.memory.take(table.add(rows, condition, env)?) {
                last = false;
                break;
            }
        }
        let left = Reader::new(Rc::clone(&self.left));
        let probe = Probe::default();
        let only = only && last;
        Ok(Part { table, left, probe, base: 0, count: 0, left_done: false, lone: 0, last, only })
    }

    /// Joins until `out` has `want` rows. Returns whether the partition is finished.
    fn run(
        &mut self,
        keys: usize,
        condition: &mut Condition<'_>,
        env: Env<'_>,
        (out, want): (&mut Batch, usize),
    ) -> Result<bool, Failure> {
        let mut part = match self.part.take() {
            Some(part) => part,
            None => self.load(keys, condition, env, true)?,
        };
        let shape = condition.shape;
        while out.len() < want {
            // All left rows have been probed against this part.
            if part.left_done {
                if shape.gives_lone_right() {
                    part.lone = part.table.push_lone(shape, part.lone, out, want);
                    if part.lone < part.table.rows.len() {
                        continue;
                    }
                }
                if part.last {
                    return Ok(true);
                }
                part = self.load(keys, condition, env, false)?;
            } else if part.probe.is_through() {
                part.base += part.count;
                let mut rows = Batch::new(shape.left);
                part.left_done = !part.left.read_rows(&mut rows, WANTED.get())?;
                part.count = rows.len();
                if !part.only && self.partnered.len() < part.base + part.count {
                    self.memory.count(part.base + part.count)?;
                    self.partnered.resize(part.base + part.count, false);
                }
                part.probe.start(rows);
            } else {
                // Only the last part knows which left rows had no partner at all.
                let known = &mut self.partnered[..];
                let known = if part.only { None } else { Some(&mut known[part.base..part.base + part.count]) };
                part.probe.run(&part.table, condition, env, (out, want), (known, part.last))?;
            }
        }
        self.part = Some(part);
        Ok(false)
    }
}
