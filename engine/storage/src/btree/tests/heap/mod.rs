//! The heap and compressed values. The tests of crashes, damage, full disks and shrinking run here a second time, with the
//! options and values of this module.

#![expect(clippy::duplicate_mod, reason = "the same tests with other options")]

#[path = "../crash.rs"]
mod crash;
#[path = "../damage.rs"]
mod damage;
#[path = "../long.rs"]
mod long;
mod records;
#[path = "../shrink.rs"]
mod shrink;
#[path = "../space.rs"]
mod space;

use super::faulty::Random;
use super::*;

const fn packed(options: BTreeOptions) -> BTreeOptions {
    BTreeOptions { heap: true, compression: Compression::Lz4, ..options }
}

const TINY: BTreeOptions = packed(super::TINY);
const SMALL: BTreeOptions = packed(super::SMALL);
const ALL: [BTreeOptions; 5] = [TINY, SMALL, packed(super::ALL[2]), packed(super::ALL[3]), packed(super::ALL[4])];

/// Most values of the tests have a few dozen bytes. They go to the heap too, where many share a page.
fn open<D: Disk>(disk: &D, options: BTreeOptions) -> Result<BTree<D>, Error> {
    knob::all().into_iter().find(|knob| knob.name == "btree.wide_value").expect("is a knob").set(24);
    super::open(disk, options)
}

/// A value that compression makes much smaller, a little, or not at all.
fn value(byte: u8, len: usize) -> Vec<u8> {
    let (mut random, noise) = (Random(byte.into()), [len, len * 3 / 4, len / 8, len][usize::from(byte) % 4]);
    (0..len).map(|at| if at < noise { random.next() as u8 } else { byte }).collect()
}

#[test]
fn a_tree_with_a_heap_conforms_and_is_a_map() {
    let only_heap = BTreeOptions { compression: Compression::None, ..ALL[3] };
    for options in [TINY, SMALL, ALL[4], only_heap, BTreeOptions { heap: false, ..SMALL }] {
        conforms(|| Paged(MemDisk::new(), options));
        model::compare(|| Paged(MemDisk::new(), options), 100);
    }
    set_knobs(|knob| knob.least);
    conforms(|| Paged(MemDisk::new(), TINY));
    model::compare(|| Paged(MemDisk::new(), TINY), 100);
}
