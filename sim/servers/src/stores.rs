//! The store of each machine. The servers of one cluster may have different ones, and must agree all the same.

use std::fmt;
use std::time::Duration;

use engine::disk::{AnyDisk, DeferringDisk};
use engine::node::Freshness;
use engine::plugin::Plugins;
use engine::storage::{self, AnyStorage, Compaction, Compression, Engine};
use serde::{Deserialize, Serialize};
use server::directory::STORE;
use server::settings::Settings;
use sim_core::machine::{Invalid, scaled};
use sim_harness::Replacement;

use sim_hardware::draw::{Draw, below, chance};
use sim_harness::Source;

/// Each kind ignores the options that it does not have. Sizes are in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Store {
    kind: Kind,
    /// Whether the store, the Raft log and snapshots are compressed.
    compressed: bool,
    /// Some starts of an encrypted machine rotate its key.
    pub(super) encrypted: bool,
    page_size: Option<u32>,
    pool_size: Option<u32>,
    pool_replacement: Option<Replacement>,
    checkpoint_size: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) checkpoint_interval_ms: Option<u16>,
    memtable_size: Option<u32>,
    tiered: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    compaction_threshold: Option<u8>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    #[default]
    BTree,
    BTreeWithHeap,
    Lsm,
    BitCask,
}

const KINDS: [Kind; 8] = [
    Kind::BTree,
    Kind::BTree,
    Kind::BTreeWithHeap,
    Kind::BTreeWithHeap,
    Kind::Lsm,
    Kind::Lsm,
    Kind::Lsm,
    Kind::BitCask,
];
const PAGE_SIZES: [u32; 10] = [512, 512, 512, 512, 1_024, 1_024, 4_096, 4_096, 8_192, 32_768];
const REPLACEMENTS: [Replacement; 4] = [Replacement::Clock, Replacement::Lru, Replacement::Lru2, Replacement::Arc];

/// The least size of a pool, a checkpoint or a memtable. That is less than a server accepts, so that the data of a run exceed it.
const LEAST_SIZE: u32 = 2 << 10;

impl Store {
    /// Draws the stores that the machines get in turn. Some seeds have none, and so the default settings.
    pub(super) fn draw(source: &Source) -> Vec<Self> {
        let random = &mut source.stream("stores", 0);
        let count = choose(random, &[0, 1, 1, 3, 3, 3, 5, 5]);
        (0..count).map(|_| Self::draw_one(random)).collect()
    }

    /// A B+ tree that keeps little in memory.
    pub(super) fn frugal() -> Self {
        Self { pool_size: Some(128 << 10), checkpoint_size: Some(1 << 20), ..Self::default() }
    }

    fn draw_one(random: &mut impl Draw) -> Self {
        let page_size = choose(random, &PAGE_SIZES);
        Self {
            kind: choose(random, &KINDS),
            compressed: chance(random, 500_000),
            encrypted: chance(random, 300_000),
            page_size: Some(page_size),
            pool_size: Some(page_size * (8 + scaled(random, 512) as u32)),
            pool_replacement: Some(choose(random, &REPLACEMENTS)),
            checkpoint_size: Some(page_size * (16 + scaled(random, 512) as u32)),
            memtable_size: Some(LEAST_SIZE * (1 + scaled(random, 32) as u32)),
            tiered: chance(random, 400_000),
            compaction_threshold: choose(random, &[None, None, Some(25), Some(90)]),
            checkpoint_interval_ms: choose(random, &[None, None, Some(500), Some(3_000)]),
        }
    }

    pub(super) fn validate(self) -> Result<(), Invalid> {
        let page_size = self.page_size();
        server::settings::parse_page_size(&format!("{page_size}B"))
            .map_err(|reason| Invalid { field: "stores.page_size".into(), reason })?;
        if let Some(percent) = self.compaction_threshold {
            Invalid::unless_within("stores.compaction_threshold", percent.into(), 10, 95)?;
        }
        let sizes = [
            ("stores.pool_size", self.pool_size),
            ("stores.checkpoint_size", self.checkpoint_size),
            ("stores.memtable_size", self.memtable_size),
        ];
        for (field, size) in sizes {
            Invalid::unless_within(field, size.unwrap_or(LEAST_SIZE).into(), LEAST_SIZE.into(), 1 << 30)?;
        }
        Ok(())
    }

