//! The cache of results: when it answers, and when it must not.

use std::sync::atomic::{AtomicU64, Ordering};

use engine::Database;
use engine::database::{DatabaseOptions, Session};
use engine::sql::types::{DataType, Value};
use engine::sql::{Failure, Output};
use engine::storage::Memory;

const SUM: &str = "SELECT sum(v) FROM t";

/// The rows of all statements, or the SQLSTATE of the first error.
pub fn ask(session: &mut Session<Memory>, sql: &str) -> String {
    match session.execute(sql) {
        Ok(outputs) => outputs.iter().flat_map(lines).collect::<Vec<_>>().join("; "),
        Err(Failure::Sql(error)) => error.state.code().to_string(),
        Err(failure) => panic!("{failure}"),
    }
}

pub fn run(session: &mut Session<Memory>, sql: &str) {
    session.execute(sql).unwrap_or_else(|failure| panic!("{sql}: {failure}"));
}

fn lines(output: &Output) -> Vec<String> {
    let Output::Select { rows, .. } = output else { return Vec::new() };
    rows.iter().map(|row| row.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")).collect()
}

/// Like [`ask`], and says if the cache has answered.
fn traced(session: &mut Session<Memory>, sql: &str) -> String {
    let hits = "SELECT hits FROM orrery_result_cache";
    let (before, answer) = (ask(session, hits), ask(session, sql));
    if ask(session, hits) == before { answer } else { format!("{answer} (cached)") }
}

fn database() -> Database<Memory> {
    static TIME: AtomicU64 = AtomicU64::new(1);
    let options = DatabaseOptions { time: Some(|| TIME.fetch_add(1, Ordering::Relaxed)), ..DatabaseOptions::default() };
    let database = Database::on(Memory::new(), options).unwrap();
    database.cache_results(1 << 16);
    let tables =
        "CREATE TABLE t (k INT PRIMARY KEY, v INT); CREATE TABLE u (s TEXT); INSERT INTO t VALUES (1, 1), (2, 2)";
    run(&mut database.session(), tables);
    database
}

#[test]
fn a_result_serves_until_its_tables_change() {
    // Without recent keys, the store remembers only the tables of commits, or nothing.
    for keys in [0, 2, 1_000] {
        engine::knob::all().iter().find(|knob| knob.name == "mvcc.recent_keys").unwrap().set(keys);
        let database = database();
        let (a, b) = (&mut database.session(), &mut database.session());
        assert_eq!([traced(a, SUM), traced(b, SUM)], ["3", "3 (cached)"]);
        run(b, "INSERT INTO u VALUES ('')");
        assert_eq!(traced(a, SUM), "3 (cached)");
        for (change, sum) in [
            ("UPDATE t SET v = 5 WHERE k = 1", "7"),
            ("DELETE FROM t WHERE k = 2; INSERT INTO u VALUES (''), (''); INSERT INTO u VALUES ('')", "5"),
            ("ALTER TABLE t DROP v; ALTER TABLE t ADD v INT DEFAULT 9", "9"),
            ("TRUNCATE t", "NULL"),
        ] {
            run(b, change);
            assert_eq!([traced(a, SUM), traced(a, SUM)], [sum, &format!("{sum} (cached)")], "{change}");
        }
        let nested = "SELECT (SELECT (SELECT count(*) FROM u))";
        assert_eq!([ask(a, nested), ask(b, "DELETE FROM u"), ask(a, nested)], ["4", "", "0"]);
    }
}

#[test]
fn a_transaction_keeps_its_snapshot_and_its_writes() {
    let database = database();
    let (a, b) = (&mut database.session(), &mut database.session());
    run(a, "BEGIN; SELECT * FROM u");
    run(b, "UPDATE t SET v = 5 WHERE k = 1");
    assert_eq!([ask(b, SUM), ask(a, SUM), ask(b, SUM)], ["7", "3", "7"]);
    run(a, "COMMIT; BEGIN; INSERT INTO u VALUES ('')");
    assert_eq!(traced(a, SUM), "7 (cached)");
    run(a, "INSERT INTO t VALUES (3, 10)");
    assert_eq!([traced(a, SUM), traced(b, SUM)], ["17", "7 (cached)"]);
}

#[test]
fn serializable_still_finds_write_skew() {
    let database = database();
    let (a, b) = (&mut database.session(), &mut database.session());
    for sql in [SUM, "BEGIN ISOLATION LEVEL SERIALIZABLE", SUM, "INSERT INTO u VALUES ('')"] {
        run(a, sql);
    }
    run(b, "UPDATE t SET v = (SELECT count(*) FROM u)");
    assert_eq!(ask(a, "COMMIT"), "40001");
}

#[test]
fn each_role_gets_its_own_rows() {
    let database = database();
    let (owner, ann) = (&mut database.session(), &mut database.session());
    run(owner, "CREATE ROLE ann; GRANT SELECT ON t TO ann");
    run(owner, "ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (k = 1)");
    run(ann, "SET ROLE ann");
    assert_eq!([traced(owner, SUM), traced(ann, SUM), traced(ann, SUM)], ["3", "1", "1 (cached)"]);
    let past = &format!("{SUM} AS OF SYSTEM TIME {}", database.position());
    assert_eq!([ask(ann, past), ask(owner, "ALTER POLICY p ON t USING (k = 2)"), ask(ann, past)], ["1", "", "2"]);
    assert_eq!([ask(ann, SUM), ask(owner, "REVOKE SELECT ON t FROM ann"), ask(ann, SUM)], ["2", "", "42501"]);
}

#[test]
fn no_other_input_is_overlooked() {
    let session = &mut database().session();
    run(session, "CREATE SCHEMA s; CREATE TABLE s.t (v INT); CREATE SEQUENCE n; INSERT INTO u VALUES ('now')");
    run(session, "CREATE FUNCTION f() RETURNS BIGINT IMMUTABLE LANGUAGE sql AS 'SELECT count(*) FROM t'");
    for (query, change) in [
        ("SELECT random()", ""),
        ("SELECT now()", ""),
        ("SELECT 'now'::timestamptz", ""),
        ("SELECT s::timestamptz FROM u", ""),
        ("SELECT nextval('n')", ""),
        ("SELECT last_value FROM n", "SELECT nextval('n')"),
        ("SELECT f()", "INSERT INTO t VALUES (3, 3)"),
        ("SELECT current_setting('work_mem')", "SET work_mem = '1MB'"),
        ("SELECT to_timestamp(v)::text FROM t", "SET timezone = 'Asia/Tokyo'"),
        ("SELECT (v * interval '1 day')::text FROM t", "SET intervalstyle = iso_8601"),
        ("SELECT 0.10", "SET dialect = postgresql"),
        (SUM, "SET search_path = s"),
    ] {
        let before = ask(session, query);
        run(session, change);
        assert_ne!(ask(session, query), before, "{query}");
    }
    assert_eq!(ask(session, "SELECT 1.0; SELECT 1.00"), "1.0; 1.00");
    let echo = session.prepare("SELECT $1").unwrap();
    for number in ["1.0", "1.00"] {
        let param = Value::from(number).cast(DataType::Numeric).unwrap();
        assert_eq!(lines(&session.run(&echo, &[param]).unwrap()), [number]);
    }
}

#[test]
fn the_cache_is_bounded_and_off_by_default() {
    let database = Database::in_memory();
    let session = &mut database.session();
    assert_eq!([traced(session, "SELECT 0"), traced(session, "SELECT 0")], ["0", "0"]);
    database.cache_results(4_000);
    run(session, "SELECT 0");
    for length in (0..5_000).step_by(50) {
        run(session, &format!("SELECT repeat('x', {length})"));
        assert_eq!(traced(session, "SELECT 0"), "0 (cached)");
        assert_eq!(ask(session, "SELECT count(*) FROM orrery_result_cache WHERE bytes <= 4000 AND entries > 1"), "1");
    }
    database.cache_results(0);
    assert_eq!(ask(session, "SELECT entries, bytes FROM orrery_result_cache"), "0 0");
}
