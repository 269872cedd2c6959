//! Plays the lives of a store, and compares each answer with the model.
//!
//! An error ends a life, as it ends a node, and needs a fault as its cause. Only a batch that finds the disk full leaves the
//! store usable. After damage to durable data, a store may refuse to work, but must not answer wrongly.

use std::collections::VecDeque;
use std::ops::Bound;

use engine::storage::{Batch, Error, Pair, Storage, VERSION_BYTES, closed};
use sim_core::machine::{Damage, Ending, Life, Machine};
use sim_core::tasks;

use super::model::{Model, Recovered, differences};
use super::operation::{Operation, Write};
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

/// Why a life ends early.
enum Stop {
    Failed(Error),
    /// The run ends too. It passes if damage excuses a loss.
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
    scenarios::knobs::apply(&scenario.options.engine.knobs);
    let mut model =
        Model::new(scenario.options.key_padding, scenario.drive.device.sector).with_groups(scenario.options.group_keys);
    model.is_versioned = scenario.options.versioned;
    let mut run = Run { machine, model };
    let last = Life { faults: Vec::new(), operations: Vec::new() };
    // What a life has not begun is left for the next one.
    let mut pending = VecDeque::new();
    for (index, life) in scenario.lives.iter().chain([&last]).enumerate() {
        pending.extend(&life.operations);
        let disk = machine.begin_life(&life.faults);
        let (mut store, result) = match open(&scenario.options, disk.clone()) {
            Ok(mut store) => {
                let mut result = run.live(&mut store, &mut pending).await;
                if index == scenario.lives.len() && machine.damage().is_none() {
                    result = result.and_then(|()| Ok(check_structure(&store)?));
                }
                (Some(store), result)
            }
            Err(error) => (None, Err(Stop::Failed(error))),
        };
        match result {
            Ok(()) => {}
            Err(Stop::Judged(Verdict::Pass)) => return Ok(()),
            Err(Stop::Judged(verdict)) => return Err(verdict),
            Err(Stop::Failed(error)) => {
                run.explain(&error)?;
                if index == scenario.lives.len() {
                    machine.count_fault(REFUSED);
                }
            }
        }
        let mut closed = Ok(());
        machine.end_life(&life.faults, || match store.take().map(|mut store| store.close()) {
            Some(Err(error)) => closed = run.explain(&error),
            Some(Ok(())) if !machine.has_failed() && !machine.is_short_of_space() && has_marker(&disk) => {
                run.model.close();
            }
            Some(Ok(())) | None => {}
        });
        closed?;
        if disk.counters().misdirected_writes > 0 {
            run.model.forget_close();
        }
    }
    Ok(())
}

/// Whether the engine notes a clean shutdown. Other engines promise nothing when they are closed.
fn has_marker(disk: &SimDisk) -> bool {
    disk.files().iter().any(|(path, _)| path.rsplit('/').next().and_then(closed::label).is_some())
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

    async fn live(&mut self, store: &mut impl Storage, pending: &mut VecDeque<&Operation>) -> Result<(), Stop> {
        self.recover(store)?;
        while let Some(operation) = pending.pop_front() {
            let result = self.operate(store, operation);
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

    fn operate(&mut self, store: &mut impl Storage, operation: &Operation) -> Result<Ending, Stop> {
        let (model, position) = (&self.model, self.model.position());
        let state = model.present();
        let (found, expected): (Vec<Pair>, Vec<_>) = match *operation {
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
                return Ok(Ending::Answered);
            }
            Operation::Compact => return Ok(store.compact_step().map(|_| Ending::Answered)?),
            Operation::Shrink { steps } => {
                return match (0..steps).try_for_each(|_| store.shrink_step().map(drop)) {
                    Err(error) if !error.is_full() => Err(error.into()),
                    _ => Ok(Ending::Answered),
                };
            }
            Operation::Get { key } => {
                self.look_up_group(store, key)?;
                self.look_up_version(store, key)?;
                let found = store.get(&model.key(key))?.map(|value| (model.key(key), value));
                (Vec::from_iter(found), Vec::from_iter(state.get_key_value(&key)))
            }
            Operation::Find { key, reverse } => {
                let found = match store.find(&model.key(key), reverse)? {
                    Some((block, at)) => vec![(block.key(at).to_vec(), block.value(at)?.into_owned())],
                    None => Vec::new(),
                };
                (
                    found,
                    Vec::from_iter(if reverse { state.range(..=key).next_back() } else { state.range(key..).next() }),
                )
            }
            Operation::Scan { from, to, reverse } => {
                let scan = store.scan((Bound::Included(model.key(from)), Bound::Excluded(model.key(to))));
                let expected = state.range(from..to.max(from));
                if reverse {
                    (scan.rev().collect::<Result<_, _>>()?, expected.rev().collect())
                } else {
                    (scan.collect::<Result<_, _>>()?, expected.collect())
                }
            }
        };
        let expected: Vec<Pair> = expected.into_iter().map(|entry| model.pair(entry)).collect();
        self.compare(&operation.to_string(), &found, &expected).map(|()| Ending::Answered)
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
        let found = match store.find_version(&wanted)? {
            Some((block, at)) => Some((block.key(at).to_vec(), block.value(at)?.into_owned())),
            None => None,
        };
        let expected = self.model.present().range(..=key).next_back().map(|entry| self.model.pair(entry));
        let [found, expected] = [found, expected].map(|pair| pair.filter(|(key, _)| key.starts_with(&wanted[..stem])));
        self.compare(&format!("a lookup of the version {key}"), found.as_slice(), expected.as_slice())
    }

    /// Compares the pairs in the group of a key, if keys have groups.
    fn look_up_group(&self, store: &impl Storage, key: u16) -> Result<(), Stop> {
        let Some(group) = self.model.group(key) else { return Ok(()) };
        // A group with very many pairs is left to scans.
        let Some(block) = store.find_equal(&group)? else { return Ok(()) };
        let pair = |at| Ok((block.key(at).to_vec(), block.value(at)?.into_owned()));
        let found: Vec<Pair> = (0..block.len()).map(pair).collect::<Result<_, Error>>()?;
        let members = self.model.present().iter().filter(|(key, _)| self.model.group(**key).as_ref() == Some(&group));
        let expected: Vec<Pair> = members.map(|entry| self.model.pair(entry)).collect();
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
