//! A node directory of revision 12b0a83, with each kind of object, and with some that later revisions refuse.

use std::path::Path;
use std::process::{Command, Output};

use tempfile::TempDir;

use crate::support::{orrery, run, text};

struct Library(TempDir);

impl Library {
    fn copy() -> Self {
        Self::copy_of("library-12b0a83")
    }

    fn copy_of(name: &str) -> Self {
        let place = tempfile::tempdir().unwrap();
        let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/stored/{name}/."));
        assert!(Command::new("cp").arg("-r").arg(stored).arg(place.path()).status().unwrap().success());
        Self(place)
    }

    fn run(&self, sql: &str) -> Output {
        run(orrery().arg("sql").arg(self.0.path()).args(["-A", "-t", "-c", sql]), "")
    }

    fn gives(&self, sql: &str, wanted: &str) {
        assert_eq!(text(&self.run(sql)).trim_end(), wanted, "{sql}");
    }

    fn refuses(&self, sql: &str, reason: &str) {
        let errors = String::from_utf8(self.run(sql).stderr).unwrap();
        assert!(errors.contains(reason), "{sql}: {errors}");
    }

    fn check(&self, flags: &[&str]) -> String {
        text(&run(orrery().arg("inspect").arg(self.0.path()).arg("--check").args(flags), ""))
    }
}

#[test]
fn each_kind_of_object_can_be_read_and_changed() {
    let library = Library::copy();
    library.gives(
        "SELECT * FROM lib.readers WHERE branch = 'b1'",
        r#"1|Zoë 1|b1 |c4ca4238-a0b9-2382-0dcc-509a6f75849b|2020-02-29|{"sea tales",NULL}|{"n": 1}|\x00ff|f|0.5|7"#,
    );
    library.gives(
        "SELECT * FROM lib.loans WHERE since < '2026-03-03'",
        "1|2|2026-03-02 23:30:00+00|7 days|0.25|0.50|late|ab",
    );
    library.gives("SELECT * FROM lib.totals ORDER BY 1", "1|2|2.25\n2|2|1.25");
    library.gives("SELECT *, lib.owed(2), nextval('lib.cards') FROM lib.dearest", "6|1.50|1.25|500");
    library.gives("SELECT obj_description('lib.loans'::regclass, 'pg_class')", "who has which book");
    library.gives("SET ROLE porter; SELECT count(*) FROM lib.loans", "SET\n4");
    library.refuses("SET ROLE porter; DELETE FROM lib.loans", "permission denied");

    library.refuses("INSERT INTO lib.readers (name) VALUES ('ZOË 1')", "readers_name");
    library.refuses("UPDATE lib.loans SET fee = -1", "fee_check");
    library.gives("INSERT INTO lib.readers (name) VALUES ('Max') RETURNING id > 3, rank", "t|7\nINSERT 0 1");
    library.gives("UPDATE lib.loans SET stage = 'back', fee = 2 WHERE id = 3 RETURNING doubled", "4.00\nUPDATE 1");
    library.gives("SELECT * FROM lib.journal ORDER BY 1", "1 is late\n3 is back");
    library.gives("DELETE FROM lib.readers WHERE id = 2; SELECT count(*) FROM lib.loans", "DELETE 1\n2");
    library
        .gives("REFRESH MATERIALIZED VIEW lib.dearest; SELECT * FROM lib.dearest", "REFRESH MATERIALIZED VIEW\n3|2.00");
    // The stored text still groups `^` as it did for the stored row.
    library.gives("UPDATE lib.cubes SET n = 2; SELECT n FROM lib.cubes WHERE tower = 512", "UPDATE 1\n2");
}

#[test]
fn outdated_objects_keep_working_and_leave_no_orphans() {
    let library = Library::copy();
    let insert = |day| {
        format!("INSERT INTO lib.books (code, bought) VALUES (302, '2026-01-0{day} 14:00+00') RETURNING rack, hour")
    };
    library.refuses(&insert(5), "one_a_day");
    library.gives(&insert(6), "3|14\nINSERT 0 1");
    library.gives("ALTER TABLE lib.books ALTER code TYPE bigint", "ALTER TABLE");
    library.refuses("UPDATE lib.racks SET id = 4 WHERE id = 3", "in_rack");
    library.refuses("DELETE FROM lib.racks WHERE id = 3", "in_rack");
    library.gives("UPDATE lib.racks SET id = 6 WHERE id = 5", "UPDATE 1");
}

#[test]
fn a_check_names_outdated_objects_until_they_are_gone() {
    let library = Library::copy();
    let (found, json) = (library.check(&[]), library.check(&["--json"]));
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    let wanted =
        [("foreign key", "in_rack"), ("generated column", "hour"), ("index", "one_a_day"), ("index", "mornings")];
    assert_eq!(json["outdated"].as_array().unwrap().len(), wanted.len(), "{json}");
    for (at, (kind, name)) in wanted.into_iter().enumerate() {
        assert!(found.contains(&format!("outdated {kind} \"{name}\" of table \"lib.books\"")), "{found}");
        assert_eq!(json["outdated"][at]["name"], name);
    }
    text(
        &library
            .run("DROP INDEX lib.one_a_day, lib.mornings; ALTER TABLE lib.books DROP hour, DROP CONSTRAINT in_rack"),
    );
    assert!(!library.check(&[]).contains("outdated"));
}

#[test]
fn a_check_names_expressions_whose_results_have_been_corrected() {
    let library = Library::copy_of("corrected-12b0a83");
    library.gives("SELECT one()", "1");
    library
        .refuses("CREATE FUNCTION two() RETURNS int LANGUAGE sql SET xmloption = document AS 'SELECT 2'", "xmloption");
    let names = || -> Vec<String> {
        let json: serde_json::Value = serde_json::from_str(&library.check(&["--json"])).unwrap();
        let objects = json["outdated"].as_array().into_iter().flatten();
        objects.map(|object| object["name"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(names(), ["letters", "prefix", "by_prefix"]);
    text(&library.run("ALTER TABLE t DROP CONSTRAINT letters; UPDATE t SET a = a"));
    assert!(names().is_empty());
    library.gives("SELECT prefix FROM t WHERE substring(a FROM 'a|ab') = 'ab'", "ab");
}
