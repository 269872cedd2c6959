//! Divides the operations of an episode into lives, and puts faults among them.
//!
//! Faults that a store survives come often: space runs out and returns, and single reads go wrong. A fault that ends the process
//! comes late in its life. Lives without operations follow some crashes, and are hit during their recovery.

use sim_core::machine::{Class, Fault, Life, scaled};
use sim_hardware::disk::{AimedFault, Effect, Kind};
use sim_hardware::faults::FaultName;

use super::operation::{Value, Write};
use super::{Operation, Scenario, damage};
use sim_hardware::draw::{Draw, below, chance};
use sim_harness::Overrides;
use sim_harness::swarm::choose;

/// The faults that an episode can have.
pub(super) struct Faults<'a> {
    classes: &'a [Class],
    /// Those that mostly end a process.
    fatal: Vec<(Effect, Kind)>,
    transient: Vec<(Effect, Kind)>,
    sector: u16,
    /// Whether a start can go on while its writes wait for space, and a sector that was never written can read as noise.
    hides_zeros: bool,
}

impl<'a> Faults<'a> {
    pub fn new(classes: &'a [Class], overrides: &Overrides, plan: &Scenario) -> Self {
        let (mut fatal, mut transient) = (Vec::new(), Vec::new());
        let at_changes = |effect| [Kind::Sync, Kind::Sync, Kind::Write, Kind::Name].map(|kind| (effect, kind));
        for class in classes {
            match class {
                Class::Crashes => {
                    for (name, effect) in [(FaultName::Kill, Effect::Kill), (FaultName::PowerLoss, Effect::PowerLoss)] {
                        if overrides.only().is_none_or(|names| names.contains(&name)) {
                            fatal.extend(at_changes(effect));
                        }
                    }
                }
                Class::Errors => {
                    fatal.extend(at_changes(Effect::Error).repeat(2));
                    transient.push((Effect::Error, Kind::Read));
                }
                Class::DroppedPages => fatal.extend([(Effect::DroppedPages, Kind::Sync); 8]),
                Class::FullDisk => {
                    fatal.extend(at_changes(Effect::NoSpace));
                    transient.extend([(Effect::NoSpace, Kind::Write); 2]);
                }
                Class::WrongReads => {
                    transient.extend([(Effect::RottenRead, Kind::Read), (Effect::MisdirectedRead, Kind::Read)]);
                }
                _ => {}
            }
        }
        let shows_noise = plan.options.engine.encrypted || plan.drive.old_blocks_ppm > 0;
        let (sector, hides_zeros) = (plan.drive.device.sector as u16, plan.options.defers_writes && shows_noise);
        Self { classes, fatal, transient, sector, hides_zeros }
    }

    /// With `begins_calmly`, the first life has faults only at its end, so that the run has something to lose.
    pub fn lives(
        &self,
        random: &mut impl Draw,
        operations: Vec<Operation>,
        begins_calmly: bool,
    ) -> Vec<Life<Operation>> {
        let longest = if self.has_damage() { 40 } else { choose(random, &[12, 30, 30, 60, 120]) };
        let longest = longest.min(operations.len() as u64 / 2);
        let mut operations = operations.into_iter();
        let mut lives = Vec::new();
        while lives.is_empty() || operations.len() > 0 {
            let share: Vec<_> = operations.by_ref().take(1 + below(random, longest) as usize).collect();
            if begins_calmly && lives.is_empty() {
                lives.push(Life { faults: Vec::from_iter(self.crash(random)), operations: share });
                continue;
            }
            if self.has_damage() {
                lives.extend(self.damaged_lives(random, share));
                continue;
            }
            while chance(random, 300_000) {
                lives.push(self.life(random, Vec::new()));
            }
            lives.extend(self.retry_after_failed_recovery(random, &share).into_iter().flatten());
            // About one series in 40 leaves the sectors that would complete its batch.
            for _ in 0..8 {
                lives.extend(self.interrupted_recoveries(random, &share).into_iter().flatten());
            }
            lives.push(self.life(random, share));
        }
        lives
    }

