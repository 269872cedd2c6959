//! The gauges of a cluster's node: those of any node, and those of its store and its files.
//!
//! Each bound follows from how the engine works.

use engine::disk::is_file_of_keyring;
use engine::mvcc;
use engine::raft::Role;
use engine::storage::{AnyStorage, Status, Storage, Survey, closed};
use scenarios::{EngineOptions, StorageOptions};
use sim_harness::checks::gauges::{Gauge, expired_records, log_bytes, of_requests, uncollected_positions};

use super::earlier;
use super::node::OrreryNode;
use sim_harness::checks::contents;

/// A log and a store. Of each there can be an old one that was set aside, and a new one that is not complete. A store of
/// pages has a log too, and perhaps the one before.
const FILES: u64 = 8;

/// Only a batch begins a checkpoint. So a log of pages can keep what the batches during the last checkpoint wrote.
const LAST_BATCHES: u64 = 4 << 20;

/// Reads a node's gauges. `clients` may be connected.
pub fn read(
    OrreryNode { node, disk, checks_all_data, .. }: &OrreryNode,
    options: &EngineOptions,
    clients: u64,
) -> Result<Vec<Gauge>, mvcc::Error> {
    let mut gauges = of_requests(node, clients);
    // A client that is still connected may have a transaction open, which holds the watermark and the horizon.
    if clients == 0 || options.upkeep.is_none() {
        gauges.extend(options.outcome_retention.map(|retention| expired_records(node, retention)).transpose()?);
        gauges.extend(options.retention.map(|retention| uncollected_positions(node, retention)));
    }
    if options.storage != StorageOptions::Memory {
        gauges.extend(options.log_margin.map(|margin| log_bytes(node.raft(), margin)));
    }
    let (raft, store) = (node.raft(), node.machine().store());
    let gauge = |name, value, bound| Gauge { name, value, bound };
    // An LSM tree has as many tables as its manifest names, and it sets all of its files aside.
    let tables: u64 = store.storage().lsm_levels().iter().map(|level| level.tables).sum();
    let is_lsm = matches!(store.storage(), AnyStorage::Lsm(_));
    let is_aside = |path: &str| is_lsm && path.starts_with("store/") && path.ends_with(".damaged");
    let is_marker = |path: &str| path.rsplit('/').next().and_then(closed::label).is_some();
    let is_counted =
        |path: &str| !is_aside(path) && !path.starts_with("reserve/") && !is_file_of_keyring(path) && !is_marker(path);
    let files = disk.files().iter().filter(|(path, _)| is_counted(path)).count() as u64;
    gauges.push(gauge("files", files, FILES + tables));
    if *checks_all_data {
        gauges.push(gauge("uncollected-versions", store.uncollected()? as u64, 0));
    }
    if raft.role() == Role::Leader {
        // With a retention of 1, a new collection is due as soon as the last one is applied. A follower can also keep
        // entries of an earlier leader, until new ones replace them.
        gauges.push(gauge("uncommitted-entries", raft.last_index() - raft.commit_index(), 1));
    }
    if options.earlier_files {
        let (table, rows) = earlier::TABLE;
        let found = contents::count_rows(&store, store.applied(), table)?;
        gauges.push(gauge(super::EARLIER_ROWS, found.abs_diff(rows) as u64, 0));
    }
    if let StorageOptions::BitCask { compact_garbage_percent, compact_min_bytes } = options.storage {
        let status = store.storage().status();
        let bound = most_garbage(&status, compact_garbage_percent, compact_min_bytes);
        gauges.push(gauge("garbage-bytes", status.garbage_disk_size(), bound));
    }
    if let (AnyStorage::BTree(tree), StorageOptions::BTree { log_bytes, .. }) = (store.storage(), &options.storage)
        && *checks_all_data
    {
        // The survey also fails if keys are out of order, or if a page has no use or two.
        let Survey { log, pool, .. } = tree.survey()?;
        gauges.push(gauge("pool-pages", pool.pages as u64, pool.capacity as u64));
        gauges.push(gauge("page-log-bytes", log, 2 * log_bytes + LAST_BATCHES));
    }
    if let (AnyStorage::Lsm(tree), true) = (store.storage(), *checks_all_data) {
        tree.check()?;
    }
    Ok(gauges)
}

/// The store begins to compact its file after a batch, or when it opens, once both limits are reached, and an idle node
/// goes on with that. The new file has garbage too: a header of 24 bytes for each record, and only the last record has less
/// than 256 bytes of content.
fn most_garbage(status: &Status, percent: u8, min_bytes: u64) -> u64 {
    let share = status.disk_size * u64::from(percent) / 100;
    share.max(min_bytes) + status.live_disk_size / 10 + 24
}

#[cfg(test)]
mod tests {
    use engine::disk::MemDisk;
    use engine::node::Freshness;
    use engine::storage::Batch;

    use super::*;

    /// Returns whether the file of a store was ever larger than its bound at rest while many values were replaced. The store
    /// compacts by `options`, and is judged by the limits of `percent` and `min_bytes`.
    fn exceeds(options: &StorageOptions, percent: u8, min_bytes: u64) -> bool {
        let mut store = options.open(engine::disk::AnyDisk::local(MemDisk::new()), "store", Freshness::Kept).unwrap();
        (0..600_u32).any(|n| {
            let mut batch = Batch::default();
            batch.set((n * 7 % 50).to_be_bytes().to_vec(), vec![0; n as usize % 40]);
            store.apply(batch).unwrap();
            while store.compact_step().unwrap() {}
            let status = store.status();
            status.garbage_disk_size() > most_garbage(&status, percent, min_bytes)
        })
    }

    #[test]
    fn only_a_store_that_never_compacts_has_too_much_garbage() {
        // Short records have the largest share of headers.
        scenarios::knobs::apply(&[("bitcask.compacted_record".to_string(), 256)].into());
        for compact_garbage_percent in [1, 10, 35, 60, 100] {
            for compact_min_bytes in [0, 64, 1_000] {
                let options = StorageOptions::BitCask { compact_garbage_percent, compact_min_bytes };
                assert!(!exceeds(&options, compact_garbage_percent, compact_min_bytes), "{options:?}");
            }
        }
        let never = StorageOptions::BitCask { compact_garbage_percent: 100, compact_min_bytes: u64::MAX };
        assert!(exceeds(&never, 60, 1_000));
    }
}
