//! A universe of one machine: a process that starts again and again on a disk that fails.
//!
//! This is all the hardware that a storage engine or an embedded database needs. Its scenario is a [`Plan`]: a list of
//! *lives* of the process, each with operations and [faults](Fault). [`play`] gives the system a [`Machine`], on which it
//! [begins](Machine::begin_life) and [ends](Machine::end_life) each life, and to which it tells what happens. From that, the
//! machine derives the digest, the counts and the story of the run.

mod faults;
mod plan;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use crate::branch::{Branch, PendingBranch};
use crate::digest::Digest;
use crate::directed::{Action, Director, Target};
use crate::event::{Event, Outcome, What};
use crate::hardware::disk::{Counters, SECTOR, SimDisk};
use crate::hardware::draw::{Dice, Draw as _};
use crate::hardware::streams::stream;
use crate::host::thread_cpu_us;
use crate::odds::Fork;
use crate::record::Story;
use crate::report::{Counts, Report, disk_faults};
use crate::verdict::{Finding, Verdict};
use crate::{Played, Purpose, isolation, tasks};

pub use faults::{Class, Damage, Drive, Fault, expected_counts, scaled};
pub use plan::{Invalid, Life, Plan};

/// The power loss of a branch comes after at most so many disk operations.
const BRANCH_OPERATIONS: u64 = 31;

/// What a directed test can do to a single machine.
pub const ACTIONS: &[Action] = &[Action::PowerOff];

/// Its number in events.
const NODE: u8 = 1;

/// What [`play`] needs to know about a system.
#[derive(Clone, Copy, Debug)]
pub struct Subject {
    /// The name of the scenario in reports.
    pub name: &'static str,
    /// The names of its checkers. A run in which one of them [compares](Machine::compared) nothing is vacuous.
    pub checkers: &'static [&'static str],
    pub stack_bytes: usize,
}

/// Plays a plan on a thread of its own. `run` is the first task, and returns the first violation that it finds.
pub fn play<Options: Clone + Sync + 'static, Operation: Clone + Sync + 'static>(
    subject: Subject,
    plan: &Plan<Options, Operation>,
    purpose: Purpose,
    run: impl AsyncFnOnce(Rc<Machine>, Plan<Options, Operation>) -> Result<(), Verdict> + Send + 'static,
) -> Played<()> {
    isolation::on_new_thread(subject.stack_bytes, || {
        let start_us = thread_cpu_us();
        let machine = Rc::new(Machine::new(
            subject,
            plan.seed,
            plan.drive,
            plan.branch(),
            Director::new(&plan.directions),
            purpose,
        ));
        machine.begin_plan(plan);
        let (shared, own) = (Rc::clone(&machine), plan.clone());
        let result = isolation::catch(|| tasks::run(plan.seed, async move { run(shared, own).await }));
        let mut played = machine.sum_up(result);
        played.report.cpu_us = thread_cpu_us() - start_us;
        played
    })
}

/// The disk of a run, and the record of what happens on it.
pub struct Machine {
    subject: Subject,
    seed: u64,
    evictions_ppm: Cell<u32>,
    disk: SimDisk,
    /// What has happened on the disks of earlier plans.
    earlier_disks: Cell<Counters>,
    lives: Cell<u32>,
    /// How many faults had hit a process when the present one started.
    hits_before: Cell<u64>,
    is_short_of_space: Cell<bool>,
    damage: Cell<Option<Damage>>,
    fork: Cell<Option<Fork>>,
    /// After a fork, these decide which later faults happen.
    dice: RefCell<Option<Dice>>,
    planned_lives: Cell<usize>,
    planned_operations: Cell<u64>,
    pending_branch: PendingBranch,
    director: Director,
    /// The source of the new random choices, once the run has branched.
    branch_dice: RefCell<Option<Dice>>,
    digest: RefCell<Digest>,
    counts: RefCell<Counts>,
    /// In the order of [`Subject::checkers`].
    comparisons: RefCell<Vec<u64>>,
    /// `None` if nobody has asked for the story.
    story: Option<RefCell<Story>>,
}

