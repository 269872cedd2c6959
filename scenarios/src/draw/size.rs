//! Draws the size of a run: its nodes, clients, operations and time.
//!
//! Operations and heartbeats cost CPU time, and faults cost next to none. So most runs are *dense*: they have as many faults as the
//! others, in half of the time and among half of the operations. The others leave room for what builds up slowly.

use super::Overrides;
use super::region::{Record, Region};

/// The most operations that a seed draws. Only [`Overrides::ops`] makes a run longer.
const MAX_DRAWN_OPERATIONS: u64 = 240;

/// A client with fewer operations saves none for the time after the faults, so its run could end with nothing to compare.
const LEAST_CLIENT_OPERATIONS: usize = 16;

const NODES: [u8; 7] = [5, 3, 4, 7, 9, 2, 1];

/// What sizes are drawn from. Each pair is the least and the largest value.
struct Scale {
    /// In the order of [`NODES`].
    node_weights: [u64; 7],
    operations: (u64, u64),
    horizon_us: (u64, u64),
    /// The share of the horizon that a client pauses. It also waits for answers, so at 100 it outlasts the scheduled faults.
    pause_percent: u64,
    least_weight: u64,
}

const DENSE_PERCENT: u64 = 82;

const DENSE: Scale = Scale {
    node_weights: [46, 42, 4, 3, 1, 2, 2],
    operations: (80, 112),
    horizon_us: (3_000_000, 8_000_000),
    pause_percent: 60,
    least_weight: 3,
};

const SPARSE: Scale = Scale {
    node_weights: [70, 18, 4, 3, 1, 2, 2],
    operations: (160, MAX_DRAWN_OPERATIONS),
    horizon_us: (4_000_000, 20_000_000),
    pause_percent: 100,
    least_weight: 1,
};

/// Sizes that several components depend on.
pub(crate) struct Size {
    pub(crate) nodes: u8,
    pub(crate) clients: u32,
    pub(super) operations: usize,
    /// The time that a round of faults takes.
    pub(crate) horizon_us: u64,
    /// The time that the pauses of a client fill.
    pub(super) pauses_us: u64,
    /// The least weight of a kind of operations, out of 16. A rarer kind would often be missing from the run.
    pub(super) least_weight: u64,
    /// Whether leaders change all the time and replicate only a few entries in each message. See `short_reigns.rs`.
    pub(crate) unsettled: bool,
}

impl Size {
    pub(super) fn draw(record: &mut Record<192>, mut of_scale: Region<'_>, overrides: &Overrides) -> Self {
        // The mistakes of a scenario file show in races of its transactions, more than under faults.
        let is_dense = of_scale.record::<2>().percent(DENSE_PERCENT) && overrides.file.is_none();
        let scale = if is_dense { DENSE } else { SPARSE };
        let nodes = NODES[record.weighted(&scale.node_weights)];
        let clients = record.range(3, 10) as u32;
        let operations = record.range(scale.operations.0, scale.operations.1) as usize;
        let clients = clients.min((operations / LEAST_CLIENT_OPERATIONS) as u32);
        let horizon_us = record.range(scale.horizon_us.0, scale.horizon_us.1);
        // Overrides replace values that are drawn all the same, so they change nothing else.
        let needs = overrides.file.as_ref().map(|file| file.needs()).unwrap_or_default();
        let (shortest_us, longest_us) = Overrides::DURATIONS_US.into_inner();
        let horizon_us =
            overrides.duration_us.unwrap_or(horizon_us.max(needs.duration_us)).clamp(shortest_us, longest_us);
        let nodes = overrides.nodes.unwrap_or(nodes).max(needs.nodes).max(1);
        let operations = overrides.ops.unwrap_or(operations);
        let clients = overrides.clients.unwrap_or(clients.min(operations as u32)).max(needs.clients).max(1);
        let unsettled = record.percent(16);
        let pauses_us =
            if overrides.duration_us.is_some() { horizon_us } else { horizon_us * scale.pause_percent / 100 };
        Self { nodes, clients, operations, horizon_us, pauses_us, least_weight: scale.least_weight, unsettled }
    }

    /// How long the clients may run: their pauses, and the time in which they wait for answers.
    pub(crate) fn safety_us(&self) -> u64 {
        self.horizon_us + 10_000_000 + self.share(1) as u64 * 100_000
    }

    /// Whether the clients have so much to do that they may run far beyond the horizon.
    pub(crate) fn is_long(&self) -> bool {
        self.operations as u64 > MAX_DRAWN_OPERATIONS
    }

    /// Returns the number of operations of the client with this id.
    pub(super) fn share(&self, client: u32) -> usize {
        let (each, left) = (self.operations / self.clients as usize, self.operations % self.clients as usize);
        each + usize::from(client as usize <= left)
    }
}
