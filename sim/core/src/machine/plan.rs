//! The part of a scenario that all systems on one machine share, and how it is drawn, checked, described and shrunk.

use serde::{Deserialize, Serialize};

use super::faults::{self, Class, Drive, Fault};
use crate::System;
use crate::branch::{Branch, Crash};
use crate::directed::Directions;
use crate::hardware::draw::{Draw, MILLION, below, chance};
use crate::hardware::faults::FaultName;
use crate::hardware::streams::stream;
use crate::odds::Fork;
use crate::report::number;
use crate::shrink::{Dimension, Shrinker, Size};

/// The most lives of a short plan, and of one round of a long one.
const DRAWN_LIVES: u64 = 7;

/// The longest time of a disk operation that a plan may have, in microseconds.
const SLOWEST_US: u64 = 10_000;

/// A scenario of one process with one disk. `Options` are those of the system, and `Operation` is what its users do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan<Options, Operation> {
    /// The seed of the random choices that are made during the run, such as what a power loss destroys.
    pub seed: u64,
    pub options: Options,
    pub drive: Drive,
    pub lives: Vec<Life<Operation>>,
    #[serde(default, skip_serializing_if = "Directions::is_empty")]
    pub directions: Directions,
}

/// One start of the process, until it ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Life<Operation> {
    pub faults: Vec<Fault>,
    pub operations: Vec<Operation>,
}

/// A field of a plan that has a value which is not allowed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {reason}")]
pub struct Invalid {
    /// The path of the field, like `drive.device.sector`.
    pub field: String,
    pub reason: String,
}

impl Invalid {
    /// Checks that a number is at least `least`, and at most `most`.
    pub fn unless_within(field: &str, value: u64, least: u64, most: u64) -> Result<(), Self> {
        if (least..=most).contains(&value) {
            return Ok(());
        }
        Err(Self { field: field.into(), reason: format!("{value} is not within {least} to {most}") })
    }
}

impl<Options: Clone, Operation: Clone> Plan<Options, Operation> {
    /// Draws a drive and faults of these classes, and shares the operations evenly among some lives.
    pub fn draw(
        seed: u64,
        classes: &[Class],
        options: impl FnOnce(&Drive) -> Options,
        operations: &[Operation],
    ) -> Self {
        Self::draw_from(seed, |name| stream(seed, name, 0), classes, options, operations)
    }

    /// Like [`Plan::draw`], with the caller's stream for the name of each component. `seed` only becomes that of the run.
    pub fn draw_from<R: Draw>(
        seed: u64,
        stream_of: impl Fn(&str) -> R,
        classes: &[Class],
        options: impl FnOnce(&Drive) -> Options,
        operations: &[Operation],
    ) -> Self {
        let drive = Drive::draw(&mut stream_of("drive"), classes);
        let random = &mut stream_of("lives");
        let count = 2 + below(random, DRAWN_LIVES - 1) as usize;
        let mut shares = operations.chunks(operations.len().div_ceil(count).max(1));
        let life = |faults| Life { faults, operations: shares.next().unwrap_or_default().to_vec() };
        Self {
            seed,
            options: options(&drive),
            drive,
            lives: faults::draw(random, classes, count).into_iter().map(life).collect(),
            directions: Directions::default(),
        }
    }

    /// Replaces the operations. If a life would get more than `per_life` of them, draws further rounds of lives.
    ///
    /// Like a short plan, each round begins with a calm life, and can have damage once. Crash loops follow some of its lives.
    pub fn fill(&mut self, random: &mut impl Draw, classes: &[Class], operations: &[Operation], per_life: usize) {
        let mut all: Vec<Vec<Fault>> = self.lives.drain(..).map(|life| life.faults).collect();
        let first_round = all.len();
        while all.len() * per_life.max(1) < operations.len() {
            let count = 2 + below(random, DRAWN_LIVES - 1) as usize;
            all.extend(faults::draw(random, classes, count));
        }
        let count = all.len();
        let start = |life: usize| (life * operations.len()).div_ceil(count);
        for (life, faults) in all.into_iter().enumerate() {
            self.lives.push(Life { faults, operations: operations[start(life)..start(life + 1)].to_vec() });
            if life >= first_round && classes.contains(&Class::Crashes) && chance(random, 200_000) {
                let crashes = faults::draw_crash_loop(random);
                self.lives.extend(crashes.into_iter().map(|faults| Life { faults, operations: Vec::new() }));
            }
        }
    }

