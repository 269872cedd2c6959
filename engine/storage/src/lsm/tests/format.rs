//! A stored sample of format 1, which all later versions must open. Never change it; add another.

use super::*;

/// The name of each file, and its bytes in hexadecimal.
const SAMPLE: &str = include_str!("format1.txt");

#[test]
fn a_store_of_format_1_opens() {
    let disk = FaultyDisk::default();
    for file in SAMPLE.split("\n\n") {
        let mut words = file.split_whitespace();
        let path = format!("{DIR}/{}", words.next().unwrap());
        disk.put(&path, &words.map(|byte| u8::from_str_radix(byte, 16).unwrap()).collect::<Vec<_>>());
    }
    let store = open(&disk, LEVELED).unwrap();
    // This also proves that the filters were made with the same hash function.
    store.check().unwrap();
    assert_eq!(store.lsm_levels().iter().map(|level| level.tombstones).collect::<Vec<_>>(), [1, 0]);
    let expected = [(0, vec![0; 100]), (2, b"new".to_vec()), (40, vec![7; 5_000])];
    assert_eq!(contents(&store).unwrap(), expected.into_iter().map(|(number, value)| (key(number), value)).collect());
    assert_eq!(store.status().keys, 3);
}
