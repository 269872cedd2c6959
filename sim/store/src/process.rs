//! Plays the operations of one life on an open store, and compares each answer with the model.
//!
//! An error ends a life, as it ends a node, and a built-in engine must refuse all work after it. Only a full disk leaves the
//! store usable.

use std::collections::VecDeque;
use std::rc::Rc;

use engine::disk::Disk;
use engine::storage::{AnyStorage, Batch, Checkpoint, Error, Flushing, Progress, Storage, closed};
use sim_core::in_words;
use sim_core::machine::{Damage, Ending};
use sim_core::tasks;
use sim_core::threads::scheduled;
use sim_core::verdict::Verdict;

use super::operation::{Operation, Write};
use super::readers::read_together;
use super::reads::{self, Answers, HeldBlock};
use super::run::{READS, Run, Stop};

/// Background work on an idle store ends within so many steps.
const MOST_STEPS: usize = 200_000;

/// Work that is under way has the position at which it began.
pub(super) struct Process<'a, 'run> {
    run: &'a mut Run<'run>,
    /// Shared only while several threads read.
    store: Rc<AnyStorage>,
    flush: Option<(Flushing, usize)>,
    checkpoint: Option<(Checkpoint, usize)>,
    shrink: Option<usize>,
    block: Option<HeldBlock>,
    /// The last position that the store has called durable. That holds once no write waits for space.
    promised: usize,
}

impl<'a, 'run> Process<'a, 'run> {
    pub fn new(run: &'a mut Run<'run>, store: AnyStorage) -> Self {
        Self { run, store: Rc::new(store), flush: None, checkpoint: None, shrink: None, block: None, promised: 0 }
    }

    pub fn store(&mut self) -> &mut AnyStorage {
        Rc::get_mut(&mut self.store).expect("all readers have ended")
    }

    fn built_in(&self) -> Option<&AnyStorage> {
        (!self.run.target.is_plugin).then_some(&self.store)
    }

    fn is_behind(&self) -> bool {
        self.built_in().and_then(AnyStorage::disk).is_some_and(Disk::is_behind)
    }

    fn promise(&mut self, position: usize) {
        self.promised = self.promised.max(position);
        if !self.is_behind() {
            self.run.model.flush(self.promised);
        }
    }

    /// Reads an undamaged store without faults, and leaves its caches as they are.
    fn observe<T>(&self, read: impl FnOnce(&AnyStorage) -> T) -> T {
        scheduled(|| match self.built_in().filter(|_| self.run.machine.damage().is_none()) {
            Some(store) => self.run.causes.disk.unseen(|| store.unnoticed(|| read(&self.store))),
            None => read(&self.store),
        })
    }

    pub async fn live(&mut self, pending: &mut VecDeque<&Operation>) -> Result<(), Stop> {
        let pairs = self.observe(reads::everything);
        self.run.recover(pairs)?;
        // A store makes durable what its recovery has found, because others build on it.
        self.promise(self.run.model.position());
        let has_work = !pending.is_empty();
        while let Some(operation) = pending.pop_front() {
            self.step(operation).await?;
        }
        self.read_held()?;
        if has_work {
            let answers = scheduled(|| reads::audit(&*self.store, &self.run.model))?;
            self.judge(&"a read of everything", &answers)?;
        }
        self.check_status()
    }

    async fn step(&mut self, operation: &Operation) -> Result<(), Stop> {
        self.run.causes.begin_operation();
        let result = match operation {
            Operation::ReadTogether(reads) => self.read_together(reads).await,
            _ => scheduled(|| self.operate(operation)),
        };
        let result = match result {
            Err(Stop::Failed(error)) if self.built_in().is_some() && operation.writes().is_empty() => {
                self.survive(error)
            }
            result => result,
        };
        let machine = self.run.machine;
        tasks::sleep_ns(machine.take_busy_ns()).await;
        let (ending, how) = match &result {
            Ok(Ending::Committed) => (Ending::Committed, format!("batch {}", self.run.model.position())),
            Ok(Ending::Failed) => (Ending::Failed, "no space".into()),
            Ok(ending) => (*ending, "ok".into()),
            Err(Stop::Failed(_)) => (Ending::Unknown, "fails".into()),
            Err(_) => (Ending::Answered, "wrong".into()),
        };
        machine.operation(ending, format!("{operation}: {how}"));
        if self.built_in().is_none() {
            return result.map(drop);
        }
        if let Err(Stop::Failed(error)) = &result {
            self.check_refusal(error)?;
        }
        result?;
        if matches!(operation, Operation::FreeSpace | Operation::LimitSpace { .. }) {
            self.catch_up()?;
        }
        self.check_status()
    }

