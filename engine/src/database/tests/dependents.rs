//! Objects that depend on a changed one only by way of a third.

use super::*;
use crate::sql::SqlState;

/// Runs statements, each with the error that it must give.
fn check(script: &[(&str, Option<SqlState>)]) {
    let mut session = Database::in_memory().session();
    session.execute("SET dialect = postgresql").unwrap();
    for (sql, expected) in script {
        match session.execute(sql) {
            Ok(_) => assert_eq!(*expected, None, "{sql}"),
            Err(failure) => assert!(expected.is_some_and(|state| failure.is(state)), "{sql}: {failure}"),
        }
    }
}

#[test]
fn a_foreign_key_needs_the_included_columns_of_its_index() {
    check(&[
        ("CREATE TABLE p (a int, b int); CREATE UNIQUE INDEX ON p (a) INCLUDE (b)", None),
        ("CREATE TABLE c (a int REFERENCES p (a))", None),
        ("ALTER TABLE p DROP b", Some(SqlState::DEPENDENT_OBJECTS)),
        ("ALTER TABLE p DROP b CASCADE; INSERT INTO c VALUES (1)", None),
    ]);
}

#[test]
fn a_default_needs_the_sequence_of_another_column() {
    check(&[
        ("CREATE TABLE t (a serial, b int DEFAULT nextval('t_a_seq'))", None),
        ("ALTER TABLE t DROP a", Some(SqlState::DEPENDENT_OBJECTS)),
        ("ALTER TABLE t DROP a CASCADE; INSERT INTO t DEFAULT VALUES", None),
    ]);
}

#[test]
fn a_conversion_checks_the_foreign_keys_of_generated_columns() {
    check(&[
        ("CREATE TABLE p (a int PRIMARY KEY); INSERT INTO p VALUES (1)", None),
        ("CREATE TABLE c (a int, g int GENERATED ALWAYS AS (a) STORED REFERENCES p)", None),
        ("INSERT INTO c (a) VALUES (1)", None),
        ("ALTER TABLE c ALTER a TYPE int USING a + 1", Some(SqlState::FOREIGN_KEY_VIOLATION)),
    ]);
}

#[test]
fn no_foreign_key_goes_with_a_deferrable_constraint() {
    check(&[
        ("CREATE TABLE p (a int PRIMARY KEY, CONSTRAINT late UNIQUE (a) DEFERRABLE)", None),
        ("CREATE TABLE c (a int REFERENCES p); ALTER TABLE p DROP CONSTRAINT late CASCADE", None),
        ("INSERT INTO c VALUES (1)", Some(SqlState::FOREIGN_KEY_VIOLATION)),
    ]);
}

#[test]
fn a_policy_goes_with_the_function_of_its_generated_column() {
    check(&[
        ("CREATE FUNCTION f(x int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT x'", None),
        ("CREATE TABLE t (a int, g int GENERATED ALWAYS AS (f(a)) STORED)", None),
        ("CREATE POLICY p ON t USING (g > 0); DROP FUNCTION f CASCADE", None),
        ("DROP POLICY p ON t", Some(SqlState::UNDEFINED_OBJECT)),
    ]);
}

#[test]
fn the_default_of_a_parameter_follows_its_label() {
    check(&[
        ("CREATE TYPE mood AS ENUM ('sad')", None),
        ("CREATE FUNCTION f(x mood DEFAULT 'sad') RETURNS mood LANGUAGE sql AS 'SELECT x'", None),
        ("ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'; SELECT f()", None),
    ]);
}

#[test]
fn nested_views_follow_equal_labels_of_two_enums() {
    check(&[
        ("CREATE TYPE mood AS ENUM ('blue'); CREATE TYPE colour AS ENUM ('blue')", None),
        ("CREATE VIEW below AS SELECT 'blue'::colour AS c", None),
        ("CREATE VIEW above AS SELECT c, 'blue'::mood AS m FROM below", None),
        // A view with an outdated label could not be read.
        ("BEGIN; ALTER TYPE mood RENAME VALUE 'blue' TO 'sad'; TABLE above; ROLLBACK", None),
        ("BEGIN; ALTER TYPE colour RENAME VALUE 'blue' TO 'navy'; TABLE above; ROLLBACK", None),
        ("CREATE VIEW mixed AS SELECT 'blue'::colour AS c, 'blue'::mood AS m", None),
        ("ALTER TYPE mood RENAME VALUE 'blue' TO 'sad'", Some(SqlState::FEATURE_NOT_SUPPORTED)),
    ]);
}

