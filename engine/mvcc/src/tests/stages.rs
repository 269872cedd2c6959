//! Compares stages and retired prefixes with a store that gets each commit in one piece, and keeps all versions.

use std::collections::BTreeMap;
use std::ops::Bound;

use bolero::{TypeGenerator, check};

use crate::{
    Change, Checksum, ChecksumScan, Commit, Ending, Isolation, Outgoing, Part, ROWS, Stage, StageId, Store,
    Transaction, Txn, View, space,
};
use engine_base::latch::Latch;
use engine_storage::{KeyRange, Memory, Pair, Storage};

const ALL: KeyRange = (Bound::Unbounded, Bound::Unbounded);
const KEYS: u8 = 6;

#[derive(Clone, Debug, TypeGenerator)]
enum Step {
    /// Adds a part with a key to one of three stages. The first part chooses the age of the snapshot.
    Part {
        slot: u8,
        key: u8,
        is_removal: bool,
        age: u8,
    },
    PartAgain,
    Commit {
        slot: u8,
    },
    Abandon {
        slot: u8,
    },
    Plain {
        key: u8,
        is_removal: bool,
    },
    Watermark {
        age: u8,
    },
    /// The remaining steps concern one replica only.
    Maintain,
    Reopen,
    Copy,
}

fn key(number: u8) -> Vec<u8> {
    // Two keys in each table.
    vec![ROWS, number % KEYS / 2, number % 2]
}

fn pairs(store: &Store<Memory>, at: u64) -> Vec<Pair> {
    store.snapshot_scan(ALL, at).unwrap().map(Result::unwrap).collect()
}

/// The checksums of all slices, in steps of one key.
fn checksums(store: &Store<Memory>, at: u64) -> Vec<Checksum> {
    let slice = |after| {
        let mut scan = ChecksumScan::new(at, after, 40);
        std::iter::repeat_with(|| store.continue_checksum(&mut scan, 1).unwrap()).flatten().next()
    };
    std::iter::successors(slice(None), |before| slice(Some(before.last_key.clone()?))).collect()
}

fn copy(store: &Store<Memory>) -> Store<Memory> {
    let (mut export, mut copy) = (store.export().unwrap(), Store::new(Memory::new()).unwrap());
    loop {
        let (part, is_last) = store.export_part(&mut export, 1).unwrap();
        copy.import_part(part).unwrap();
        if is_last {
            return copy;
        }
    }
}

fn on_each(replicas: &mut [Store<Memory>], change: impl Fn(&mut Store<Memory>) -> Result<(), crate::Error>) {
    replicas.iter_mut().try_for_each(change).unwrap();
}

struct Sent {
    id: StageId,
    snapshot: u64,
    writes: BTreeMap<Vec<u8>, Change>,
}

struct World {
    replicas: [Store<Memory>; 2],
    model: Store<Memory>,
    sent: [Option<Sent>; 3],
    last_part: Option<Part>,
}