    fn operate(&mut self, operation: &Operation) -> Result<Ending, Stop> {
        let position = self.run.model.position();
        match *operation {
            Operation::Apply(ref writes) => return self.apply(writes),
            Operation::ApplyDuringFlush(ref writes) => {
                let flushing = self.store.flushing();
                let ending = self.apply(writes)?;
                flushing.map_or_else(|| self.store().flush(), |flush| flush())?;
                self.promise(position);
                return Ok(ending);
            }
            Operation::Flush => {
                self.store().flush()?;
                self.promise(position);
            }
            Operation::SlowFlush if self.flush.is_some() => self.end_flush()?,
            Operation::SlowFlush => self.flush = self.store.flushing().map(|flush| (flush, position)),
            Operation::Compact => self.store().compact_step().map(drop)?,
            Operation::Shrink { steps } => self.shrink(steps.into())?,
            Operation::Checkpoint { steps } => self.checkpoint(steps.into())?,
            Operation::Settle => self.settle()?,
            Operation::Close => self.close().map(drop)?,
            Operation::Check => self.check_structure()?,
            Operation::FreeSpace => self.run.machine.limit_space(None),
            Operation::LimitSpace { free } => self.run.machine.limit_space(Some(free.into())),
            Operation::Aim(fault) => self.run.causes.disk.aim(fault),
            Operation::FlipBit { file, permille } => self.run.damage(Damage::FlippedBit, file, permille),
            Operation::HoldBlock { key, reverse } => {
                let block = HeldBlock::find(&*self.store, &self.run.model, key, reverse)?;
                self.read_held()?;
                self.block = Some(block);
            }
            _ => self.read(operation)?,
        }
        Ok(Ending::Answered)
    }

    /// Judges a read, and what an LSM tree has counted for it.
    fn read(&self, operation: &Operation) -> Result<(), Stop> {
        let before = self.store.lsm_use();
        self.judge(operation, &reads::answer(&*self.store, &self.run.model, operation)?)?;
        let Some((before, after)) = before.zip(self.store.lsm_use()) else { return Ok(()) };
        if after.reads - before.reads == after.misses - before.misses && after.cached_bytes <= after.capacity_bytes {
            return Ok(());
        }
        Err(self.run.wrong(READS, "wrong-count", in_words!("{operation} has changed {before:?} to {after:?}")))
    }

    fn apply(&mut self, writes: &[Write]) -> Result<Ending, Stop> {
        let operation =
            |write: &Write| (self.run.model.key(write.key), write.value.map(|value| value.bytes().to_vec()));
        let batch = Batch { operations: writes.iter().map(operation).collect() };
        let result = self.store().apply(batch).map(|()| Ending::Committed).or_else(|error| self.survive(error));
        // After any other error, the batch may be there at the next start.
        if !matches!(result, Ok(Ending::Failed)) {
            self.run.model.apply(writes);
        }
        result
    }

    /// Lets the life go on if the error is that of a full disk, and the store still works.
    fn survive(&self, error: Error) -> Result<Ending, Stop> {
        if !error.is_full() || !self.run.causes.can_cause(&error) {
            return Err(error.into());
        }
        if let Some(store) = self.built_in() {
            self.run.machine.record(format!("the store refuses: {error}"));
            let read = self.run.causes.disk.unseen(|| store.get(&[]));
            // A failed store quotes its first error. That may be another one, such as that of a flush beside this operation.
            if read
                .as_ref()
                .is_err_and(|refusal| !refusal.is_full() && refusal.to_string().ends_with(&error.to_string()))
            {
                let what = format!("the store has failed, but its error promises that nothing has changed: {error}");
                return Err(self.run.wrong("errors", "fatal-full-disk", what));
            }
            read?;
        }
        Ok(Ending::Failed)
    }

    /// After an error, the files and the memory of a store are in doubt.
    fn check_refusal(&mut self, error: &Error) -> Result<(), Stop> {
        let batch = Batch { operations: vec![(Vec::new(), None)] };
        if self.store.get(&[]).is_ok() || self.store().flush().is_ok() || self.store().apply(batch).is_ok() {
            return Err(self.run.wrong("errors", "goes-on", format!("the store still works after: {error}")));
        }
        // A flush that has begun before may fail. If it does not, its promise counts.
        self.end_flush().or(Ok(()))
    }

    fn catch_up(&mut self) -> Result<(), Error> {
        scheduled(|| self.built_in().and_then(AnyStorage::disk).map_or(Ok(()), Disk::catch_up))?;
        self.promise(self.promised);
        Ok(())
    }

    fn end_flush(&mut self) -> Result<(), Error> {
        let Some((flush, began)) = self.flush.take() else { return Ok(()) };
        flush().map(|()| self.promise(began))
    }

    async fn read_together(&mut self, reads: &[Operation]) -> Result<Ending, Stop> {
        let (flush, began) = self.flush.take().unzip();
        let Some(answers) = read_together(&self.store, &self.run.model, reads, flush).await else {
            return Err(self.run.stuck("readers wait for each other"));
        };
        self.judge(&"a read beside others", &answers?)?;
        self.promise(began.unwrap_or(0));
        Ok(Ending::Answered)
    }