impl Machine {
    fn new(
        subject: Subject,
        seed: u64,
        drive: Drive,
        branch: Option<Branch>,
        director: Director,
        purpose: Purpose,
    ) -> Self {
        let disk = SimDisk::on_device(drive.disk, drive.device, stream(seed, "disk", 0));
        Self {
            subject,
            seed,
            evictions_ppm: Cell::new(0),
            disk,
            earlier_disks: Cell::default(),
            lives: Cell::new(0),
            hits_before: Cell::new(0),
            is_short_of_space: Cell::new(false),
            damage: Cell::new(None),
            fork: Cell::new(None),
            dice: RefCell::new(None),
            planned_lives: Cell::new(0),
            planned_operations: Cell::new(0),
            pending_branch: PendingBranch::new(branch, seed),
            director,
            branch_dice: RefCell::new(None),
            digest: RefCell::default(),
            counts: RefCell::default(),
            comparisons: RefCell::new(vec![0; subject.checkers.len()]),
            story: (purpose == Purpose::Story).then(RefCell::default),
        }
    }

    /// Puts in an empty disk for a further plan, which then runs as it would alone. [`play`] does this for the first one.
    pub fn begin_plan<Options: Clone, Operation: Clone>(&self, plan: &Plan<Options, Operation>) {
        let mut counters = self.disk.counters();
        counters.merge(&self.earlier_disks.get());
        self.earlier_disks.set(counters);
        self.disk.reset(plan.drive.disk, plan.drive.device, stream(plan.seed, "disk", 0));
        if self.lives.take() > 0 {
            self.disk.tell_time_us(tasks::now_ns() / 1_000);
        }
        for dice in [&self.dice, &self.branch_dice] {
            if let Some(dice) = dice.borrow_mut().as_mut() {
                self.disk.reseed(dice.draw());
            }
        }
        self.disk.set_old_blocks(plan.drive.old_blocks_ppm);
        // Remembering the last write costs a copy of each, so it is only done for disks that need it.
        let undoes_write =
            |fault: &Fault| matches!(fault, Fault::Damage { how: Damage::MisdirectedWrite | Damage::LostWrite, .. });
        self.disk.remember_writes(plan.lives.iter().flat_map(|life| &life.faults).any(undoes_write));
        self.evictions_ppm.set(plan.drive.evictions_ppm);
        self.damage.set(None);
        self.planned_lives.set(plan.lives.len());
        self.planned_operations.set(self.planned_operations.get() + plan.operations().count() as u64);
    }

    /// The present process's handle of the disk.
    pub fn disk(&self) -> SimDisk {
        self.disk.clone()
    }

    /// Leaves only so many bytes free. `None` removes the limit.
    pub fn limit_space(&self, free: Option<u64>) {
        self.disk.set_capacity(free.map(|free| self.disk.used().saturating_add(free)));
        self.is_short_of_space.set(free.is_some());
        if let Some(free) = free {
            self.count_fault("disk full");
            self.record_fault("disk full", format!("only {free} bytes are free"));
        }
    }

    /// Starts a process under these faults, and returns its handle of the disk.
    pub fn begin_life(&self, faults: &[Fault]) -> SimDisk {
        self.lives.set(self.lives.get() + 1);
        let life = self.lives.get();
        self.record_as(&format!("life {life} begins"), || What::Starts { life });
        // The first life gives the run something to lose, and a life after the planned ones audits the disk.
        if (2..=self.planned_lives.get()).contains(&(life as usize)) {
            self.director.begin(tasks::now_ns());
        }
        if life == 2 {
            self.show(None, What::Unrest);
        }
        let faults = &self.happening(faults);
        self.disk.restart();
        self.hits_before.set(hits(&self.disk.counters()));
        let is_unreliable = faults.contains(&Fault::Unreliable);
        self.disk.call_off_crash();
        self.disk.set_faults_enabled(is_unreliable);
        self.disk.set_evictions(if is_unreliable { self.evictions_ppm.get() } else { 0 });
        self.limit_space(None);
        for fault in faults {
            match *fault {
                Fault::Fork(fork) => self.fork.set(Some(fork)),
                Fault::PowerAfter { operations } => self.disk.crash_after(operations),
                Fault::Full { free } => self.limit_space(Some(free)),
                Fault::Aimed(fault) => self.disk.aim(fault),
                Fault::Unreliable
                | Fault::SetAside
                | Fault::Kill
                | Fault::PowerLoss
                | Fault::Damage { .. }
                | Fault::Branch(_)
                | Fault::Reconfigured { .. } => {}
            }
        }
        self.disk.clone()
    }

