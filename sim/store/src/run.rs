//! Plays the lives of a store, and judges what each start finds.
//!
//! After damage to durable data, a store may refuse to work, but must not answer wrongly. Damage excuses much, so a long run
//! soon undoes it, in the disk and in the model.

use std::collections::VecDeque;

use engine::node::Freshness;
use engine::storage::{AnyStorage, Error, Pair, Storage};
use sim_core::machine::{Damage, Fault, Life, Machine};
use sim_core::threads::scheduled;
use sim_core::verdict::Verdict;
use sim_harness::StorageOptions;

use super::errors::Causes;
use super::keys::Keys;
use super::model::{Model, Recovered, differences};
use super::process::Process;
use super::reads::Answers;
use super::{Operation, Options, Scenario};
use sim_hardware::disk::SimDisk;

/// Compares what a store holds when it starts.
const RECOVERY: &str = "recovery";
/// Compares the answers of a store that runs.
pub(super) const READS: &str = "reads";
pub(super) const CHECKERS: [&str; 2] = [RECOVERY, READS];

/// Counts the runs in which a damaged store reports an error even without further faults.
pub const REFUSED: &str = "damaged store refused";
/// Counts the runs in which a damaged store has lost its last flush. Damage at the end of a log looks like a torn write.
pub const LAST_FLUSH_LOST: &str = "last flush lost to damage";
/// Counts the runs in which a misdirected write has taken earlier flushes too.
pub const FLUSHES_LOST: &str = "flushes lost to a misdirected write";

/// Damage is undone before the next damage, or after so many starts. The second one shows whether the first has destroyed the
/// evidence.
const DAMAGED_STARTS: usize = 2;

/// The store under test.
pub(super) struct Target<'a> {
    pub open: &'a dyn Fn(&Options, SimDisk, Freshness) -> Result<AnyStorage, Error>,
    /// The engine of a plugin promises only what [`Storage`] does.
    pub is_plugin: bool,
}

/// Why a life ends early.
pub(super) enum Stop {
    Failed(Error),
    /// Damage excuses a loss. The episode ends, unless the damage is undone.
    Excused,
    Judged(Verdict),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// Damage that is to be undone.
struct Damaged {
    /// The model at the image of the disk.
    model: Model,
    /// Whether the image is that of a store that has noted its end.
    is_closed: bool,
    starts: usize,
    /// Whether a read has found the damage, and the store could note that.
    is_noted: bool,
}

/// What outlasts the lives of one episode.
pub(super) struct Run<'a> {
    pub machine: &'a Machine,
    pub target: &'a Target<'a>,
    pub model: Model,
    pub causes: Causes<'a>,
    scenario: &'a Scenario,
    damaged: Option<Damaged>,
    /// Between two lives: whether the store has noted its end.
    is_closed: bool,
    /// From an attempt to set the store aside until a start that certainly leaves whole files.
    is_setting_aside: bool,
}

pub(super) async fn run(machine: &Machine, scenario: Scenario, target: Target<'_>) -> Result<(), Verdict> {
    for (index, mut episode) in super::episodes(scenario).into_iter().enumerate() {
        if target.is_plugin {
            super::make_portable(&mut episode);
        }
        if index > 0 {
            machine.begin_plan(&episode);
            machine.record(format!("episode {} begins on a new disk", index + 1));
        }
        let mut run = Run {
            machine,
            target: &target,
            model: Model::new(Keys::new(&episode.options)),
            causes: Causes::new(machine, machine.disk()),
            scenario: &episode,
            damaged: None,
            is_closed: false,
            is_setting_aside: false,
        };
        run.play().await?;
    }
    Ok(())
}

