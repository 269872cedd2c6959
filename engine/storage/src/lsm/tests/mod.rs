//! Tests of the LSM tree, with options so small that a few keys fill several levels.

use super::*;
use crate::tests::{Subject, conforms};
use engine_base::disk::MemDisk;

const DIR: &str = "a/store";

const LEVELED: LsmOptions = LsmOptions {
    memtable_bytes: 256,
    block_bytes: 64,
    table_bytes: 256,
    cache_bytes: 0,
    compaction: Compaction::Leveled,
    compression: Compression::Lz4,
};
const TIERED: LsmOptions =
    LsmOptions { cache_bytes: 2_000, compaction: Compaction::Tiered, compression: Compression::None, ..LEVELED };

fn open<D: Disk>(disk: &D, options: LsmOptions) -> Result<Lsm<D>, Error> {
    Lsm::open(disk.clone(), DIR, options)
}

struct OnDisk(MemDisk, LsmOptions);

impl Subject for OnDisk {
    type Store = Lsm<MemDisk>;

    fn open(&mut self) -> Lsm<MemDisk> {
        open(&self.0, self.1).expect("opens")
    }
}

#[test]
fn lsm_conforms() {
    let zero = LsmOptions { memtable_bytes: 0, block_bytes: 0, table_bytes: 0, ..LEVELED };
    for options in [LsmOptions::default(), LEVELED, TIERED, zero] {
        conforms(|| OnDisk(MemDisk::new(), options));
    }
}
