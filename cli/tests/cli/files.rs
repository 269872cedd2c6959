//! `orrery inspect` and `orrery convert`.

use std::fs;
use std::ops::{Bound, RangeBounds as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use engine::Database;
use engine::database::DatabaseOptions;
use engine::disk::OsDisk;
use engine::mvcc::Store;
use engine::sql::stored_table;
use engine::storage::{AnyStorage, Engine, Storage as _};

use crate::support::{orrery, run, text};

fn sql(directory: &Path, command: &str) -> String {
    text(&run(orrery().arg("sql").arg(directory).args(["-A", "-t", "-c", command]), ""))
}

/// The error of a command that must fail.
fn refused(arguments: &[&str]) -> String {
    let output = run(orrery().args(arguments), "");
    assert_eq!(output.status.code(), Some(1));
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_database_moves_to_another_engine_and_back() {
    let place = tempfile::tempdir().unwrap();
    let path = |name: &str| place.path().join(name).to_str().unwrap().to_owned();
    let [first, cask, lsm, tree, picture] = ["first", "cask", "lsm", "tree", "tree.svg"].map(path);
    sql(first.as_ref(), "CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT); CREATE INDEX n ON t (name)");
    sql(first.as_ref(), "INSERT INTO t SELECT i, 'name ' || i % 100 FROM generate_series(1, 5000) AS g(i)");
    for (from, to, engine) in [(&first, &cask, "bitcask"), (&cask, &lsm, "lsm"), (&lsm, &tree, "btree")] {
        text(&run(orrery().args(["convert", from, to, "--engine", engine]), ""));
        assert_eq!(sql(to.as_ref(), "SELECT count(*), min(id) FROM t WHERE name = 'name 7'"), "50|7\n");
        let found = text(&run(orrery().args(["inspect", to, "--check"]), ""));
        assert!(found.starts_with(&format!("engine   {engine}\n")), "{found}");
        assert!(found.ends_with("check    everything was read, and is in order\n"), "{found}");
        sql(to.as_ref(), "INSERT INTO t SELECT min(id) - 1, 'more' FROM t");
    }
    assert_eq!(sql(first.as_ref(), "SELECT count(*) FROM t"), "5000\n", "the original stays as it was");
    text(&run(orrery().args(["inspect", &tree, "--svg", &picture]), ""));
    assert!(fs::read_to_string(&picture).unwrap().contains("level 0, leaves: "));
    sql(lsm.as_ref(), "VACUUM FULL");
    text(&run(orrery().args(["inspect", &lsm, "--svg", &picture]), ""));
    assert!(fs::read_to_string(&picture).unwrap().contains("runs: 1, tables: 1, "));

    let error = refused(&["convert", &first, &tree, "--engine", "btree"]);
    assert!(error.ends_with("tree is not empty\n"), "{error}");
    assert!(refused(&["inspect", &path("nothing")]).ends_with("nothing has no database\n"));
    assert!(refused(&["inspect", &cask, "--svg", &picture]).ends_with("cask has no tree to draw\n"));
}

#[test]
fn the_shell_creates_a_directory_with_the_engine_that_is_asked_for() {
    let place = tempfile::tempdir().unwrap();
    let directory = place.path().to_str().unwrap();
    text(&run(orrery().args(["sql", directory, "--engine", "lsm", "-c", "CREATE TABLE t AS SELECT 7"]), ""));
    assert!(sql(place.path(), "SHOW STORAGE").starts_with("engine|lsm\n"));
    assert!(refused(&["sql", directory, "--engine", "btree", "-c", "TABLE t"]).contains("has another engine"));
    assert!(refused(&["sql", "postgres://127.0.0.1:1", "--engine", "lsm"]).contains("--engine is for a directory"));
    assert_eq!(sql(place.path(), "TABLE t"), "7\n");
}

#[test]
fn an_index_that_lacks_an_entry_is_reported() {
    let place = tempfile::tempdir().unwrap();
    let database = Database::open_any(place.path(), Engine::BTree, DatabaseOptions::default()).unwrap();
    for sql in ["CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER UNIQUE)", "INSERT INTO t VALUES (1, 7)"] {
        database.session().execute(sql).unwrap();
    }
    drop(database);
    let mut store =
        Store::new(AnyStorage::open(OsDisk::new(place.path().into()), "data", Engine::BTree).unwrap()).unwrap();
    let all = store.snapshot_scan((Bound::Unbounded, Bound::Unbounded), store.applied()).unwrap();
    let pairs: Vec<_> = all.map(Result::unwrap).collect();
    let table = pairs.iter().find_map(|(key, value)| stored_table(key, value)).unwrap();
    let (entry, _) = pairs.into_iter().find(|(key, _)| table.range(Some(&table.indexes[0])).contains(key)).unwrap();
    store.commit(store.applied() + 1, vec![(entry, None)], []).unwrap();
    store.storage_mut().flush().unwrap();
    drop(store);

    let output = run(orrery().arg("inspect").arg(place.path()).arg("--check"), "");
    let found = String::from_utf8(output.stdout).unwrap();
    assert!(found.contains(r#"index "t_n_key" of table "t": the row (1, 7) has no entry of its own"#), "{found}");
    assert!(!found.contains("in order"), "{found}");
    assert_eq!(output.status.code(), Some(1));
}

#[test]
fn damage_is_reported_with_its_place() {
    let place = tempfile::tempdir().unwrap();
    let data = place.path().join("data").to_str().unwrap().to_owned();
    sql(data.as_ref(), "CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT)");
    sql(data.as_ref(), "INSERT INTO t SELECT i, repeat('x', 100) FROM generate_series(1, 2000) AS g(i)");
    let file = place.path().join("data/store/data");
    let mut bytes = fs::read(&file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&file, bytes).unwrap();
    let error = refused(&["inspect", &data, "--check"]);
    let last = error.lines().last().unwrap();
    assert!(last.starts_with("error: \"store/data\" is corrupt at byte "), "{error}");
}

#[test]
fn a_damaged_log_fails_the_check_and_is_rescued() {
    let place = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| place.path().join(name).to_str().unwrap().to_owned());
    sql(old.as_ref(), "CREATE TABLE t (id INTEGER PRIMARY KEY)");
    for id in 0..5 {
        sql(old.as_ref(), &format!("INSERT INTO t VALUES ({id})"));
    }
    let log = place.path().join("old/raft/log");
    let mut bytes = fs::read(&log).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&log, &bytes).unwrap();
    for error in [refused(&["inspect", &old, "--check"]), refused(&["sql", &old, "-c", "SELECT 1"])] {
        assert!(error.contains("\"raft/log\" is corrupt") && error.contains("orrery rescue"), "{error}");
    }
    assert!(text(&run(orrery().args(["rescue", &old, &new]), "")).contains("may be missing"));
    assert_eq!(fs::read(&log).unwrap(), bytes);
    sql(new.as_ref(), "INSERT INTO t VALUES (5)");
    assert_eq!(sql(new.as_ref(), "SELECT count(*) FROM t"), "6\n");
    for directory in [&old, &new] {
        assert_eq!(fs::metadata(directory).unwrap().permissions().mode() & 0o077, 0);
    }
    fs::write(place.path().join("new/node.json"), "{").unwrap();
    assert!(refused(&["inspect", &new, "--check"]).contains("node.json is damaged"));
}

#[test]
fn a_missing_or_shortened_file_of_a_closed_database_fails_the_check() {
    let place = tempfile::tempdir().unwrap();
    let path = |name: &str| place.path().join(name).to_str().unwrap().to_owned();
    fs::create_dir_all(path("embedded/data")).unwrap();
    for original in ["embedded", "node"] {
        sql(path(original).as_ref(), "CREATE TABLE t AS SELECT g FROM generate_series(1, 200) g");
    }
    for (original, part, engine) in [
        ("embedded", "data", "btree"),
        ("embedded", "data", "lsm"),
        ("embedded", "data", "bitcask"),
        ("node", "store", "btree"),
        ("node", "raft", "lsm"),
    ] {
        let copy = path(&format!("{original}-{engine}"));
        text(&run(orrery().args(["convert", &path(original), &copy, "--engine", engine]), ""));
        let files: Vec<_> =
            fs::read_dir(format!("{copy}/{part}")).unwrap().map(|entry| entry.unwrap().path()).collect();
        for file in files {
            let bytes = fs::read(&file).unwrap();
            let Some(last) = bytes.len().checked_sub(1) else { continue };
            for length in [None, Some(0), Some(last / 2), Some(last)] {
                length.map_or_else(|| fs::remove_file(&file), |length| fs::write(&file, &bytes[..length])).unwrap();
                let named = format!("\"{part}/");
                assert!(refused(&["inspect", &copy, "--check"]).contains(&named), "{}", file.display());
                // A node builds its store again from its log.
                assert!(part == "store" || refused(&["sql", &copy, "-c", "TABLE t"]).contains(&named));
            }
            fs::write(&file, bytes).unwrap();
        }
        assert_eq!(sql(copy.as_ref(), "SELECT count(*) FROM t"), "200\n");
    }
}

#[test]
fn old_blocks_at_the_end_of_the_log_are_a_torn_tail() {
    let place = tempfile::tempdir().unwrap();
    let [removed, data] = ["removed", "data"].map(|name| place.path().join(name));
    for (directory, rows) in [(&removed, 5), (&data, 1)] {
        sql(directory, "CREATE TABLE t (id INTEGER PRIMARY KEY)");
        for id in 0..rows {
            sql(directory, &format!("INSERT INTO t VALUES ({id})"));
        }
    }
    for name in ["raft/log", "store/log.1"] {
        let mut bytes = fs::read(data.join(name)).unwrap();
        bytes.extend(&fs::read(removed.join(name)).unwrap()[bytes.len()..]);
        fs::write(data.join(name), bytes).unwrap();
    }
    assert_eq!(sql(&data, "SELECT count(*) FROM t"), "1\n");
}