    /// Ends the process. `shut_down` must drop what the system holds. If a fault ends the process, the disk is gone by then.
    pub fn end_life(&self, faults: &[Fault], shut_down: impl FnOnce()) {
        let faults = &self.happening(faults);
        self.director.pause();
        let had_power = self.disk.is_running();
        if faults.contains(&Fault::PowerLoss) {
            self.disk.power_loss();
            self.record_fault("power loss", "the power is off".into());
        } else if faults.contains(&Fault::Kill) && self.disk.is_running() {
            self.disk.process_crash();
            self.count_fault("process crash");
            self.record_fault("process crash", "the process is killed".into());
        }
        shut_down();
        isolation::resume_caught_panic();
        let why = match (had_power, self.disk.is_running()) {
            (true, true) => "it shuts down",
            (true, false) => "it has crashed",
            (false, _) => "it has crashed in the middle of its work",
        };
        self.disk.process_crash();
        self.record_as(&format!("life {} ends", self.lives.get()), || What::Stops { why: why.into() });
        for fault in faults {
            if let Fault::Damage { how, file, permille } = *fault {
                self.destroy(how, file, permille);
            }
        }
    }

    /// All these faults, or most of them after a fork.
    fn happening(&self, faults: &[Fault]) -> Vec<Fault> {
        let mut dice = self.dice.borrow_mut();
        faults.iter().copied().filter(|_| dice.as_mut().is_none_or(Fork::keeps_fault)).collect()
    }

    /// Follows the directions and the branch of the plan. To be called after the system has worked.
    fn direct(&self) {
        self.director.note_work(Some(NODE), tasks::now_ns());
        while let Some(strike) =
            self.director.take_due(tasks::now_ns(), &|target| (target == Target::Node(NODE)).then_some(NODE))
        {
            if self.disk.is_running() {
                self.disk.power_loss();
                self.show(Some(NODE), What::fault("power loss", "the power is off".into(), [NODE], None));
            } else {
                self.director.hold_back(strike, "the process had crashed already");
            }
        }
        let Some((mut dice, crash)) = self.pending_branch.take_if_due(None) else { return };
        tasks::reseed(dice.draw());
        self.disk.reseed(dice.draw());
        // The first life gives the run something to lose, and a life after the planned ones audits the disk.
        if crash.is_some() && (2..=self.planned_lives.get()).contains(&(self.lives.get() as usize)) {
            self.disk.crash_after(scaled(&mut dice, BRANCH_OPERATIONS) as u32);
        }
        self.branch_dice.replace(Some(dice));
    }

    /// Replaces the dice of the system if the run has branched.
    #[doc(hidden)]
    pub fn renew_after_branch(&self, dice: &mut Dice) {
        if let Some(source) = self.branch_dice.borrow_mut().as_mut() {
            *dice = Dice::of([source.draw(), 0, 0, 0]);
        }
    }

    /// Does a [`Fault::Damage`] now. No process may run if it [is a bad copy](Damage::is_bad_copy).
    pub fn destroy(&self, how: Damage, file: u32, permille: u32) {
        let mut files = self.disk.files();
        // An empty file has nothing to destroy.
        files.retain(|(path, length)| *length > 0 && (path.contains('/') || !how.is_bad_copy()));
        let index = match file {
            Fault::LAST_FILE => files.iter().rposition(|(path, _)| path.contains('/')),
            _ => (file as usize).checked_rem(files.len()),
        };
        let Some((path, length)) = index.map(|index| &files[index]) else { return };
        let offset = (length - 1) * u64::from(permille) / 1_000;
        let damage = match how {
            Damage::FlippedBit => self.disk.flip_bit(path, offset),
            Damage::RottenEdges => {
                let first = offset - offset % SECTOR as u64;
                self.disk.flip_bit(path, first + SECTOR as u64 - 1);
                self.disk.flip_bit(path, first)
            }
            Damage::LostWrite => self.disk.lose_write(path, permille),
            Damage::Truncation => self.disk.copy_in_part(path, Some(offset)),
            Damage::MissingFile => self.disk.copy_in_part(path, None),
            Damage::Rot => self.disk.rot_at(path, permille),
            Damage::LostSector => self.disk.lose_sector_at(path, permille),
            Damage::MisdirectedWrite => self.disk.misdirect_last_write_at(path, permille),
        };
        if let Some(damage) = damage {
            self.damage.set(Some(how));
            self.count_fault(how.name());
            self.record_as(&format!("damage to {damage}"), || What::Disk { text: format!("damage to {damage}") });
        }
    }

