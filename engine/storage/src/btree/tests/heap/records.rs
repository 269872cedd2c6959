//! What only a store with a heap or with compression does.

use super::*;
use crate::btree::heap::RecordId;
use crate::btree::search::Search as _;

const HEAP: BTreeOptions =
    BTreeOptions { compression: Compression::None, memory: 1 << 20, log_bytes: 1 << 20, ..SMALL };

fn key(number: u32) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

fn write(store: &mut BTree<MemDisk>, numbers: impl Iterator<Item = u32>, len: Option<usize>) {
    let operations = numbers.map(|number| (key(number), len.map(|len| value(number as u8, len))));
    store.apply(Batch { operations: operations.collect() }).unwrap();
}

#[test]
fn the_options_can_change_at_each_start() {
    set_knobs(|knob| if knob.name == "btree.large_batch" { 8 } else { knob.default });
    let (disk, mut model, mut random) = (MemDisk::new(), Map::new(), Random(1));
    for life in 0..effort::scaled(200_u64).max(24) {
        let compression = [Compression::None, Compression::Lz4][life as usize / 2 % 2];
        let mut store = open(&disk, BTreeOptions { heap: life % 2 == 1, compression, ..HEAP }).unwrap();
        for _ in 0..4 {
            let (first, count, kind) = (random.next() as u32 % 300, random.next() as u32 % 90, random.next() % 9);
            let operations = (first..first + count).map(|number| {
                let len = [20, 130, 483, 484, 900, 5_000].get(kind as usize).copied();
                let len = if kind == 6 { Some(random.next() as usize % 600) } else { len };
                let key = [key(number), vec![0; if number % 50 == 0 { 100 } else { 0 }]].concat();
                (key, len.map(|len| value(random.next() as u8, len)))
            });
            let batch = Batch { operations: operations.collect() };
            model = after(model, &batch);
            store.apply(batch).unwrap();
            store.shrink_step().unwrap();
        }
        assert_eq!(contents(&store).unwrap(), model);
        let size: usize = model.iter().map(|(key, value)| key.len() + value.len()).sum();
        assert_eq!((store.status().size, store.survey().unwrap().size), (size as u64, size as u64));
    }
}

#[test]
fn free_space_is_used_again_after_a_start_and_empty_pages_are_freed() {
    let disk = MemDisk::new();
    let mut store = open(&disk, HEAP).unwrap();
    write(&mut store, 0..900, Some(157));
    let full = store.survey().unwrap();
    // Three records fill a page. The map has a root, and a page for each 81 of the file.
    assert_eq!((full.heap.pages, full.heap.bytes, full.long), (300 + 1 + full.pages.div_ceil(81), 900 * 158, 0));
    assert_eq!(store.sample().unwrap().unwrap().heap, full.heap);
    write(&mut store, (0..900).step_by(3), None);
    drop(store);
    let mut store = open(&disk, HEAP).unwrap();
    write(&mut store, 1_000..1_300, Some(157));
    assert_eq!(store.survey().unwrap().heap, full.heap);
    write(&mut store, 0..1_300, None);
    let empty = store.survey().unwrap();
    assert_eq!(empty.heap, HeapUse::default());
    // The map begins again, with a page that its first node does not cover.
    write(&mut store, 0..900, Some(157));
    assert_eq!(store.survey().unwrap().pages, empty.pages);
}

#[test]
fn a_heap_shrinks_to_about_the_size_of_a_new_one() {
    set_knobs(|knob| if knob.name == "btree.shrink_pages" { 5 } else { knob.default });
    let [mut store, mut new] = [(); 2].map(|()| open(&MemDisk::new(), HEAP).unwrap());
    write(&mut store, 0..1_500, Some(140));
    // No page of the heap becomes empty.
    write(&mut store, (0..1_500).filter(|number| number % 3 > 0), None);
    write(&mut new, (0..1_500).step_by(3), Some(140));
    while store.shrink_step().unwrap() != Progress::Done {}
    let (pages, least) = (store.survey().unwrap().pages, new.survey().unwrap().pages);
    assert!(pages <= least + least / 8, "{pages} pages; a new store has {least}");
    assert_eq!(contents(&store).unwrap(), contents(&new).unwrap());
}

#[test]
fn large_batches_load_and_free_leaves_with_records() {
    let [mut loaded, mut single] = [(); 2].map(|()| open(&MemDisk::new(), HEAP).unwrap());
    write(&mut loaded, 0..1_000, Some(200));
    (0..1_000).for_each(|number| write(&mut single, number..=number, Some(200)));
    assert_eq!(contents(&loaded).unwrap(), contents(&single).unwrap());
    assert_eq!(loaded.survey().unwrap().heap.bytes, 1_000 * 201);
    write(&mut loaded, 100..900, None);
    assert_eq!(loaded.survey().unwrap().heap.bytes, 200 * 201);
    let counts = engine_base::probe::counts();
    assert!(counts["a B+ tree has loaded a whole leaf"] > 30 && counts["a B+ tree has freed a whole leaf"] > 25);
}

