//! One long run beside a map for each policy, on a tree that grows and shrinks. `TEST_EFFORT=25000` gives it ten
//! million operations.

use super::faulty::Random;
use super::*;

/// One key in a hundred is too long for its cell.
fn key(number: u64) -> Vec<u8> {
    let mut key = format!("table/{:05}", number % 20_000).into_bytes();
    key.resize(if number.is_multiple_of(100) { 200 } else { key.len() }, b'x');
    key
}

fn batch(random: &mut Random, removals_of_8: u64) -> Batch {
    let (first, step) = (random.next() >> 8, [1, 1, 7, 1_237][random.next() as usize % 4]);
    let count = 1 << (random.next() % 7);
    let operations = (0..count).map(|at| {
        let len = random.next() % if random.next().is_multiple_of(50) { 3_000 } else { 60 };
        let value = (random.next() % 8 >= removals_of_8).then(|| value(random.next() as u8, len as usize));
        (key(first + at * step), value)
    });
    Batch { operations: operations.collect() }
}

fn run(replacement: Replacement) {
    let options = BTreeOptions { page_size: 1 << 10, memory: 64 << 10, replacement, log_bytes: 1 << 20, ..TINY };
    let (disk, mut random) = (MemDisk::new(), Random(replacement as u64));
    let (mut store, mut model) = (open(&disk, options).unwrap(), Map::new());
    let (mut done, all) = (0u64, effort::scaled(40_000u64));
    while done < all {
        let (key, owned) = (key(random.next()), |(key, value): (&Vec<u8>, &Vec<u8>)| Ok((key.clone(), value.clone())));
        done += 1;
        match random.next() % 10_000 {
            0 => {
                drop(store);
                store = open(&disk, options).unwrap();
                store.survey().unwrap();
            }
            1..500 => {
                let found = store.scan((Bound::Included(key.clone()), Bound::Unbounded));
                assert!(found.take(30).eq(model.range(key..).take(30).map(owned)), "operation {done}");
            }
            500..1_000 => {
                let found = store.scan((Bound::Unbounded, Bound::Excluded(key.clone()))).rev();
                assert!(found.take(30).eq(model.range(..key).rev().take(30).map(owned)), "operation {done}");
            }
            1_000..2_000 => {
                let batch = batch(&mut random, [1, 8, 4, 8][(done / 100_000.min(all / 4)) as usize % 4]);
                done += batch.operations.len() as u64 - 1;
                model = after(model, &batch);
                store.apply(batch).unwrap();
            }
            _ => assert_eq!(store.get(&key).unwrap().as_ref(), model.get(&key), "operation {done}"),
        }
    }
    assert_eq!(contents(&store).unwrap(), model);
    store.survey().unwrap();
}

#[test]
fn each_policy_keeps_the_pairs_of_a_map() {
    [Replacement::Lru, Replacement::Lru2, Replacement::Clock, Replacement::Arc].into_iter().for_each(run);
}
