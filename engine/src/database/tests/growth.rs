//! Work must not grow faster than the job. The measure is the allocated bytes, which are the same on each machine.

use allocation_counter::measure;

use super::*;
use crate::sql::Output;

fn value(session: &mut Session<Memory>, sql: &str) -> String {
    let Some(Output::Select { rows, .. }) = session.execute(sql).unwrap().pop() else { panic!("{sql} is a query") };
    rows[0][0].to_string()
}

/// The bytes that a query allocates, after a first run has filled the caches.
fn cost(session: &mut Session<Memory>, sql: &str, expected: impl std::fmt::Display) -> u64 {
    let mut run = || assert_eq!(value(session, sql), expected.to_string(), "{sql}");
    run();
    measure(run).bytes_total
}

/// How many times as much the second size costs as the first.
fn ratio(sizes: [usize; 2], cost: impl FnMut(usize) -> u64) -> u64 {
    // The step checks read everything again.
    crate::knob::all().into_iter().find(|knob| knob.name == "check.skip").unwrap().set(1);
    let [small, large] = sizes.map(cost);
    large / small
}

#[test]
fn skip_locked_passes_the_locked_rows_in_any_order() {
    for (order, next) in [("id", 1), ("id DESC", -1)] {
        let times = ratio([50, 400], |held| {
            let database = without_upkeep_thread();
            let (mut holder, mut worker) = (database.session(), database.session());
            holder
                .execute("CREATE TABLE jobs (id int PRIMARY KEY); INSERT INTO jobs SELECT generate_series(-500, 500)")
                .unwrap();
            holder.execute(&format!("BEGIN; SELECT id FROM jobs ORDER BY {order} LIMIT {held} FOR UPDATE")).unwrap();
            let sql = format!("SELECT id FROM jobs ORDER BY {order} LIMIT 1 FOR UPDATE SKIP LOCKED");
            cost(&mut worker, &sql, (held as i64 - 500) * next)
        });
        assert!(times < 16, "{order}: {times} times the work for 8 times the locks");
    }
}

#[test]
fn a_loop_fills_an_array_in_linear_time() {
    let steps = [
        "a := array_append(a, i)",
        "a := a || i",
        "a := a || ARRAY[i]",
        "a[i] := i",
        "a := i || a",
        "a := a || cardinality(a) + 1",
    ];
    for (datatype, step) in ["int", "bigint", "numeric(9)"].into_iter().flat_map(|it| steps.map(|step| (it, step))) {
        let mut session = without_upkeep_thread().session();
        let body =
            format!("DECLARE a {datatype}[]; BEGIN FOR i IN 1..n LOOP {step}; END LOOP; RETURN cardinality(a); END");
        session.execute(&format!("CREATE FUNCTION fill(n int) RETURNS int LANGUAGE plpgsql AS '{body}'")).unwrap();
        let times = ratio([100, 800], |count| cost(&mut session, &format!("SELECT fill({count})"), count));
        assert!(times < 12, "{datatype}, {step}: {times} times the work for 8 times the elements");
    }
}

#[test]
fn a_change_of_an_array_leaves_its_copies_alone() {
    let mut session = without_upkeep_thread().session();
    let body = "DECLARE a varchar(2)[] := ARRAY['a']; b text[] := a; c a%TYPE;
        BEGIN
            a := a || 'b'::text; c := a; a[4] := 'd'; a[1] := NULL; c := c || c; c := ARRAY['y', 'z']::varchar[] || c; c := 'x'::varchar || c;
            BEGIN a := a || ARRAY['e', 'long']; EXCEPTION WHEN string_data_right_truncation THEN END;
            RETURN concat(a, b, c);
        END";
    session.execute(&format!("CREATE FUNCTION f() RETURNS text LANGUAGE plpgsql AS $${body}$$")).unwrap();
    assert_eq!(value(&mut session, "SELECT f()"), "{NULL,b,NULL,d}{a}{x,y,z,a,b,a,b}");
}

#[test]
fn a_schema_drops_its_routines_and_sequences_in_linear_time() {
    let times = ratio([10, 80], |count| {
        let mut session = without_upkeep_thread().session();
        session.execute("CREATE SCHEMA s; CREATE FUNCTION s.one() RETURNS int RETURN 1").unwrap();
        for number in 0..count {
            session.execute(&format!("CREATE FUNCTION s.f{number}() RETURNS int RETURN s.one()")).unwrap();
            session.execute(&format!("CREATE SEQUENCE s.s{number}")).unwrap();
        }
        measure(|| drop(session.execute("DROP SCHEMA s CASCADE").unwrap())).bytes_total
    });
    assert!(times < 12, "{times} times the work for 8 times the objects");
}

#[test]
fn a_correlated_subquery_hashes_any_input_that_stays_the_same() {
    let times = ratio([100, 800], |rows| {
        let series = format!("generate_series(1, {rows})");
        let sql = format!("SELECT count(*) FROM {series} t WHERE NOT EXISTS (SELECT FROM {series} u WHERE u = t + 1)");
        cost(&mut without_upkeep_thread().session(), &sql, 1)
    });
    assert!(times < 12, "{times} times the work for 8 times the rows");
}

#[test]
fn a_maximum_keeps_only_its_present_text() {
    let mut session = without_upkeep_thread().session();
    session.execute("SET work_mem = '1MB'").unwrap();
    let rising = "SELECT length(max(g::text || repeat('x', 9000 - g % 2 * 8000))) FROM generate_series(100, 999) g";
    assert_eq!(value(&mut session, rising), "1003");
}

#[test]
fn planning_for_a_member_reads_no_other_roles() {
    let times = ratio([0, 200], |others| {
        let mut session = without_upkeep_thread().session();
        let setup = "CREATE TABLE notes (id int); CREATE VIEW shown AS TABLE notes; CREATE ROLE staff; CREATE ROLE ann;
            ALTER TABLE notes OWNER TO staff; ALTER VIEW shown OWNER TO staff; GRANT staff TO ann";
        session.execute(setup).unwrap();
        for number in 0..others {
            session.execute(&format!("CREATE ROLE clerk{number}")).unwrap();
        }
        cost(&mut session, "SET ROLE ann; SELECT count(*) FROM shown", 0)
    });
    assert!(times < 2, "{times} times the work with 200 further roles");
}

#[test]
fn a_poll_jumps_over_the_finished_jobs() {
    for order in ["id", "id DESC"] {
        let times = ratio([300, 6000], |count| {
            let mut session = without_upkeep_thread().session();
            session.execute("CREATE TABLE jobs (id int PRIMARY KEY)").unwrap();
            session.execute(&format!("INSERT INTO jobs SELECT generate_series(1, {count})")).unwrap();
            session.execute("DELETE FROM jobs").unwrap();
            cost(&mut session, &format!("SELECT (SELECT id FROM jobs ORDER BY {order} LIMIT 1) IS NULL"), "t")
        });
        assert!(times < 2, "{order}: {times} times the work after 20 times the jobs");
    }
}
