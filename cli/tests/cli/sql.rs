//! `orrery sql`: its results, errors and exit codes.

use std::fs;

use crate::support::{orrery, run, text};

/// Runs `orrery sql DIR`, and returns its output, its errors and its exit code.
fn sql(directory: &std::path::Path, arguments: &[&str], input: &str) -> (String, String, i32) {
    let output = run(orrery().arg("sql").arg(directory).args(arguments), input);
    let read = |bytes| String::from_utf8(bytes).unwrap();
    (read(output.stdout), read(output.stderr), output.status.code().unwrap())
}

#[test]
fn errors_are_shown_with_their_place_and_decide_the_exit_code() {
    let place = tempfile::tempdir().unwrap();
    let data = place.path().join("data");
    let none = String::new;
    assert_eq!(sql(&data, &["-c", "CREATE TABLE t (i INTEGER PRIMARY KEY)"], ""), ("CREATE TABLE\n".into(), none(), 0));
    let error = "ERROR:  there is no function lenght(BOOLEAN)\nLINE 2:  lenght(true)\n         ^\n";
    let error = error.to_owned() + "HINT:  did you mean \"length\"?\n";
    assert_eq!(sql(&data, &["-c", "SELECT\n lenght(true)"], ""), (none(), error, 1));
    // The statements of one command are one transaction.
    let (output, _, code) = sql(&data, &["-c", "INSERT INTO t VALUES (1); INSERT INTO t VALUES (1)"], "");
    assert_eq!((output, code), ("INSERT 0 1\n".into(), 1));
    assert_eq!(sql(&data, &["-A", "-t", "-c", "SELECT count(*) FROM t"], ""), ("0\n".into(), none(), 0));
    // Those of a script are not.
    let script = "INSERT INTO t VALUES (1);\nINSERT INTO t\nVALUES (1); SELECT 1;";
    let (output, errors, code) = sql(&data, &["--stop-on-error"], script);
    assert_eq!((output, code), ("INSERT 0 1\n".into(), 3));
    assert!(errors.starts_with("<stdin>:3: ERROR:  "), "{errors}");
    let file = place.path().join("a.sql");
    fs::write(&file, "SELECT i FROM t;\nSELEC").unwrap();
    let (output, errors, code) = sql(&data, &["-A", "-t", "-f", file.to_str().unwrap()], "");
    assert_eq!((output, code), ("1\n".into(), 3));
    assert!(errors.contains("a.sql:2: ERROR:  "), "{errors}");
    let (_, errors, code) = sql(&data, &["-f", "nothing.sql"], "");
    assert!(errors.starts_with("error: cannot read nothing.sql") && code == 1, "{errors}");
}

#[test]
fn a_database_that_a_program_embeds_opens_too() {
    let place = tempfile::tempdir().unwrap();
    let database = engine::Database::open(place.path()).unwrap();
    database.session().execute("CREATE TABLE t (i INTEGER); INSERT INTO t VALUES (7)").unwrap();
    drop(database);
    let found = run(
        orrery().arg("sql").arg(place.path()).args(["-A", "-t"]),
        "COPY t FROM stdin;\n8\n\\.\nSELECT sum(i) FROM t",
    );
    assert_eq!(text(&found), "COPY 1\n15\n");
    // An error that the engine does not see fails the transaction too.
    let (output, _, code) = sql(place.path(), &[], "BEGIN; DELETE FROM t; SELEC; COMMIT; SELECT sum(i) FROM t");
    assert_eq!((&output[..], code), ("BEGIN\nDELETE 2\nROLLBACK\n15\n", 3));
}

#[test]
fn a_dump_goes_on_after_errors_until_it_says_otherwise() {
    let place = tempfile::tempdir().unwrap();
    let script = b"-- a dump\n\\restrict key\nSET client_encoding = 'LATIN1'; CREATE TABLE t (s TEXT);
        COPY missing FROM stdin;\nDROP TABLE t;\n\\.
        COPY t FROM stdin;\nit's \xe4;\n\\.
        \\dt
        SELECT s, '\xf6' FROM t;
        \\set ON_ERROR_STOP on
        SELECT 1 / 0; SELECT 2;";
    let file = place.path().join("dump.sql");
    fs::write(&file, script).unwrap();
    let (output, errors, code) = sql(&place.path().join("data"), &["-f", file.to_str().unwrap()], "");
    assert_eq!((&output[..], code), ("SET\nCREATE TABLE\nCOPY 1\nit's ä;|ö\n", 3), "{errors}");
    assert_eq!(errors.matches("ERROR").count(), 3, "{errors}");
}
