//! A full disk: reads go on, and writes fail until there is space again.

use super::*;
use crate::sql::{Output, SqlState};
use engine_testing::faulty::{Fault, FaultyDisk};

fn texts<D: Disk>(session: &mut Session<BitCask<D>>) -> Vec<String> {
    match session.execute("SELECT v FROM t ORDER BY id").unwrap().pop() {
        Some(Output::Select { rows, .. }) => rows.iter().map(|row| row[0].to_string()).collect(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_writes_fail_until_there_is_space() {
    let disk = FaultyDisk::default();
    let open = || Database::on_disk(disk.clone(), DatabaseOptions::default()).unwrap();
    let database = open();
    let (mut session, mut reader) = (database.session(), database.session());
    session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT); INSERT INTO t VALUES (1, 'one')").unwrap();
    disk.limit_space(50);
    for sql in ["INSERT INTO t VALUES (2, 'two')", "UPDATE t SET v = 'x'", "BEGIN; DELETE FROM t; COMMIT"] {
        let Err(Failure::Sql(error)) = session.execute(sql) else { panic!("{sql}") };
        assert_eq!(error.state, SqlState::DISK_FULL, "{error}");
        assert!(!session.in_transaction());
        assert_eq!((texts(&mut session), texts(&mut reader)), (vec!["one".to_string()], vec!["one".to_string()]));
    }
    disk.limit_space(1 << 20);
    session.execute("INSERT INTO t VALUES (2, 'two')").unwrap();
    assert_eq!(texts(&mut reader), ["one", "two"]);
    // A clean shutdown would flush what the commit has not.
    disk.fault_at(disk.operations(), Fault::PowerLoss);
    drop((session, reader, database));
    disk.crash(|| false);
    assert_eq!(texts(&mut open().session()), ["one", "two"]);
}
