//! Crashes at each operation, with each kind of loss. Afterwards the store holds a prefix of the batches, with at least
//! all that were flushed.

use bolero::{TypeGenerator, check};

use super::faulty::{Fault, FaultyDisk, Random};
use super::*;

/// Compacts often, also when it is opened.
const BUSY: BitCaskOptions =
    BitCaskOptions { compact_garbage_bytes: 700, compact_garbage_percent: 30, compact_on_open: true };

/// The states that a store may have after a crash: one after each batch, beginning with the last one that is durable
/// for certain.
struct Possible {
    states: Vec<Map>,
}

impl Possible {
    fn new() -> Self {
        Self { states: vec![Map::new()] }
    }

    fn last(&self) -> &Map {
        self.states.last().expect("never empty")
    }

    /// To be called before a batch is applied: if that fails, the batch may or may not be there.
    fn apply(&mut self, batch: &Batch) {
        self.states.push(after(self.last().clone(), batch));
    }

    /// To be called when all applied batches are durable.
    fn flush(&mut self) {
        self.states.drain(..self.states.len() - 1);
    }

    /// To be called with the contents of a newly opened store, which must be among the possible states. They are
    /// durable now.
    fn found(&mut self, map: Map) {
        assert!(self.states.contains(&map), "neither durable nor a prefix: {map:?} is not of {:?}", self.states);
        self.states = vec![map];
    }
}

#[derive(Clone, Debug)]
enum Step {
    Apply(Batch),
    Flush,
    Compact,
}

/// Runs the steps up to the first one that fails.
fn run(store: &mut BitCask<FaultyDisk>, possible: &mut Possible, steps: &[Step]) -> Result<(), Error> {
    for step in steps {
        match step {
            Step::Apply(batch) => {
                possible.apply(batch);
                store.apply(batch.clone())?;
                continue;
            }
            Step::Flush => store.flush()?,
            Step::Compact => store.compact()?,
        }
        possible.flush();
    }
    assert_eq!(contents(store)?, *possible.last());
    Ok(())
}

/// Overwrites, removals, values of several sectors, batches across borders of sectors, and compactions.
fn script() -> Vec<Step> {
    let apply = |number, operations: &[_]| Step::Apply(batch(number, operations));
    vec![
        apply(1, &[(1, Some(10)), (2, Some(20)), (3, Some(30))]),
        Step::Flush,
        apply(2, &[(1, Some(600)), (2, None)]),
        apply(3, &[(4, Some(5))]),
        Step::Flush,
        apply(4, &[(3, None), (5, Some(1_300))]),
        apply(5, &[(1, Some(3)), (4, Some(0))]),
        Step::Compact,
        apply(6, &[(5, Some(100)), (2, Some(9))]),
        apply(7, &[(1, None), (5, Some(700))]),
        Step::Flush,
        apply(8, &[(5, Some(20))]),
    ]
}

/// Runs the script once for each operation, with a fault there. Passes the disk, the possible states and the number of
/// the operation to `examine`.
fn with_each_fault(fault: Fault, options: BitCaskOptions, examine: impl Fn(&FaultyDisk, Possible, u64)) {
    for at in 0.. {
        let disk = FaultyDisk::default();
        let mut possible = Possible::new();
        disk.fault_at(at, fault);
        let result = open(&disk, options).and_then(|mut store| {
            let result = run(&mut store, &mut possible, &script());
            if result.is_err() {
                refuses_everything(&mut store);
            }
            result
        });
        if disk.operations() <= at {
            result.expect("no fault, no failure");
            assert!(at > 40, "only {at} operations");
            return;
        }
        // Recovery repeats a failed read, so that fault alone can stay without effect.
        assert!(result.is_err() || (fault, disk.hit()) == (Fault::Error, Some("read")), "the fault was hidden");
        examine(&disk, possible, at as u64);
    }
}