    /// Removes the kills or the power losses unless they are named. [`Class::Crashes`] draws both.
    pub fn keep_crashes(&mut self, names: &[FaultName]) {
        let loses_power = names.contains(&FaultName::PowerLoss);
        if !loses_power {
            self.drive.device.crash_in_flight_ppm = 0;
        }
        for life in &mut self.lives {
            life.faults.retain(|fault| match fault {
                Fault::Kill => names.contains(&FaultName::Kill),
                Fault::PowerLoss | Fault::PowerAfter { .. } => loses_power,
                _ => true,
            });
        }
    }

    #[must_use]
    pub fn forked(&self, fork: Fork) -> Self {
        let mut plan = self.clone();
        if let Some(life) = plan.lives.first_mut() {
            life.faults.push(Fault::Fork(fork));
        }
        plan
    }

    /// See [`System::branched`]. A machine is killed only at the end of a life, so the crash is a power loss.
    #[doc(hidden)]
    #[must_use]
    pub fn branched(mut self, branch: Branch) -> Self {
        let loses_power = self.drive.device.crash_in_flight_ppm > 0;
        let branch = branch.restricted(|crash| loses_power && crash == Crash::PowerLoss);
        if let Some(life) = self.lives.first_mut() {
            life.faults.push(Fault::Branch(branch));
        }
        self
    }

    pub(super) fn branch(&self) -> Option<Branch> {
        self.lives.iter().flat_map(|life| &life.faults).find_map(|fault| match fault {
            Fault::Branch(branch) => Some(*branch),
            _ => None,
        })
    }

    pub fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.lives.iter().flat_map(|life| &life.operations)
    }

    /// Checks the drive and the faults.
    pub fn validate(&self) -> Result<(), Invalid> {
        validate(self.drive, &self.faults())
    }

    /// Describes the drive, and each life.
    pub fn rows(&self) -> Vec<(String, String)> {
        let lives = (1..).zip(&self.lives).map(|(number, life)| life_row(number, life.operations.len(), &life.faults));
        [drive_row(self.drive)].into_iter().chain(lives).chain(self.directions.rows()).collect()
    }

    /// See [`System::without_each_fault`].
    pub fn without_each_fault(&self) -> Vec<(String, Self)> {
        let all = self.faults();
        let without = |(place, (life, fault)): (usize, &(usize, Fault))| {
            let others = [&all[..place], &all[place + 1..]].concat();
            (format!("life {}: {fault}", life + 1), self.refilled(|life| &mut life.faults, others))
        };
        all.iter()
            .enumerate()
            .filter(|(_, (_, fault))| !matches!(fault, Fault::Reconfigured { .. }))
            .map(without)
            .collect()
    }

    /// The dimensions that [`Plan::shrink`] reduces. Each rate above 0 counts as a fault.
    pub fn size(&self) -> Size {
        let faults = self.faults().len() + self.drive.active_rates().len();
        let counts = [("lives", self.lives.len()), ("operations", self.operations().count()), ("faults", faults)];
        Size(counts.map(|(key, count)| Dimension::new(key, count as u64)).to_vec())
    }

    /// A pass of shrinking. It removes lives, faults, rates and operations.
    pub fn shrink<S: System<Scenario = Self>>(shrinker: &mut Shrinker<'_, S>) {
        Self::cut_end(shrinker);
        shrinker.reduce(|plan| plan.lives.clone(), |plan, lives| Self { lives, ..plan.clone() });
        // A restart may not matter, while the operations before and after it do.
        while shrinker.adopt((1..shrinker.best().lives.len()).map(|life| shrinker.best().joined(life)).collect()) {}
        shrinker.reduce(Self::faults, |plan, kept| plan.refilled(|life| &mut life.faults, kept));
        shrinker.reduce(
            |plan| plan.drive.active_rates(),
            |plan, kept| {
                let mut plan = plan.clone();
                for (field, ppm) in plan.drive.rates() {
                    *ppm = kept.iter().find(|(name, _)| *name == field).map_or(0, |(_, ppm)| *ppm);
                }
                plan
            },
        );
        shrinker.reduce(
            |plan| plan.listed(|life| &life.operations),
            |plan, kept| plan.refilled(|life| &mut life.operations, kept),
        );
    }

    /// Bisects a long plan for the life that fails. To remove the later ones changes nothing before the failure.
    fn cut_end<S: System<Scenario = Self>>(shrinker: &mut Shrinker<'_, S>) {
        let mut too_few = DRAWN_LIVES as usize;
        while too_few + 1 < shrinker.best().lives.len() {
            let mut shorter = shrinker.best().clone();
            let middle = too_few.midpoint(shorter.lives.len());
            shorter.lives.truncate(middle);
            if !shrinker.adopt(vec![shorter]) {
                too_few = middle;
            }
        }
    }

    fn faults(&self) -> Vec<(usize, Fault)> {
        self.listed(|life| &life.faults)
    }

    /// The items of one list of all lives, each with the index of its life.
    fn listed<T: Clone>(&self, list: fn(&Life<Operation>) -> &Vec<T>) -> Vec<(usize, T)> {
        let lives = self.lives.iter().enumerate();
        lives.flat_map(|(index, life)| list(life).iter().map(move |item| (index, item.clone()))).collect()
    }

    /// The inverse of [`Plan::listed`].
    fn refilled<T>(&self, list: fn(&mut Life<Operation>) -> &mut Vec<T>, items: Vec<(usize, T)>) -> Self {
        let mut plan = self.clone();
        for life in &mut plan.lives {
            list(life).clear();
        }
        for (index, item) in items {
            list(&mut plan.lives[index]).push(item);
        }
        plan
    }

    /// Moves the operations of the life before this one to its beginning, and removes that life with its faults.
    fn joined(&self, life: usize) -> Self {
        let mut plan = self.clone();
        let earlier = plan.lives.remove(life - 1);
        plan.lives[life - 1].operations.splice(..0, earlier.operations);
        plan
    }
}

