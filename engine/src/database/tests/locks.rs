//! Locks between the threads of a process.

use std::thread;

use super::*;
use crate::sql::types::Value;
use crate::sql::{Output, SqlState};

const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";

fn counters() -> (Database<Memory>, Session<Memory>, Session<Memory>) {
    let database = Database::in_memory();
    let (mut a, b) = (database.session(), database.session());
    a.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v INTEGER); INSERT INTO t VALUES (1, 0), (2, 0)").unwrap();
    (database, a, b)
}

fn add(key: u8) -> String {
    format!("UPDATE t SET v = v + 1 WHERE k = {key}")
}

fn value(session: &mut Session<Memory>, sql: &str) -> Value {
    let Some(Output::Select { rows, .. }) = session.execute(sql).unwrap().pop() else { panic!("{sql} is a query") };
    rows[0][0].clone()
}

fn error(session: &mut Session<Memory>, sql: &str) -> sql::Error {
    let Err(Failure::Sql(error)) = session.execute(sql) else { panic!("{sql} does not fail") };
    error
}

fn await_waiter(session: &mut Session<Memory>) {
    while value(session, "SELECT count(*) FROM pg_locks WHERE NOT granted") == 0.into() {
        thread::yield_now();
    }
}

#[test]
fn threads_count_without_errors() {
    let (database, mut a, _) = counters();
    thread::scope(|scope| {
        for way in 0..9 {
            let mut session = database.session();
            scope.spawn(move || {
                for _ in 0..200 {
                    let sql = match way % 3 {
                        0 => add(1),
                        1 => format!("{BEGIN}; {}; COMMIT", add(1)),
                        _ => {
                            let old = value(&mut session, &format!("{BEGIN}; SELECT v FROM t WHERE k = 1 FOR UPDATE"));
                            format!("UPDATE t SET v = {old} + 1 WHERE k = 1; COMMIT")
                        }
                    };
                    session.execute(&sql).unwrap();
                }
            });
        }
    });
    assert_eq!(value(&mut a, "SELECT v FROM t WHERE k = 1"), 1_800.into());
    assert_eq!(value(&mut a, "SELECT count(*) FROM pg_locks"), 0.into());
}

#[test]
fn a_deadlock_names_its_cycle() {
    let (_, mut a, mut b) = counters();
    a.execute(&format!("{BEGIN}; {}", add(1))).unwrap();
    thread::scope(|scope| {
        let younger = scope.spawn(|| error(&mut b, &format!("{BEGIN}; {}; {}", add(2), add(1))));
        await_waiter(&mut a);
        a.execute(&format!("{}; COMMIT", add(2))).unwrap();
        let cycle = "deadlock detected: session 2 waits for row (1) of table \"t\", blocked by session 1; \
                     session 1 waits for row (2) of table \"t\", blocked by session 2";
        assert_eq!(younger.join().unwrap().message, cycle);
    });
}

#[test]
fn a_dropped_session_releases_its_locks() {
    let (_, mut a, mut b) = counters();
    a.execute("SELECT pg_advisory_lock(1); BEGIN; LOCK t").unwrap();
    thread::scope(|scope| {
        scope.spawn(|| b.execute("SELECT * FROM t; SELECT pg_advisory_lock(1)").unwrap());
        await_waiter(&mut a);
        drop(a);
    });
}

#[test]
fn a_thread_waits_for_itself_only_with_a_timeout() {
    let (_, mut a, mut b) = counters();
    a.execute(&format!("{BEGIN}; {}", add(1))).unwrap();
    assert_eq!(error(&mut b, &format!("SET lock_timeout = 1; {}", add(1))).state, SqlState::LOCK_NOT_AVAILABLE);
    b.execute(&format!("RESET lock_timeout; {}", add(1))).unwrap();
    assert_eq!(error(&mut a, "COMMIT").state, SqlState::SERIALIZATION_FAILURE);
}

#[test]
fn a_commit_without_locks_cannot_leave_an_orphan_or_lose_an_update() {
    for (locks, ignores) in [("INSERT INTO c VALUES (1)", "DELETE FROM t"), ("SELECT * FROM t FOR UPDATE", &add(1))] {
        let (_, mut a, mut b) = counters();
        a.execute(&format!("CREATE TABLE c (k INTEGER REFERENCES t); {BEGIN}; {locks}; INSERT INTO c VALUES (NULL)"))
            .unwrap();
        b.execute(&format!("BEGIN; {ignores}; COMMIT")).unwrap();
        assert_eq!(error(&mut a, "COMMIT").state, SqlState::SERIALIZATION_FAILURE, "{locks}");
    }
}

#[test]
fn many_locks_escalate_to_the_rows_of_their_table() {
    crate::knob::all().into_iter().find(|knob| knob.name == "locks.memory").unwrap().set(10_000);
    let (_, mut a, mut b) = counters();
    a.execute("CREATE TABLE u (k INTEGER); INSERT INTO u VALUES (1)").unwrap();
    a.execute(&format!("{BEGIN}; INSERT INTO t SELECT generate_series(10, 500), 0")).unwrap();
    assert_eq!(value(&mut b, "SELECT count(*) < 50 FROM pg_locks"), true.into());
    assert_eq!(error(&mut b, "SELECT * FROM t FOR UPDATE NOWAIT").state, SqlState::LOCK_NOT_AVAILABLE);
    assert_eq!(value(&mut b, "SELECT * FROM u FOR UPDATE NOWAIT"), 1.into());
}