    fn checkpoint(&mut self, steps: usize) -> Result<(), Error> {
        let (mut checkpoint, began) =
            self.checkpoint.take().unwrap_or((Checkpoint::default(), self.run.model.position()));
        for _ in 0..steps {
            if self.store().checkpoint_step(&mut checkpoint)? == Progress::Done {
                self.promise(began);
                return Ok(());
            }
        }
        self.checkpoint = Some((checkpoint, began));
        Ok(())
    }

    fn shrink(&mut self, steps: usize) -> Result<(), Stop> {
        let position = self.run.model.position();
        let began = self.shrink.take().unwrap_or(position);
        for _ in 0..steps {
            match self.store().shrink_step()? {
                Progress::Done if began == position => return self.check_garbage(),
                Progress::Done => return Ok(()),
                // The disk gets a millisecond for its work in the background.
                Progress::Waiting => self.run.causes.disk.idle(1_000),
                _ => {}
            }
        }
        self.shrink = Some(began);
        Ok(())
    }

    /// Completes the background work that is under way.
    fn settle(&mut self) -> Result<(), Stop> {
        if self.run.machine.is_short_of_space() || self.is_behind() {
            return Ok(());
        }
        if self.shrink.is_some() {
            self.shrink(MOST_STEPS)?;
        }
        if self.checkpoint.is_some() {
            self.checkpoint(MOST_STEPS)?;
        }
        for _ in 0..MOST_STEPS {
            self.run.causes.disk.idle(1_000);
            if self.is_behind() || !self.store().compact_step()? && self.shrink.is_none() && self.checkpoint.is_none() {
                return Ok(());
            }
        }
        Err(self.run.stuck("the background work of an idle store does not end"))
    }

    /// Returns whether the store has certainly noted its end. An engine without a marker promises nothing when it is closed.
    pub fn close(&mut self) -> Result<bool, Error> {
        self.store().close()?;
        let is_marker = |(path, _): &(String, u64)| path.rsplit('/').next().and_then(closed::label).is_some();
        let is_calm = !self.run.machine.has_failed() && !self.run.machine.is_short_of_space();
        let is_noted = is_calm && self.run.causes.disk.files().iter().any(is_marker);
        if is_noted {
            self.run.model.close();
        } else if self.built_in().is_some() {
            // A store that has failed need not report that when it is closed.
            self.run.causes.disk.unseen(|| self.store.get(&[]))?;
            self.promise(self.run.model.position());
        }
        Ok(is_noted)
    }

    /// Lets an undamaged store check what no read shows, such as its free pages and the depths of its hash buckets.
    fn check_structure(&self) -> Result<(), Error> {
        match self.built_in().filter(|_| self.run.machine.damage().is_none()) {
            Some(AnyStorage::BTree(tree)) => tree.survey().map(drop),
            Some(AnyStorage::Lsm(tree)) => tree.check(),
            _ => Ok(()),
        }
    }

    /// A store that has shrunk without a batch in between keeps only some slack.
    fn check_garbage(&self) -> Result<(), Stop> {
        let status = self.store.status();
        let slack = match self.built_in() {
            Some(AnyStorage::BTree(tree)) => status.live_disk_size / 2 + 64 * tree.page_size() as u64,
            Some(AnyStorage::BitCask(_)) => status.live_disk_size,
            Some(AnyStorage::Lsm(_)) => 0,
            _ => return Ok(()),
        };
        if status.garbage_disk_size() <= slack {
            return Ok(());
        }
        Err(self.run.wrong(READS, "garbage-left", in_words!("the store has shrunk, and reports {status:?}")))
    }

    fn check_status(&self) -> Result<(), Stop> {
        let status = self.store.status();
        let (keys, size) = (self.run.model.present().len() as u64, self.run.model.size() as u64);
        if status.keys == keys && (status.size == size || self.built_in().is_none()) {
            return Ok(());
        }
        let message =
            format!("the store counts {} keys in {} bytes, and has {keys} in {size}", status.keys, status.size);
        Err(self.run.wrong(READS, "wrong-count", message))
    }

    fn read_held(&mut self) -> Result<(), Stop> {
        let Some(block) = self.block.take() else { return Ok(()) };
        self.judge(&"a block that was held", &[block.read()?])
    }

    fn judge(&self, read: &dyn std::fmt::Display, answers: &[Answers]) -> Result<(), Stop> {
        for answer in answers {
            self.run.machine.compared(READS, 1 + answer.expected.len());
            if answer.found != answer.expected {
                let message = format!("{read} differs from the model after batch {}", self.run.model.position());
                return Err(self.run.differs(READS, "wrong-data", message, answer));
            }
        }
        Ok(())
    }

    /// Checks that a fault has caused an error.
    pub fn explain(&self, error: &Error) -> Result<(), Verdict> {
        self.run.explain(error)
    }
}
