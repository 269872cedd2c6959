//! Plays the lives of a store, and compares each answer with the model.
//!
//! An error ends a life, as it ends a node, and needs a fault as its cause. Only a batch that finds the disk full leaves the
//! store usable. After damage to durable data, a store may refuse to work, but must not answer wrongly.
//! Damage excuses every later error, so a long run undoes it after a few lives, in the disk and in the model.

use std::collections::VecDeque;
use std::ops::Bound;

use engine::storage::{Batch, Checkpoint, Error, Flushing, Pair, Progress, Storage, VERSION_BYTES, closed};
use sim_core::machine::{Damage, Ending, Fault, Life, Machine};
use sim_core::tasks;

use super::model::{Model, Recovered, differences};
use super::operation::{Operation, Write};
use super::reads::{self, Answers, HeldBlock, pair_at};
use super::{Options, Scenario};
use crate::hardware::disk::SimDisk;
use crate::run::verdict::Verdict;

/// Compares what a store holds when it starts.
const RECOVERY: &str = "recovery";
/// Compares the answers of a store that runs.
const READS: &str = "reads";
pub(super) const CHECKERS: [&str; 2] = [RECOVERY, READS];

/// Counts the runs in which a damaged store reports an error even without further faults.
pub const REFUSED: &str = "damaged store refused";
/// Counts the runs in which a damaged store has lost its last flush. Damage at the end of a log looks like a torn write.
pub const LAST_FLUSH_LOST: &str = "last flush lost to damage";
/// Counts the runs in which a misdirected write has taken earlier flushes too.
pub const FLUSHES_LOST: &str = "flushes lost to a misdirected write";

/// How many lives a store goes on with damage that is to be undone.
const DAMAGED_LIVES: usize = 3;

/// Why a life ends early.
enum Stop {
    Failed(Error),
    /// The run ends too, unless damage excuses a loss and is undone. With that excuse, the verdict is a pass.
    Judged(Verdict),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

pub(super) async fn run<S: Storage>(
    machine: &Machine,
    scenario: &Scenario,
    open: &dyn Fn(&Options, SimDisk) -> Result<S, Error>,
    check_structure: fn(&S) -> Result<(), Error>,
) -> Result<(), Verdict> {
    let mut model =
        Model::new(scenario.options.key_padding, scenario.drive.device.sector).with_groups(scenario.options.group_keys);
    model.is_versioned = scenario.options.versioned;
    let mut run = Run { machine, model };
    let last = Life { faults: Vec::new(), operations: Vec::new() };
    // What a life has not begun is left for the next one.
    let mut pending = VecDeque::new();
    let mut options = scenario.options.clone();
    // The model at the last image of the disk, and the index of the life that has ended then.
    let mut saved: Option<(Model, usize)> = None;
    for (index, life) in scenario.lives.iter().chain([&last]).enumerate() {
        pending.extend(&life.operations);
        options.engine = options.configurations.apply(&scenario.options.engine, &life.faults);
        let is_last = index == scenario.lives.len();
        let disk = machine.begin_life(&life.faults);
        let (mut store, result) = match open(&options, disk.clone()) {
            Ok(mut store) => {
                let process =
                    Process { disk: disk.clone(), check_structure, flush: None, checkpoint: None, block: None };
                let mut result = run.live(&mut store, process, &mut pending).await;
                if is_last && machine.damage().is_none() {
                    result = result.and_then(|()| Ok(check_structure(&store)?));
                }
                (Some(store), result)
            }
            Err(error) => (None, Err(Stop::Failed(error))),
        };
        let has_lost_data = matches!(result, Err(Stop::Judged(Verdict::Pass)));
        match result {
            Ok(()) => {}
            Err(Stop::Judged(Verdict::Pass)) if options.undoes_damage => {}
            Err(Stop::Judged(Verdict::Pass)) => return Ok(()),
            Err(Stop::Judged(verdict)) => return Err(verdict),
            Err(Stop::Failed(error)) => {
                run.explain(&error)?;
                if is_last {
                    machine.count_fault(REFUSED);
                }
            }
        }
        let is_damage = |fault: &Fault| matches!(fault, Fault::Damage { .. });
        let mut faults = life.faults.clone();
        if options.undoes_damage && machine.damage().is_some() {
            // The model knows what one damage excuses. A second one could destroy the evidence of the first.
            faults.retain(|fault| !is_damage(fault));
        }
        let mut closed = Ok(());
        machine.end_life(&faults, || {
            closed = store.take().map_or(Ok(()), |store| run.close(store, &disk));
            if options.undoes_damage && faults.iter().any(is_damage) {
                disk.save_image();
                saved = Some((run.model.clone(), index));
            }
        });
        closed?;
        if machine.damage().is_none() {
            continue;
        }
        if let Some((model, _)) = saved.take_if(|(_, since)| has_lost_data || index >= *since + DAMAGED_LIVES) {
            machine.undo_damage();
            run.model = model;
        } else if disk.counters().misdirected_writes > 0 {
            run.model.forget_close();
        }
    }
    Ok(())
}

/// Whether the engine notes a clean shutdown. Other engines promise nothing when they are closed.
fn has_marker(disk: &SimDisk) -> bool {
    disk.files().iter().any(|(path, _)| path.rsplit('/').next().and_then(closed::label).is_some())
}

/// What the operations of one life share. Work that is under way has the position at which it began.
struct Process<S> {
    disk: SimDisk,
    check_structure: fn(&S) -> Result<(), Error>,
    flush: Option<(Flushing, usize)>,
    checkpoint: Option<(Checkpoint, usize)>,
    block: Option<HeldBlock>,
}

struct Run<'a> {
    machine: &'a Machine,
    model: Model,
}