    /// A power loss hits two batches, a sync of the recovery fails, and the first batch is tried again. Its record ends where
    /// that of the second batch began, which must not come back. Independent batches rarely have equal lengths.
    fn retry_after_failed_recovery(
        &self,
        random: &mut impl Draw,
        operations: &[Operation],
    ) -> Option<[Life<Operation>; 3]> {
        let needed = [(Effect::PowerLoss, Kind::Sync), (Effect::DroppedPages, Kind::Sync)];
        if !needed.iter().all(|fault| self.fatal.contains(fault)) || chance(random, 500_000) {
            return None;
        }
        let mut batches = operations.iter().filter(|operation| matches!(operation, Operation::Apply(_))).cloned();
        let (first, second) = (batches.next()?, batches.next()?);
        // The first two syncs of a start are those of directories.
        let fault = AimedFault { effect: Effect::DroppedPages, kind: Kind::Sync, after: 2 + scaled(random, 4) as u16 };
        Some([
            Life { faults: vec![Fault::PowerLoss], operations: vec![first.clone(), second] },
            Life { faults: vec![Fault::Aimed(fault)], operations: Vec::new() },
            Life { faults: vec![Fault::PowerLoss], operations: vec![first] },
        ])
    }

    /// A power loss tears a batch of zeros, and a start without space goes on without that batch. Then the power fails at each
    /// sync of the recovery in turn. Recovery writes zeros too, and the batch must not come back.
    fn interrupted_recoveries(&self, random: &mut impl Draw, operations: &[Operation]) -> Option<Vec<Life<Operation>>> {
        let needed = [(Effect::PowerLoss, Kind::Sync), (Effect::NoSpace, Kind::Write)];
        if !self.hides_zeros || !needed.iter().all(|fault| self.fatal.contains(fault)) {
            return None;
        }
        let key = operations.iter().flat_map(Operation::writes).next()?.key;
        let zeros = Value::zeros(3 * self.sector + below(random, 2 * u64::from(self.sector)) as u16);
        let batch = Operation::Apply(vec![Write { key, value: Some(zeros) }]);
        let aimed = |effect, kind, after| Fault::Aimed(AimedFault { effect, kind, after });
        let start = |faults| Life { faults, operations: Vec::new() };
        let mut lives = vec![
            Life { faults: vec![Fault::PowerLoss], operations: vec![batch] },
            start(vec![aimed(Effect::NoSpace, Kind::Write, 0), Fault::PowerLoss]),
        ];
        // The first two syncs of a start are those of directories.
        lives.extend((2..8).map(|after| start(vec![aimed(Effect::PowerLoss, Kind::Sync, after)])));
        Some(lives)
    }

    /// A life that works, and the starts that meet a series of damage to its files.
    fn damaged_lives(&self, random: &mut impl Draw, mut operations: Vec<Operation>) -> Vec<Life<Operation>> {
        // Only what is flushed must not get lost.
        if chance(random, 600_000) {
            operations.push(Operation::Flush);
        }
        let mut lives = Vec::new();
        let mut life = self.mostly_calm_life(random, operations);
        for damage in damage::series(random, life.faults.is_empty()) {
            life.faults.push(damage);
            lives.push(std::mem::replace(&mut life, self.mostly_calm_life(random, Vec::new())));
        }
        lives.push(life);
        // Without this second start, the next operations meet the last damage.
        if chance(random, 800_000) {
            lives.push(self.mostly_calm_life(random, Vec::new()));
        }
        lives
    }

    fn mostly_calm_life(&self, random: &mut impl Draw, operations: Vec<Operation>) -> Life<Operation> {
        match below(random, 4) {
            0 => self.life(random, operations),
            1 => Life { faults: Vec::new(), operations },
            _ => Life { faults: Vec::from_iter(self.crash(random)), operations },
        }
    }

    fn has_damage(&self) -> bool {
        self.classes.iter().any(|class| matches!(class, Class::Damage(_)))
    }

    fn crash(&self, random: &mut impl Draw) -> Option<Fault> {
        let ends = [None, Some(Fault::Kill), Some(Fault::Kill), Some(Fault::PowerLoss), Some(Fault::PowerLoss)];
        choose(random, &ends).filter(|_| self.classes.contains(&Class::Crashes))
    }

