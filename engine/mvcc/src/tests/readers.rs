//! Readers that are interrupted: others commit, split leaves, compact and collect garbage between any two pairs.

use std::collections::BTreeMap;
use std::ops::Bound;

use bolero::{TypeGenerator, check};

use super::sweep::Recorder;
use crate::{Isolation, Read, Store, Transaction as _, Txn, View};
use engine_base::disk::MemDisk;
use engine_base::latch::Latch;
use engine_storage::{BitCask, BitCaskOptions, Memory, Pair, Storage};

type Writes = Vec<(u8, Option<u8>)>;

#[derive(Clone, Debug, TypeGenerator)]
enum Step {
    /// Reads the next pair of the cursor with this number.
    Next(#[generator(0..4)] usize),
    Commit(Writes),
    /// Collects up to this share of the positions that nobody reads.
    Collect(u8),
}

/// Writes to up to eight keys, with values of up to 40 bytes.
fn commit(store: &mut Store<impl Storage>, writes: &Writes) {
    let pair = |(key, value): &(u8, Option<u8>)| (vec![key % 8], value.map(|value| vec![value; value as usize % 40]));
    let writes: BTreeMap<_, _> = writes.iter().map(pair).collect();
    store.commit(store.applied() + 1, writes, []).unwrap();
}

fn play(storage: impl Storage, before: &[Writes], steps: &[Step]) {
    let mut store = Store::new(storage).unwrap();
    for writes in before {
        commit(&mut store, writes);
    }
    let at = store.applied();
    let all = || (Bound::Unbounded, Bound::Unbounded);
    let expected: Vec<Pair> = store.snapshot_scan(all(), at).unwrap().map(Result::unwrap).collect();
    let store = Latch::new(store);
    let mut txn = Txn::new(at, Isolation::Snapshot, true);
    let view = View::shared(&store, &mut txn);
    let mut cursors = [false, true].map(|reverse| view.cursor(all(), reverse, Read::Data).unwrap());
    let mut scan = view.scan(all(), Read::Data).unwrap();
    // What each cursor has returned. The last two are the ends of the scan.
    let mut read: [Vec<Pair>; 4] = Default::default();
    let mut next = |number: usize, read: &mut [Vec<Pair>; 4]| {
        let pair = match number {
            2 => scan.next().transpose().unwrap(),
            3 => scan.next_back().transpose().unwrap(),
            _ => cursors[number].next(true).unwrap().map(|(key, value)| (key.to_vec(), value.to_vec())),
        };
        let is_some = pair.is_some();
        read[number].extend(pair);
        is_some
    };
    for step in steps {
        match step {
            Step::Next(number) => drop(next(*number, &mut read)),
            Step::Commit(writes) => commit(&mut store.write(), writes),
            Step::Collect(share) => {
                let mut store = store.write();
                let watermark = (at * u64::from(*share) / 255).max(store.watermark());
                let position = store.applied() + 1;
                store.collect(position, watermark).unwrap();
            }
        }
    }
    for (key, value) in &expected {
        assert_eq!(view.get(key, Read::Data).unwrap().as_ref(), Some(value));
    }
    for number in 0..4 {
        while next(number, &mut read) {}
    }
    let [forward, mut backward, front, back] = read;
    backward.reverse();
    assert_eq!((&forward, &backward), (&expected, &expected));
    assert_eq!([front, back.into_iter().rev().collect()].concat(), expected);
}

#[test]
fn an_interrupted_reader_sees_its_snapshot() {
    // Compacts after each batch.
    let options = BitCaskOptions { compact_garbage_bytes: 0, compact_garbage_percent: 0, compact_on_open: false };
    check!().with_type::<(Vec<Writes>, Vec<Step>)>().with_iterations(effort::scaled(500)).for_each(
        |(before, steps)| {
            play(Memory::new(), before, steps);
            play(Recorder::default(), before, steps);
            play(BitCask::open(MemDisk::new(), "store", options).unwrap(), before, steps);
        },
    );
}

/// Two keys, of which the second has many versions and then none. They fill more than one block, so the first block ends
/// within the second key. After the first key is read, garbage collection removes all traces of the second.
#[test]
fn a_removed_key_does_not_come_back_between_two_blocks() {
    for versions in 1..20 {
        let mut store = Store::new(Memory::new()).unwrap();
        commit(&mut store, &vec![(0, Some(1))]);
        for _ in 0..versions {
            commit(&mut store, &vec![(1, Some(1))]);
        }
        commit(&mut store, &vec![(1, None)]);
        let at = store.applied();
        let store = Latch::new(store);
        let mut txn = Txn::new(at, Isolation::Snapshot, true);
        let view = View::shared(&store, &mut txn);
        let mut cursor = view.cursor((Bound::Unbounded, Bound::Unbounded), false, Read::Data).unwrap();
        assert_eq!(cursor.next(true).unwrap().map(|(key, _)| key.to_vec()), Some(vec![0]));
        store.write().collect(at + 1, at).unwrap();
        assert_eq!(cursor.next(true).unwrap(), None, "{versions} versions");
    }
}
