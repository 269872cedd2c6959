//! Random schedules of readers, commits, steps of garbage collection and compaction, and crashes. What can be read is
//! compared with a list of all commits.

use std::collections::BTreeMap;
use std::ops::Bound;

use bolero::{TypeGenerator, check};

use crate::reader::Reader;
use crate::{Cursor, Store, Version};
use engine_base::knob;
use engine_base::latch::Latch;
use engine_storage::{BitCask, BitCaskOptions, Pair, Storage};
use engine_testing::faulty::{FaultyDisk, Random};

/// What a commit writes.
type Writes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

#[derive(Clone, Debug, TypeGenerator)]
enum Step {
    Commit(Vec<(u8, Option<u8>)>),
    /// Begins a reader at this share of the positions that can be read.
    Read(u8, bool),
    /// A reader reads its next pair.
    Next(u8),
    /// Moves the watermark by this share of the positions that nobody reads.
    MoveWatermark(u8),
    Maintain,
    Flush,
}

/// What one process does, and the seed of what its crash leaves.
type Life = (Vec<Step>, u64);

/// The pairs after the first commits.
fn state(commits: &[Writes]) -> Vec<Pair> {
    let mut state = BTreeMap::new();
    for (key, value) in commits.iter().flatten() {
        match value {
            Some(value) => state.insert(key.clone(), value.clone()),
            None => state.remove(key),
        };
    }
    state.into_iter().collect()
}

struct Reading<'a> {
    at: Version,
    reverse: bool,
    cursor: Box<dyn Cursor + 'a>,
    pairs: Vec<Pair>,
}

impl<'a> Reading<'a> {
    fn new(store: &'a Latch<Store<impl Storage>>, at: Version, reverse: bool) -> Self {
        let cursor = Reader::shared(store, at).cursor(&(Bound::Unbounded, Bound::Unbounded), reverse).unwrap();
        Self { at, reverse, cursor, pairs: Vec::new() }
    }

    /// Returns false if there is no more pair.
    fn next(&mut self) -> bool {
        let Some((key, value)) = self.cursor.next(true).unwrap() else { return false };
        self.pairs.push((key.to_vec(), value.to_vec()));
        true
    }

    fn finish(mut self, commits: &[Writes]) {
        while self.next() {}
        if self.reverse {
            self.pairs.reverse();
        }
        assert_eq!(self.pairs, state(&commits[..self.at as usize]), "at {}", self.at);
    }
}

fn share(share: u8, from: Version, to: Version) -> Version {
    from + (to - from) * Version::from(share) / 255
}

/// Every position that can be read has the state that the commits until then have left.
fn check_all(store: &Latch<Store<impl Storage>>, commits: &[Writes]) {
    let (watermark, applied) = (store.read().watermark(), store.read().applied());
    (watermark..=applied).for_each(|at| Reading::new(store, at, at % 2 == 0).finish(commits));
}

/// Plays one process, and returns the last position that is durable for certain.
fn live(disk: &FaultyDisk, commits: &mut Vec<Writes>, durable: Version, steps: &[Step]) -> Version {
    let options = BitCaskOptions { compact_garbage_bytes: 100, compact_garbage_percent: 30, compact_on_open: false };
    let store = Latch::new(Store::new(BitCask::open(disk.clone(), "store", options).unwrap()).unwrap());
    let found = store.read().applied();
    assert!((durable..=commits.len() as Version).contains(&found), "{found} of {durable}..{}", commits.len());
    commits.truncate(found as usize);
    check_all(&store, commits);
    let (mut readings, mut durable): (Vec<Reading<'_>>, _) = (Vec::new(), found);
    for step in steps {
        let (watermark, applied) = (store.read().watermark(), store.read().applied());
        match step {
            Step::Commit(writes) => {
                let value = |value: u8| vec![value; usize::from(value) % 90];
                let writes: Writes = writes.iter().map(|(key, new)| (vec![key % 6], new.map(value))).collect();
                commits.push(writes.clone());
                store.write().commit(applied + 1, writes, []).unwrap();
            }
            Step::Read(chosen, reverse) => {
                readings.push(Reading::new(&store, share(*chosen, watermark, applied), *reverse));
            }
            Step::Next(number) if !readings.is_empty() => {
                let number = usize::from(*number) % readings.len();
                if !readings[number].next() {
                    readings.swap_remove(number).finish(commits);
                }
            }
            Step::Next(_) => {}
            Step::MoveWatermark(chosen) => {
                let most = readings.iter().map(|reading| reading.at).min().unwrap_or(applied);
                commits.push(Writes::new());
                store.write().move_watermark(applied + 1, share(*chosen, watermark, most)).unwrap();
            }
            Step::Maintain => _ = store.write().maintain().unwrap(),
            Step::Flush => {
                store.write().storage_mut().flush().unwrap();
                durable = applied;
            }
        }
    }
    for reading in readings {
        reading.finish(commits);
    }
    check_all(&store, commits);
    durable
}

#[test]
fn any_schedule_reads_what_was_committed() {
    // Several steps for a few pairs.
    let record = knob::all().into_iter().find(|knob| knob.name == "bitcask.compacted_record").unwrap();
    record.set(record.least);
    check!().with_type::<Vec<Life>>().with_iterations(effort::scaled(300)).with_max_len(400).for_each(|lives| {
        let (disk, mut commits, mut durable) = (FaultyDisk::default(), Vec::new(), 0);
        for (steps, seed) in lives {
            durable = live(&disk, &mut commits, durable, steps);
            disk.lose_power(&mut Random(*seed));
        }
        // At rest, everything is collected in the end.
        let options = BitCaskOptions::default();
        let mut store = Store::new(BitCask::open(disk, "store", options).unwrap()).unwrap();
        while store.maintain().unwrap() {}
        assert_eq!(store.uncollected().unwrap(), 0);
    });
}
