//! The structure of the tree: order, levels, fill, and that each page has one use.

use bolero::{TypeGenerator, check};

use super::*;
use crate::btree::meta::ROOT;
use crate::btree::node::Cell;

/// A key with a long beginning that others share, or a short one.
fn key(number: u16, kind: u8) -> Vec<u8> {
    let shared = [0, 20, 63, 64, 65, 150, 900][usize::from(kind) % 7];
    let mut key = vec![b'k'; shared];
    key.extend_from_slice(format!("{number:05}").as_bytes());
    key
}

#[derive(Clone, Debug, TypeGenerator)]
enum Step {
    /// Sets or removes some keys with equal distances.
    Set {
        from: u16,
        count: u8,
        step: u8,
        kind: u8,
        length: u8,
    },
    Remove {
        from: u16,
        count: u8,
        step: u8,
        kind: u8,
    },
    Reopen,
}

impl Step {
    fn batch(&self) -> Batch {
        let keys = |from: u16, count: u8, step: u8, kind: u8| {
            (0..u16::from(count)).map(move |at| key(from.wrapping_add(at * u16::from(step % 8)) % 512, kind))
        };
        match *self {
            Self::Set { from, count, step, kind, length } => {
                let value = vec![length; [0, 3, 30, 90, 400, 1_200][usize::from(length) % 6]];
                let operations = keys(from, count, step, kind).map(|key| (key, Some(value.clone()))).collect();
                Batch { operations }
            }
            Self::Remove { from, count, step, kind } => {
                Batch { operations: keys(from, count, step, kind).map(|key| (key, None)).collect() }
            }
            Self::Reopen => Batch::default(),
        }
    }
}

/// Looks for the next and the last pair from a key. Each must be in a block of neighbours.
fn finds_neighbours(store: &BTree<MemDisk>, model: &Map, key: &[u8]) {
    let next = model.range(key.to_vec()..).next();
    let last = model.range(..=key.to_vec()).next_back();
    for (expected, reverse) in [(next, false), (last, true)] {
        let found = store.find(key, reverse).unwrap();
        let pair = found.as_ref().map(|(block, at)| (block.key(*at).to_vec(), block.value(*at).unwrap().into_owned()));
        assert_eq!(pair, expected.map(|(key, value)| (key.clone(), value.clone())));
        if reverse {
            let last = store.find_last(key).unwrap().map(|(block, at)| block.key(at).to_vec());
            assert_eq!(last.as_ref(), expected.map(|(key, _)| key));
        }
        let Some((block, _)) = found else { continue };
        let pairs = (0..block.len()).map(|at| (block.key(at).to_vec(), block.value(at).unwrap().into_owned()));
        let from = block.key(0).to_vec();
        assert!(pairs.eq(model.range(from..).take(block.len()).map(|(key, value)| (key.clone(), value.clone()))));
    }
    assert_eq!(store.last_up_to(key).unwrap().map(|entry| entry.key.into_owned()).as_ref(), last.map(|(key, _)| key));
}

#[test]
fn the_tree_stays_in_shape() {
    check!().with_type::<(u8, Vec<Step>)>().with_iterations(effort::scaled(60)).with_max_len(60).for_each(
        |(options, steps)| {
            LARGE_BATCH.set(if options % 2 == 0 { 1 } else { usize::MAX });
            let (disk, options) = (MemDisk::new(), ALL[usize::from(*options) % ALL.len()]);
            let (mut store, mut model) = (open(&disk, options).unwrap(), Map::new());
            for step in steps {
                if matches!(step, Step::Reopen) {
                    drop(store);
                    store = open(&disk, options).unwrap();
                }
                let batch = step.batch();
                model = after(model, &batch);
                store.apply(batch).unwrap();
                store.survey().unwrap();
            }
            assert_eq!(contents(&store).unwrap(), model);
            for key in (0..512).step_by(37).flat_map(|number| (0..7).map(move |kind| key(number, kind))) {
                finds_neighbours(&store, &model, &key);
            }
            let keys: Vec<Vec<u8>> = model.into_keys().collect();
            for some in keys.chunks(20) {
                store.apply(Batch { operations: some.iter().map(|key| (key.clone(), None)).collect() }).unwrap();
                store.survey().unwrap();
            }
            let Survey { long, levels, .. } = store.survey().unwrap();
            assert_eq!((long, levels.len(), levels[0].nodes), (0, 1, 1), "an empty tree is its root");
        },
    );
}

