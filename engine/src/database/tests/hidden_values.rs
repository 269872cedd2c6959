//! Errors and system tables show the values of a table only to a role that may read it.

use std::thread;

use super::*;
use crate::sql::SqlState;

const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";

/// The sessions of the owner and of a guest, who may write to all tables and read none.
fn sessions() -> (Session<Memory>, Session<Memory>) {
    let database = Database::in_memory();
    let (mut owner, mut guest) = (database.session(), database.session());
    let setup = "CREATE ROLE guest;
        CREATE TABLE logins (token text, day int, a int, b int, c int, PRIMARY KEY (token, day), UNIQUE (token, a),
            UNIQUE (token, b) DEFERRABLE, UNIQUE (token, c) INITIALLY DEFERRED, CHECK (a < 9));
        CREATE TABLE uses (token text, day int, later int, FOREIGN KEY (token, day) REFERENCES logins,
            FOREIGN KEY (token, later) REFERENCES logins INITIALLY DEFERRED);
        INSERT INTO logins VALUES ('secret', 1, 1, 1, 1), ('secret', 2, 2, 2, 2);
        INSERT INTO uses VALUES ('secret', 1, 1);
        GRANT INSERT, UPDATE, DELETE ON logins, uses TO guest";
    owner.execute(setup).unwrap();
    guest.execute("SET ROLE guest").unwrap();
    (owner, guest)
}

fn has_secret(answer: &impl std::fmt::Debug) -> bool {
    format!("{answer:?}").contains("secret")
}

#[test]
fn violated_constraints() {
    let (mut owner, mut guest) = sessions();
    for may_read in [false, true] {
        for (sql, state) in [
            ("UPDATE logins SET day = 1", SqlState::UNIQUE_VIOLATION),
            ("UPDATE logins SET a = 1", SqlState::UNIQUE_VIOLATION),
            ("UPDATE logins SET b = 1", SqlState::UNIQUE_VIOLATION),
            ("BEGIN; UPDATE logins SET c = 1; COMMIT", SqlState::UNIQUE_VIOLATION),
            ("UPDATE logins SET a = 9", SqlState::CHECK_VIOLATION),
            ("DELETE FROM logins", SqlState::FOREIGN_KEY_VIOLATION),
            ("UPDATE uses SET day = 3", SqlState::FOREIGN_KEY_VIOLATION),
            ("BEGIN; UPDATE uses SET later = 3; COMMIT", SqlState::FOREIGN_KEY_VIOLATION),
        ] {
            let failure = guest.execute(sql).unwrap_err();
            assert!(failure.is(state) && has_secret(&failure) == may_read, "{sql}: {failure:?}");
        }
        owner.execute("GRANT SELECT ON logins, uses TO guest").unwrap();
    }
}

#[test]
fn listed_locks() {
    let (mut owner, mut guest) = sessions();
    for (change, may_read) in [
        ("GRANT SELECT ON uses TO guest", false),
        ("GRANT SELECT ON logins TO guest", true),
        ("REVOKE USAGE ON SCHEMA public FROM PUBLIC", false),
        ("GRANT USAGE ON SCHEMA public TO guest", true),
        ("ALTER TABLE logins ENABLE ROW LEVEL SECURITY", false),
    ] {
        owner.execute(&format!("{change}; {BEGIN}; UPDATE logins SET a = -a")).unwrap();
        assert_eq!(has_secret(&guest.execute("TABLE pg_locks").unwrap()), may_read, "{change}");
        owner.execute("ROLLBACK").unwrap();
    }
}

#[test]
fn a_busy_row_behind_a_view() {
    let (mut owner, mut guest) = sessions();
    owner.execute("CREATE VIEW days AS SELECT day FROM logins; GRANT ALL ON days TO guest").unwrap();
    owner.execute(&format!("{BEGIN}; UPDATE logins SET a = -a")).unwrap();
    let failure = guest.execute("SELECT * FROM days FOR UPDATE NOWAIT").unwrap_err();
    assert!(failure.is(SqlState::LOCK_NOT_AVAILABLE) && !has_secret(&failure), "{failure:?}");
}

#[test]
fn a_deadlock() {
    let (mut owner, mut guest) = sessions();
    owner.execute(&format!("{BEGIN}; UPDATE logins SET a = -a")).unwrap();
    // Without a timeout, the guest would not wait for an owner that has last run on the same thread.
    guest.execute("SET lock_timeout = '10min'").unwrap();
    guest.execute(&format!("{BEGIN}; SELECT pg_advisory_xact_lock(1)")).unwrap();
    thread::scope(|scope| {
        scope.spawn(|| owner.execute("SELECT pg_advisory_xact_lock(1)").unwrap());
        let failure = guest.execute("UPDATE logins SET a = NULL").unwrap_err();
        drop(guest);
        assert!(failure.is(SqlState::DEADLOCK_DETECTED) && !has_secret(&failure), "{failure:?}");
    });
}

#[test]
fn the_state_of_a_sequence() {
    let (mut owner, mut guest) = sessions();
    owner.execute("CREATE SEQUENCE s; CREATE VIEW v AS TABLE s; GRANT SELECT ON v TO guest").unwrap();
    for sql in ["TABLE s", r#"SELECT "last value"('s')"#, r#"SELECT * FROM "is called"('s')"#] {
        assert!(guest.execute(sql).unwrap_err().is(SqlState::INSUFFICIENT_PRIVILEGE), "{sql}");
    }
    guest.execute("TABLE v").unwrap();
}
