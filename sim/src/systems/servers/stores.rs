//! The store of each machine. The servers of one cluster may have different ones, and must agree all the same.

use std::fmt;

use engine::storage::{Compression, Engine};
use scenarios::streams::stream;
use serde::{Deserialize, Serialize};
use server::settings::Settings;

use crate::hardware::draw::{below, chance};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Store {
    kind: Kind,
    /// Whether the store, the Raft log and snapshots are compressed.
    compressed: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    #[default]
    BTree,
    BTreeWithHeap,
    Lsm,
}

impl Store {
    /// Draws the stores that the machines get in turn. Half of the seeds have none, and so the default settings.
    pub(super) fn draw(seed: u64) -> Vec<Self> {
        let random = &mut stream(seed, "stores", 0);
        let count = [0, 0, 1, 3][below(random, 4) as usize];
        let draw = |_| Self {
            kind: [Kind::BTree, Kind::BTreeWithHeap, Kind::Lsm][below(random, 3) as usize],
            compressed: chance(random, 500_000),
        };
        (0..count).map(draw).collect()
    }

    pub(super) fn engine(self) -> Engine {
        if self.kind == Kind::Lsm { Engine::Lsm } else { Engine::BTree }
    }

    pub(super) fn apply_to(self, settings: &mut Settings) {
        settings.engine = Some(self.engine());
        settings.heap = self.kind == Kind::BTreeWithHeap;
        settings.compression = Some(if self.compressed { Compression::Lz4 } else { Compression::None });
        if self.kind == Kind::Lsm {
            // So that the data of a run reach the tables.
            settings.memtable_size = 64 << 10;
        }
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::BTree => "a B+ tree",
            Kind::BTreeWithHeap => "a B+ tree with a heap",
            Kind::Lsm => "an LSM tree",
        };
        write!(f, "{kind}{}", if self.compressed { ", compressed" } else { "" })
    }
}
