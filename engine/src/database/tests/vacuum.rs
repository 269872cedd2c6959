//! VACUUM keeps what the history and open transactions read. VACUUM FULL keeps only the latter, and shrinks the files.
//! CHECKPOINT cuts the log of the store.

use super::*;
use crate::disk::{File as _, MemDisk};
use crate::sql::{Output, SqlState};
use engine_testing::faulty::FaultyDisk;

const LOAD: &str = "CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT);
    INSERT INTO t SELECT k, repeat('x', 400) FROM generate_series(1, 2000) AS k";

fn open<D: Disk>(disk: &D, engine: Engine, history: u64) -> Database<AnyStorage<D>> {
    let options = DatabaseOptions { history, ..DatabaseOptions::default() };
    Database::on_any(AnyStorage::open(disk.clone(), DATA, engine).unwrap(), options).unwrap()
}

fn count<S: Storage>(session: &mut Session<S>, rest: &str) -> Result<String, SqlState> {
    match session.execute(&format!("SELECT count(*) FROM t {rest}")).map(|mut outputs| outputs.remove(0)) {
        Ok(Output::Select { rows, .. }) => Ok(rows[0][0].to_string()),
        Err(Failure::Sql(error)) => Err(error.state),
        other => panic!("{other:?}"),
    }
}

fn size_of_files(disk: &impl Disk) -> u64 {
    disk.list(DATA).unwrap().iter().map(|name| disk.open(&format!("{DATA}/{name}")).unwrap().len().unwrap()).sum()
}

#[test]
fn vacuum_full_shrinks_the_files_once_nobody_reads_the_past() {
    for engine in [Engine::BTree, Engine::BitCask, Engine::Lsm] {
        let disk = MemDisk::new();
        let database = open(&disk, engine, 100);
        database.renew_statistics(None);
        let (mut session, mut reader) = (database.session(), database.session());
        session.execute(LOAD).unwrap();
        let past = format!("AS OF SYSTEM TIME {}", database.position());
        session.execute("DELETE FROM t WHERE k > 1000; VACUUM").unwrap();
        assert_eq!(count(&mut session, &past), Ok("2000".into()));
        reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1 FROM t").unwrap();
        session.execute("DELETE FROM t WHERE k % 20 > 0; VACUUM FULL").unwrap();
        assert_eq!(count(&mut session, &past), Err(SqlState::SNAPSHOT_TOO_OLD));
        assert_eq!(count(&mut reader, ""), Ok("1000".into()));
        reader.execute("VACUUM FULL; DO $$ BEGIN VACUUM; END $$").unwrap();
        assert_eq!(count(&mut reader, ""), Ok("1000".into()));
        reader.execute("ROLLBACK; VACUUM FULL ANALYZE").unwrap();
        assert!(size_of_files(&disk) < 60_000, "{engine:?}: {} bytes", size_of_files(&disk));
        drop((session, reader, database));
        assert_eq!(count(&mut open(&disk, engine, 100).session(), ""), Ok("50".into()));
    }
}

#[test]
fn vacuum_collects_beyond_the_history() {
    let database = open(&MemDisk::new(), Engine::BTree, 1);
    database.renew_statistics(None);
    database.session().execute(&format!("{LOAD}; DROP TABLE t; CREATE TABLE u (n INTEGER); VACUUM")).unwrap();
    assert!(database.0.store.read().storage().status().size < 2_000);
}

#[test]
fn on_a_nearly_full_disk_vacuum_works_or_says_why_not() {
    let works_with = |space| {
        let disk = FaultyDisk::default();
        open(&disk, Engine::BTree, 100).session().execute(&format!("{LOAD}; DELETE FROM t WHERE k > 50")).unwrap();
        let mut session = open(&disk, Engine::BTree, 100).session();
        disk.limit_space(space);
        let result = session.execute("VACUUM FULL").inspect_err(|failure| assert!(failure.is(SqlState::DISK_FULL)));
        assert_eq!(count(&mut session, ""), Ok("50".into()));
        result.is_ok() && size_of_files(&disk) < 60_000
    };
    assert_eq!([0, 20_000, 2 << 20].map(works_with), [false, false, true]);
}

/// Other tests collect only a few versions in a step.
fn collect_in_default_steps() {
    for name in ["mvcc.sweep_step", "mvcc.sweep_batch"] {
        let knob = engine_base::knob::all().into_iter().find(|knob| knob.name == name).unwrap();
        knob.set(knob.default);
    }
}

/// A B+ tree with 6 MB of wide rows. To remove them in one batch takes 18 MB of log.
fn disk_with_wide_rows() -> FaultyDisk {
    let disk = FaultyDisk::default();
    let load = "CREATE TABLE t AS SELECT k, repeat('x', 100000) AS v FROM generate_series(1, 60) AS k";
    open(&disk, Engine::BTree, 100).session().execute(load).unwrap();
    disk
}

#[test]
fn vacuum_frees_wide_rows_that_the_log_has_no_space_for_at_once() {
    collect_in_default_steps();
    let disk = disk_with_wide_rows();
    let mut session = open(&disk, Engine::BTree, 100).session();
    disk.limit_space(8 << 20);
    session.execute("TRUNCATE t; VACUUM FULL").unwrap();
    assert!(size_of_files(&disk) < 60_000, "{} bytes", size_of_files(&disk));
}

#[test]
fn commits_collect_wide_rows_faster_than_they_write() {
    collect_in_default_steps();
    let disk = FaultyDisk::default();
    let mut store = Store::new(AnyStorage::open(disk.clone(), DATA, Engine::BTree).unwrap()).unwrap();
    let update = |store: &mut Store<_>| store.commit(store.applied() + 1, [(vec![1], Some(vec![7; 100_000]))], []);
    (0..60).try_for_each(|_| update(&mut store)).unwrap();
    store.move_watermark(61, 60).unwrap();
    disk.limit_space(8 << 20);
    (0..20).try_for_each(|_| update(&mut store)).unwrap();
    assert_eq!(store.swept(), 60);
}

#[test]
fn a_store_of_wide_rows_is_cleared_in_parts_that_the_log_has_space_for() {
    let disk = disk_with_wide_rows();
    let mut store = Store::new(AnyStorage::open(disk.clone(), DATA, Engine::BTree).unwrap()).unwrap();
    disk.limit_space(8 << 20);
    while !store.clear_part(4096).unwrap() {}
    assert_eq!(store.storage().status().keys, 0);
}

#[test]
fn checkpoint_cuts_the_log() {
    for (engine, log) in [(Engine::BTree, "log"), (Engine::Lsm, "wal")] {
        for sql in ["CHECKPOINT", "BEGIN READ ONLY; CHECKPOINT; COMMIT", "DO $$ BEGIN CHECKPOINT; END $$"] {
            let disk = MemDisk::new();
            let size_of_logs = || -> u64 {
                let logs = disk.list(DATA).unwrap().into_iter().filter(|name| name.contains(log));
                logs.map(|name| disk.open(&format!("{DATA}/{name}")).unwrap().len().unwrap()).sum()
            };
            let mut session = open(&disk, engine, 100).session();
            session.execute(&format!("CHECKPOINT; {LOAD}")).unwrap();
            let before = size_of_logs();
            session.execute(sql).unwrap();
            assert!(size_of_logs() * 10 < before, "{engine:?}, {sql}: {} of {before} bytes", size_of_logs());
            drop(session);
            assert_eq!(count(&mut open(&disk, engine, 100).session(), ""), Ok("2000".into()));
        }
    }
}