impl Run<'_> {
    /// Checks that a fault has caused an error.
    fn explain(&self, error: &Error) -> Result<(), Verdict> {
        self.machine.record(format!("the store fails: {error}"));
        if self.machine.has_failed() || (error.is_full() && self.machine.is_short_of_space()) {
            return Ok(());
        }
        let message = format!("the store fails, although no fault has hit this process: {error}");
        Err(Verdict::Safety(self.machine.finding("errors", "no-cause", message, Vec::new())))
    }

    fn close(&mut self, mut store: impl Storage, disk: &SimDisk) -> Result<(), Verdict> {
        let result = store.close();
        drop(store);
        if let Err(error) = result {
            return self.explain(&error);
        }
        if !self.machine.has_failed() && !self.machine.is_short_of_space() && has_marker(disk) {
            self.model.close();
        }
        Ok(())
    }

    async fn live<S: Storage>(
        &mut self,
        store: &mut S,
        mut process: Process<S>,
        pending: &mut VecDeque<&Operation>,
    ) -> Result<(), Stop> {
        self.recover(store)?;
        while let Some(operation) = pending.pop_front() {
            let result = self.operate(store, &mut process, operation);
            tasks::sleep_ns(self.machine.take_busy_ns()).await;
            let (ending, how) = match &result {
                Ok(Ending::Committed) => (Ending::Committed, format!("batch {}", self.model.position())),
                Ok(Ending::Failed) => (Ending::Failed, "no space".into()),
                Ok(ending) => (*ending, "ok".into()),
                Err(Stop::Failed(_)) => (Ending::Unknown, "fails".into()),
                Err(Stop::Judged(_)) => (Ending::Answered, "wrong".into()),
            };
            self.machine.operation(ending, format!("{operation}: {how}"));
            result?;
        }
        self.read_held(process.block.take())?;
        let expected: Vec<Pair> = self.model.present().iter().map(|entry| self.model.pair(entry)).collect();
        self.compare("a scan of everything", &everything(store)?, &expected)?;
        let mut keys: Vec<u16> = self.model.present().keys().copied().collect();
        keys.iter().try_for_each(|key| self.look_up_version(store, *key))?;
        keys.dedup_by_key(|key| self.model.group(*key));
        keys.into_iter().try_for_each(|key| self.look_up_group(store, key))?;
        let (counted, keys) = (store.status().keys, expected.len());
        if counted != keys as u64 {
            return Err(self.wrong(
                READS,
                "wrong-count",
                format!("the store counts {counted} keys, and has {keys}"),
                Vec::new(),
            ));
        }
        Ok(())
    }

    fn recover(&mut self, store: &impl Storage) -> Result<(), Stop> {
        let pairs = everything(store)?;
        let (flushed, applied) = (self.model.flushed(), self.model.position());
        self.machine.compared(RECOVERY, 1 + pairs.len());
        let (anomaly, what) = match self.model.recover(&pairs) {
            Recovered::Right => {
                self.machine.record(format!("the store starts with {} of {applied} batches", self.model.position()));
                return Ok(());
            }
            Recovered::LostLastFlush if self.machine.damage().is_some() => return Err(self.excuse(LAST_FLUSH_LOST)),
            // The last write may have been the only one that vouched for the batches which it has overwritten.
            Recovered::RolledBack if self.machine.damage() == Some(Damage::MisdirectedWrite) => {
                return Err(self.excuse(FLUSHES_LOST));
            }
            Recovered::LostLastFlush => ("lost-last-flush", "without its last flushed batches"),
            Recovered::RolledBack => ("rolled-back", "without batches of several flushes"),
            Recovered::WrongData => ("wrong-data", "in a state that never existed"),
        };
        let message = format!("the store starts {what}: {applied} batches were applied, and {flushed} of them flushed");
        Err(self.wrong(RECOVERY, anomaly, message, differences(&pairs, &self.model.flushed_pairs())))
    }

    fn operate<S: Storage>(
        &mut self,
        store: &mut S,
        process: &mut Process<S>,
        operation: &Operation,
    ) -> Result<Ending, Stop> {
        let position = self.model.position();
        match *operation {
            Operation::Apply(ref writes) => return self.apply(store, writes),
            Operation::ApplyDuringFlush(ref writes) => {
                let flushing = store.flushing();
                let ending = self.apply(store, writes)?;
                flushing.map_or_else(|| store.flush(), |flush| flush())?;
                self.model.flush(position);
                return Ok(ending);
            }
            Operation::Flush => {
                store.flush()?;
                self.model.flush(position);
            }
            Operation::SlowFlush => match process.flush.take() {
                Some((flush, began)) => {
                    flush()?;
                    self.model.flush(began);
                }
                None => process.flush = store.flushing().map(|flush| (flush, position)),
            },
            Operation::Compact => store.compact_step().map(drop)?,
            Operation::Shrink { steps } => match (0..steps).try_for_each(|_| store.shrink_step().map(drop)) {
                Err(error) if !error.is_full() => return Err(error.into()),
                _ => {}
            },
            Operation::Checkpoint { steps } => self.checkpoint(store, process, steps)?,
            Operation::Close => store.close()?,
            Operation::FreeSpace => process.disk.set_capacity(None),
            Operation::Check if self.machine.damage().is_some() => {}
            Operation::Check => (process.check_structure)(store)?,
            Operation::HoldBlock { key, reverse } => {
                let block = HeldBlock::find(store, &self.model, key, reverse)?;
                self.read_held(process.block.replace(block))?;
            }
            Operation::Get { key } => {
                self.look_up_group(store, key)?;
                self.look_up_version(store, key)?;
                self.judge(operation, &[reads::get(store, &self.model, key)?])?;
            }
            Operation::Find { key, reverse } => {
                self.judge(operation, &[reads::find(store, &self.model, key, reverse)?])?;
            }
            Operation::FindLast { key } => self.judge(operation, &reads::find_last(store, &self.model, key)?)?,
            Operation::FindRange { first, last } => {
                self.judge(operation, &[reads::find_range(store, &self.model, first, last)?])?;
            }
            Operation::Scan { from, to, reverse } => {
                self.judge(operation, &[reads::scan(store, &self.model, from, to, reverse)?])?;
            }
            Operation::ScanBothEnds { from, to, turns } => {
                self.judge(operation, &reads::scan_both_ends(store, &self.model, (from, to), turns)?)?;
            }
        }
        Ok(Ending::Answered)
    }

    fn checkpoint<S: Storage>(&mut self, store: &mut S, process: &mut Process<S>, steps: u8) -> Result<(), Error> {
        let (mut checkpoint, began) =
            process.checkpoint.take().unwrap_or((Checkpoint::default(), self.model.position()));
        for _ in 0..steps {
            match store.checkpoint_step(&mut checkpoint) {
                Ok(Progress::Done) => {
                    self.model.flush(began);
                    return Ok(());
                }
                Ok(_) => {}
                Err(error) if error.is_full() && self.machine.is_short_of_space() => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        process.checkpoint = Some((checkpoint, began));
        Ok(())
    }

    fn read_held(&self, block: Option<HeldBlock>) -> Result<(), Stop> {
        let Some(block) = block else { return Ok(()) };
        let Answers { found, expected } = block.read()?;
        self.machine.compared(READS, 1 + expected.len());
        if found == expected {
            return Ok(());
        }
        let message = "a held block does not have the pairs of the time when it was found".to_owned();
        Err(self.wrong(READS, "wrong-data", message, differences(&found, &expected)))
    }

    fn judge(&self, read: &Operation, answers: &[Answers]) -> Result<(), Stop> {
        let read = read.to_string();
        answers.iter().try_for_each(|Answers { found, expected }| self.compare(&read, found, expected))
    }

    fn apply(&mut self, store: &mut impl Storage, writes: &[Write]) -> Result<Ending, Stop> {
        let operations =
            writes.iter().map(|write| (self.model.key(write.key), write.value.map(|value| value.bytes().to_vec())));
        match store.apply(Batch { operations: operations.collect() }) {
            Err(error) if error.is_full() && self.machine.is_short_of_space() => Ok(Ending::Failed),
            result => {
                // After any other error, the batch may be there at the next start.
                self.model.apply(writes);
                Ok(result.map(|()| Ending::Committed)?)
            }
        }
    }

    /// Compares the newest version up to a key, if keys are versions.
    fn look_up_version(&self, store: &impl Storage, key: u16) -> Result<(), Stop> {
        let wanted = self.model.key(key);
        let Some(stem) = wanted.len().checked_sub(VERSION_BYTES).filter(|_| self.model.is_versioned) else {
            return Ok(());
        };
        let found = store.find_version(&wanted)?.map(|(block, at)| pair_at(&block, at)).transpose()?;
        let expected = self.model.present().range(..=key).next_back().map(|entry| self.model.pair(entry));
        let [found, expected] = [found, expected].map(|pair| pair.filter(|(key, _)| key.starts_with(&wanted[..stem])));
        self.compare(&format!("a lookup of the version {key}"), found.as_slice(), expected.as_slice())
    }

    /// Compares the pairs in the group of a key, if keys have groups.
    fn look_up_group(&self, store: &impl Storage, key: u16) -> Result<(), Stop> {
        let Some(group) = self.model.group(key) else { return Ok(()) };
        // A group with very many pairs is left to scans.
        let Some(block) = store.find_equal(&group)? else { return Ok(()) };
        let found: Vec<Pair> = (0..block.len()).map(|at| pair_at(&block, at)).collect::<Result<_, Error>>()?;
        let expected = self.model.members(key);
        self.compare(&format!("a lookup of the group of {key}"), &found, &expected)
    }

    fn compare(&self, read: &str, found: &[Pair], expected: &[Pair]) -> Result<(), Stop> {
        self.machine.compared(READS, 1 + expected.len());
        if found == expected {
            return Ok(());
        }
        let message = format!("{read} does not return the state after batch {}", self.model.position());
        Err(self.wrong(READS, "wrong-data", message, differences(found, expected)))
    }

    fn excuse(&self, loss: &str) -> Stop {
        self.machine.count_fault(loss);
        Stop::Judged(Verdict::Pass)
    }

    fn wrong(&self, checker: &str, anomaly: &str, message: String, evidence: Vec<String>) -> Stop {
        Stop::Judged(Verdict::Safety(self.machine.finding(checker, anomaly, message, evidence)))
    }
}

fn everything(store: &impl Storage) -> Result<Vec<Pair>, Error> {
    store.scan((Bound::Unbounded, Bound::Unbounded)).collect()
}
