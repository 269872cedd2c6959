//! Which commits a disk has room for.
//!
//! To free space takes space: a removal is logged and stored like any write, and an LSM tree or BitCask must then copy the live
//! data. So each node has a *reserve*, and what a commit must leave free depends on its [`Effect`]:
//!
//! | the commit | leaves | so that this still works |
//! | --- | --- | --- |
//! | adds something | the reserve, and [`SPARE_SPACE`] | DELETE |
//! | deletes rows | half of the reserve | DROP, TRUNCATE, and the collection of all keys |
//! | drops or truncates | [`LAST_SPACE`] | VACUUM, elections and starts |

use serde::{Deserialize, Serialize};

use super::commits::SPARE_SPACE;
use crate::mvcc::Effect;
use crate::sql::{self, SqlState};
use crate::storage::{Cost, Status};

/// The reserve of an empty store. The log of a B+ tree can take half of it between two checkpoints.
const LEAST_RESERVE: u64 = 2 << 20;
/// Up to this size, the reserve has room for a copy of the data.
pub(super) const LARGEST_COPY: u64 = 64 << 20;
/// What no commit may take.
pub(super) const LAST_SPACE: u64 = 384 << 10;

pub(crate) const ADVICE: &str = "free some space, or use DROP TABLE, TRUNCATE or DELETE and then VACUUM FULL";

/// The space that a store needs to remove its data.
pub(crate) fn reserve_for_data(status: &Status) -> u64 {
    // The removal of a key takes some 32 bytes, and half of the reserve must do for all of them.
    let data = status.live_disk_size.max(64 * status.keys);
    data.min(LARGEST_COPY).max(status.live_disk_size / 16)
}

/// The space of one node. Nodes signal it, so the fields are a wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Room {
    /// With the reserve.
    pub free: u64,
    /// 0 if the node keeps none.
    pub reserve: u64,
    pub cost: Cost,
}

/// What a command asks of each disk.
#[derive(Clone, Copy)]
pub(super) struct Demand {
    pub effect: Effect,
    pub keys: usize,
    pub bytes: usize,
}

impl Demand {
    /// A disk without room for this counts as full.
    pub const ORDINARY: Self = Self { effect: Effect::Adds, keys: 8, bytes: 32 << 10 };

    /// A leader without room for this makes way for a node that has it.
    pub const BATCH: Self = Self { effect: Effect::Adds, keys: 256, bytes: 256 << 10 };

    /// The space to log and apply the command.
    pub fn at(self, cost: Cost) -> u64 {
        self.bytes as u64 + cost.of(self.keys, self.bytes)
    }
}

impl Room {
    pub fn reserve_for(status: &Status, cost: Cost) -> u64 {
        // Large pages make even a few keys costly.
        LEAST_RESERVE + cost.of(Demand::ORDINARY.keys, 0) + reserve_for_data(status)
    }

    /// How many more bytes the disk would need.
    pub fn shortage(self, demand: Demand) -> u64 {
        let left = match demand.effect {
            Effect::Deletes if self.reserve > 0 => self.reserve / 2,
            Effect::Drops if self.reserve > 0 => LAST_SPACE,
            _ => self.reserve + SPARE_SPACE.get() as u64,
        };
        (demand.at(self.cost) + left).saturating_sub(self.free)
    }

    pub fn fits(self, demand: Demand) -> bool {
        self.shortage(demand) == 0
    }

    /// How many keys one batch may remove. A B+ tree logs what it removes, and can free its log only between batches.
    pub fn removable_keys(self, status: &Status) -> usize {
        let per_key = self.cost.of(1, (status.size / status.keys.max(1)) as usize);
        (self.free / 2 / per_key.max(1)).max(1) as usize
    }

    pub fn is_full(self) -> bool {
        !self.fits(Demand::ORDINARY)
    }

    /// The error for a commit that does not fit.
    pub fn refusal(self, demand: Demand, message: String) -> sql::Error {
        let mebibytes = self.shortage(demand).div_ceil(1 << 20).max(1);
        let advice = match demand.effect {
            Effect::Adds => ADVICE,
            Effect::Deletes => "run VACUUM FULL and delete fewer rows at once, use TRUNCATE, or free some space",
            Effect::Drops => "run VACUUM FULL, or free some space",
        };
        let hint = format!("the transaction has no effect; it may need {mebibytes} MiB more: {advice}");
        sql::Error::new(SqlState::DISK_FULL, message).with_hint(hint)
    }
}