impl World {
    /// Returns whether a stage has committed, if one has ended.
    fn step(&mut self, step: &Step) -> Option<bool> {
        let Self { replicas, model, sent, last_part } = self;
        let (applied, watermark) = (model.applied(), replicas[0].watermark());
        let position = applied + 1;
        let value = |is_removal: bool| (!is_removal).then(|| position.to_be_bytes().to_vec());
        let (mut committed, mut has_won) = (Vec::new(), None);
        match *step {
            Step::Part { slot, key: number, is_removal, age } => {
                let snapshot = applied.saturating_sub(u64::from(age % 3));
                let new = || Sent { id: StageId(position), snapshot, writes: BTreeMap::new() };
                let Sent { id, snapshot, writes } = sent[usize::from(slot % 3)].get_or_insert_with(new);
                if writes.contains_key(&key(number)) {
                    return None;
                }
                let write = (key(number), value(is_removal));
                let part = Part { stage: *id, number: writes.len() as u64, snapshot: *snapshot, writes: vec![write] };
                writes.extend(part.writes.clone());
                on_each(replicas, |store| store.add_part(position, part.clone()));
                *last_part = Some(part);
            }
            Step::PartAgain => {
                let part = last_part.as_ref()?;
                on_each(replicas, |store| store.add_part(position, part.clone()));
            }
            Step::Commit { slot } => {
                let Sent { id, snapshot, writes } = sent[usize::from(slot % 3)].take()?;
                let whole =
                    Commit { snapshot, writes: writes.into_iter().collect(), read_keys: vec![], read_ranges: vec![] };
                let wins = snapshot >= watermark && model.validate(&whole).unwrap().is_ok();
                for store in replicas.iter_mut() {
                    match store.stage(id) {
                        Some(Stage::Open(_)) if wins => store.commit_stage(id, None, position, []).unwrap(),
                        Some(Stage::Ended(_, Ending::Conflict(_))) if !wins => store.commit(position, [], []).unwrap(),
                        None | Some(Stage::Ended(..)) if snapshot < watermark => {
                            store.commit(position, [], []).unwrap();
                        }
                        other => panic!("{whole:?} should commit: {wins}, but its stage is {other:?}"),
                    }
                }
                committed = if wins { whole.writes } else { Vec::new() };
                has_won = Some(wins);
            }
            Step::Abandon { slot } => {
                let id = sent[usize::from(slot % 3)].take()?.id;
                on_each(replicas, |store| store.abandon_stage(id, position, []));
            }
            Step::Plain { key: number, is_removal } => {
                committed.push((key(number), value(is_removal)));
                on_each(replicas, |store| store.commit(position, committed.clone(), []));
            }
            Step::Watermark { age } => {
                let watermark = applied.saturating_sub(u64::from(age % 8)).max(watermark);
                on_each(replicas, |store| store.move_watermark(position, watermark));
            }
            Step::Maintain => return replicas[1].maintain().map(|_| None).unwrap(),
            Step::Reopen | Step::Copy => {
                let reopened = || Store::new(replicas[1].storage().clone()).unwrap();
                replicas[1] = if matches!(step, Step::Copy) { copy(&replicas[0]) } else { reopened() };
                return None;
            }
        }
        model.commit(position, committed, []).unwrap();
        has_won
    }

    fn compare(&self) {
        let Self { replicas, model, .. } = self;
        assert_eq!(replicas[0].digest().unwrap(), replicas[1].digest().unwrap());
        for store in replicas {
            for at in store.watermark()..=store.applied() {
                assert_eq!(checksums(store, at), checksums(&replicas[0], at));
                let expected = pairs(model, at);
                assert_eq!(pairs(store, at), expected);
                assert!(store.snapshot_scan(ALL, at).unwrap().rev().map(Result::unwrap).eq(expected.into_iter().rev()));
                assert_eq!(store.changed_since(&ALL, at).unwrap(), model.changed_since(&ALL, at).unwrap());
                for key in (0..KEYS).map(key) {
                    assert_eq!(store.snapshot_get(&key, at).unwrap(), model.snapshot_get(&key, at).unwrap());
                    let newer = |store: &Store<Memory>| store.latest_version(&key).unwrap().filter(|found| *found > at);
                    assert_eq!(newer(store), newer(model));
                    let rest = (Bound::Included(key.clone()), Bound::Excluded(vec![ROWS, key[1] + 1]));
                    assert_eq!(store.changed_since(&rest, at).unwrap(), model.changed_since(&rest, at).unwrap());
                }
            }
        }
    }
}

#[test]
fn a_stage_ends_as_a_commit_in_one_piece_would_and_leaves_nothing_behind() {
    let mut endings = [0; 2];
    check!().with_type::<[Step; 40]>().with_iterations(effort::scaled(600).max(100)).for_each(|steps| {
        let store = || Store::new(Memory::new()).unwrap();
        let mut world =
            World { replicas: [store(), store()], model: store(), sent: Default::default(), last_part: None };
        for step in steps {
            world.step(step).inspect(|has_won| endings[usize::from(*has_won)] += 1);
            world.compare();
        }
        let last = world.model.applied();
        for store in world.replicas.iter_mut().chain([&mut world.model]) {
            store.collect(last + 1, last + 1).unwrap();
            store.collect(last + 2, last + 2).unwrap();
        }
        for store in &world.replicas {
            assert_eq!(pairs(store, last + 2), pairs(&world.model, last + 2));
            assert_eq!(store.storage().status().keys, world.model.storage().status().keys);
        }
    });
    assert!(endings.iter().all(|count| *count >= 5), "too few stages have lost and won: {endings:?}");
}

