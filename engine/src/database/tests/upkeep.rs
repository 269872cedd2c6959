//! What a database does without being asked. The simulator's system `embedded` checks the checkpoints.

use std::time::Duration;

use super::*;
use crate::disk::MemDisk;
use crate::sql::Output;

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
        assert!(has_statistics(&mut writer, known), "{known}");
    }
    other.execute("COMMIT").unwrap();
    database.renew_statistics(None);
    writer.execute("DELETE FROM t").unwrap();
    assert!(has_statistics(&mut writer, 3_600));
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
