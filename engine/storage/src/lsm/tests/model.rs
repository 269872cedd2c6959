//! Random operations, whose answers must be those of a `BTreeMap`.

use super::*;

/// Runs operations on the first `keys` keys. Each start takes the next of `options`.
pub(super) fn compare(seed: u64, options: &[LsmOptions], keys: u64, operations: u64) {
    let (disk, mut random, mut map) = (MemDisk::new(), Random(seed), Map::new());
    let mut options = options.iter().copied().cycle();
    let mut store = open(&disk, options.next().unwrap()).unwrap();
    let mut deepest = 0;
    for operation in 1..=operations {
        let wanted = key(random.next() % keys);
        match random.next() % 16 {
            0..8 => {
                let mut batch = any_batch(&mut random, keys);
                // At times the store loses most of its keys, which leaves long stretches of tombstones.
                if operation / 2_000 % 8 == 3 {
                    batch.operations.iter_mut().for_each(|(_, value)| *value = None);
                }
                update(&mut map, &batch);
                store.apply(batch).unwrap();
            }
            8 | 9 => assert_eq!(store.get(&wanted).unwrap().as_ref(), map.get(&wanted)),
            10 => finds(&store, &map, &wanted, random.next().is_multiple_of(2)),
            11..14 => finds_last(&store, &map, &wanted),
            14 => scans(&store, &map, &mut random, keys),
            _ if random.next().is_multiple_of(200) => drop(store.shrink_step().unwrap()),
            _ => drop(store.compact_step().unwrap()),
        }
        deepest = deepest.max(store.tree.levels.0.len());
        if operation % 400 == 0 {
            if random.next().is_multiple_of(2) {
                store.close().unwrap();
            }
            drop(store);
            store = open(&disk, options.next().unwrap()).unwrap();
            assert_no_leftovers(&store);
        }
        if operation % 2_000 == 0 || operation == operations {
            store.check().unwrap();
            assert_eq!(contents(&store).unwrap(), map);
            let size: usize = map.iter().map(|(key, value)| key.len() + value.len()).sum();
            assert_eq!((store.status().keys, store.status().size), (map.len() as u64, size as u64));
        }
    }
    assert!(deepest >= 3 || operations < 3_000, "only {deepest} levels");
}

fn pair(block: &Block, at: usize) -> Pair {
    (block.key(at).to_vec(), block.value(at).unwrap().into_owned())
}

fn owned((key, value): (&Vec<u8>, &Vec<u8>)) -> Pair {
    (key.clone(), value.clone())
}

fn finds(store: &impl Storage, map: &Map, key: &[u8], reverse: bool) {
    let expected = if reverse { map.range(..=key.to_vec()).next_back() } else { map.range(key.to_vec()..).next() };
    let found = store.find(key, reverse).unwrap();
    assert_eq!(found.as_ref().map(|(block, at)| pair(block, *at)), expected.map(owned));
    if let Some((block, _)) = found {
        let neighbours = map.range(block.key(0).to_vec()..).take(block.len()).map(owned);
        assert!(neighbours.eq((0..block.len()).map(|at| pair(&block, at))), "the block has a gap");
    }
}

fn finds_last(store: &impl Storage, map: &Map, key: &[u8]) {
    let found = |found: Option<(Block, usize)>| found.map(|(block, at)| pair(&block, at));
    let last = map.range(..=key.to_vec()).next_back().map(owned);
    assert_eq!(found(store.find_last(key).unwrap()), last);
    let version = last.filter(|(other, _)| filter::stem(other) == filter::stem(key));
    assert_eq!(found(store.find_version(key).unwrap()), version);
}

/// Takes pairs from both ends of a range.
fn scans(store: &impl Storage, map: &Map, random: &mut Random, keys: u64) {
    let first = random.next() % keys;
    let mut ends = [key(first), key(first + random.next() % 12)];
    ends.sort();
    let range: KeyRange = ends
        .map(|key| match random.next() % 5 {
            0 => Bound::Unbounded,
            1 | 2 => Bound::Included(key),
            _ => Bound::Excluded(key),
        })
        .into();
    let mut expected = (!crate::is_empty_range(&range)).then(|| map.range(range.clone())).into_iter().flatten();
    let mut scan = store.scan(range);
    for _ in 0..16 {
        let (found, expected) = if random.next().is_multiple_of(2) {
            (scan.next(), expected.next())
        } else {
            (scan.next_back(), expected.next_back())
        };
        assert_eq!(found.transpose().unwrap(), expected.map(owned));
    }
}
