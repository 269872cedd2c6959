//! Crashes at each operation of the disk, with each kind of loss. Afterwards the store holds a prefix of the batches, with at
//! least all that were flushed.

use bolero::{TypeGenerator, check};

use super::faulty::{Fault, FaultyDisk, Random};
use super::*;

/// The states that a store may have after a crash: one after each batch, beginning with the last one that is durable
/// for certain.
#[derive(Clone)]
pub(super) struct Possible {
    states: Vec<Map>,
}

impl Possible {
    pub fn new() -> Self {
        Self { states: vec![Map::new()] }
    }

    pub fn last(&self) -> &Map {
        self.states.last().expect("never empty")
    }

    /// To be called before a batch is applied: if that fails, the batch may or may not be there.
    pub fn apply(&mut self, batch: &Batch) {
        self.states.push(after(self.last().clone(), batch));
    }

    /// To be called if a batch had no effect, and never will.
    pub fn refuse(&mut self) {
        self.states.pop();
    }

    /// To be called when all applied batches are durable.
    pub fn flush(&mut self) {
        self.states.drain(..self.states.len() - 1);
    }

    /// To be called with the contents of a newly opened store, which must be among the possible states. They are
    /// durable now.
    pub fn found(&mut self, map: Map) {
        assert!(self.states.contains(&map), "neither durable nor a prefix: {map:?} is not of {:?}", self.states);
        self.states = vec![map];
    }
}

#[derive(Clone, Debug)]
pub(super) enum Step {
    Apply(Batch),
    Flush,
}

/// A batch of keys, each with the length of its new value, or `None` to remove it. The bytes of the values follow from
/// the batch's number.
pub(super) fn batch(number: u8, operations: impl IntoIterator<Item = (u8, Option<usize>)>) -> Batch {
    let operation = |(key, len): (u8, Option<usize>)| (vec![b'k', key], len.map(|len| value(number, len)));
    Batch { operations: operations.into_iter().map(operation).collect() }
}

/// Runs the steps up to the first one that fails.
pub(super) fn run(store: &mut BTree<FaultyDisk>, possible: &mut Possible, steps: &[Step]) -> Result<(), Error> {
    for step in steps {
        match step {
            Step::Apply(batch) => {
                possible.apply(batch);
                store.apply(batch.clone())?;
            }
            Step::Flush => {
                store.flush()?;
                possible.flush();
            }
        }
    }
    assert_eq!(contents(store)?, *possible.last());
    Ok(())
}

/// Batches that split and join nodes, long values, and a batch that changes more pages than fit into memory.
fn script() -> Vec<Step> {
    let apply = |number, operations: Vec<_>| Step::Apply(batch(number, operations));
    vec![
        apply(1, vec![(1, Some(10)), (2, Some(20)), (3, Some(30))]),
        Step::Flush,
        apply(2, (0..20).map(|key| (key, Some(60))).collect()),
        apply(3, vec![(4, Some(1_300)), (5, None)]),
        Step::Flush,
        apply(4, (0..20).rev().step_by(2).map(|key| (key, Some(90))).collect()),
        apply(5, (3..18).map(|key| (key, None)).collect()),
        apply(6, vec![(5, Some(100)), (4, Some(700))]),
        Step::Flush,
        apply(7, vec![(5, Some(20)), (1, None)]),
    ]
}

/// Runs the script once for each operation, with a fault there. Passes the disk, the possible states and the number of
/// the operation to `examine`.
fn with_each_fault(fault: Fault, options: BTreeOptions, examine: impl Fn(&FaultyDisk, Possible, u64)) {
    // Only the full effort tries all operations. With a heap, each batch has many more.
    let sparsest: usize = if options.heap { 19 } else { 3 };
    let stride = sparsest.div_ceil(effort::scaled(sparsest));
    for at in (0..).step_by(stride) {
        let disk = FaultyDisk::default();
        let mut possible = Possible::new();
        disk.fault_at(at, fault);
        let result = open(&disk, options).and_then(|mut store| {
            let result = run(&mut store, &mut possible, &script());
            if result.is_err() {
                refuses_everything(&mut store, &disk);
            }
            result
        });
        if disk.operations() <= at {
            result.expect("no fault, no failure");
            assert!(at > 60, "only {at} operations");
            return;
        }
        // Opening a store repeats a failed read, so that fault alone can stay without effect.
        assert!(result.is_err() || (fault, disk.hit()) == (Fault::Error, Some("read")), "the fault was hidden");
        examine(&disk, possible, at as u64);
    }
}

