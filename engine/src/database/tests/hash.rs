//! Indexes with `USING hash`: queries find what a scan finds, and the store of pages answers them from its hash index.

use super::*;
use crate::disk::MemDisk;
use crate::sql::{Output, SqlState};
use crate::storage::{BTree, BTreeOptions};

fn open(disk: &MemDisk) -> Database<BTree<MemDisk>> {
    let options = BTreeOptions { page_size: 512, ..BTreeOptions::default() };
    Database::on(BTree::open(disk.clone(), DATA, options).unwrap(), DatabaseOptions::default()).unwrap()
}

fn rows<S: Storage>(session: &mut Session<S>, sql: &str) -> Vec<String> {
    match session.execute(sql).unwrap().pop() {
        Some(Output::Select { rows, .. }) => rows.iter().map(|row| row[0].to_string()).collect(),
        other => panic!("{other:?}"),
    }
}

/// The pages that are read after a start: by a lookup of each value, and then by a scan of the ordered entries.
fn page_reads(index: &str) -> (u64, u64) {
    let disk = MemDisk::new();
    let create = "CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER);
        INSERT INTO t SELECT i, i FROM generate_series(1, 1000) AS g(i)";
    open(&disk).session().execute(&format!("{create}; CREATE INDEX i ON t {index}")).unwrap();
    // Without a checkpoint, the next start would bring the pages of the log into the pool.
    crate::knob::all().into_iter().find(|knob| knob.name == "btree.short_log").unwrap().set(0);
    BTree::open(disk.clone(), DATA, BTreeOptions::default()).unwrap().close().unwrap();
    let database = open(&disk);
    let (mut session, reads) = (database.session(), || database.0.store.read().storage().pool_use().reads);
    let at_start = reads();
    for value in 1..=1_000 {
        assert_eq!(rows(&mut session, &format!("SELECT id FROM t WHERE v = {value} AND id <> 0")), [value.to_string()]);
    }
    let after_lookups = reads();
    assert_eq!(rows(&mut session, "SELECT id FROM t WHERE v BETWEEN 1 AND 900 AND id <> 0 ORDER BY v").len(), 900);
    (after_lookups - at_start, reads() - after_lookups)
}

#[test]
fn lookups_read_buckets_and_no_ordered_entries() {
    let (lookups, scan) = page_reads("(v)");
    assert!(lookups > 25 && scan == 0, "{lookups} and {scan} reads");
    for index in ["USING hash (v)", "USING hash (v) WHERE id <> 0"] {
        let (lookups, scan) = page_reads(index);
        assert!(lookups > 50 && scan > 25, "{index}: {lookups} and {scan} reads");
    }
}

fn follows_its_table<S: Storage>(database: &Database<S>) {
    let (mut session, mut old) = (database.session(), database.session());
    let create = "CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER, s TEXT);
        INSERT INTO t SELECT i, CASE WHEN i > 40 THEN 0 WHEN i > 3 THEN i % 5 END, 'x' || i % 3 FROM generate_series(1, 400) AS g(i);
        CREATE INDEX a ON t USING hash (v); CREATE INDEX b ON t USING hash (s DESC) WHERE id < 30";
    session.execute(create).unwrap();
    let agree = |session: &mut Session<S>| {
        for (indexed, scanned) in [
            ("v = 0", "v + 0 = 0"),
            ("v = 2", "v + 0 = 2"),
            ("v = 99", "v + 0 = 99"),
            ("v IS NULL", "v + 0 IS NULL"),
            ("v IN (1, 3, 1)", "v + 0 IN (1, 3)"),
            ("v > 1 AND v <= 3", "v + 0 IN (2, 3)"),
            ("s = 'x1' AND id < 30", "s || '' = 'x1' AND id + 0 < 30"),
        ] {
            for order in ["id", "id DESC"] {
                let mut found =
                    |condition| rows(session, &format!("SELECT id FROM t WHERE {condition} ORDER BY {order}"));
                assert_eq!(found(indexed), found(scanned), "{indexed}");
            }
        }
        rows(session, "SELECT s || id FROM t WHERE v = 2 ORDER BY id")
    };
    old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ").unwrap();
    let before = agree(&mut old);
    for change in ["UPDATE t SET v = v + 1 WHERE id < 20", "BEGIN; DELETE FROM t WHERE id = 22", "COMMIT"] {
        session.execute(change).unwrap();
        assert_ne!(agree(&mut session), before);
        assert_eq!(agree(&mut old), before);
    }
    old.execute("COMMIT").unwrap();
    session.execute("DROP INDEX a; CREATE INDEX a ON t (v)").unwrap();
    session.execute("VACUUM").unwrap();
    agree(&mut session);
}

#[test]
fn lookups_see_their_snapshots_and_their_own_writes() {
    follows_its_table(&without_upkeep_thread());
    let database = open(&MemDisk::new());
    follows_its_table(&database);
    assert!(database.0.store.read().storage().survey().unwrap().hash.is_some());
}

#[test]
fn a_serializable_lookup_conflicts_with_a_new_entry_of_its_value_only() {
    let database = open(&MemDisk::new());
    let (mut reader, mut writer) = (database.session(), database.session());
    reader.execute("CREATE TABLE t (v INTEGER); CREATE INDEX ON t USING hash (v); CREATE TABLE u (n INTEGER)").unwrap();
    for (written, conflicts) in [(2, false), (1, true)] {
        let read = "BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO u SELECT count(*) FROM t WHERE v = 1";
        reader.execute(read).unwrap();
        writer.execute(&format!("INSERT INTO t VALUES ({written})")).unwrap();
        let failure = reader.execute("COMMIT").err();
        assert_eq!(failure.map(|failure| failure.is(SqlState::SERIALIZATION_FAILURE)), conflicts.then_some(true));
    }
}