    /// Between two lives, returns to the [image](SimDisk::save_image) of the disk, which must be from before any damage.
    pub fn undo_damage(&self) {
        assert!(self.disk.restore_image(), "an image was saved before the damage");
        self.damage.set(None);
        self.record("the disk is restored to what was durable before the damage".into());
    }

    /// How durable data was destroyed last. `None` if it never was, or if that was undone.
    pub fn damage(&self) -> Option<Damage> {
        self.damage.get()
    }

    /// Whether a fault has hit the present process, or durable data was destroyed. Otherwise, no operation has a reason to
    /// fail for its disk.
    pub fn has_failed(&self) -> bool {
        self.damage().is_some() || hits(&self.disk.counters()) > self.hits_before.get()
    }

    /// Whether the space of the present process is limited. It may then refuse a write before the disk does.
    pub fn is_short_of_space(&self) -> bool {
        self.is_short_of_space.get()
    }

    /// The time that disk operations have taken since the last call, in nanoseconds. The caller lets it pass.
    pub fn take_busy_ns(&self) -> u64 {
        self.direct();
        let busy_us = self.disk.take_busy_us();
        self.disk.tell_time_us(tasks::now_ns() / 1_000);
        busy_us * 1_000
    }

    /// Adds a note to the digest and to the story. The digest also covers the time, and how much the disk has done.
    #[expect(clippy::needless_pass_by_value, reason = "callers build the text for this call")]
    pub fn record(&self, text: String) {
        self.record_as(&text, || What::note(&text));
    }

    /// The same for a fault that has struck.
    #[expect(clippy::needless_pass_by_value, reason = "callers build the text for this call")]
    pub fn record_fault(&self, kind: &str, text: String) {
        self.record_as(&text, || What::fault(kind, text.clone(), [NODE], None));
    }

    /// Adds a text to the digest, and the event for which it stands to the story.
    pub fn record_as(&self, text: &str, what: impl Fn() -> What) {
        self.record_lazily(&[text.as_bytes()], &|| vec![what()]);
    }

    /// The digest takes `contents`. The events are made only if somebody reads them.
    pub fn record_lazily(&self, contents: &[&[u8]], events: &dyn Fn() -> Vec<What>) {
        self.direct();
        let (at_ns, disk) = (tasks::now_ns(), self.disk.counters());
        let mut digest = self.digest.borrow_mut();
        digest.event(0, &[at_ns, disk.operations, disk.bytes_written]);
        for bytes in contents {
            digest.bytes(bytes);
        }
        if let Some(mut dice) = Fork::take_if_due(&self.fork, digest.events()) {
            tasks::reseed(dice.draw());
            self.disk.reseed(dice.draw());
            self.dice.replace(Some(dice));
        }
        if let Some(story) = &self.story {
            story.borrow_mut().add_probes(digest.events(), at_ns, Some(NODE));
        }
        drop(digest);
        if self.story.is_some() || tracing::enabled!(tracing::Level::INFO) {
            for what in events() {
                tracing::info!("{what}");
                let is_of_client = matches!(what, What::Request { .. } | What::Answer { .. });
                self.show((!is_of_client).then_some(NODE), what);
            }
        }
    }

    fn show(&self, node: Option<u8>, what: What) {
        if let Some(story) = &self.story {
            story.borrow_mut().push(Event { n: self.digest.borrow().events(), at_ns: tasks::now_ns(), node, what });
        }
    }

    /// Counts and records an operation that has ended.
    #[expect(clippy::needless_pass_by_value, reason = "callers build the text for this call")]
    pub fn operation(&self, ending: Ending, text: String) {
        self.operation_of(1, ending, &text);
    }

    /// The same for one of several clients.
    pub fn operation_of(&self, client: u32, ending: Ending, text: &str) {
        let outcome = match ending {
            Ending::Answered | Ending::Committed => Outcome::Ok,
            Ending::Failed => Outcome::Failed,
            Ending::Unknown => Outcome::Unknown,
        };
        self.count_operation(ending);
        self.record_as(text, || What::answer(client, outcome, text.into()));
    }