fn refuses_everything(store: &mut BTree<FaultyDisk>, disk: &FaultyDisk) {
    let operations = disk.operations();
    let refused = |error: Error| {
        assert!(error.to_string().contains("must be opened again after an error"), "{error}");
    };
    refused(store.get(b"absent").unwrap_err());
    refused(store.find(b"absent", false).err().unwrap());
    refused(store.apply(batch(9, [(9, Some(9))])).unwrap_err());
    refused(store.flush().unwrap_err());
    refused(store.flushing().unwrap()().unwrap_err());
    refused(store.scan((Bound::Unbounded, Bound::Unbounded)).next().unwrap().unwrap_err());
    refused(store.scan_keys((Bound::Unbounded, Bound::Unbounded)).next_back().unwrap().unwrap_err());
    assert_eq!(disk.operations(), operations, "the disk is left alone");
}

/// Opens the store, as often as it takes if attempts lose power too, and checks its contents. Then uses it further, to
/// check that it works.
fn recovers(disk: &FaultyDisk, options: BTreeOptions, mut possible: Possible, random: &mut Random) {
    let mut store = loop {
        match open(disk, options) {
            Ok(store) => break store,
            Err(error) => {
                assert!(disk.is_powerless(), "{error}");
                disk.lose_power(random);
            }
        }
    };
    disk.disarm();
    possible.found(contents(&store).expect("reads"));
    store.survey().expect("is in order");
    run(&mut store, &mut possible, &script()[..6]).expect("goes on");
    drop(store);
    disk.lose_power(random);
    let store = open(disk, options).expect("opens");
    possible.found(contents(&store).expect("reads"));
}

#[test]
fn power_is_lost_at_every_operation() {
    for (options, seeds) in [(TINY, 0..effort::scaled(2)), (SMALL, 0..effort::scaled(6))] {
        for seed in seeds {
            with_each_fault(Fault::PowerLoss, options, |disk, possible, at| {
                let mut random = Random(seed << 32 | at);
                disk.lose_power(&mut random);
                recovers(disk, options, possible, &mut random);
            });
        }
        set_knobs(|knob| knob.least);
    }
}

/// Pages of two sectors, which can be written in part.
#[test]
fn torn_pages_are_made_again() {
    let options = BTreeOptions { page_size: 1 << 10, memory: 6 << 10, log_bytes: 3_000, ..SMALL };
    for seed in 0..effort::scaled(4) {
        with_each_fault(Fault::PowerLoss, options, |disk, possible, at| {
            let mut random = Random(seed << 32 | at);
            disk.lose_power(&mut random);
            recovers(disk, options, possible, &mut random);
        });
    }
}

#[test]
fn power_is_lost_again_during_recovery() {
    for seed in 0..effort::scaled(4) {
        with_each_fault(Fault::PowerLoss, TINY, |disk, possible, at| {
            let mut random = Random(seed << 32 | at);
            disk.lose_power(&mut random);
            disk.fault_at((random.next() % 80) as usize, Fault::PowerLoss);
            recovers(disk, TINY, possible, &mut random);
        });
    }
}

/// Of every recovery only at full effort.
#[test]
fn power_is_lost_at_every_operation_of_every_recovery() {
    let stride = 100_u64.div_ceil(effort::scaled(100));
    crash_twice(BTreeOptions { log_bytes: 3_000, ..TINY }, stride);
}

pub(super) fn crash_twice(options: BTreeOptions, stride: u64) {
    with_each_fault(Fault::PowerLoss, options, |crashed, possible, first| {
        if !first.is_multiple_of(stride) {
            return;
        }
        crashed.lose_power(&mut Random(first));
        for second in 0.. {
            let disk = crashed.fork();
            disk.fault_at(second, Fault::PowerLoss);
            let Err(error) = open(&disk, options) else { break };
            assert!(disk.is_powerless(), "{error}");
            disk.lose_power(&mut Random(first << 32 | second as u64));
            let store = open(&disk, options).expect("opens");
            possible.clone().found(contents(&store).expect("reads"));
            store.survey().expect("is in order");
        }
    });
}

#[test]
fn every_failed_operation_ends_the_store() {
    for options in [TINY, SMALL] {
        with_each_fault(Fault::Error, options, |disk, possible, at| {
            let mut random = Random(at);
            // The process ends. The machine continues, or loses power later.
            if random.next().is_multiple_of(2) {
                disk.restart_process();
            } else {
                disk.lose_power(&mut random);
            }
            recovers(disk, options, possible, &mut random);
        });
    }
}

/// If only a process ends, the next one finds all its writes, synced or not. What the next process has read must
/// survive a power failure.
#[test]
fn what_recovery_found_is_durable() {
    for seed in 0..effort::scaled(50) {
        let disk = FaultyDisk::default();
        let mut random = Random(seed);
        let mut store = open(&disk, SMALL).unwrap();
        let mut possible = Possible::new();
        run(&mut store, &mut possible, &script()[..8]).unwrap();
        drop(store);
        disk.restart_process();
        possible.flush();
        drop(open(&disk, SMALL).unwrap());
        disk.lose_power(&mut random);
        possible.found(contents(&open(&disk, SMALL).unwrap()).unwrap());
    }
}

