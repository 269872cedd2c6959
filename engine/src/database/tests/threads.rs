//! Threads that use one database at the same time.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Barrier};
use std::thread;

use super::*;
use crate::sql::types::Value;
use crate::sql::{Output, SqlState};
use crate::storage::{Batch, Error, Flushing, KeyRange, Pair, Status};

fn number<S: Storage>(session: &mut Session<S>, sql: &str) -> Value {
    match session.execute(sql).unwrap().pop() {
        Some(Output::Select { rows, .. }) => rows[0][0].clone(),
        other => panic!("{other:?}"),
    }
}

/// Threads move money between accounts, in transactions and in single statements, while others add it up.
fn transfer<S: Storage + Send + Sync>(database: &Database<S>, rounds: i64) {
    let mut session = database.session();
    session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER)").unwrap();
    session.execute("INSERT INTO t SELECT n, 100 FROM generate_series(0, 9) AS s (n)").unwrap();
    let (done, conflicts) = (AtomicBool::new(false), AtomicU64::new(0));
    thread::scope(|scope| {
        let writers: Vec<_> = (0..4)
            .map(|writer| {
                let (mut session, conflicts) = (database.session(), &conflicts);
                scope.spawn(move || {
                    for round in 0..rounds {
                        let (from, to) = ((round + writer) % 10, (round * 3 + writer + 1) % 10);
                        // A single statement never conflicts.
                        session.execute(&format!("UPDATE t SET v = v + 1 WHERE id = {to}")).unwrap();
                        session.execute(&format!("UPDATE t SET v = v - 1 WHERE id = {from}")).unwrap();
                        let move_one = format!(
                            "BEGIN; UPDATE t SET v = v + 1 WHERE id = {from}; UPDATE t SET v = v - 1 WHERE id = {to}; COMMIT"
                        );
                        if let Err(Failure::Sql(error)) = session.execute(&move_one) {
                            assert_eq!(error.state, SqlState::SERIALIZATION_FAILURE);
                            conflicts.fetch_add(1, Ordering::Relaxed);
                        }
                    }
                })
            })
            .collect();
        for _ in 0..2 {
            let (mut session, done) = (database.session(), &done);
            scope.spawn(move || {
                while !done.load(Ordering::Relaxed) {
                    let Value::Integer(sum) = number(&mut session, "SELECT SUM(v) FROM t") else { panic!("no sum") };
                    // Each writer may be between its two single statements.
                    assert!((1000..=1004).contains(&sum), "{sum}");
                }
            });
        }
        for writer in writers {
            writer.join().unwrap();
        }
        done.store(true, Ordering::Relaxed);
    });
    assert_eq!(number(&mut session, "SELECT SUM(v) FROM t"), 1000.into());
    assert!(conflicts.into_inner() < 4 * rounds as u64, "no transaction has committed");
}

#[test]
fn money_is_neither_made_nor_lost_in_memory() {
    transfer(&Database::in_memory(), 100);
}

#[cfg(unix)]
#[test]
fn money_is_neither_made_nor_lost_on_disk() {
    let scratch = tempfile::tempdir().unwrap();
    transfer(&Database::open(scratch.path()).unwrap(), 10);
    assert_eq!(number(&mut Database::open(scratch.path()).unwrap().session(), "SELECT SUM(v) FROM t"), 1000.into());
}

/// A store whose syncs the test controls.
struct Slow {
    memory: Memory,
    /// The batches and the syncs so far.
    batches: Arc<AtomicU64>,
    syncs: Arc<AtomicU64>,
    /// Whether syncs wait for the test, when they begin and before they end.
    waits: Arc<AtomicBool>,
    test: Arc<Barrier>,
}

impl Storage for Slow {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.memory.get(key)
    }

    fn scan(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Pair, Error>> + '_ {
        self.memory.scan(range)
    }

    fn scan_keys(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = Result<Vec<u8>, Error>> + '_ {
        self.memory.scan_keys(range)
    }

    fn apply(&mut self, batch: Batch) -> Result<(), Error> {
        self.batches.fetch_add(1, Ordering::SeqCst);
        self.memory.apply(batch)
    }

    fn flush(&mut self) -> Result<(), Error> {
        unreachable!("the database syncs without the store")
    }

    fn flushing(&self) -> Option<Flushing> {
        let (syncs, waits, test) = (Arc::clone(&self.syncs), Arc::clone(&self.waits), Arc::clone(&self.test));
        Some(Box::new(move || {
            syncs.fetch_add(1, Ordering::SeqCst);
            if waits.swap(false, Ordering::SeqCst) {
                test.wait();
                test.wait();
            }
            Ok(())
        }))
    }

    fn status(&self) -> Status {
        self.memory.status()
    }
}

#[test]
fn a_sync_stops_no_reader_and_serves_all_that_wait() {
    let (batches, syncs, waits) = (Arc::default(), Arc::default(), Arc::<AtomicBool>::default());
    let test = Arc::new(Barrier::new(2));
    let store = Slow {
        memory: Memory::new(),
        batches: Arc::clone(&batches),
        syncs: Arc::clone(&syncs),
        waits: Arc::clone(&waits),
        test: Arc::clone(&test),
    };
    let database = Database::on(store, DatabaseOptions::default()).unwrap();
    let mut session = database.session();
    session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)").unwrap();
    let count = |session: &mut Session<Slow>| number(session, "SELECT COUNT(*) FROM t");
    let (batches_before, syncs_before) = (batches.load(Ordering::SeqCst), syncs.load(Ordering::SeqCst));
    waits.store(true, Ordering::SeqCst);
    // Compared at the end, because a panic would leave the sync waiting.
    let mut seen = Vec::new();
    thread::scope(|scope| {
        let insert = |id: i32| {
            let mut session = database.session();
            scope.spawn(move || session.execute(&format!("INSERT INTO t VALUES ({id})")).unwrap())
        };
        insert(0);
        test.wait();
        // The first commit is applied, but a crash could still undo it. So nobody sees it.
        seen.push(count(&mut session));
        (1..6).for_each(|id| drop(insert(id)));
        while batches.load(Ordering::SeqCst) < batches_before + 6 {
            thread::yield_now();
        }
        seen.push(count(&mut session));
        test.wait();
    });
    seen.push(count(&mut session));
    assert_eq!(seen, [0.into(), 0.into(), 6.into()]);
    assert_eq!(syncs.load(Ordering::SeqCst) - syncs_before, 2, "the second sync serves five commits");
}
