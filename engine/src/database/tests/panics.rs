//! A panic in a statement is an error for its session, and affects nothing else.

use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::Database;
use crate::database::Session;
use crate::sql::{Failure, Output, SqlState};
use crate::storage::Memory;
use crate::tests::PANICS_AT;

/// The SQLSTATE with which a text of statements fails; `None` if it succeeds.
fn state(session: &mut Session<Memory>, sql: &str) -> Option<SqlState> {
    match session.execute(sql) {
        Ok(_) => None,
        Err(Failure::Sql(error)) => Some(error.state),
        Err(Failure::Storage(error)) => panic!("{error}"),
    }
}

fn count(session: &mut Session<Memory>) -> i64 {
    match session.execute("SELECT a FROM t").unwrap().pop() {
        Some(Output::Select { rows, .. }) => rows.len() as i64,
        other => panic!("{other:?}"),
    }
}

const BUG: Option<SqlState> = Some(SqlState::INTERNAL_ERROR);

#[test]
fn a_panic_costs_a_session_its_statement() {
    let database = Database::in_memory();
    database.add_function(&PANICS_AT).unwrap();
    let (mut session, mut other) = (database.session(), database.session());
    session.execute("CREATE TABLE t (a TEXT); INSERT INTO t VALUES ('fine'), ('bug')").unwrap();
    // The panic occurs during planning, during execution, and during a write.
    for sql in [
        "SELECT panics_at('bug')",
        "SELECT panics_at(a) FROM t",
        "SELECT a FROM t WHERE EXISTS (SELECT 1 WHERE panics_at(a))",
        "EXPLAIN ANALYZE SELECT panics_at(a) FROM t",
        "INSERT INTO t SELECT a FROM t WHERE NOT panics_at(a)",
        "UPDATE t SET a = panics_at(a)",
        "DELETE FROM t WHERE NOT panics_at(a)",
    ] {
        assert_eq!(state(&mut session, sql), BUG, "{sql}");
        assert_eq!((count(&mut session), count(&mut other)), (2, 2), "{sql}");
    }
    let error = session.execute("SELECT panics_at(a) FROM t").unwrap_err().to_string();
    assert!(error.contains("this is a test") && error.contains("XX000"), "{error}");
    let select = session.prepare("SELECT panics_at(a) FROM t").unwrap();
    let mut given = 0;
    let result = session.query(&select, &[], |_| {
        given += 1;
        ControlFlow::Continue(())
    });
    assert!(result.unwrap_err().to_string().contains("XX000"));
    other.execute("INSERT INTO t VALUES ('more')").unwrap();
    assert_eq!(count(&mut session), 3);
}

#[test]
fn a_panic_ends_the_transaction_for_good() {
    let database = Database::in_memory();
    database.add_function(&PANICS_AT).unwrap();
    let (mut session, mut other) = (database.session(), database.session());
    session.execute("CREATE TABLE t (a TEXT); BEGIN; INSERT INTO t VALUES ('bug'); SAVEPOINT s").unwrap();
    session.execute("SET max_steps = 1000").unwrap();
    assert_eq!(state(&mut session, "SELECT panics_at(a) FROM t"), BUG);
    assert_eq!(state(&mut session, "SELECT a FROM t"), Some(SqlState::IN_FAILED_TRANSACTION));
    assert_eq!(state(&mut session, "ROLLBACK TO s"), Some(SqlState::INVALID_SAVEPOINT));
    assert!(matches!(session.execute("COMMIT").unwrap()[..], [Output::Rollback]));
    assert_eq!((count(&mut session), count(&mut other)), (0, 0));
    session.execute("INSERT INTO t VALUES ('fine')").unwrap();
    assert_eq!(count(&mut other), 1);
}

/// A panic in the caller's function for rows reaches the caller, and leaves the session as it was.
#[test]
fn a_panic_of_the_caller_reaches_the_caller() {
    let database = Database::in_memory();
    let mut session = database.session();
    session.execute("CREATE TABLE t (a TEXT)").unwrap();
    let select = session.prepare("SELECT 1").unwrap();
    let fail = |session: &mut Session<Memory>| {
        let result = catch_unwind(AssertUnwindSafe(|| session.query(&select, &[], |_| panic!("the caller's"))));
        assert_eq!(result.unwrap_err().downcast_ref(), Some(&"the caller's"));
    };
    fail(&mut session);
    session.execute("BEGIN; INSERT INTO t VALUES ('fine')").unwrap();
    fail(&mut session);
    assert!(session.in_transaction());
    assert_eq!((count(&mut session), count(&mut database.session())), (1, 0));
    session.execute("COMMIT").unwrap();
    assert_eq!(count(&mut database.session()), 1);
}
