//! Several threads read at once.

use std::sync::Barrier;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use super::faulty::Random;
use super::scheduler::{POLICIES, fill, key, value};
use super::*;
use engine_base::disk::{File, OsFile, OsLock, SyncMode};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Read,
    Write,
    Sync,
}

/// Real files, on which one call can be stopped.
#[derive(Clone)]
struct Gated<T>(T, Arc<Gate>);

struct Gate {
    stops: Latch<Option<Call>>,
    /// The call meets the test here when it has arrived, and again to go on.
    barrier: Barrier,
}

impl Gate {
    fn pass(&self, call: Call) {
        let is_stopped = self.stops.write().take_if(|stops| *stops == call).is_some();
        if is_stopped {
            self.barrier.wait();
            self.barrier.wait();
        }
    }

    /// Runs `other` while `slow` waits for the disk in its first call of this kind.
    fn overtake(&self, call: Call, slow: impl FnOnce() + Send, other: impl FnOnce() + Send) {
        *self.stops.write() = Some(call);
        let (done, finished) = channel();
        thread::scope(|scope| {
            scope.spawn(|| {
                slow();
                let stops = *self.stops.read();
                // Lets the test end if the call never came.
                self.pass(call);
                assert_eq!(stops, None, "the slow reader made no such call");
            });
            self.barrier.wait();
            scope.spawn(move || {
                other();
                done.send(()).expect("the test listens");
            });
            let result = finished.recv_timeout(Duration::from_secs(30));
            self.barrier.wait();
            assert_eq!(result, Ok(()), "a reader has waited for the {call:?} of another one");
        });
    }
}

macro_rules! forward {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty $(, $call:ident)?;)*) => {
        $(fn $name(&self, $($argument: $type),*) -> Result<$result, disk::Error> {
            $(self.1.pass(Call::$call);)?
            self.0.$name($($argument),*)
        })*
    };
}

impl Disk for Gated<OsDisk> {
    type File = Gated<OsFile>;
    type Lock = OsLock;

    fn open(&self, path: &str) -> Result<Self::File, disk::Error> {
        Ok(Gated(self.0.open(path)?, Arc::clone(&self.1)))
    }

    forward! {
        fn exists(path: &str) -> bool;
        fn rename(from: &str, to: &str) -> ();
        fn remove(path: &str) -> ();
        fn list(dir: &str) -> Vec<String>;
        fn create_dir(dir: &str) -> ();
        fn sync_dir(dir: &str) -> ();
        fn lock(path: &str) -> OsLock;
    }
}

impl File for Gated<OsFile> {
    forward! {
        fn read_at(buf: &mut [u8], offset: u64) -> (), Read;
        fn write_at(data: &[u8], offset: u64) -> (), Write;
        fn sync() -> (), Sync;
        fn len() -> u64;
        fn set_len(len: u64) -> ();
    }
}

const KEYS: u32 = 400;

/// Passes a store with far more leaves than its pool holds to a test, for each policy.
fn with_stores(pages: usize, test: impl Fn(&mut BTree<Gated<OsDisk>>, &Gate)) {
    for replacement in POLICIES {
        let scratch = tempfile::tempdir().unwrap();
        let gate = Arc::new(Gate { stops: Latch::default(), barrier: Barrier::new(2) });
        let disk = Gated(OsDisk::new(scratch.path().into()).with_sync(SyncMode::Off), Arc::clone(&gate));
        let options = BTreeOptions { memory: pages * 512, replacement, log_bytes: u64::MAX, ..TINY };
        let mut store = open(&disk, options).unwrap();
        fill(&mut store, 0..KEYS, 0);
        test(&mut store, &gate);
        assert!(store.pool_use().pages <= pages);
        store.survey().expect("is in order");
    }
}

fn check<D: Disk>(store: &BTree<D>, numbers: impl IntoIterator<Item = u32>, round: u8) {
    for number in numbers {
        assert_eq!(store.get(&key(number)).unwrap(), Some(value(number, round)));
    }
}

#[test]
fn a_reader_passes_one_that_waits_for_its_page() {
    for pages in [4, 16] {
        with_stores(pages, |store, gate| {
            // The other reader reads the same pages, and leaves them in the pool or not.
            gate.overtake(Call::Read, || check(store, [0], 0), || check(store, (0..KEYS).rev(), 0));
            gate.overtake(Call::Read, || check(store, [200], 0), || check(store, 0..KEYS, 0));
        });
    }
}

#[test]
fn a_reader_passes_one_that_writes_a_dirty_victim() {
    for call in [Call::Sync, Call::Write] {
        with_stores(16, |store, gate| {
            // A reader that needs a sync of its own has to wait for the outcome of the other one.
            store.flush().unwrap();
            fill(store, 0..1, 1);
            let other = || {
                check(store, 1..KEYS, 0);
                check(store, [0], 1);
                store.survey().expect("is in order");
            };
            gate.overtake(call, || (0..3).for_each(|_| check(store, 1..KEYS, 0)), other);
            check(store, [0], 1);
        });
    }
}

#[test]
fn threads_share_the_smallest_pool() {
    for pages in [4, 16] {
        with_stores(pages, |store, _| {
            for round in (1..=effort::scaled(40_u32)).map(|round| round as u8) {
                fill(store, 0..KEYS, round);
                let store = &*store;
                thread::scope(|scope| {
                    for seed in 0..6 {
                        let mut random = Random(seed);
                        scope.spawn(move || check(store, (0..200).map(|_| random.next() as u32 % KEYS), round));
                    }
                    let pairs = store.scan((Bound::Unbounded, Bound::Unbounded)).map(Result::unwrap);
                    assert!(pairs.eq((0..KEYS).map(|number| (key(number), value(number, round)))));
                });
            }
        });
    }
}