/// The first keys of a full leaf share nearly all their bytes, and the last two share none. So a half with only the first
/// ones is small, and one more cell can make it larger than a page.
#[test]
fn a_leaf_is_split_where_its_keys_stop_sharing_a_prefix() {
    let pair = |group: u8, last: u8, length: usize| ([vec![group; 63], vec![last]].concat(), Some(vec![1; length]));
    for (new, length) in [0, 3, 5, 7, 9].into_iter().flat_map(|new| [0, 30, 51].map(|length| (new, length))) {
        let (mut store, mut model) = (open(&MemDisk::new(), SMALL).unwrap(), Map::new());
        let full_leaf =
            [2, 4, 6, 8].map(|last| pair(b'a', last, 0)).into_iter().chain([pair(b'b', 0, 51), pair(b'c', 0, 13)]);
        for pair in full_leaf.chain([pair(b'a', new, length)]) {
            assert_eq!(store.survey().unwrap().levels.len(), 1, "only the last pair splits the leaf");
            let batch = Batch { operations: vec![pair] };
            model = after(model, &batch);
            store.apply(batch).unwrap();
        }
        assert_eq!(store.survey().unwrap().levels[0].nodes, 2);
        assert_eq!(contents(&store).unwrap(), model);
    }
}

/// Sets this many keys in the order of `at`.
fn fill(count: u32, at: impl Fn(u32) -> u32) -> Survey {
    let mut store = open(&MemDisk::new(), BTreeOptions { page_size: 4_096, ..BTreeOptions::default() }).unwrap();
    for number in 0..count {
        let key = format!("table/row/{:08}", at(number)).into_bytes();
        store.apply(Batch { operations: vec![(key, Some(b"twenty bytes of data".to_vec()))] }).unwrap();
    }
    store.survey().unwrap()
}

/// Also if other keys follow, which would take the place in each new leaf.
#[test]
fn insertions_before_others_leave_full_leaves() {
    let mut store = open(&MemDisk::new(), SMALL).unwrap();
    store.apply(Batch { operations: (0..16).map(|number| (key(number, 5), Some(vec![]))).collect() }).unwrap();
    for number in 0..400 {
        store.apply(Batch { operations: vec![(key(number, 0), Some(vec![1; 90]))] }).unwrap();
    }
    let leaves = store.survey().unwrap().levels[0].nodes;
    assert!(leaves <= 400 / 4 + 4, "{leaves} leaves");
}

#[test]
fn sorted_insertions_leave_nearly_full_leaves() {
    let (sorted, shuffled) = (fill(20_000, |number| number), fill(20_000, |number| number * 7_919 % 20_000));
    assert_eq!((sorted.keys, sorted.size), (shuffled.keys, shuffled.size));
    for (Survey { levels, .. }, percent) in [(sorted, 88), (shuffled, 55)] {
        let Level { nodes, used, .. } = levels[0];
        assert!(used * 100 > u64::from(nodes) * 4_096 * percent, "{used} bytes in {nodes} leaves");
    }
}

