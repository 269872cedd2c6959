//! Draws the workload and the programs of the clients.

use std::ops::{Deref, DerefMut};

use checkers::relational::Generator;

use super::Size;
use super::region::{Record, Region};
use crate::scenario::{ClientProgram, Step};
use crate::workloads::{Definition, Workload, WorkloadKind};

/// What all clients share.
pub(super) struct Plan {
    pub(super) workload: Workload,
    definition: Box<dyn Definition>,
    /// How frequent each of the four kinds of operations is, relative to the others.
    weights: [u64; 4],
    /// How many percent of the operations only use the first quarter of the rows.
    hot: u64,
    /// Chooses these rows, where their keys are not known.
    hot_spot: u64,
    /// How many percent of the steps follow the previous one almost at once.
    burst: u64,
    /// The mean pause before all other steps.
    pause_us: u64,
}

/// The choices from which a workload draws its data. All workloads get the same ones, so overriding the workload
/// changes nothing else.
pub(crate) struct DrawnData {
    /// A number of rows.
    pub(crate) count: u32,
    /// A smaller number of rows.
    pub(crate) few: u32,
    /// The first balance of each account.
    pub(crate) balance: i64,
    /// From 0 to 5.
    pub(crate) variant: usize,
}

/// The choices from which a workload draws an operation. Dereferences to the [`Record`] of the step.
pub(crate) struct Choices<'a> {
    bytes: &'a mut Record<48>,
    /// From 0 to 3. Each workload has its own four kinds of operations, and each seed makes some kinds rare and others
    /// frequent.
    pub(crate) kind: usize,
    pub(crate) client: u32,
    /// Counts the client's steps from 0.
    pub(crate) step: usize,
    /// Knows the schema that the client's earlier steps of generated SQL leave.
    pub(crate) generator: &'a mut Generator,
    hot: u64,
    hot_spot: u64,
}

impl Plan {
    pub(super) fn draw(
        record: &mut Record<64>,
        size: &Size,
        kind: Option<WorkloadKind>,
        given: Option<Workload>,
    ) -> Self {
        let drawn = WorkloadKind::ALL[record.weighted(&WorkloadKind::ALL.map(WorkloadKind::weight))];
        // A history with many operations on few rows takes too long to check.
        let count = (record.range(2, 12) as u32).max(size.operations as u32 / 100);
        let count = count.min(100_000);
        let balance = record.range(20, 400) as i64;
        let weights = [(); 4].map(|()| record.scale(1, 16).max(size.least_weight));
        let hot = record.choose(&[0, 0, 50, 90]);
        let burst = record.choose(&[0, 50, 80, 95]);
        let few = record.range(2, 6) as u32;
        let variant = record.below(6) as usize;
        let workload = given.unwrap_or_else(|| kind.unwrap_or(drawn).draw(&DrawnData { count, few, balance, variant }));
        let hot_spot = record.below(1 << 32);
        let pauses = (size.share(1) as u64 * (100 - burst)).div_ceil(100).max(1);
        let definition = workload.definition();
        Self { workload, definition, weights, hot, hot_spot, burst, pause_us: size.pauses_us / pauses }
    }

    pub(super) fn program(&self, id: u32, steps: usize, region: &mut Region<'_>) -> ClientProgram {
        let generator = &mut Generator::new(id);
        let steps = (0..steps).map(|number| self.step(id, number, generator, &mut region.record())).collect();
        ClientProgram { id, steps }
    }

    fn step(&self, client: u32, step: usize, generator: &mut Generator, bytes: &mut Record<48>) -> Step {
        let burst = bytes.percent(self.burst);
        let think_us = if burst { bytes.range(0, 3_000) } else { bytes.range(0, 2 * self.pause_us) };
        let kind = bytes.weighted(&self.weights);
        let mut choices = Choices { bytes, kind, client, step, generator, hot: self.hot, hot_spot: self.hot_spot };
        Step { think_us, operation: self.definition.draw_operation(&mut choices) }
    }
}

impl Choices<'_> {
    /// Draws one of `count` rows. Some seeds prefer the first quarter.
    pub(crate) fn row(&mut self, count: u32) -> u32 {
        let hot = self.bytes.percent(self.hot);
        self.bytes.below(u64::from(if hot { count.div_ceil(4) } else { count })) as u32
    }

    /// Draws whether an operation uses the rows that the seed prefers. If so, returns a number that stands for them.
    pub(crate) fn hot_spot(&mut self) -> Option<u64> {
        self.bytes.percent(self.hot).then_some(self.hot_spot)
    }

    /// Draws a row other than `one`, unless there is no other.
    pub(crate) fn another_row(&mut self, one: u32, count: u32) -> u32 {
        (one + 1 + self.bytes.below(u64::from(count.max(2) - 1)) as u32) % count
    }
}

impl Deref for Choices<'_> {
    type Target = Record<48>;

    fn deref(&self) -> &Record<48> {
        self.bytes
    }
}

impl DerefMut for Choices<'_> {
    fn deref_mut(&mut self) -> &mut Record<48> {
        self.bytes
    }
}