#[test]
fn a_label_that_is_also_a_number_is_refused_as_ambiguous() {
    check(&[
        ("CREATE TYPE grade AS ENUM ('1'); CREATE VIEW v AS SELECT '1'::grade AS g, 2 + '1' AS n", None),
        ("ALTER TYPE grade RENAME VALUE '1' TO 'best'", Some(SqlState::FEATURE_NOT_SUPPORTED)),
    ]);
}

#[test]
fn the_sequence_of_a_new_column_belongs_to_the_owner_of_the_table() {
    check(&[
        ("CREATE ROLE ann; CREATE TABLE t (a int); ALTER TABLE t OWNER TO ann", None),
        ("ALTER TABLE t ADD b serial", None),
        ("SET ROLE ann; ALTER SEQUENCE t_b_seq RESTART 5", None),
    ]);
}

#[test]
fn an_overload_is_refused_only_if_no_cast_keeps_a_stored_call() {
    let create = |of: &str| format!("CREATE FUNCTION f(x {of}) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1'");
    check(&[
        (&create("bigint"), None),
        ("CREATE TABLE t (a int); CREATE INDEX ON t (f(a))", None),
        (&create("int"), None),
        (&create("bigint, y int DEFAULT 0"), Some(SqlState::DEPENDENT_OBJECTS)),
        (&create("anyelement"), None),
        ("CREATE VIEW v AS SELECT f(true)", None),
        (&create("boolean"), Some(SqlState::DEPENDENT_OBJECTS)),
    ]);
}

#[test]
fn a_new_column_takes_over_no_word_of_a_condition() {
    check(&[
        ("CREATE TABLE t (owner text CHECK (to_jsonb(t) <> '{}')); CREATE TABLE u (a int)", None),
        ("CREATE POLICY p ON t USING (EXISTS (SELECT FROM u WHERE owner = user))", None),
        ("ALTER TABLE t ADD t int", Some(SqlState::DEPENDENT_OBJECTS)),
        ("ALTER TABLE t ADD \"user\" text", Some(SqlState::DEPENDENT_OBJECTS)),
        ("ALTER TABLE u ADD \"user\" text", Some(SqlState::DEPENDENT_OBJECTS)),
        ("ALTER TABLE u ADD u int", None),
    ]);
}

#[test]
fn a_change_of_a_column_gives_no_view_another_meaning() {
    let create = |of: &str| format!("CREATE FUNCTION f(x {of}) RETURNS int LANGUAGE sql AS 'SELECT 1'");
    check(&[
        ("CREATE TABLE t (a int, b int, c int); CREATE TABLE u (a int, d int)", None),
        ("CREATE VIEW joined AS SELECT count(*) FROM t NATURAL JOIN u", None),
        ("ALTER TABLE u RENAME a TO z", Some(SqlState::DEPENDENT_OBJECTS)),
        ("ALTER TABLE u RENAME d TO b", Some(SqlState::DEPENDENT_OBJECTS)),
        ("ALTER TABLE u DROP a", Some(SqlState::DEPENDENT_OBJECTS)),
        ("CREATE VIEW whole AS SELECT to_jsonb(t) FROM t", None),
        ("ALTER TABLE t RENAME c TO t", Some(SqlState::DEPENDENT_OBJECTS)),
        (&format!("{}; {}; CREATE VIEW called AS SELECT f(d) FROM u", create("int"), create("bigint")), None),
        ("ALTER TABLE u ALTER d TYPE bigint", Some(SqlState::DEPENDENT_OBJECTS)),
    ]);
}