/// The keys go between others, which stay.
#[test]
fn large_batches_visit_each_leaf_and_not_each_key() {
    let mut store = open(&MemDisk::new(), BTreeOptions::default()).unwrap();
    let others = Batch { operations: [b"a", b"z"].map(|key| (key.to_vec(), Some(vec![]))).into() };
    store.apply(others.clone()).unwrap();
    let mut model = after(Map::new(), &others);
    for value in [Some(vec![7; 10]), None] {
        let keys = (0..100_000).map(|number| format!("table/row/{number:08}").into_bytes());
        let batch = Batch { operations: keys.map(|key| (key, value.clone())).collect() };
        model = after(model, &batch);
        let before = store.pool_use().hits;
        store.apply(batch).unwrap();
        let requests = store.pool_use().hits - before;
        assert!(requests < 20_000, "{requests} requests for pages");
        assert_eq!(contents(&store).unwrap(), model);
        let leaves = &store.survey().unwrap().levels[0];
        assert!(if value.is_some() { leaves.fill_percent(4_096) >= 88 } else { leaves.nodes == 1 }, "{leaves:?}");
    }
}

/// Damage that no read of single keys has to notice.
#[test]
fn a_survey_finds_what_is_out_of_order() {
    type Damage = fn(&mut Pages<MemDisk>);
    let damages: [(Damage, &str); 4] = [
        (|pages| pages.set_totals(Totals { keys: 7, size: 0 }).unwrap(), "it counts 7 keys with 0 bytes"),
        (|pages| assert!(pages.allocate().is_ok()), "pages, but"),
        (
            |pages| {
                let first = pages.read(ROOT).unwrap().cell(0).child();
                assert!(pages.change(first).unwrap().insert(0, &Cell::new(b"zz", b"", None)));
            },
            "its keys are not in order",
        ),
        (
            |pages| {
                let first = pages.read(ROOT).unwrap().cell(0).child();
                pages.free(first).unwrap();
            },
            "a branch leads to a page that is no child of it",
        ),
    ];
    for (damage, expected) in damages {
        let mut store = open(&MemDisk::new(), SMALL).unwrap();
        store.apply(Batch { operations: (0..16).map(|number| (key(number, 0), Some(vec![1; 90]))).collect() }).unwrap();
        assert_eq!(store.survey().unwrap().levels.len(), 2, "the root has children");
        damage(&mut store.pages.write());
        let error = store.survey().unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

/// A tree whose leaves are in no order in the file.
fn scattered<D: Disk>(disk: &D) -> BTree<D> {
    let mut store = open(disk, BTreeOptions { page_size: 2_048, log_bytes: 1 << 20, ..SMALL }).unwrap();
    for number in 0..3_000_u32 {
        let key = (number * 7_919 % 3_000).to_be_bytes().to_vec();
        store.apply(Batch { operations: vec![(key, Some(vec![1; 200]))] }).unwrap();
    }
    store
}

#[test]
fn scans_read_most_leaves_ahead_and_lookups_none() {
    let disk = faulty::FaultyDisk::default();
    let store = scattered(&disk);
    let leaves = u64::from(store.survey().unwrap().levels[0].nodes);
    (0..3_000_u32).for_each(|number| assert!(store.get(&number.to_be_bytes()).unwrap().is_some()));
    assert_eq!(disk.take_read_ahead(), []);
    for reverse in [false, true] {
        let scan = store.scan_keys((Bound::Unbounded, Bound::Unbounded));
        assert_eq!(
            if reverse { scan.rev().map(Result::unwrap).collect::<Vec<_>>().len() } else { scan.count() },
            3_000
        );
        let pages = disk.take_read_ahead().iter().map(|bytes| bytes.end - bytes.start).sum::<u64>() / 2_048;
        assert!((leaves * 9 / 10..leaves).contains(&pages), "{pages} of {leaves} leaves");
    }
}

#[test]
fn a_sample_is_close_to_a_survey() {
    let store = scattered(&MemDisk::new());
    let (sample, survey) = (store.sample().unwrap().unwrap(), store.survey().unwrap());
    assert!(sample.estimated && !survey.estimated);
    assert_eq!((sample.levels.len(), sample.levels[0].nodes), (survey.levels.len(), survey.levels[0].nodes));
    assert!(sample.levels[0].fill_percent(2_048).abs_diff(survey.levels[0].fill_percent(2_048)) <= 3);
}
