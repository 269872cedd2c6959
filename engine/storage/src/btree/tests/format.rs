//! The number of the format, and stored samples.

use super::*;
use crate::encoding;

/// The magic of the last log, which is what a program checks first.
fn magic(disk: &MemDisk) -> [u8; 4] {
    let mut magic = [0; 4];
    last_log(disk).read_at(&mut magic, 0).unwrap();
    magic
}

fn last_log(disk: &MemDisk) -> <MemDisk as Disk>::File {
    let numbers = disk.list(DIR).unwrap().into_iter().filter_map(|name| name.strip_prefix("log.")?.parse::<u64>().ok());
    disk.open(&format!("{DIR}/log.{}", numbers.max().unwrap())).unwrap()
}

fn set(store: &mut BTree<MemDisk>, key: u8, value: Vec<u8>) {
    store.apply(Batch { operations: vec![(vec![key], Some(value))] }).unwrap();
}

#[test]
fn a_raised_format_outlasts_checkpoints_and_starts() {
    let disk = MemDisk::new();
    let mut store = open(&disk, TINY).unwrap();
    set(&mut store, 0, vec![0; 300]);
    assert_eq!(&magic(&disk), b"OPL1");
    store.commit(Pages::raise_format).unwrap();
    for key in 1..20 {
        assert_eq!(&magic(&disk), b"OPL2");
        drop(store);
        store = open(&disk, TINY).unwrap();
        set(&mut store, key, vec![key; 300]);
    }
    assert_eq!(contents(&store).unwrap().len(), 20);
}

#[test]
fn a_later_format_is_refused_and_is_no_damage() {
    let disk = MemDisk::new();
    drop(open(&disk, TINY).unwrap());
    let (log, mut header) = (last_log(&disk), [0; 20]);
    log.read_at(&mut header, 0).unwrap();
    header[3] = b'3';
    log.write_at(&header, 0).unwrap();
    assert!(open(&disk, TINY).err().expect("the checksum is wrong").is_loss());
    log.write_at(&crc32fast::hash(&header).to_be_bytes(), 20).unwrap();
    let later = encoding::Error::Format { what: "the store of pages", found: 3, known: 2 };
    assert_eq!(open(&disk, TINY).err(), Some(later.into()));
}

#[test]
fn the_first_record_or_compressed_value_raises_the_format() {
    let disk = MemDisk::new();
    let mut store = open(&disk, BTreeOptions { heap: true, ..SMALL }).unwrap();
    set(&mut store, 0, vec![0; 100]);
    set(&mut store, 1, vec![1; 2_000]);
    assert_eq!(&magic(&disk), b"OPL1", "a cell and a chain are nothing new");
    set(&mut store, 2, vec![2; 300]);
    assert_eq!(&magic(&disk), b"OPL2");

    let disk = MemDisk::new();
    set(&mut open(&disk, BTreeOptions { compression: Compression::Lz4, ..SMALL }).unwrap(), 1, vec![1; 2_000]);
    assert_eq!(&magic(&disk), b"OPL2");
}

/// The name of each file, and its bytes in hexadecimal. `00*9` stands for nine zeros. Never change it; add another.
const HEAP_SAMPLE: &str = include_str!("format2-heap.txt");

/// A plain cell; a compressed value in a cell and in a chain; a plain and a compressed record.
fn heap_sample() -> [Vec<u8>; 5] {
    [b"short".to_vec(), vec![1; 900], vec![2; 40_000], vec![3; 300], vec![4; 600]]
}

#[test]
fn a_store_of_format_2_with_a_heap_opens() {
    let disk = MemDisk::new();
    disk.create_dir(DIR).unwrap();
    for file in HEAP_SAMPLE.split("\n\n") {
        let mut words = file.split_whitespace();
        let file = disk.open(&format!("{DIR}/{}", words.next().unwrap())).unwrap();
        let runs = words.map(|word| word.split_once('*').unwrap_or((word, "1")));
        let bytes = runs.flat_map(|(byte, count)| vec![u8::from_str_radix(byte, 16).unwrap(); count.parse().unwrap()]);
        file.write_at(&bytes.collect::<Vec<_>>(), 0).unwrap();
    }
    let store = open(&disk, SMALL).unwrap();
    assert_eq!(contents(&store).unwrap().into_values().collect::<Vec<_>>(), heap_sample());
    let survey = store.survey().unwrap();
    assert_eq!((survey.heap.pages, survey.long), (2, 1));
}