#[test]
fn blocks_have_many_wide_pairs_and_a_bounded_size() {
    for (options, len) in [(HEAP, 130), (SMALL, 470), (BTreeOptions { heap: false, ..SMALL }, 2_000)] {
        let mut store = open(&MemDisk::new(), options).unwrap();
        let operations = (0..400).map(|at| (key(2 * at + 1), Some(vec![at as u8; if at % 3 == 0 { 5 } else { len }])));
        let batch = Batch { operations: operations.collect() };
        let model = after(Map::new(), &batch);
        store.apply(batch).unwrap();
        for reverse in [false, true] {
            let (mut from, mut found, mut calls) = (if reverse { 800 } else { 0 }, Map::new(), 0);
            while let Some((block, position)) = store.find(&key(from), reverse).unwrap() {
                let positions = if reverse { 0..position + 1 } else { position..block.len() };
                let count = 2 * positions.len() as u32;
                let pairs: Map = positions.map(|at| (block.key(at).into(), block.value(at).unwrap().into())).collect();
                assert!(pairs.values().map(Vec::len).sum::<usize>() <= 16 * 512);
                found.extend(pairs);
                (from, calls) = (if reverse { from - count } else { from + count }, calls + 1);
            }
            assert_eq!(found, model);
            assert!(calls <= 400 / 4, "{calls} calls");
        }
        let (block, position) = store.find_last(&key(4)).unwrap().unwrap();
        assert_eq!((block.len(), &*block.value(position).unwrap()), (1, &model[&key(3)][..]));
    }
}

#[test]
fn compression_saves_pages_in_chains_and_in_the_heap() {
    for (heap, len) in [(false, 20_000), (true, 400)] {
        let [plain, packed] = [Compression::None, Compression::Lz4].map(|compression| {
            let mut store = open(&MemDisk::new(), BTreeOptions { compression, heap, ..HEAP }).unwrap();
            write(&mut store, (2..160).step_by(4), Some(len));
            store.survey().unwrap()
        });
        assert_eq!(plain.size, packed.size);
        assert!(packed.pages * 2 < plain.pages, "{} of {} pages", packed.pages, plain.pages);
        assert_eq!((packed.long == 0, packed.heap.is_empty()), (heap, !heap));
    }
}

#[test]
fn a_hash_index_finds_values_of_the_heap() {
    let mut store = open(&MemDisk::new(), SMALL).unwrap();
    let group = |number: u8| [&[1, number], crate::GROUP_END].concat();
    let pair = |number: u8| (group(number), value(number, 4 * usize::from(number)));
    let operations = (0..200).map(pair).map(|(key, value)| (key, Some(value)));
    store.apply(Batch { operations: operations.collect() }).unwrap();
    store.apply(Batch { operations: (0..200).step_by(2).map(|number| (group(number), None)).collect() }).unwrap();
    while store.compact_step().unwrap() || store.shrink_step().unwrap() != Progress::Done {}
    let survey = store.survey().unwrap();
    assert!(survey.hash.is_some() && !survey.heap.is_empty());
    for (key, value) in (1..200).step_by(2).map(pair) {
        let block = store.find_equal(&key).unwrap().unwrap();
        assert_eq!((block.len(), &*block.value(0).unwrap()), (1, &value[..]));
    }
}

/// The pages have right checksums, so only a comparison of them finds these faults.
#[test]
fn a_survey_finds_records_without_exactly_one_owner_and_a_wrong_map() {
    type Pages = super::Pages<MemDisk>;
    fn first(pages: &mut Pages) -> Result<RecordId, Error> {
        Ok(pages.root()?.cell(0).record().unwrap())
    }
    let survey_after = |harm: fn(&mut Pages) -> Result<(), Error>| {
        let mut store = open(&MemDisk::new(), HEAP).unwrap();
        write(&mut store, 0..2, Some(130));
        store.commit(|pages| harm(pages).and_then(|()| pages.commit())).unwrap();
        let error = store.survey().unwrap_err();
        assert!(error.is_loss(), "{error}");
        error.to_string()
    };
    let orphan = survey_after(|pages| pages.store_record(b"\0orphan").map(drop));
    assert!(orphan.contains("has the records [0, 1, 2], but the leaves lead to [0, 1]"), "{orphan}");
    let freed = survey_after(|pages| first(pages).and_then(|id| pages.free_record(id)));
    assert!(freed.contains("has no such record"), "{freed}");
    let shared = survey_after(|pages| {
        let root = pages.root()?;
        pages.replace_cell(meta::ROOT, 1, &node::Cell { value: root.cell(0).value, ..root.cell(1) })
    });
    assert!(shared.contains("the leaves lead to [0, 0]"), "{shared}");
    let map = survey_after(|pages| {
        // The map is the page after the first one of the heap.
        let page = first(pages)?.page;
        pages.change(page + 1)?.bytes_mut()[page::FIELDS + 6 * page as usize + 1] ^= 1;
        Ok(())
    });
    assert!(map.contains("the map of free space has"), "{map}");
}