impl Run<'_> {
    async fn play(&mut self) -> Result<(), Verdict> {
        let (machine, scenario) = (self.machine, self.scenario);
        let last = Life { faults: Vec::new(), operations: vec![Operation::Check] };
        let mut pending: VecDeque<&Operation> = VecDeque::new();
        let mut options = scenario.options.clone();
        for (index, life) in scenario.lives.iter().chain([&last]).enumerate() {
            // The work that a life has not begun is left for the next one.
            pending.retain(|operation| !operation.is_fault());
            pending.extend(&life.operations);
            options.engine = options.configurations.apply(&scenario.options.engine, &life.faults);
            let is_last = index == scenario.lives.len();
            let (damages, faults): (Vec<Fault>, Vec<Fault>) =
                life.faults.iter().partition(|fault| matches!(fault, Fault::Damage { .. }));
            self.causes = Causes::new(machine, machine.begin_life(&faults));
            self.is_closed = false;
            let stop = self.live(&options, &faults, &mut pending).await?;
            let has_lost_data = matches!(stop, Some(Stop::Excused));
            if is_last && matches!(stop, Some(Stop::Failed(_))) {
                machine.count_fault(REFUSED);
            }
            let starts = if damages.is_empty() { DAMAGED_STARTS } else { 1 };
            if let Some(damaged) = self.damaged.take_if(|damaged| has_lost_data || damaged.starts >= starts) {
                machine.undo_damage();
                self.model = damaged.model;
                self.is_closed = damaged.is_closed;
            } else if has_lost_data {
                break;
            }
            for fault in damages {
                if let Fault::Damage { how, file, permille } = fault
                    && (self.is_closed || !how.is_bad_copy())
                {
                    self.damage(how, file, permille);
                }
            }
        }
        Ok(())
    }

    /// Returns why the life has ended early.
    async fn live(
        &mut self,
        options: &Options,
        faults: &[Fault],
        pending: &mut VecDeque<&Operation>,
    ) -> Result<Option<Stop>, Verdict> {
        let machine = self.machine;
        let mut process = match scheduled(|| self.open(options, faults)) {
            Ok(store) => Process::new(self, store),
            Err(error) => {
                self.explain(&error)?;
                machine.end_life(faults, || ());
                return Ok(Some(error.into()));
            }
        };
        let result = process.live(pending).await;
        match &result {
            Err(Stop::Judged(verdict)) => return Err(verdict.clone()),
            Err(Stop::Failed(error)) => process.explain(error)?,
            _ => {}
        }
        let mut is_closed = Ok(false);
        machine.end_life(faults, || {
            if result.is_ok() {
                is_closed = process.close().or_else(|error| process.explain(&error).map(|()| false));
            } else {
                // This promises nothing, but must do no harm.
                drop(process.store().close());
            }
            drop(process);
        });
        self.is_closed = is_closed?;
        Ok(result.err())
    }

    fn open(&mut self, options: &Options, faults: &[Fault]) -> Result<AnyStorage, Error> {
        if let Some(damaged) = &mut self.damaged {
            damaged.starts += 1;
        }
        let open = |freshness| (self.target.open)(options, self.causes.disk.clone(), freshness);
        if !faults.contains(&Fault::SetAside) || self.machine.damage().is_some() {
            match open(Freshness::Kept) {
                // A crash can leave half of the old files. A node then sets them aside again.
                Err(error) if error.is_loss() && self.is_setting_aside => {}
                opened => return opened,
            }
        }
        self.machine.record("the store is set aside".into());
        self.is_setting_aside = true;
        self.model.clear();
        let store = open(Freshness::Empty)?;
        if !self.machine.has_failed() {
            self.model.flush(self.model.position());
        }
        Ok(store)
    }

    pub fn damage(&mut self, how: Damage, file: u32, permille: u32) {
        let undoes = self.scenario.options.undoes_damage;
        // The model knows what one damage excuses. A second one could destroy the evidence of the first.
        if self.damaged.is_some() || self.is_setting_aside {
            return;
        }
        if undoes {
            self.causes.disk.save_image();
        }
        self.machine.destroy(how, file, permille);
        if self.machine.damage().is_none() {
            return;
        }
        self.damaged = undoes.then(|| Damaged {
            model: self.model.clone(),
            is_closed: self.is_closed,
            starts: 0,
            is_noted: false,
        });
        if matches!(how, Damage::MisdirectedWrite | Damage::LostWrite) {
            self.model.forget_close();
        }
    }

    /// Judges the pairs of a store that has just started.
    pub fn recover(&mut self, pairs: Result<Vec<Pair>, Error>) -> Result<(), Stop> {
        self.is_setting_aside &= self.machine.has_failed();
        if pairs.as_ref().is_err_and(Error::is_loss) {
            self.note_late_loss()?;
        }
        let pairs = pairs?;
        let (flushed, applied) = (self.model.flushed(), self.model.position());
        self.machine.compared(RECOVERY, 1 + pairs.len());
        let damage = self.machine.damage();
        let reach = match (damage, &self.scenario.options.engine.storage) {
            (Some(Damage::FlippedBit), _) => 0,
            // A new log of an LSM tree leaves out overwritten values, so distant batches can come to share a sector.
            (Some(Damage::Rot), StorageOptions::Lsm { .. }) => usize::MAX,
            _ => self.scenario.drive.device.sector as usize,
        };
        let (anomaly, what) = match self.model.recover(&pairs, reach) {
            Recovered::Right => {
                self.machine.record(format!("the store starts with {} of {applied} batches", self.model.position()));
                return Ok(());
            }
            Recovered::LostLastFlush if self.can_look_torn() => return Err(self.excuse(LAST_FLUSH_LOST)),
            // The last write may have been the only one that vouched for the batches which it has overwritten.
            Recovered::RolledBack if damage == Some(Damage::MisdirectedWrite) => return Err(self.excuse(FLUSHES_LOST)),
            Recovered::LostLastFlush => ("lost-last-flush", "without its last flushed batches"),
            Recovered::RolledBack => ("rolled-back", "without batches of several flushes"),
            Recovered::WrongData => ("wrong-data", "in a state that never existed"),
        };
        let message = format!("the store starts {what}: {applied} batches were applied, and {flushed} of them flushed");
        Err(self.differs(RECOVERY, anomaly, message, &Answers { found: pairs, expected: self.model.flushed_pairs() }))
    }

    /// Whether there is damage that can pass for a torn write. Encryption tells one or two flipped bits from that, unless an old
    /// block gives the file a wrong id.
    fn can_look_torn(&self) -> bool {
        let is_authenticated = self.scenario.options.engine.encrypted && self.scenario.drive.old_blocks_ppm == 0;
        let is_slight = |how| matches!(how, Damage::FlippedBit | Damage::RottenEdges);
        self.machine.damage().is_some_and(|how| !(is_authenticated && is_slight(how)))
    }

    /// A store has opened, and then found a loss. If it did so again and again, its node would never replace it.
    fn note_late_loss(&mut self) -> Result<(), Stop> {
        let Some(damaged) = self.damaged.as_mut().filter(|_| !self.target.is_plugin) else { return Ok(()) };
        // A B+ tree refuses to open once it has noted damage. The other stores read their files to see if it is still there.
        let reads_again = !matches!(self.scenario.options.engine.storage, StorageOptions::BTree { .. });
        if damaged.is_noted && !(reads_again && self.causes.may_have_hidden_damage()) {
            return Err(self.wrong(
                RECOVERY,
                "forgotten-damage",
                "the store opens with damage that it has found".into(),
            ));
        }
        damaged.is_noted = !self.causes.has_failed_change() && !self.machine.is_short_of_space();
        Ok(())
    }

    /// Checks that a fault has caused an error.
    pub fn explain(&self, error: &Error) -> Result<(), Verdict> {
        self.machine.record(format!("the store fails: {error}"));
        if self.causes.can_cause(error) || (self.target.is_plugin && self.machine.has_failed()) {
            return Ok(());
        }
        let message = format!("the store fails, although no fault can cause this error: {error}");
        Err(Verdict::Safety(self.machine.finding("errors", "no-cause", message, Vec::new())))
    }

    fn excuse(&self, loss: &str) -> Stop {
        self.machine.count_fault(loss);
        Stop::Excused
    }

    pub fn wrong(&self, checker: &str, anomaly: &str, message: String) -> Stop {
        Stop::Judged(Verdict::Safety(self.machine.finding(checker, anomaly, message, Vec::new())))
    }

    pub fn differs(&self, checker: &str, anomaly: &str, message: String, answers: &Answers) -> Stop {
        let evidence = differences(&self.model.keys, &answers.found, &answers.expected);
        Stop::Judged(Verdict::Safety(self.machine.finding(checker, anomaly, message, evidence)))
    }

    pub fn stuck(&self, message: &str) -> Stop {
        Stop::Judged(Verdict::Liveness(self.machine.finding("liveness", "no-progress", message.into(), Vec::new())))
    }
}