fn refuses_everything(store: &mut BitCask<FaultyDisk>) {
    let operations = store.disk.operations();
    let refused = |error: Error| {
        assert!(error.to_string().contains("must be opened again after an error"), "{error}");
    };
    refused(store.get(b"absent").unwrap_err());
    refused(store.apply(batch(9, &[(9, Some(9))])).unwrap_err());
    refused(store.apply(Batch::default()).unwrap_err());
    refused(store.flush().unwrap_err());
    refused(store.compact().unwrap_err());
    let range = || (Bound::Included(b"x".to_vec()), Bound::Excluded(b"x".to_vec()));
    refused(store.scan(range()).next().unwrap().unwrap_err());
    refused(store.scan_keys(range()).next_back().unwrap().unwrap_err());
    assert_eq!(store.disk.operations(), operations, "the disk is left alone");
}

/// Opens the store, as often as it takes if attempts lose power too, and checks its contents. Then uses it further, to
/// check that it works.
fn recovers(disk: &FaultyDisk, options: BitCaskOptions, mut possible: Possible, random: &mut Random) {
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
    let found = contents(&store).expect("reads");
    assert!(!disk.exists(&store.paths.next).unwrap());
    possible.found(found);
    run(&mut store, &mut possible, &script()[..4]).expect("goes on");
    drop(store);
    disk.lose_power(random);
    let mut store = open(disk, options).expect("opens");
    possible.found(contents(&store).expect("reads"));
    run(&mut store, &mut possible, &[Step::Compact]).expect("compacts");
}

#[test]
fn power_is_lost_at_every_operation() {
    take_small_steps();
    for options in [LAZY, BUSY] {
        for seed in 0..effort::scaled(10) {
            with_each_fault(Fault::PowerLoss, options, |disk, possible, at| {
                let mut random = Random(seed << 32 | at);
                disk.lose_power(&mut random);
                recovers(disk, options, possible, &mut random);
            });
        }
    }
}

#[test]
fn power_is_lost_again_at_every_operation_of_recovery() {
    take_small_steps();
    for seed in 0..effort::scaled(4) {
        for again in (0..25).step_by(25usize.div_ceil(effort::scaled(25))) {
            with_each_fault(Fault::PowerLoss, BUSY, |disk, possible, at| {
                let mut random = Random(seed << 32 | again << 16 | at);
                disk.lose_power(&mut random);
                disk.fault_at(again as usize, Fault::PowerLoss);
                recovers(disk, BUSY, possible, &mut random);
            });
        }
    }
}

#[test]
fn every_failed_operation_ends_the_store() {
    take_small_steps();
    for seed in 0..effort::scaled(4) {
        with_each_fault(Fault::Error, BUSY, |disk, possible, at| {
            let mut random = Random(seed << 32 | at);
            // The process ends. The machine continues, or loses power later.
            if random.next().is_multiple_of(2) {
                disk.restart_process();
            } else {
                disk.lose_power(&mut random);
            }
            recovers(disk, BUSY, possible, &mut random);
        });
    }
}

/// If only a process ends, the next one finds all its writes, synced or not. What the next process has read must
/// survive a power failure.
#[test]
fn what_recovery_found_is_durable() {
    for seed in 0..50 {
        let disk = FaultyDisk::default();
        let mut random = Random(seed);
        let mut store = open(&disk, LAZY).unwrap();
        let mut possible = Possible::new();
        run(&mut store, &mut possible, &script()[..7]).unwrap();
        drop(store);
        disk.restart_process();
        possible.flush();
        drop(open(&disk, LAZY).unwrap());
        disk.lose_power(&mut random);
        possible.found(contents(&open(&disk, LAZY).unwrap()).unwrap());
    }
}

/// What one process does with a store, and how it ends.
#[derive(Clone, Debug, TypeGenerator)]
struct Life {
    steps: Vec<(u8, u8, u8)>,
    /// The number of the operation at which the power fails, if the process gets there.
    crash_at: u8,
    options: u8,
    power_loss: bool,
}

impl Life {
    fn steps(&self) -> Vec<Step> {
        const LENGTHS: [Option<usize>; 7] = [None, Some(0), Some(9), Some(200), None, Some(511), Some(1_500)];
        let len = |kind: u8| LENGTHS[usize::from(kind) % LENGTHS.len()];
        let steps = self.steps.iter().map(|&(kind, a, b)| match kind % 8 {
            0 | 1 => Step::Flush,
            2 if a % 4 == 0 => Step::Compact,
            3 => Step::Apply(batch(kind, &[(a % 5, len(b)), (b % 5, len(a)), (a % 3, len(kind))])),
            _ => Step::Apply(batch(kind ^ a, &[(a % 5, len(b))])),
        });
        steps.collect()
    }