    fn life(&self, random: &mut impl Draw, operations: Vec<Operation>) -> Life<Operation> {
        let mut faults = Vec::new();
        if chance(random, 15_000) {
            faults.push(Fault::SetAside);
        }
        if !self.classes.is_empty() && chance(random, 300_000) {
            faults.push(Fault::Unreliable);
        }
        if self.classes.contains(&Class::FullDisk) && chance(random, 200_000) {
            faults.push(Fault::Full { free: free_bytes(random).into() });
        }
        let at_start = if operations.is_empty() && chance(random, 700_000) { &self.fatal } else { &self.transient };
        faults.extend(aim(random, at_start, 10).map(Fault::Aimed));
        faults.extend(self.crash(random));
        Life { faults, operations: self.interleave(random, operations) }
    }

    fn interleave(&self, random: &mut impl Draw, operations: Vec<Operation>) -> Vec<Operation> {
        let fatal_at = if chance(random, 600_000) { operations.len().saturating_sub(6) } else { usize::MAX };
        let transient_ppm = choose(random, &[0, 100_000, 600_000]);
        let rates = [(50_000, 0), (400_000, 0), (0, 150_000), (0, 600_000)];
        let (space_ppm, squeeze_ppm) =
            if self.classes.contains(&Class::FullDisk) { choose(random, &rates) } else { (0, 0) };
        let mut all = Vec::new();
        for (index, operation) in operations.into_iter().enumerate() {
            if index == fatal_at {
                all.extend(aim(random, &self.fatal, 8).map(Operation::Aim));
            } else if index < fatal_at && chance(random, transient_ppm) {
                all.extend(aim(random, &self.transient, 2).map(Operation::Aim));
            }
            if chance(random, space_ppm) {
                let limit = Operation::LimitSpace { free: free_bytes(random) };
                all.push(if chance(random, 600_000) { limit } else { Operation::FreeSpace });
            }
            if self.has_damage() && chance(random, 40_000) {
                let (file, permille) = damage::place(random, 400_000);
                all.push(Operation::FlipBit { file, permille });
            }
            let is_small_batch = (1..8).contains(&operation.writes().len());
            if is_small_batch && index < fatal_at && self.classes.contains(&Class::FullDisk) && chance(random, 50_000) {
                all.extend(amid_background_work(random, operation));
            } else if chance(random, squeeze_ppm) {
                all.extend([
                    Operation::LimitSpace { free: scarce_bytes(random, &operation) },
                    operation,
                    Operation::FreeSpace,
                ]);
            } else {
                all.push(operation);
            }
        }
        all
    }
}

/// Aims at about as much work as so many syncs stand for.
fn aim(random: &mut impl Draw, choices: &[(Effect, Kind)], syncs: u64) -> Option<AimedFault> {
    let &(effect, kind) = choices.get(below(random, choices.len() as u64) as usize)?;
    let factor = if matches!(kind, Kind::Read | Kind::Write) { choose(random, &[1, 2, 8]) } else { 1 };
    Some(AimedFault { effect, kind, after: below(random, syncs * factor) as u16 })
}

fn free_bytes(random: &mut impl Draw) -> u32 {
    512 * scaled(random, 63) as u32
}

/// About what an operation needs, so that the space runs out in the middle of it, or in the background work that it pays for.
fn scarce_bytes(random: &mut impl Draw, operation: &Operation) -> u32 {
    let bytes: u64 =
        operation.writes().iter().map(|write| 32 + write.value.map_or(0, |value| u64::from(value.len))).sum();
    let most = (bytes + 512) << choose(random, &[0, 1, 1, 2, 3]);
    below(random, most) as u32
}

/// Begins background work, lets one of the first writes of a batch find no space, and completes the work.
fn amid_background_work(random: &mut impl Draw, batch: Operation) -> [Operation; 5] {
    let steps = 1 + below(random, 5) as u8;
    let work = if chance(random, 750_000) { Operation::Shrink { steps } } else { Operation::Checkpoint { steps } };
    let fault = AimedFault { effect: Effect::NoSpace, kind: Kind::Write, after: below(random, 3) as u16 };
    [Operation::FreeSpace, work, Operation::Aim(fault), batch, Operation::Settle]
}
