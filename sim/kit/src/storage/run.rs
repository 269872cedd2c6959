//! Plays the lives of an engine, and compares each answer with the model. A last life without faults shows what has
//! survived.

use sim_core::machine::{Ending, Life, Machine};
use sim_core::tasks;
use sim_core::verdict::Verdict;

use super::model::{Model, Recovered, differences};
use super::operation::{Operation, Value, key_bytes};
use super::{Engine, Pair};
use crate::disk::{Death, Disk, Process};

const RECOVERY: &str = "recovery";
const READS: &str = "reads";
pub(super) const CHECKERS: [&str; 2] = [RECOVERY, READS];

/// Why a life ends early.
enum Stop {
    /// A fault has ended it, and the run goes on.
    Fault,
    Judged(Verdict),
}

pub(super) async fn run<E: Engine>(machine: &Machine, lives: &[Life<Operation>]) -> Result<(), Verdict> {
    let mut model = Model::default();
    let last = Life { faults: Vec::new(), operations: Vec::new() };
    for life in lives.iter().chain([&last]) {
        let process = Process::new(machine.begin_life(&life.faults));
        let mut run = Run { machine, process, model: &mut model, has_started: false };
        let mut engine: Option<E> = None;
        let result = run.live(&mut engine, &life.operations).await;
        let mut closed = Ok(());
        machine.end_life(&life.faults, || closed = run.process.shut_down(engine));
        if let Err(Stop::Judged(verdict)) = result {
            return Err(verdict);
        }
        closed.map_err(|message| run.panicked(message))?;
    }
    Ok(())
}

struct Run<'a> {
    machine: &'a Machine,
    process: Process,
    model: &'a mut Model,
    has_started: bool,
}

impl Run<'_> {
    /// Leaves the engine in `place`, because the faults of the life decide how it shuts down.
    async fn live<E: Engine>(&mut self, place: &mut Option<E>, operations: &[Operation]) -> Result<(), Stop> {
        // Each start after a durable commit is judged, also one that reports damage.
        self.machine.compared(RECOVERY, self.model.has_durable_commit().into());
        let engine = place.insert(self.call(|| E::open(Disk::of(&self.process)))?);
        self.recover(&self.everything(engine)?)?;
        self.has_started = true;
        for operation in operations {
            let result = self.operate(engine, operation);
            tasks::sleep_ns(self.machine.take_busy_ns()).await;
            let (ending, how) = match (&result, operation) {
                (Ok(()), Operation::Commit { .. }) => (Ending::Committed, "ok"),
                (Ok(()), _) => (Ending::Answered, "ok"),
                (Err(Stop::Fault), _) => (Ending::Unknown, "interrupted"),
                (Err(Stop::Judged(_)), _) => (Ending::Unknown, "wrong"),
            };
            self.machine.operation(ending, format!("{operation}: {how}"));
            result?;
        }
        self.compare("a scan of everything", &self.everything(engine)?, &self.model.scan(..))
    }

    fn recover(&mut self, pairs: &[Pair]) -> Result<(), Stop> {
        self.machine.record(format!("the engine starts with {} keys", pairs.len()));
        let (anomaly, what) = match self.model.recover(pairs) {
            Recovered::Right => return Ok(()),
            // Damage to the end of a log looks like a torn write.
            Recovered::Lost if self.machine.damage().is_some() => {
                self.machine.count_fault("commits lost to damage");
                return Ok(());
            }
            Recovered::Lost => ("lost", "an earlier state"),
            Recovered::Corrupt => ("corrupt", "a state that never existed"),
        };
        let message = format!("the engine starts in {what}, which differs from that of its last durable commit");
        Err(self.wrong(RECOVERY, anomaly, message, differences(pairs, &self.model.durable_pairs())))
    }

    fn operate(&mut self, engine: &mut impl Engine, operation: &Operation) -> Result<(), Stop> {
        match *operation {
            Operation::Commit { ref changes, durable } => {
                let writes: Vec<_> =
                    changes.iter().map(|change| (key_bytes(change.key), change.value.map(Value::bytes))).collect();
                // Even a commit that fails may be there at the next start.
                self.model.commit(changes);
                self.call(|| engine.commit(&writes, durable))?;
                if durable {
                    self.model.make_durable();
                }
                Ok(())
            }
            Operation::Get { key } => {
                let found = self.call(|| engine.get(&key_bytes(key)))?.map(|value| (key_bytes(key), value));
                self.compare(&format!("`{operation}`"), found.as_slice(), &self.model.scan(key..=key))
            }
            Operation::Scan { first, more } => {
                let last = first.saturating_add(more);
                let found = self.call(|| engine.scan(&key_bytes(first), &key_bytes(u32::from(last) + 1)))?;
                self.compare(&format!("`{operation}`"), &found, &self.model.scan(first..=last))
            }
            Operation::Maintain => self.call(|| engine.maintain()),
            Operation::CutPower { after_syncs } => {
                self.process.cut_power_after(after_syncs);
                Ok(())
            }
        }
    }

    /// The bounds are ASCII and not empty, because some engines take no other keys.
    fn everything(&self, engine: &mut impl Engine) -> Result<Vec<Pair>, Stop> {
        self.call(|| engine.scan(b"\0", b"\x7f"))
    }

    /// Calls the engine, and checks that an error has a fault as its cause.
    fn call<T>(&self, code: impl FnOnce() -> crate::Result<T>) -> Result<T, Stop> {
        self.process.call(code).map_err(|death| match death {
            Death::Crash => {
                self.machine.record_fault("power loss", "the power fails within a call".into());
                Stop::Fault
            }
            Death::Error(error) if self.machine.has_failed() || self.machine.is_short_of_space() => {
                self.machine.record(format!("the engine fails: {error}"));
                Stop::Fault
            }
            Death::Error(error) => {
                let (checker, anomaly) =
                    if self.has_started { ("errors", "no-cause") } else { (RECOVERY, "does-not-start") };
                let message = format!("the engine fails, although no fault has hit this process: {error}");
                self.wrong(checker, anomaly, message, Vec::new())
            }
            Death::Panic(message) => Stop::Judged(self.panicked(message)),
        })
    }

    fn compare(&self, read: &str, found: &[Pair], expected: &[Pair]) -> Result<(), Stop> {
        self.machine.compared(READS, 1 + expected.len());
        if found == expected {
            return Ok(());
        }
        Err(self.wrong(
            READS,
            "wrong-data",
            format!("{read} does not return what was committed"),
            differences(found, expected),
        ))
    }

    fn wrong(&self, checker: &str, anomaly: &str, message: String, evidence: Vec<String>) -> Stop {
        Stop::Judged(Verdict::Safety(self.machine.finding(checker, anomaly, message, evidence)))
    }

    fn panicked(&self, message: String) -> Verdict {
        Verdict::Panic(self.machine.finding("engine", "panic", message, Vec::new()))
    }
}
