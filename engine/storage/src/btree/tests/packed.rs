//! Compressed records of the log.

use super::crash::{Possible, batch, crash_twice};
use super::faulty::{FaultyDisk, Random};
use super::*;

const ROOMY: BTreeOptions = BTreeOptions { memory: 1 << 20, log_bytes: u64::MAX, ..TINY };

fn packed(options: BTreeOptions) -> BTreeOptions {
    BTreeOptions { compression: Compression::Lz4, ..options }
}

#[test]
fn the_log_shrinks_and_the_option_can_change_at_any_start() {
    let (disk, mut model, mut sizes) = (MemDisk::new(), Map::new(), Vec::new());
    for (number, options) in (1..).zip([ROOMY, packed(ROOMY), ROOMY, packed(ROOMY)]) {
        let mut store = open(&disk, options).unwrap();
        assert_eq!(contents(&store).unwrap(), model);
        let (batch, before) = (batch(number, (0..100).map(|key| (key, Some(90)))), store.pages.read().log.end());
        model = after(model, &batch);
        store.apply(batch).unwrap();
        sizes.push(store.pages.read().log.end() - before);
        let format = store.pages.read().log.format();
        assert_eq!(format == log::Format::Plain, number == 1, "older programs must refuse a packed log, and no other");
    }
    assert_eq!(contents(&open(&disk, ROOMY).unwrap()).unwrap(), model);
    assert!(sizes[1] * 3 < sizes[0] && sizes[3] * 3 < sizes[2], "{sizes:?}");
}

/// The second log of a new store, with a record that sets `k\x01` to 60 bytes of 7.
const STORED: &str = "\
    4f504c32000000000000000200000000000000010ab3b6a24f5052310000006d0000000000000001beaa654fa8f412458200\
    0000000000000001a2000000f103000000010100000028000000000010001001090001020011040600312800100800240000\
    1b00a13e0000000201000000601900911000100300000101be0e00920001be000001b800480e007f0002003c6b0107010022\
    600707070707074f505231000000090000000000000001bbe545a23acd39de040000000000000000";

/// A new store with this as its second log.
fn with_log(bytes: &[u8]) -> Result<BTree<MemDisk>, Error> {
    let disk = MemDisk::new();
    drop(open(&disk, ROOMY)?);
    disk.open(&format!("{DIR}/log.2"))?.write_at(bytes, 0)?;
    open(&disk, ROOMY)
}

#[test]
fn a_stored_record_is_read_and_a_malformed_one_is_damage() {
    let hex = |at| u8::from_str_radix(&STORED[at..at + 2], 16).unwrap();
    let mut bytes: Vec<u8> = (0..STORED.len()).step_by(2).map(hex).collect();
    assert_eq!(contents(&with_log(&bytes).unwrap()).unwrap(), after(Map::new(), &batch(7, [(1, Some(60))])));
    // The frame claims another length, and both checksums match.
    assert_eq!((bytes[48], bytes[57]), (128 + 2, 1), "a packed commit");
    bytes[58] += 1;
    let content = crc32fast::hash(&bytes[48..48 + page::u32_at(&bytes, 28) as usize]);
    page::put(&mut bytes, 40, content.to_be_bytes());
    let header = crc32fast::hash(&[&bytes[4..20], &bytes[24..44]].concat());
    page::put(&mut bytes, 44, header.to_be_bytes());
    let error = with_log(&bytes).err().expect("refuses");
    assert!(error.is_loss() && error.to_string().contains("log.2\" is corrupt at byte 24"), "{error}");
}

/// The records of the batch shrink well, and the start that has to undo them does not compress.
#[test]
fn the_space_for_an_undo_does_not_count_on_compression() {
    let mut refused = 0;
    for space in (0..60_000).step_by(1_499) {
        let (disk, mut possible) = (FaultyDisk::default(), Possible::new());
        let mut store = open(&disk, packed(BTreeOptions { log_bytes: u64::MAX, ..TINY })).unwrap();
        let [first, second] = [1, 2].map(|number| batch(number, (0..60).map(|key| (key, Some(90)))));
        possible.apply(&first);
        store.apply(first).and_then(|()| store.flush()).unwrap();
        possible.flush();
        store.pages.write().log.release().unwrap();
        disk.limit_space(space);
        let mut pages = store.pages.write();
        let mut set = |(key, value): &Operation| pages.set(key, value.as_ref().unwrap(), &mut None).map(drop);
        refused += usize::from(second.operations.iter().try_for_each(&mut set).is_err());
        pages.log.compression = Compression::None;
        pages.abort().expect("has the space");
        drop(pages);
        assert_eq!(contents(&store).unwrap(), *possible.last());
        drop(store);
        disk.limit_space(usize::MAX / 2);
        disk.lose_power(&mut Random(space as u64));
        possible.found(contents(&open(&disk, TINY).unwrap()).unwrap());
    }
    assert!(refused > 5, "only {refused} batches were refused");
}

/// At full effort, of every recovery.
#[test]
fn power_is_lost_at_every_operation_of_recoveries() {
    crash_twice(packed(BTreeOptions { log_bytes: 1_500, ..TINY }), 100_u64.div_ceil(effort::scaled(100)));
}
