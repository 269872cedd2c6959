//! What opening a database does to other files in its directory.

#![expect(clippy::disallowed_methods, reason = "tests files of the host")]

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;

use crate::Database;
use crate::database::DatabaseOptions;
use crate::disk::OsDisk;
use crate::sql::Output;
use crate::storage::Engine;

#[test]
fn opening_keeps_the_files_of_users() {
    let scratch = tempfile::tempdir().unwrap();
    let temporary = scratch.path().join("temporary");
    fs::create_dir_all(temporary.join("20261217")).unwrap();
    let names = [OsStr::new("notes.txt"), OsStr::new("20261218"), OsStr::from_bytes(b"caf\xe9")];
    for name in names {
        fs::write(temporary.join(name), "mine").unwrap();
    }
    for _ in 0..2 {
        drop(Database::open(scratch.path()).unwrap());
        assert!(temporary.join("20261217").is_dir());
        for name in names {
            assert_eq!(fs::read_to_string(temporary.join(name)).unwrap(), "mine");
        }
    }
}

#[test]
fn opening_a_locked_directory_removes_nothing() {
    let scratch = tempfile::tempdir().unwrap();
    let database = Database::open(scratch.path()).unwrap();
    // A temporary file in the format of earlier versions, with one row. A running statement may need it.
    let file = scratch.path().join("temporary/00000000");
    fs::write(&file, [2, 0, 0, 0, 4, 1]).unwrap();
    let error = Database::open(scratch.path()).err().unwrap().to_string();
    assert!(error.contains("locked by another process"), "{error}");
    assert!(file.exists());
    drop(database);
    Database::open(scratch.path()).unwrap();
    assert!(!file.exists(), "the process that had it open has ended");
}

#[test]
fn a_database_keeps_its_engine() {
    for engine in [Engine::BitCask, Engine::BTree, Engine::Lsm] {
        let scratch = tempfile::tempdir().unwrap();
        for (round, new) in [engine, Engine::BitCask, Engine::BTree].into_iter().enumerate() {
            let database = Database::open_any(scratch.path(), new, DatabaseOptions::default()).unwrap();
            let mut session = database.session();
            session.execute("CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY)").unwrap();
            session.execute(&format!("INSERT INTO t VALUES ({round})")).unwrap();
            // Larger than the memory of a statement, so it needs the temporary files.
            session.execute("SET work_mem = '64kB'").unwrap();
            let sorted = "SELECT i FROM generate_series(1, 20000) AS g(i) ORDER BY -i OFFSET 19000";
            for (query, expected) in [(sorted, 1_000), ("SELECT id FROM t", round + 1)] {
                let Output::Select { rows, .. } = session.execute(query).unwrap().remove(0) else { panic!("{query}") };
                assert_eq!(rows.len(), expected, "{query}");
            }
            drop((session, database));
            assert_eq!(Database::open(scratch.path()).is_ok(), engine == Engine::BitCask, "{engine}");
            assert_eq!(Engine::of(&OsDisk::new(scratch.path().into()), "data").unwrap(), Some(engine));
        }
    }
}