fn validate(mut drive: Drive, faults: &[(usize, Fault)]) -> Result<(), Invalid> {
    if ![512, 4_096].contains(&drive.device.sector) {
        return Err(Invalid { field: "drive.device.sector".into(), reason: "a sector has 512 or 4096 bytes".into() });
    }
    let disk = drive.disk;
    let survival =
        [("disk.keep_unsynced_ppm", disk.keep_unsynced_ppm), ("disk.keep_directory_ppm", disk.keep_directory_ppm)];
    for (field, ppm) in drive.rates().map(|(field, ppm)| (field, *ppm)).into_iter().chain(survival) {
        Invalid::unless_within(&format!("drive.{field}"), ppm.into(), 0, MILLION.into())?;
    }
    for (field, us) in
        [("read_us", disk.read_us), ("write_us", disk.write_us), ("sync_us", disk.sync_us), ("stall_us", disk.stall_us)]
    {
        Invalid::unless_within(&format!("drive.disk.{field}"), us, 0, SLOWEST_US)?;
    }
    for (life, fault) in faults {
        if let Fault::Damage { permille, .. } = fault {
            Invalid::unless_within(&format!("lives[{life}].faults.damage.permille"), (*permille).into(), 0, 1_000)?;
        }
    }
    Ok(())
}

fn drive_row(drive: Drive) -> (String, String) {
    let sectors = format!("sectors of {} bytes", drive.device.sector);
    let kept = format!("a power loss keeps {} % of what is unsynced", drive.disk.keep_unsynced_ppm / 10_000);
    let rates = drive.active_rates().into_iter().map(|(field, ppm)| format!("{field} {}", number(ppm.into())));
    ("drive".into(), [sectors, kept].into_iter().chain(rates).collect::<Vec<_>>().join("; "))
}

fn life_row(number: usize, operations: usize, faults: &[Fault]) -> (String, String) {
    let parts = [format!("{operations} operations")].into_iter().chain(faults.iter().map(ToString::to_string));
    (format!("life {number}"), parts.collect::<Vec<_>>().join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_plan_has_each_operation_once_and_crash_loops() {
        let operations: Vec<u32> = (0..1_000).collect();
        let mut plan = Plan::draw(1, &[Class::Crashes], |_| (), &[]);
        plan.fill(&mut stream(1, "rounds", 0), &[Class::Crashes], &operations, 10);
        assert!(plan.operations().eq(&operations));
        assert!(plan.lives.iter().all(|life| life.operations.len() <= 10));
        assert!(plan.lives.iter().any(|life| life.operations.is_empty()));
    }
}