    /// The space that a commit is estimated to take for each row, by the table in `docs/database/storage.md`.
    pub(super) fn estimate_per_row(self) -> u64 {
        let pages = match self.kind {
            Kind::BTree => 6,
            Kind::BTreeWithHeap => 18,
            Kind::Lsm | Kind::BitCask => 0,
        };
        pages * self.page_size() as u64
    }

    pub(super) fn page_size(self) -> usize {
        self.page_size.unwrap_or(4 << 10) as usize
    }

    fn pool_size(self) -> usize {
        self.pool_size.unwrap_or(1 << 20) as usize
    }

    fn memtable_size(self) -> usize {
        self.memtable_size.unwrap_or(64 << 10) as usize
    }

    pub(super) fn apply_to(self, settings: &mut Settings) {
        settings.checkpoint_interval = self.checkpoint_interval_ms.map(|ms| Duration::from_millis(ms.into()));
        settings.compression = Some(if self.compressed { Compression::Lz4 } else { Compression::None });
        if matches!(self.kind, Kind::Lsm | Kind::BitCask) {
            settings.compaction_threshold = self.compaction_threshold.map(usize::from);
        }
        match self.kind {
            Kind::BTree | Kind::BTreeWithHeap => {
                settings.engine = Some(Engine::BTree);
                settings.heap = self.kind == Kind::BTreeWithHeap;
                settings.page_size = Some(self.page_size());
                settings.pool_size = self.pool_size();
                settings.pool_replacement = match self.pool_replacement {
                    None | Some(Replacement::Clock) => storage::Replacement::Clock,
                    Some(Replacement::Lru) => storage::Replacement::Lru,
                    Some(Replacement::Lru2) => storage::Replacement::Lru2,
                    Some(Replacement::Arc) => storage::Replacement::Arc,
                };
                if let Some(size) = self.checkpoint_size {
                    settings.checkpoint_size = size as usize;
                }
            }
            Kind::Lsm => {
                settings.engine = Some(Engine::Lsm);
                settings.pool_size = self.pool_size();
                settings.memtable_size = self.memtable_size();
                settings.compaction = if self.tiered { Compaction::Tiered } else { Compaction::Leveled };
            }
            Kind::BitCask => settings.engine = Some(Engine::BitCask),
        }
    }

    /// It has the server's type of disk, because another one would compile all engines again.
    pub(super) fn open(self, files: &AnyDisk) -> Result<AnyStorage, storage::Error> {
        let mut settings = Settings::default();
        self.apply_to(&mut settings);
        settings.open_store_in(
            &AnyDisk::new(DeferringDisk::new(files.clone())),
            STORE,
            Freshness::Kept,
            &Plugins::default(),
        )
    }
}

fn choose<T: Copy>(random: &mut impl Draw, choices: &[T]) -> T {
    choices[below(random, choices.len() as u64) as usize]
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pages = format!("pages of {} bytes in a pool of {}", self.page_size(), self.pool_size());
        let compaction = if self.tiered { "tiered" } else { "leveled" };
        match self.kind {
            Kind::BTree => write!(f, "a B+ tree, {pages}")?,
            Kind::BTreeWithHeap => write!(f, "a B+ tree with a heap, {pages}")?,
            Kind::Lsm => write!(f, "an LSM tree, {compaction}, a memtable of {} bytes", self.memtable_size())?,
            Kind::BitCask => f.write_str("BitCask")?,
        }
        f.write_str(if self.compressed { ", compressed" } else { "" })?;
        f.write_str(if self.encrypted { ", encrypted" } else { "" })
    }
}
