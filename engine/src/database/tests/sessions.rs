//! Sessions that interrupt each other in one thread.

use std::ops::ControlFlow;

use bolero::check;

use super::*;
use crate::knob;
use crate::sql::types::Value;
use crate::sql::{Output, SqlState};

fn rows<S: Storage>(session: &mut Session<S>, sql: &str) -> Vec<Vec<Value>> {
    match session.execute(sql).unwrap().pop() {
        Some(Output::Select { rows, .. }) => rows,
        other => panic!("{other:?}"),
    }
}

/// A database that collects garbage after each commit, and keeps no history.
fn forgetful() -> Database<Memory> {
    let knob = knob::all().into_iter().find(|knob| knob.name == "database.collect_after").unwrap();
    knob.set(1);
    let options = DatabaseOptions { history: 0, ..DatabaseOptions::default() };
    Database::on(Memory::new(), options).unwrap()
}

/// Each row of the query lets another session write, and collect what it has written over.
#[test]
fn a_query_returns_its_snapshot_whatever_happens_between_its_rows() {
    check!().with_type::<Vec<(u8, u8)>>().with_iterations(effort::scaled(50)).for_each(|writes| {
        let database = forgetful();
        let (mut reader, mut writer) = (database.session(), database.session());
        writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER); CREATE INDEX i ON t (v)").unwrap();
        writer.execute("INSERT INTO t SELECT n, n FROM generate_series(1, 30) AS s (n)").unwrap();
        for sql in ["SELECT id, v FROM t", "SELECT id, v FROM t WHERE v > 0 ORDER BY v DESC"] {
            let expected = rows(&mut reader, sql);
            let query = reader.prepare(sql).unwrap();
            let (mut found, mut writes) = (Vec::new(), writes.iter());
            let mut write = |row: &[Value]| {
                found.push(row.to_vec());
                for (id, kind) in writes.by_ref().take(3) {
                    let id = id % 40;
                    writer
                        .execute(&match kind % 3 {
                            0 => format!("DELETE FROM t WHERE id = {id}"),
                            1 => format!("UPDATE t SET v = v + {kind} WHERE id >= {id}"),
                            _ => format!("INSERT INTO t VALUES ({id}, {kind}) ON CONFLICT DO NOTHING"),
                        })
                        .unwrap();
                }
                ControlFlow::Continue(())
            };
            reader.query(&query, &[], &mut write).unwrap();
            assert_eq!(found, expected);
        }
    });
}

/// While rows are passed to the caller, nothing is locked.
#[test]
fn a_caller_can_use_the_database_between_rows() {
    static TWICE: Scalar = Scalar::new("twice_of", &[], sql::types::DataType::Integer, |_| Ok(2.into()));
    let database = Database::in_memory();
    let mut session = database.session();
    let query = session.prepare("SELECT 1").unwrap();
    let mut found = Vec::new();
    let row = |_: &[Value]| {
        database.add_function(&TWICE).unwrap();
        found = rows(&mut database.session(), "SELECT twice_of()");
        ControlFlow::Continue(())
    };
    session.query(&query, &[], row).unwrap();
    assert_eq!(found, [[2.into()]]);
}

/// An open transaction keeps what it reads, and nothing else does.
#[test]
fn garbage_waits_for_open_transactions_only() {
    let database = forgetful();
    let (mut reader, mut writer) = (database.session(), database.session());
    writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER); INSERT INTO t VALUES (1, 0)").unwrap();
    reader.execute("BEGIN").unwrap();
    let before = database.position();
    let write = |writer: &mut Session<Memory>| {
        (0..10).for_each(|_| drop(writer.execute("UPDATE t SET v = v + 1").unwrap()));
    };
    write(&mut writer);
    assert_eq!(rows(&mut reader, "SELECT v FROM t"), [[0.into()]]);
    let past = format!("SELECT v FROM t AS OF SYSTEM TIME {before}");
    assert_eq!(rows(&mut writer, &past), [[0.into()]]);
    reader.execute("COMMIT").unwrap();
    write(&mut writer);
    let Err(Failure::Sql(error)) = writer.execute(&past) else { panic!("the past is still there") };
    assert_eq!(error.state, SqlState::SNAPSHOT_TOO_OLD);
}

#[test]
fn reads_of_a_read_only_transaction_do_not_pass_for_serializable_writes() {
    let mut session = Database::in_memory().session();
    let (begin, switch) = ("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY", "SET TRANSACTION READ WRITE");
    session.execute(&format!("{begin}; {switch}; CREATE TABLE t (x INT); COMMIT")).unwrap();
    let failure = session.execute(&format!("{begin}; TABLE t; {switch}")).unwrap_err();
    assert!(failure.is(SqlState::ACTIVE_TRANSACTION), "{failure}");
}