#[test]
fn a_retired_prefix_stays_readable_until_the_watermark_passes_it() {
    let mut store = Store::new(Memory::new()).unwrap();
    let rows = |table: u8| (0..10).map(move |row| (vec![ROWS, 0, table, row], Some(vec![row])));
    store.commit(1, rows(0).chain(rows(1)).chain(rows(2)), []).unwrap();
    store.commit(2, [(space::retired(&[ROWS, 0, 1, 5]), None)], []).unwrap();
    store.commit(3, [(space::retired(&[ROWS, 0, 1]), None)], []).unwrap();
    store.collect(4, 1).unwrap();
    assert_eq!(pairs(&store, 1).len(), 30);
    store.move_watermark(5, 3).unwrap();
    let digest = store.digest().unwrap();
    let before = checksums(&store, 3);
    // A crash after each step must neither keep a row for ever nor change the digest.
    while store.maintain().unwrap() {
        let mut reopened = Store::new(store.storage().clone()).unwrap();
        assert_eq!(reopened.digest().unwrap(), digest);
        assert_eq!(checksums(&reopened, 3), before);
        while reopened.maintain().unwrap() {}
        assert_eq!(reopened.storage().status().keys, 20 + 3);
    }
    assert!(pairs(&store, 3).into_iter().map(|(key, _)| key).eq(rows(0).chain(rows(2)).map(|(key, _)| key)));
}

#[test]
fn the_parts_of_a_spilled_transaction_are_its_last_writes() {
    let store = Latch::new(Store::new(Memory::new()).unwrap());
    let mut txn = Txn::new(0, Isolation::Serializable, false);
    let mut view = View::shared(&store, &mut txn);
    assert_eq!(view.get(&key(5), crate::Read::Data).unwrap(), None);
    (0..3).rev().for_each(|value| view.set(key(2), vec![value]).unwrap());
    (0..4).for_each(|number| view.set(key(number), vec![1]).unwrap());
    let savepoint = view.savepoint();
    (3..5).for_each(|number| view.set(key(number), vec![2]).unwrap());
    store.write().spill(&mut txn).unwrap();
    txn.rollback_to(savepoint);
    View::shared(&store, &mut txn).delete(key(1)).unwrap();

    let mut store = store.write();
    let mut outgoing = Outgoing::new(StageId(1), txn);
    let parts = std::iter::from_fn(|| store.next_part(&mut outgoing, 1).unwrap());
    let writes: Vec<_> = parts.flat_map(|part| part.writes).collect();
    assert_eq!(writes, [0, 2, 3, 1].map(|number| (key(number), (number != 1).then(|| vec![1]))));
    assert_eq!(outgoing.into_rest().read_keys, [key(5)]);
    assert_eq!(store.storage().status().keys, 0);
}

#[test]
fn ascending_writes_spill_in_bundles_unless_they_are_large() {
    crate::spill::bundles::BUNDLE.set(1 << 20);
    let mut store = Store::new(Memory::new()).unwrap();
    let mut txn = Txn::new(0, Isolation::Snapshot, false);
    let pair = |number: u8| (vec![7, number], vec![number; if number == 3 { 70_000 } else { 1 }]);
    (1..=5).map(pair).for_each(|(key, value)| View::new(&store, &mut txn).set(key, value).unwrap());
    store.spill(&mut txn).unwrap();
    let stored: Vec<_> = store.storage().scan(ALL).map(Result::unwrap).filter(|(key, _)| key[0] >= 2).collect();
    assert_eq!(stored.len(), 3, "a single pair, and a bundle on each side of it");
    // The undo of a commit reads this format after a crash.
    let key = |space: u8, number: u8| [space, 0, 0, 0, 0, 0, 0, 0, 0, 7, number, 0, 0, 0, 0, 0, 0, 0, 0, 0, number];
    let packed = |number: u8| [&[0, 21, 0, 2], &key(2, number)[..], &[number, 1]].concat();
    assert_eq!(stored[1], (key(3, 2).to_vec(), [packed(1), packed(2)].concat()));
    let view = View::new(&store, &mut txn);
    assert!(view.scan(ALL, crate::Read::Data).unwrap().rev().map(Result::unwrap).eq((1..=5).rev().map(pair)));
}