    pub fn count_operation(&self, ending: Ending) {
        let is_faulty = self.has_failed() || self.is_short_of_space();
        let counts = &mut *self.counts.borrow_mut();
        match ending {
            Ending::Answered => counts.ok += 1,
            Ending::Committed => {
                counts.ok += 1;
                counts.committed += 1;
                counts.committed_under_fault += u64::from(is_faulty);
            }
            Ending::Failed => counts.failed += 1,
            Ending::Unknown => counts.unknown += 1,
        }
    }

    /// Counts a fault, or what the system has done about one.
    pub fn count_fault(&self, name: &str) {
        *self.counts.borrow_mut().faults.entry(name.into()).or_default() += 1;
    }

    /// Counts comparisons of one of the [checkers](Subject::checkers).
    pub fn compared(&self, checker: &str, count: usize) {
        let index = self.subject.checkers.iter().position(|name| *name == checker);
        self.comparisons.borrow_mut()[index.expect("a system lists its checkers")] += count as u64;
    }

    /// A finding that is made now.
    pub fn finding(&self, checker: &str, anomaly: &str, message: String, evidence: Vec<String>) -> Finding {
        let (event, time_us) = (self.digest.borrow().events(), tasks::now_ns() / 1_000);
        Finding {
            checker: checker.into(),
            anomaly: anomaly.into(),
            message,
            evidence,
            event,
            time_us,
            ..Finding::nothing()
        }
    }

    /// Sums up the run. The error of `result` is the message of a panic.
    fn sum_up(&self, result: Result<Result<(), Verdict>, String>) -> Played<()> {
        let (mut counts, mut disk, digest) = (self.counts.take(), self.disk.counters(), self.digest.borrow().clone());
        disk.merge(&self.earlier_disks.get());
        let fired = disk_faults(&disk).chain([("power loss", disk.power_losses)]).filter(|(_, count)| *count > 0);
        counts.faults.extend(fired.map(|(name, count)| (name.to_string(), count)));
        counts.operations_not_run =
            self.planned_operations.get().saturating_sub(counts.ok + counts.failed + counts.unknown);
        (counts.events, counts.virtual_us, counts.syncs) = (digest.events(), tasks::now_ns() / 1_000, disk.syncs);
        let checks = || self.subject.checkers.iter().copied().zip(self.comparisons.borrow().clone());
        let idle: Vec<&str> = checks().filter(|(_, count)| *count == 0).map(|(checker, _)| checker).collect();
        let vacuous = |anomaly, message| Verdict::Vacuous(self.finding("vacuity", anomaly, message, Vec::new()));
        let outcome = match (result, idle.first()) {
            (Err(message), _) => Verdict::Panic(self.finding("engine", "panic", message, Vec::new())),
            (Ok(Err(verdict)), _) => verdict,
            (Ok(Ok(())), _) if counts.committed == 0 => vacuous("no-operations", "no write has succeeded".into()),
            (Ok(Ok(())), Some(checker)) => {
                vacuous("no-comparisons", format!("the checker {checker} had nothing to compare"))
            }
            (Ok(Ok(())), None) => Verdict::Pass,
        };
        let report = Report {
            outcome,
            digest: digest.to_string(),
            counts,
            account: self.director.account(),
            checks: checks().map(|(checker, count)| (checker.to_string(), count)).collect(),
            probes: engine_base::probe::counts().into_iter().map(|(name, hits)| (name.to_string(), hits)).collect(),
            ..Report::new(self.seed, self.subject.name)
        };
        let story = self.story.as_ref().map(RefCell::take).unwrap_or_default().events;
        Played { report, idle: idle.into_iter().collect(), story, log: Vec::new() }
    }
}

/// How an operation has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    /// It has succeeded without a write.
    Answered,
    /// It has succeeded with a write.
    Committed,
    /// It certainly had no effect.
    Failed,
    /// It may have had an effect.
    Unknown,
}

/// How many faults a process could have noticed.
fn hits(disk: &Counters) -> u64 {
    let errors = disk.eio_reads + disk.eio_writes + disk.eio_syncs + disk.no_space;
    errors + disk.rotten_reads + disk.misdirected_reads + disk.evicted_pages + disk.power_losses + disk.process_crashes
}
