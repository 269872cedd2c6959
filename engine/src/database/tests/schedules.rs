//! Threads that use one database under seeded schedules.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use shuttle::scheduler::RandomScheduler;
use shuttle::{Config, Runner, thread};

use super::*;
use crate::knob;
use crate::sql::types::Value;
use crate::sql::{Output, SqlState};
use crate::storage::{Batch, Error, Flushing, KeyRange, Pair, Status};
use engine_base::latch::schedule;

/// A store that knows how much of it is durable. Others go on while it syncs.
struct Slow {
    memory: Memory,
    /// The batches so far.
    batches: u64,
    durable: Arc<AtomicU64>,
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
        self.batches += 1;
        self.memory.apply(batch)
    }

    fn flush(&mut self) -> Result<(), Error> {
        unreachable!("the database syncs without the store")
    }

    fn flushing(&self) -> Option<Flushing> {
        let (durable, batches) = (Arc::clone(&self.durable), self.batches);
        Some(Box::new(move || {
            thread::yield_now();
            durable.fetch_max(batches, Ordering::SeqCst);
            Ok(())
        }))
    }

    fn status(&self) -> Status {
        self.memory.status()
    }
}

fn sum(session: &mut Session<Slow>, sql: &str) -> i64 {
    match session.execute(sql).unwrap().pop() {
        Some(Output::Select { rows, .. }) => match rows[0][0] {
            Value::Integer(sum) => sum,
            ref other => panic!("{other}"),
        },
        other => panic!("{other:?}"),
    }
}

/// Runs a test with this many schedules, which a seed decides. The test starts its threads with `shuttle::thread`.
fn with_schedules(schedules: usize, test: impl Fn() + Send + Sync + 'static) {
    let mut config = Config::new();
    // Without optimization, SQL needs a large stack.
    config.stack_size = 4 << 20;
    schedule::run(thread::yield_now, || {
        Runner::new(RandomScheduler::new_from_seed(1, schedules), config).run(test);
    });
}

/// Two writers move money between accounts and a reader adds it up, while each commit collects garbage. What a commit has
/// reported is durable, and everybody sees it from then on.
#[test]
fn any_schedule_keeps_the_sum_and_what_was_committed() {
    static CONFLICTS: AtomicU64 = AtomicU64::new(0);
    let every_commit = knob::all().into_iter().find(|knob| knob.name == "database.collect_after").unwrap();
    every_commit.set(1);
    with_schedules(effort::scaled(300).max(60), || {
        let durable = Arc::default();
        let store = Slow { memory: Memory::new(), batches: 0, durable: Arc::clone(&durable) };
        let database = Database::on(store, DatabaseOptions { history: 0, ..DatabaseOptions::default() }).unwrap();
        let mut session = database.session();
        session
            .execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER); INSERT INTO t VALUES (1, 5), (2, 5)")
            .unwrap();
        let writers = [(1, 2), (2, 1)].map(|(from, to)| {
            let (mut session, durable) = (database.session(), Arc::clone(&durable));
            thread::spawn(move || {
                let before = session.execute("SELECT 1").map(|_| durable.load(Ordering::SeqCst)).unwrap();
                // A single statement never conflicts.
                let single = format!("UPDATE t SET v = v + CASE id WHEN {from} THEN -1 ELSE 1 END WHERE id < 3");
                session.execute(&single).unwrap();
                assert!(durable.load(Ordering::SeqCst) > before, "a commit is durable");
                let block = format!(
                    "BEGIN; UPDATE t SET v = v - 1 WHERE id = {from}; UPDATE t SET v = v + 1 WHERE id = {to}; COMMIT"
                );
                match session.execute(&block) {
                    Ok(_) => {}
                    Err(Failure::Sql(error)) => {
                        assert_eq!(error.state, SqlState::SERIALIZATION_FAILURE);
                        CONFLICTS.fetch_add(1, Ordering::SeqCst);
                    }
                    Err(error) => panic!("{error}"),
                }
                session.execute(&format!("INSERT INTO t VALUES ({from} + 2, 0)")).unwrap();
                assert_eq!(sum(&mut session, &format!("SELECT COUNT(*) FROM t WHERE id = {from} + 2")), 1);
            })
        });
        for _ in 0..3 {
            assert_eq!(sum(&mut session, "SELECT SUM(v) FROM t"), 10);
        }
        for writer in writers {
            writer.join().unwrap();
        }
        assert_eq!(sum(&mut session, "SELECT SUM(v) + COUNT(*) FROM t"), 14);
    });
    // If one writer always ran after the other, the schedules would show nothing.
    assert!(CONFLICTS.load(Ordering::SeqCst) > 0, "no schedule has interleaved the writers");
}