    fn options(&self) -> BitCaskOptions {
        let on_open = self.options.is_multiple_of(2);
        [LAZY, BitCaskOptions { compact_on_open: on_open, ..BUSY }][usize::from(self.options / 2 % 2)]
    }
}

/// Arbitrary processes, one after the other, on the same disk.
#[test]
fn any_lives_lose_nothing_that_was_flushed() {
    take_small_steps();
    check!().with_type::<(u64, Vec<Life>)>().with_iterations(effort::scaled(3_000)).with_max_len(2_000).for_each(
        |(seed, lives)| {
            let mut random = Random(*seed);
            let disk = FaultyDisk::default();
            let mut possible = Possible::new();
            for life in lives {
                disk.fault_at(usize::from(life.crash_at), Fault::PowerLoss);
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
            possible.found(contents(&open(&disk, LAZY).expect("opens")).expect("reads"));
        },
    );
}

/// Cuts the file at each byte of its unsynced part. All whole batches must be there, and nothing of the torn one.
#[test]
fn a_tail_torn_at_every_byte_is_cut() {
    let disk = MemDisk::new();
    let mut store = open(&disk, LAZY).unwrap();
    let (mut states, mut ends, mut synced) = (vec![Map::new()], vec![store.current.end], 0);
    for step in script() {
        match step {
            Step::Apply(batch) => {
                states.push(after(states.last().unwrap().clone(), &batch));
                store.apply(batch).unwrap();
                ends.push(store.current.end);
            }
            Step::Flush if states.len() < 6 => {
                store.flush().unwrap();
                synced = store.current.end;
            }
            Step::Flush | Step::Compact => {}
        }
    }
    drop(store);
    let bytes = bytes_of(&disk);
    assert!(bytes.len() as u64 > synced + 2_000);
    for len in synced..=bytes.len() as u64 {
        let whole = ends.partition_point(|&end| end <= len) - 1;
        let disk = disk_with(&bytes[..len as usize]);
        let store = open(&disk, LAZY).expect("opens");
        assert_eq!(contents(&store).expect("reads"), states[whole], "cut at {len}");
        assert_eq!(bytes_of(&disk).len() as u64, ends[whole], "the torn tail is gone");
    }
}

#[test]
fn no_crash_brings_back_a_part_of_a_refused_record() {
    for seed in 0..32 {
        let disk = FaultyDisk::default();
        let mut store = open(&disk, LAZY).unwrap();
        let before = disk.bytes(DATA);
        disk.limit_space(100);
        assert!(store.apply(batch(0, &[(1, Some(200))])).unwrap_err().is_full());
        drop(store);
        disk.lose_power(&mut Random(seed));
        assert_eq!(disk.bytes(DATA), before);
    }
}

#[test]
fn a_sync_fails_if_another_one_has_taken_the_report_of_an_error() {
    let disk = FaultyDisk::default();
    let mut store = open(&disk, LAZY).unwrap();
    store.apply(batch(1, &[(1, Some(10))])).unwrap();
    disk.fail(Some(("sync", disk::ErrorKind::Io)));
    let error = store.flush().unwrap_err();
    disk.fail(None);
    // This is what is left to do for a thread that found the store healthy just before the error.
    assert_eq!(store.current.data.sync_file(), Err(error));
}

#[test]
fn a_refused_record_that_cannot_be_cut_off_ends_the_store() {
    let disk = FaultyDisk::default();
    let mut store = open(&disk, LAZY).unwrap();
    disk.limit_space(100);
    disk.fail(Some(("set length of", disk::ErrorKind::NoSpace)));
    assert!(!store.apply(batch(0, &[(1, Some(200))])).unwrap_err().is_full());
    assert!(store.flush().is_err());
}

#[test]
fn a_sync_that_finds_no_space_does_not_pass_for_a_full_disk() {
    let disk = FaultyDisk::default();
    let mut store = open(&disk, LAZY).unwrap();
    store.apply(batch(0, &[(1, Some(200))])).unwrap();
    disk.fail(Some(("sync", disk::ErrorKind::NoSpace)));
    assert!(!store.flush().unwrap_err().is_full());
}