#[test]
fn a_load_locks_only_its_first_rows_and_an_upsert_escalates() {
    crate::knob::all().into_iter().find(|knob| knob.name == "locks.memory").unwrap().set(50_000);
    let (_, mut a, mut b) = counters();
    let load = "INSERT INTO t SELECT generate_series(10, 500), 0";
    a.execute(&format!("{BEGIN}; SAVEPOINT s")).unwrap();
    // The rollback releases the row that stands for the load, so the second load must lock rows again.
    for _ in 0..2 {
        a.execute(load).unwrap();
        assert_eq!(value(&mut b, "SELECT count(*) BETWEEN 64 AND 120 FROM pg_locks"), true.into());
        assert_eq!(value(&mut b, "SELECT k FROM t FOR UPDATE NOWAIT"), 1.into());
        a.execute("ROLLBACK TO s").unwrap();
    }
    a.execute(&format!("{load} ON CONFLICT DO NOTHING")).unwrap();
    assert_eq!(error(&mut b, "SELECT * FROM t FOR UPDATE NOWAIT").state, SqlState::LOCK_NOT_AVAILABLE);
}

#[test]
fn skip_locked_fails_at_a_row_that_only_a_range_covers() {
    crate::knob::all().into_iter().find(|knob| knob.name == "locks.memory").unwrap().set(10_000);
    let (_, mut a, mut b) = counters();
    a.execute("INSERT INTO t SELECT generate_series(3, 100), 0").unwrap();
    a.execute(&format!("{BEGIN}; SELECT * FROM t WHERE k < 90 ORDER BY k FOR UPDATE")).unwrap();
    let free = |filter| format!("SELECT count(*) FROM (SELECT * FROM t WHERE {filter} FOR UPDATE SKIP LOCKED) free");
    assert_eq!(value(&mut b, &free("k < 3")), 0.into());
    assert_eq!(error(&mut b, &free("k >= 90")).state, SqlState::LOCK_NOT_AVAILABLE);
}

#[test]
fn an_escalated_lock_returns_no_row_that_has_changed_since_the_snapshot() {
    crate::knob::all().into_iter().find(|knob| knob.name == "locks.memory").unwrap().set(0);
    let upsert = "INSERT INTO t VALUES (2, 0) ON CONFLICT (k) DO UPDATE SET v = 0 WHERE false";
    for earlier in ["SELECT 1", "SELECT * FROM t WHERE k = 1 FOR UPDATE"] {
        for sql in ["SELECT * FROM t FOR UPDATE", upsert] {
            let (_, mut a, mut b) = counters();
            a.execute("SET implicit_locks = on").unwrap();
            a.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM t").unwrap();
            b.execute(&add(2)).unwrap();
            a.execute(earlier).unwrap();
            assert_eq!(error(&mut a, sql).state, SqlState::SERIALIZATION_FAILURE, "{earlier}; {sql}");
        }
    }
}

#[test]
fn an_escalated_key_share_lock_returns_the_rows_from_after_its_wait() {
    crate::knob::all().into_iter().find(|knob| knob.name == "locks.memory").unwrap().set(0);
    let (_, mut a, mut b) = counters();
    a.execute(&format!("{BEGIN}; SELECT * FROM t WHERE k = 2 FOR UPDATE; {}", add(2))).unwrap();
    thread::scope(|scope| {
        let reader = scope.spawn(|| {
            // Each thread has its own knobs.
            crate::knob::all().into_iter().find(|knob| knob.name == "locks.memory").unwrap().set(0);
            value(&mut b, &format!("{BEGIN}; SELECT v FROM t ORDER BY k DESC FOR KEY SHARE"))
        });
        await_waiter(&mut a);
        a.execute("COMMIT").unwrap();
        assert_eq!(reader.join().unwrap(), 1.into());
    });
}

#[test]
fn a_row_with_an_earlier_key_share_lock_is_read_again_after_a_wait_for_another_row() {
    let (_, mut a, mut b) = counters();
    b.execute(&format!("{BEGIN}; SELECT * FROM t WHERE k = 1 FOR KEY SHARE")).unwrap();
    a.execute(&format!("{BEGIN}; SELECT * FROM t WHERE k = 2 FOR UPDATE; {}", add(1))).unwrap();
    thread::scope(|scope| {
        let reader = scope.spawn(|| value(&mut b, "SELECT v FROM t ORDER BY k FOR KEY SHARE"));
        await_waiter(&mut a);
        a.execute("COMMIT").unwrap();
        assert_eq!(reader.join().unwrap(), 1.into());
    });
}

#[test]
fn a_query_that_runs_again_passes_each_row_on_once() {
    let (_, mut a, mut b) = counters();
    a.execute("BEGIN; SELECT * FROM t WHERE k = 1 FOR UPDATE").unwrap();
    b.execute(BEGIN).unwrap();
    for (sql, expected) in [("SELECT k FROM t", 2), ("SELECT k FROM t FOR UPDATE SKIP LOCKED", 1)] {
        let (query, mut rows) = (b.prepare(sql).unwrap(), 0);
        let count = |_: &[Value]| {
            rows += 1;
            std::ops::ControlFlow::Continue(())
        };
        b.query(&query, &[], count).unwrap();
        assert_eq!(rows, expected, "{sql}");
    }
}