#[test]
fn a_cancelled_validation_of_spilled_writes_keeps_the_snapshot() {
    let mut store = Store::new(Memory::new()).unwrap();
    let mut txn = Txn::new(0, Isolation::ReadCommitted, false);
    (0..4).for_each(|number| View::new(&store, &mut txn).set(key(number), vec![1]).unwrap());
    store.spill(&mut txn).unwrap();
    store.commit(1, [(key(5), Some(vec![2]))], []).unwrap();
    let store = Latch::new(store);
    for (is_cancelled, snapshot) in [(true, 0), (false, 1)] {
        txn.advance_shared(&store, 1, (&|| {}, &is_cancelled.into())).unwrap().unwrap();
        assert_eq!(txn.snapshot(), snapshot);
    }
}

#[test]
fn a_spill_that_fails_halfway_leaves_no_write_behind() {
    engine_base::knob::all().into_iter().find(|knob| knob.name == "mvcc.spill_chunk").unwrap().set(1);
    let disk = engine_testing::faulty::FaultyDisk::default();
    let storage = engine_storage::BitCask::open(disk.clone(), "store", Default::default()).unwrap();
    let mut store = Store::new(storage).unwrap();
    let mut txn = Txn::new(0, Isolation::Snapshot, false);
    View::new(&store, &mut txn).set(key(0), vec![1]).unwrap();
    let savepoint = txn.savepoint();
    // They end two bundles, and begin a third one.
    (1..4).for_each(|number| View::new(&store, &mut txn).set(key(number), vec![1; 50]).unwrap());
    let mut spilling = crate::store::Spilling::of(&txn);
    (0..2).for_each(|_| assert!(store.spill_step(&mut txn, &mut spilling).unwrap()));
    disk.limit_space(0);
    store.spill_step(&mut txn, &mut spilling).unwrap_err();
    disk.limit_space(1 << 30);

    txn.rollback_to(savepoint);
    View::new(&store, &mut txn).set(key(4), vec![1]).unwrap();
    for _ in 0..2 {
        let pairs: Vec<_> = View::new(&store, &mut txn).scan(ALL, crate::Read::Data).unwrap().collect();
        assert_eq!(pairs.into_iter().map(|pair| pair.unwrap().0).collect::<Vec<_>>(), [key(0), key(4)]);
        store.spill(&mut txn).unwrap();
    }
}

#[test]
fn spilled_writes_end_with_their_transaction_or_with_their_store() {
    let mut store = Store::new(Memory::new()).unwrap();
    let mut spill = || {
        let mut txn = Txn::new(0, Isolation::Snapshot, false);
        View::new(&store, &mut txn).set(key(0), vec![1]).unwrap();
        store.spill(&mut txn).unwrap();
        txn
    };
    let (kept, dropped) = (spill(), spill());
    drop(dropped);
    store.end_dropped_spills();
    while store.discard_step(None).unwrap() {}
    assert_eq!(store.storage().status().keys, 1);
    while !store.clear_part(10).unwrap() {}
    assert!(matches!(
        store.next_part(&mut Outgoing::new(StageId(1), kept), 1),
        Err(crate::Error::SnapshotTooOld { .. })
    ));
}

#[test]
fn a_stage_of_format_1_can_still_commit() {
    let (stage, position) = ([0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 9], 1_u64.to_be_bytes());
    let pairs = [
        (vec![0, 0, 0], position.to_vec()),
        // Open, with the snapshot 0, one part, no rival, and the table `k`.
        (stage.to_vec(), vec![1, 0, 0, 1, 0, 1, 1, b'k']),
        ([&stage[..], &position].concat(), Vec::new()),
        ([b"\x01k\0\0", &position[..], &[1]].concat(), b"value".to_vec()),
    ];
    let mut store = Store::new(Memory::new()).unwrap();
    store.import_part(pairs.into()).unwrap();
    store.commit_stage(StageId(9), None, 2, []).unwrap();
    assert_eq!([1, 2].map(|at| store.snapshot_get(b"k", at).unwrap()), [None, Some(b"value".to_vec())]);
    assert_eq!(store.storage().get(&stage).unwrap(), Some(vec![1, 1, 2, 0]));
}

/// Nodes of different releases compare their checksums.
#[test]
fn the_checksum_of_a_row_never_changes() {
    let mut store = Store::new(Memory::new()).unwrap();
    store.commit(1, [(vec![ROWS, 7], Some(b"row".to_vec()))], []).unwrap();
    assert_eq!(checksums(&store, 1), [Checksum { crc: 0x3575_1be2, bytes: 17, last_key: None }]);
}
