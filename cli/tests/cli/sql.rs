//! `orrery sql`: its results, errors and exit codes.

use std::ffi::OsStr;
use std::fs;

use crate::support::{orrery, run, text};

/// Runs `orrery sql DIR`, and returns its output, its errors and its exit code.
pub fn sql(target: impl AsRef<OsStr>, arguments: &[&str], input: &str) -> (String, String, i32) {
    let output = run(orrery().arg("sql").arg(target).args(arguments), input);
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
        \\connect other
        SELECT s, '\xf6' FROM t;
        \\set ON_ERROR_STOP on
        SELECT 1 / 0; SELECT 2;";
    let file = place.path().join("dump.sql");
    fs::write(&file, script).unwrap();
    let (output, errors, code) = sql(place.path().join("data"), &["-f", file.to_str().unwrap()], "");
    assert_eq!((&output[..], code), ("SET\nCREATE TABLE\nCOPY 1\nit's ä;|ö\n", 3), "{errors}");
    assert_eq!(errors.matches("ERROR").count(), 3, "{errors}");
}

#[test]
fn commands_describe_tables_and_show_times() {
    let place = tempfile::tempdir().unwrap();
    let create = r#"CREATE TABLE "it's" (id SERIAL PRIMARY KEY, up INT REFERENCES "it's" CHECK (up > 0))"#;
    assert_eq!(sql(place.path(), &["-c", create], "").2, 0);
    let command = |line| sql(place.path(), &["-A", "-c", line], "");
    assert_eq!(command("\\dt").0, "List of relations\nSchema|Name|Type|Owner\npublic|it's|table|orrery\n(1 row)\n");
    assert!(command("\\d").0.ends_with("public|it's_id_seq|sequence|orrery\n(2 rows)\n"));
    let wanted = r#"Table "public.it's"
Column|Type|Collation|Nullable|Default
id|integer||not null|nextval('"it''s_id_seq"'::regclass)
up|integer|||
Indexes:
    "it's_pkey" PRIMARY KEY, btree (id)
Check constraints:
    "it's_up_check" CHECK (up > 0)
Foreign-key constraints:
    "it's_up_fkey" FOREIGN KEY (up) REFERENCES "it's"(id)
Referenced by:
    TABLE ""it's"" CONSTRAINT "it's_up_fkey" FOREIGN KEY (up) REFERENCES "it's"(id)
"#;
    assert_eq!(command(r#"\d "it's";"#), (wanted.into(), String::new(), 0));
    assert!(command(r#"\d "it's_id_seq""#).0.ends_with("integer|1|1|2147483647|1|no|1\n"));
    assert!(command(r#"\d "it's_pkey""#).0.contains("id|integer\nCREATE UNIQUE INDEX"));
    assert_eq!(command("\\d other"), (String::new(), "ERROR:  there is no relation other\n".into(), 1));
    assert!(command("\\?").0.contains("\\timing"));

    let (output, ..) = sql(place.path(), &[], "\\timing\nSELECT 1;\n\\timing off\nSELECT 2;");
    let shape = output.replace(|c: char| c.is_ascii_digit(), "");
    assert_eq!(shape, "Timing is on.\n\nTime: . ms\nTiming is off.\n\n");
}

#[test]
fn commands_and_files_run_in_their_order() {
    let place = tempfile::tempdir().unwrap();
    let flags = ["--stop-on-error", "-c", "SELECT 1", "-f", "-", "-c", "wrong", "-c", "SELECT 3"];
    for (flags, expected) in [(&flags[..], "1\n2\n"), (&flags[1..], "1\n2\n3\n")] {
        let (output, _, code) = sql(place.path(), flags, "SELECT 2;");
        assert_eq!((output.as_str(), code), (expected, 1));
    }
}
