//! What a database does without being asked. The simulator's system `embedded` checks the checkpoints.

use std::time::Duration;

use super::*;
use crate::disk::MemDisk;
use crate::sql::Output;
use engine_base::background::{Occasion, Work};

fn has_statistics(session: &mut Session<Memory>, rows: u64) -> bool {
    let sql = format!("SELECT 1 FROM pg_class WHERE relname = 't' AND reltuples = {rows}");
    matches!(session.execute(&sql).unwrap().pop(), Some(Output::Select { rows, .. }) if rows.len() == 1)
}

#[test]
fn statistics_follow_a_table_and_disturb_no_transaction() {
    let database = Database::in_memory();
    let (mut writer, mut other) = (database.session(), database.session());
    writer.execute("CREATE TABLE t (k INTEGER)").unwrap();
    other.execute("BEGIN; SELECT * FROM t WHERE k = 1; INSERT INTO t VALUES (0)").unwrap();
    for known in [1_200, 1_200, 3_600] {
        writer.execute("INSERT INTO t SELECT * FROM generate_series(1, 1200)").unwrap();
        database.finish_upkeep().unwrap();
        assert!(has_statistics(&mut writer, known), "{known}");
    }
    other.execute("COMMIT").unwrap();
    database.renew_statistics(None);
    writer.execute("DELETE FROM t").unwrap();
    database.finish_upkeep().unwrap();
    assert!(has_statistics(&mut writer, 3_600));
}

const LOAD: &str = "CREATE TABLE t AS SELECT generate_series(1, 1200) AS k";

/// A database whose background does nothing but what the test calls.
fn with_background() -> (Database<Memory>, Work) {
    let (database, mut background) = (without_upkeep_thread(), None);
    database.keep_up_apart(|work| {
        background = Some(work);
        Box::new(|| true)
    });
    (database, background.unwrap())
}

#[test]
fn a_commit_leaves_its_statistics_to_the_background_where_they_count_as_no_change() {
    let (database, background) = with_background();
    let mut session = database.session();
    session.execute(LOAD).unwrap();
    assert!(!has_statistics(&mut session, 1_200));
    let before = database.position();
    let mut runs = 0;
    let update = database.update(|keys| {
        runs += 1;
        background(Occasion::Asked);
        keys.set("key", "value")
    });
    assert_eq!((update, runs, database.position()), (Ok(()), 1, before + 2));
    assert!(has_statistics(&mut session, 1_200));
    assert!(!database.0.committing.read().is_unchanged(before, before + 2));
    assert!(database.0.committing.read().is_unchanged(before, before + 1));
}

#[test]
fn the_background_builds_advised_indexes_up_to_their_limit() {
    let (database, background) = with_background();
    let mut session = database.session();
    session.execute(&format!("{LOAD}; ANALYZE; {}", "SELECT * FROM t WHERE k = 7;".repeat(50))).unwrap();
    for limit in [0, 1] {
        database.build_indexes_automatically(limit).unwrap();
        background(Occasion::Time);
        let indexes = session.execute("SELECT 1 FROM pg_class WHERE relname LIKE 'orrery_auto%'").unwrap().pop();
        assert!(matches!(indexes, Some(Output::Select { rows, .. }) if rows.len() == limit));
    }
}

#[cfg(unix)]
#[test]
fn a_database_is_closed_at_once_while_its_thread_is_at_work() {
    let place = tempfile::tempdir().unwrap();
    for round in 0..10 {
        let mut session = Database::open(place.path()).unwrap().session();
        session.execute(&LOAD.replace(" t ", &format!(" t{round} "))).unwrap();
        session.execute("SELECT generate_series(1, 100)".repeat(round % 2).as_str()).unwrap();
    }
}

#[test]
fn the_thread_needs_no_call() {
    let mut session = Database::in_memory().session();
    session.execute(LOAD).unwrap();
    assert!((0..1_000_000).any(|_| has_statistics(&mut session, 1_200)));
}

#[test]
fn processes_with_one_commit_each_collect_garbage() {
    shared::COLLECT_AFTER.set(10);
    let disk = MemDisk::new();
    let open =
        || Database::on_disk(disk.clone(), DatabaseOptions { history: 5, ..DatabaseOptions::default() }).unwrap();
    for _ in 0..40 {
        open().update(|keys| keys.set("key", "value")).unwrap();
    }
    assert!(open().0.store.read().watermark() >= 20);
}

#[test]
fn checkpoints_by_time_need_a_clock() {
    Database::in_memory().checkpoint_every(Some(Duration::from_secs(1))).unwrap_err();
}
