//! Old blocks of removed files, salts, and pages that are evicted after a failed sync.

use super::*;

/// A disk whose power losses destroy all unsynced changes, and always show old blocks.
fn with_old_blocks(seed: u64) -> SimDisk {
    let disk = disk(DiskOptions { keep_unsynced_ppm: 0, keep_directory_ppm: 0, ..DiskOptions::default() }, seed);
    disk.set_old_blocks(FULL);
    disk
}

/// One sector for each of these bytes.
fn filled(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().flat_map(|&byte| [byte; SECTOR]).collect()
}

fn after_power_loss(disk: &SimDisk, path: &str) -> Vec<u8> {
    disk.power_loss();
    disk.restart();
    read_all(disk, path)
}

#[test]
fn a_file_that_grew_shows_the_file_that_it_replaced_at_the_same_offsets() {
    let disk = with_old_blocks(1);
    durable_file(&disk, "log", &filled(&[1, 2, 3]));
    let file = durable_file(&disk, "new", &[7; 100]);
    disk.rename("new", "log").expect("rename");
    disk.sync_dir("").expect("sync directory");
    file.write_at(&[8; 4 * SECTOR - 100], 100).expect("write");
    // The first sector was the file's own before, and the last one lies behind the end of the old file.
    let expected = [vec![7; 100], vec![0; SECTOR - 100], filled(&[2, 3, 1])].concat();
    assert_eq!(after_power_loss(&disk, "log"), expected);
    assert_eq!(disk.counters().old_blocks, 3);
    assert_eq!(after_power_loss(&disk, "log"), expected, "the old blocks are durable");
}

#[test]
fn sectors_that_reached_the_device_show_no_old_blocks() {
    let mut seen = BTreeSet::new();
    for seed in 0..40 {
        let disk = disk(DiskOptions::default(), seed);
        disk.set_old_blocks(FULL);
        durable_file(&disk, "old", &filled(&[1, 2, 3]));
        disk.remove("old").expect("remove");
        durable_file(&disk, "f", &filled(&[7])).write_at(&filled(&[8, 9]), SECTOR as u64).expect("write");
        seen.insert(after_power_loss(&disk, "f"));
    }
    assert_eq!(seen, [[7, 2, 3], [7, 2, 9], [7, 8, 3], [7, 8, 9]].map(|bytes| filled(&bytes)).into());
}

#[test]
fn a_file_whose_removal_is_undone_keeps_its_blocks() {
    let disk = with_old_blocks(1);
    durable_file(&disk, "old", &filled(&[1]));
    durable_file(&disk, "f", &[]).write_at(&filled(&[8]), 0).expect("write");
    disk.remove("old").expect("remove");
    assert_eq!(after_power_loss(&disk, "f"), b"");
    assert_eq!(read_all(&disk, "old"), filled(&[1]));
}

#[test]
fn salts_differ_and_follow_from_the_seed() {
    let salts = |disk: SimDisk| (0..100).map(|_| disk.salt()).collect::<BTreeSet<u32>>();
    assert_eq!(salts(with_old_blocks(1)).len(), 100);
    assert_eq!(salts(with_old_blocks(1)), salts(with_old_blocks(1)));
    assert!(salts(with_old_blocks(1)).is_disjoint(&salts(with_old_blocks(2))));
    assert_eq!(salts(disk(DiskOptions::default(), 1)), BTreeSet::from([0]), "without old blocks");
}

#[test]
fn evicted_pages_show_what_the_device_holds() {
    let device = DeviceOptions { sync_failure_drops_ppm: FULL, ..DeviceOptions::default() };
    let disk = on_device(DiskOptions::default(), device, 1);
    let file = durable_file(&disk, "f", &filled(&[1, 2]));
    file.write_at(&filled(&[7, 8, 9]), 0).expect("write");
    disk.set_more_errors(0, 0, FULL);
    assert_eq!(kind(file.sync()), ErrorKind::Io);
    disk.set_more_errors(0, 0, 0);
    assert_eq!(read_all(&disk, "f"), filled(&[7, 8, 9]));
    // A page that is written again is dirty, and stays in the cache.
    file.write_at(&filled(&[5]), 0).expect("write");
    disk.set_evictions(FULL);
    assert_eq!(disk.unseen(|| read_all(&disk, "f")), filled(&[5, 8, 9]));
    assert_eq!(read_all(&disk, "f"), filled(&[5, 2, 0]));
    assert_eq!(disk.counters().evicted_pages, 2);
    file.sync().expect("sync");
    assert_eq!(after_power_loss(&disk, "f"), filled(&[5, 2]));
}