/// Linux marks pages clean when their sync fails. The next process can read them, but no sync writes them.
#[test]
fn what_a_failed_sync_has_dropped_is_written_again() {
    for steps in 1..script().len() {
        let disk = FaultyDisk::default();
        let mut store = open(&disk, SMALL).unwrap();
        let mut possible = Possible::new();
        run(&mut store, &mut possible, &script()[..steps]).unwrap();
        disk.fail(Some(("sync", ErrorKind::Io)));
        let last = batch(9, [(9, Some(9))]);
        possible.apply(&last);
        store.apply(last).and_then(|()| store.flush()).unwrap_err();
        drop(store);
        disk.restart_process();
        let store = open(&disk, SMALL).unwrap();
        possible.found(contents(&store).unwrap());
        drop(store);
        disk.crash(|| false);
        possible.found(contents(&open(&disk, SMALL).unwrap()).unwrap());
    }
}

/// What one process does with a store, and how it ends.
#[derive(Clone, Debug, TypeGenerator)]
struct Life {
    steps: Vec<(u8, u8, u8)>,
    /// The number of the operation at which the power fails, if the process gets there.
    crash_at: u16,
    memory: u8,
    log_bytes: u16,
    power_loss: bool,
}

impl Life {
    fn steps(&self) -> Vec<Step> {
        const LENGTHS: [Option<usize>; 7] = [None, Some(0), Some(9), Some(60), None, Some(150), Some(1_500)];
        let len = |kind: u8| LENGTHS[usize::from(kind) % LENGTHS.len()];
        let steps = self.steps.iter().map(|&(kind, a, b)| match kind % 8 {
            0 | 1 => Step::Flush,
            2 => Step::Apply(batch(kind, (a % 40..=a % 40 + b % 40).map(|key| (key, len(a ^ key))))),
            3 => Step::Apply(batch(kind, (a % 40..=a % 40 + b % 40).map(|key| (key, None)))),
            _ => Step::Apply(batch(kind ^ a, [(a % 80, len(b)), (b % 80, len(a))])),
        });
        steps.collect()
    }

    fn options(&self) -> BTreeOptions {
        let replacement = ALL[usize::from(self.memory) % ALL.len()].replacement;
        let (memory, log_bytes) = (usize::from(self.memory % 32) * 512, self.log_bytes.into());
        let compression = if self.memory < 128 { Compression::None } else { Compression::Lz4 };
        BTreeOptions { page_size: 512, memory, replacement, log_bytes, compression, ..TINY }
    }
}

/// Arbitrary processes, one after the other, on the same disk.
#[test]
fn any_lives_lose_nothing_that_was_flushed() {
    check!().with_type::<(u64, bool, Vec<Life>)>().with_iterations(effort::scaled(1_000)).with_max_len(2_000).for_each(
        |(seed, small, lives)| {
            if *small {
                set_knobs(|knob| knob.least);
            }
            let mut random = Random(*seed);
            let disk = FaultyDisk::default();
            let mut possible = Possible::new();
            for life in lives {
                disk.fault_at(usize::from(life.crash_at % 1_024), Fault::PowerLoss);
                let result = open(&disk, life.options()).and_then(|mut store| {
                    possible.found(contents(&store)?);
                    run(&mut store, &mut possible, &life.steps())
                });
                if let Err(error) = result {
                    assert!(disk.is_powerless(), "{error}");
                }
                if disk.is_powerless() || life.power_loss {
                    disk.lose_power(&mut random);
                } else {
                    disk.restart_process();
                }
            }
            possible.found(contents(&open(&disk, SMALL).expect("opens")).expect("reads"));
        },
    );
}

/// With a small pool or log, evictions and checkpoints sync the log all the time, which hides a missing sync.
const ROOMY: BTreeOptions = BTreeOptions { memory: 1 << 20, log_bytes: 1 << 20, ..SMALL };

/// Runs the steps on a store whose data file has some long values, and loses power after the last step.
fn power_is_lost_after(steps: &[Step]) {
    for seed in 0..16 {
        let (disk, mut possible) = (FaultyDisk::default(), Possible::new());
        let mut store = open(&disk, ROOMY).unwrap();
        let first = [Step::Apply(batch(1, (0..4).map(|key| (key, Some(40_000))))), Step::Flush];
        run(&mut store, &mut possible, &first).unwrap();
        store.close().unwrap();
        drop(store);
        run(&mut open(&disk, ROOMY).unwrap(), &mut possible, steps).unwrap();
        disk.lose_power(&mut Random(seed));
        possible.found(contents(&open(&disk, ROOMY).unwrap()).unwrap());
    }
}

#[test]
fn a_flush_alone_makes_a_batch_durable() {
    power_is_lost_after(&[Step::Apply(batch(2, [(9, Some(10))])), Step::Flush]);
}

#[test]
fn a_reused_page_keeps_its_bytes_until_the_log_is_durable() {
    power_is_lost_after(&[Step::Apply(batch(2, [(1, None)])), Step::Apply(batch(3, [(9, Some(2_000))]))]);
}
