//! What schema changes of large tables and of large catalogs cost, and how they meet other transactions.

use std::ops::Bound;

use super::*;
use crate::disk::MemDisk;
use crate::mvcc::{Commit, Isolation, Read, Transaction as _, Txn, View};
use crate::sql::functions::Registry;
use crate::sql::{self, Output, SqlState};
use crate::storage::{BTree, BTreeOptions};

fn set_knobs(knobs: &[(&str, usize)]) {
    for (name, value) in knobs {
        crate::knob::all().into_iter().find(|knob| knob.name == *name).unwrap().set(*value);
    }
}

/// A database with the table `t` of 100 rows, which counts as large.
fn large(options: DatabaseOptions) -> Database<BTree<MemDisk>> {
    set_knobs(&[("ddl.small_table", 100)]);
    let temporary: CreateTemporary<BTree<MemDisk>> = |store, next| DiskSpill::create_in(store.disk(), DATA, next);
    let store = BTree::open(MemDisk::new(), DATA, BTreeOptions::default()).unwrap();
    let database = Database::with(store, options, Some(temporary), Plugins::default()).unwrap();
    let table = "CREATE TABLE t (id int PRIMARY KEY, n int); CREATE INDEX by_n ON t (n); CREATE TABLE other (n int);
        INSERT INTO t SELECT i, i * 37 % 101 FROM generate_series(1, 100) AS g(i)";
    database.session().execute(table).unwrap();
    database
}

/// The first value of the last result, or the code of the error.
fn value<S: Storage>(session: &mut Session<S>, sql: &str) -> Result<String, SqlState> {
    match session.execute(sql).map(|mut outputs| outputs.pop()) {
        Ok(Some(Output::Select { rows, .. })) => Ok(rows[0][0].to_string()),
        Ok(_) => Ok(String::new()),
        Err(Failure::Sql(error)) => Err(error.state),
        Err(failure) => panic!("{failure}"),
    }
}

fn with_view<S: Storage>(database: &Database<S>, work: impl FnOnce(&mut View<'_, S>)) -> Commit {
    let store = database.0.store.read();
    let mut txn = Txn::new(store.applied(), Isolation::Snapshot, false);
    work(&mut View::new(&store, &mut txn));
    txn.into_commit()
}

/// What a statement would commit.
fn commit_of<S: Storage>(database: &Database<S>, statement: &str) -> Commit {
    with_view(database, |view| _ = sql::execute(&sql::parse(statement).unwrap(), &[], view).unwrap())
}

fn assert_consistent<S: Storage>(database: &Database<S>) {
    with_view(database, |view| assert_eq!(sql::inconsistencies(view, &Registry::default()).unwrap(), []));
}

#[test]
fn some_changes_neither_validate_nor_write_rows() {
    let database = large(DatabaseOptions::default());
    let is_data = |key: &[u8]| crate::mvcc::space::is_data(key);
    for statement in ["DROP TABLE t", "DROP INDEX by_n", "TRUNCATE t", "ALTER TABLE t ADD c int NOT NULL DEFAULT 7"] {
        let Commit { writes, read_ranges, .. } = commit_of(&database, statement);
        assert!(!writes.iter().any(|(key, _)| is_data(key)), "{statement}");
        assert!(!read_ranges.iter().any(|(start, _)| matches!(start, Bound::Included(key) if is_data(key))));
    }
}

#[test]
fn a_new_column_is_still_checked() {
    let mut session = large(DatabaseOptions::default()).session();
    for (column, state) in [
        ("int NOT NULL", SqlState::NOT_NULL_VIOLATION),
        ("varchar(1) DEFAULT 'long'", SqlState::STRING_TOO_LONG),
        ("int DEFAULT 1 CHECK (c + id < 100)", SqlState::CHECK_VIOLATION),
    ] {
        assert_eq!(value(&mut session, &format!("ALTER TABLE t ADD c {column}")), Err(state));
    }
}

#[test]
fn retired_keys_never_return() {
    let database = large(DatabaseOptions::default());
    let mut session = database.session();
    let before = database.0.head.applied();
    let oids = "SELECT 't'::regclass::bigint || ' ' || 'by_n'::regclass::bigint";
    let identity = value(&mut session, oids);
    for (sql, sum) in [
        ("DROP INDEX by_n; UPDATE t SET n = 1; CREATE INDEX by_n ON t (n)", "100"),
        ("BEGIN; SAVEPOINT s; TRUNCATE t; INSERT INTO t VALUES (1, 5); ROLLBACK TO s; COMMIT", "100"),
        ("TRUNCATE t, t; INSERT INTO t SELECT i, 2 FROM generate_series(1, 50) AS g(i)", "100"),
        ("BEGIN; ALTER TABLE t ALTER n TYPE numeric USING n + 1; DELETE FROM t WHERE id > 40; COMMIT", "120"),
        ("BEGIN; DROP INDEX by_n; CREATE INDEX by_n ON t (n); TRUNCATE t; INSERT INTO t VALUES (1, 5); COMMIT", "5"),
    ] {
        session.execute(sql).unwrap();
        for query in ["SELECT sum(n) FROM t", "SELECT sum(n) FROM t WHERE n BETWEEN 0 AND 200"] {
            assert_eq!(value(&mut session, query).unwrap(), sum, "{sql}");
        }
        assert_consistent(&database);
    }
    assert_eq!(value(&mut session, oids), identity);
    assert_eq!(value(&mut session, &format!("SELECT sum(n) FROM t AS OF SYSTEM TIME {before}")).unwrap(), "5050");
}

#[test]
fn a_writer_does_not_outlive_the_prefix_that_it_writes_to() {
    for change in ["TRUNCATE t", "DROP INDEX by_n", "DROP TABLE t"] {
        let database = large(DatabaseOptions::default());
        let (mut writer, mut other) = (database.session(), database.session());
        writer.execute("BEGIN ISOLATION LEVEL SNAPSHOT; INSERT INTO t VALUES (0, 0)").unwrap();
        other.execute(change).unwrap();
        assert_eq!(value(&mut writer, "SELECT count(*) FROM t").unwrap(), "101");
        assert_eq!(value(&mut writer, "COMMIT"), Err(SqlState::SERIALIZATION_FAILURE), "{change}");
    }
}

#[test]
fn truncate_runs_between_its_triggers_and_within_those_of_a_write() {
    let mut session = large(DatabaseOptions::default()).session();
    let triggers = "CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN INSERT INTO other SELECT count(*) + 1 FROM t; RETURN NULL; END $$;
        CREATE FUNCTION empty() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN TRUNCATE t; RETURN NEW; END $$;
        CREATE TRIGGER a BEFORE TRUNCATE ON t EXECUTE FUNCTION note();
        CREATE TRIGGER b AFTER TRUNCATE ON t EXECUTE FUNCTION note();
        CREATE TRIGGER c BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION empty()";
    session.execute(triggers).unwrap();
    assert_eq!(value(&mut session, "BEGIN; INSERT INTO t VALUES (0, 0); SELECT count(*) FROM t").unwrap(), "1");
    session.execute("ROLLBACK").unwrap();
    assert_eq!(value(&mut session, "TRUNCATE t; SELECT sum(n) FROM other").unwrap(), "102");
}

#[test]
fn the_space_of_retired_keys_comes_back() {
    for (change, left) in [("DROP TABLE t", 0), ("TRUNCATE t", 0), ("DROP INDEX by_n", 100)] {
        set_knobs(&[("database.collect_after", 1)]);
        let database = large(DatabaseOptions { history: 0, ..DatabaseOptions::default() });
        let mut session = database.session();
        session.execute(&format!("INSERT INTO other VALUES (0); {change}")).unwrap();
        // A collection begins when half as many versions are written as there are.
        for _ in 0..400 {
            session.execute("UPDATE other SET n = n + 1").unwrap();
        }
        let versions_of_t = crate::encoding::keycode::prefix_range(&[1, crate::mvcc::ROWS, 0x19, 1]);
        assert_eq!(database.0.store.read().storage().scan(versions_of_t).count(), left, "{change}");
    }
}

#[test]
fn temporary_files_give_the_same_as_the_memory() {
    set_knobs(&[("ddl.memory", 200), ("sort.fan_in", 3), ("spool.memory", 0), ("mvcc.write_buffer", 2_000)]);
    let database = large(DatabaseOptions::default());
    let mut session = database.session();
    let duplicate = Err(SqlState::UNIQUE_VIOLATION);
    let done = Ok(String::new());
    for (sql, result) in [
        ("SET temp_file_limit = '1kB'; CREATE INDEX ON t (id, n)", &Err(SqlState::OUT_OF_MEMORY)),
        ("ALTER TABLE t ALTER n TYPE text USING repeat('x', 100)", &Err(SqlState::OUT_OF_MEMORY)),
        ("RESET temp_file_limit; CREATE UNIQUE INDEX u ON t (n DESC); DROP INDEX u", &done),
        ("UPDATE t SET n = NULL WHERE id % 10 = 5; ALTER TABLE t ADD UNIQUE (n) DEFERRABLE", &done),
        ("ALTER TABLE t ADD FOREIGN KEY (n) REFERENCES t; CREATE UNIQUE INDEX u ON t (n DESC)", &done),
        ("ALTER TABLE t ADD m int; UPDATE t SET m = id % 99 + 2; CREATE UNIQUE INDEX ON t (m)", &duplicate),
        ("ALTER TABLE t ADD UNIQUE (m) DEFERRABLE", &duplicate),
        (
            "UPDATE t SET m = id + 1; ALTER TABLE t ADD FOREIGN KEY (m) REFERENCES t",
            &Err(SqlState::FOREIGN_KEY_VIOLATION),
        ),
        ("ALTER TABLE t ALTER m TYPE text; CREATE INDEX ON t (m, n)", &done),
    ] {
        assert_eq!(value(&mut session, sql), *result, "{sql}");
        assert_consistent(&database);
    }
}

#[test]
fn max_steps_does_not_limit_a_schema_change() {
    let mut session = large(DatabaseOptions::default()).session();
    let changes =
        "SET max_steps = 5; CREATE INDEX ON t (n, id); ALTER TABLE t ALTER n TYPE numeric, ADD CHECK (n > 0); ANALYZE";
    session.execute(changes).unwrap();
}

#[test]
fn a_table_is_dropped_without_reading_the_others() {
    let database = Database::in_memory();
    let mut session = database.session();
    for name in ["a", "t", "z"] {
        let objects = format!(
            "CREATE TABLE {name} (id serial); CREATE VIEW {name}_view AS TABLE {name};
             CREATE FUNCTION {name}_id(x {name}) RETURNS int RETURN 1"
        );
        session.execute(&objects).unwrap();
    }
    session.execute("DROP VIEW t_view; DROP FUNCTION t_id").unwrap();
    for statement in ["DROP TABLE t", "ALTER TABLE t ADD c int"] {
        let Commit { read_ranges, .. } = commit_of(&database, statement);
        let is_read =
            |key: &[u8]| read_ranges.iter().any(|range| std::ops::RangeBounds::contains(range, &key.to_vec()));
        assert!(!is_read(b"\x01a") && !is_read(b"\x01z_view"), "{statement}");
    }
    // What depends on a table follows it to a new name.
    session.execute("ALTER TABLE z RENAME TO y; DROP VIEW z_view").unwrap();
    assert_eq!(value(&mut session, "DROP TABLE y"), Err(SqlState::DEPENDENT_OBJECTS));
    assert_consistent(&database);
}

#[test]
fn the_references_of_an_earlier_version_are_found() {
    let database = Database::in_memory();
    let mut session = database.session();
    session.execute("CREATE TABLE t (id serial); CREATE VIEW v AS TABLE t; CREATE TABLE u (id int)").unwrap();
    // Such a version has stored nothing under the byte 8.
    let mut txn = Txn::new(database.0.head.applied(), Isolation::Snapshot, false);
    let store = database.0.store.read();
    let mut view = View::new(&store, &mut txn);
    let pairs: Vec<_> = view.scan((Bound::Included(vec![8]), Bound::Excluded(vec![9])), Read::Data).unwrap().collect();
    assert!(pairs.len() > 4);
    pairs.into_iter().try_for_each(|pair| view.delete(pair?.0)).unwrap();
    drop(store);
    database.0.commit(&mut database.0.committing.write(), txn).unwrap();
    database.0.publish_all().unwrap();
    for _ in 0..2 {
        assert_eq!(value(&mut session, "DROP TABLE t"), Err(SqlState::DEPENDENT_OBJECTS));
        assert_eq!(value(&mut session, "SELECT pg_get_serial_sequence('t', 'id')").unwrap(), "public.t_id_seq");
        assert_consistent(&database);
        session.execute("DROP TABLE IF EXISTS u").unwrap();
    }
}

#[test]
fn a_new_view_and_the_drop_of_its_table_conflict() {
    let statements = ["CREATE VIEW v AS TABLE t", "DROP TABLE t"];
    for first in 0..2 {
        let database = Database::in_memory();
        let (mut slow, mut fast) = (database.session(), database.session());
        fast.execute("CREATE TABLE t (id int)").unwrap();
        slow.execute(&format!("BEGIN ISOLATION LEVEL SNAPSHOT; {}", statements[first])).unwrap();
        fast.execute(statements[1 - first]).unwrap();
        assert_eq!(value(&mut slow, "COMMIT"), Err(SqlState::SERIALIZATION_FAILURE));
    }
}

#[test]
fn an_index_writes_no_rows_and_only_the_entries_of_its_own() {
    let database = large(DatabaseOptions::default());
    let Commit { writes, .. } = commit_of(&database, "CREATE INDEX ON t ((n * 2)) WHERE id <= 10");
    assert!(!writes.iter().any(|(key, _)| crate::mvcc::space::is_row(key)));
    assert_eq!(writes.iter().filter(|(key, _)| crate::mvcc::space::is_data(key)).count(), 10);
}

#[test]
fn rows_that_are_older_than_an_expression_keep_their_entries_right() {
    let database = large(DatabaseOptions::default());
    let mut session = database.session();
    let indexes = "DROP INDEX by_n; CREATE UNIQUE INDEX twice ON t ((n * 2));
        CREATE INDEX few ON t (n) WHERE id > 50 AND n IS NOT NULL; CREATE INDEX odd ON t ((-n)) WHERE n % 2 = 1;
        CREATE TABLE parent (id int PRIMARY KEY); INSERT INTO parent SELECT id FROM t;
        ALTER TABLE t ADD FOREIGN KEY (id) REFERENCES parent ON DELETE CASCADE";
    session.execute(indexes).unwrap();
    assert_eq!(value(&mut session, "INSERT INTO t VALUES (0, 37)"), Err(SqlState::UNIQUE_VIOLATION));
    for write in [
        "UPDATE t SET n = n + 1001 WHERE id % 10 = 1",
        "DELETE FROM t WHERE id % 10 = 2",
        "DELETE FROM parent WHERE id % 10 = 3",
        "INSERT INTO t VALUES (0, 47) ON CONFLICT ((n * 2)) DO UPDATE SET n = NULL",
        "MERGE INTO t USING parent ON t.id = parent.id AND t.id % 10 = 5 WHEN MATCHED THEN UPDATE SET n = -n",
        "WITH gone AS (DELETE FROM t WHERE id % 10 = 6 RETURNING id) SELECT count(*) FROM gone",
        "ANALYZE t",
    ] {
        session.execute(write).unwrap();
        assert_consistent(&database);
    }
    for (condition, index) in [
        ("n * 2 = 188", Some("twice")),
        ("n = 94 AND id >= 51", Some("few")),
        ("n = 94 AND id >= 50", None),
        ("n = 94", None),
        ("-n = -57 AND n % 2 = 1", Some("odd")),
        ("-n = -94", None),
    ] {
        let query = format!("SELECT count(*) FROM t WHERE {condition}");
        let Output::Explain { text } = session.execute(&format!("EXPLAIN {query}")).unwrap().remove(0) else {
            panic!()
        };
        assert_eq!(text.split_once(" by ").and_then(|(_, rest)| rest.split(' ').next()), index, "{text}");
        let scanned = value(&mut session, &format!("SELECT count(*) FILTER (WHERE {condition}) FROM t"));
        assert_eq!(value(&mut session, &query), scanned, "{condition}");
    }
}

#[test]
fn a_build_that_fails_leaves_an_invalid_index_and_rows_that_can_be_repaired() {
    set_knobs(&[("ddl.index_step", 100)]);
    for (keys, state) in [
        ("(n)", SqlState::UNIQUE_VIOLATION),
        ("((100000 / (id - 90)))", SqlState::DIVISION_BY_ZERO),
        ("(id, long)", SqlState::PROGRAM_LIMIT_EXCEEDED),
    ] {
        let database = large(DatabaseOptions::default());
        let mut session = database.session();
        let damage = "DROP INDEX by_n; ALTER TABLE t ADD long text; UPDATE t SET n = 37, long = repeat('x', 99999) WHERE id = 90";
        session.execute(damage).unwrap();
        let build = format!("CREATE UNIQUE INDEX CONCURRENTLY u ON t {keys}");
        assert_eq!(value(&mut session, &build), Err(state));
        let is_valid = "SELECT indisvalid FROM pg_index WHERE indexrelid = 'u'::regclass";
        assert_eq!(value(&mut session, is_valid).unwrap(), "f");
        for sql in ["REINDEX INDEX u", "REINDEX TABLE t"] {
            assert_eq!(value(&mut session, sql), Err(state), "{sql}");
        }
        session.execute("CREATE INDEX CONCURRENTLY IF NOT EXISTS u ON t (n)").unwrap();
        assert!(session.take_notices().concat().contains("is invalid"));
        for sql in [
            "INSERT INTO t VALUES (0, 0) ON CONFLICT (n) DO NOTHING",
            "ALTER TABLE other ADD FOREIGN KEY (n) REFERENCES t (n)",
        ] {
            assert!(value(&mut session, sql).is_err(), "{sql}");
        }
        session.execute("DELETE FROM t WHERE id = 90").unwrap();
        assert_consistent(&database);
        if state == SqlState::UNIQUE_VIOLATION {
            // The entry belongs to the row that is left.
            assert_eq!(value(&mut session, "INSERT INTO t VALUES (0, 37)"), Err(state));
        }
        for repair in ["REINDEX INDEX u", &format!("DROP INDEX u; {build}")] {
            session.execute(repair).unwrap();
            assert_eq!(value(&mut session, is_valid).unwrap(), "t");
            assert_consistent(&database);
        }
    }
}

#[test]
fn concurrently_within_a_transaction_builds_at_once() {
    let mut session = large(DatabaseOptions::default()).session();
    session.execute("BEGIN; CREATE INDEX CONCURRENTLY i ON t (n, id)").unwrap();
    assert!(session.take_notices()[0].contains("CONCURRENTLY has no effect"));
    assert_eq!(value(&mut session, "ROLLBACK; DROP INDEX i"), Err(SqlState::UNDEFINED_OBJECT));
    session.execute("DO $$ BEGIN CREATE INDEX CONCURRENTLY i ON t (n, id); END $$").unwrap();
    assert_eq!(value(&mut session, "SELECT bool_and(indisvalid) FROM pg_index").unwrap(), "t");
}

#[test]
fn threads_write_beside_a_build() {
    set_knobs(&[("ddl.index_step", 50)]);
    let database = Database::in_memory();
    let mut session = database.session();
    session.execute("CREATE TABLE t AS SELECT i AS id, i AS n FROM generate_series(1, 60) AS g(i)").unwrap();
    std::thread::scope(|scope| {
        for first in 0..2 {
            let mut writer = database.session();
            scope.spawn(move || {
                for id in (first..120).step_by(2) {
                    let write = format!("UPDATE t SET n = n + 100 WHERE id = {}", id * 7 % 60);
                    writer.execute(&format!("BEGIN ISOLATION LEVEL READ COMMITTED; {write}; COMMIT")).unwrap();
                }
            });
        }
        session.execute("CREATE UNIQUE INDEX CONCURRENTLY ON t (n); CREATE INDEX CONCURRENTLY ON t ((n % 7))").unwrap();
    });
    assert_consistent(&database);
}

/// What psql 15 asks for `\d+ t`, without the queries whose tables are always empty.
const DESCRIBE: &[&str] = &[
    "SELECT c.oid, n.nspname, c.relname FROM pg_class c LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
     WHERE c.relname OPERATOR(pg_catalog.~) '^(t)$' COLLATE pg_catalog.default AND pg_table_is_visible(c.oid) ORDER BY 2, 3",
    "SELECT c.relchecks, c.reloftype::regtype::text, am.amname FROM pg_class c
     LEFT JOIN pg_class tc ON (c.reltoastrelid = tc.oid) LEFT JOIN pg_am am ON (c.relam = am.oid) WHERE c.oid = '@'",
    "SELECT a.attname, format_type(a.atttypid, a.atttypmod), col_description(a.attrelid, a.attnum),
       (SELECT pg_get_expr(d.adbin, d.adrelid, true) FROM pg_attrdef d WHERE d.adrelid = a.attrelid AND d.adnum = a.attnum),
       (SELECT c.collname FROM pg_collation c, pg_type t WHERE c.oid = a.attcollation AND t.oid = a.atttypid)
     FROM pg_attribute a WHERE a.attrelid = '@' AND a.attnum > 0 ORDER BY a.attnum",
    "SELECT c2.relname, pg_get_indexdef(i.indexrelid, 0, true), pg_get_constraintdef(con.oid, true)
     FROM pg_class c, pg_class c2, pg_index i LEFT JOIN pg_constraint con ON (conrelid = i.indrelid AND conindid = i.indexrelid)
     WHERE c.oid = '@' AND c.oid = i.indrelid AND i.indexrelid = c2.oid ORDER BY 1",
    "SELECT conname, pg_get_constraintdef(r.oid, true), conrelid::regclass FROM pg_constraint r WHERE r.conrelid = '@' ORDER BY 1",
    "SELECT conname, conrelid::regclass, pg_get_constraintdef(oid, true) FROM pg_constraint c
     WHERE confrelid IN (SELECT pg_partition_ancestors('@') UNION ALL VALUES ('@'::regclass)) ORDER BY 1",
    "SELECT polname, pg_get_expr(polqual, polrelid) FROM pg_policy WHERE polrelid = '@'",
    "SELECT t.tgname, pg_get_triggerdef(t.oid, true), (SELECT u.tgrelid::regclass
       FROM pg_trigger AS u, pg_partition_ancestors(t.tgrelid) WITH ORDINALITY AS a(relid, depth)
       WHERE u.tgname = t.tgname AND u.tgrelid = a.relid ORDER BY a.depth LIMIT 1) FROM pg_trigger t WHERE t.tgrelid = '@'",
    "SELECT count(*) FROM pg_class c, pg_inherits i WHERE c.oid = i.inhparent AND i.inhrelid = '@'",
    "SELECT relname FROM pg_class WHERE relname IN ('t_pkey', 'by_mood', 'pg_class') ORDER BY 1",
];

#[test]
fn a_table_is_described_without_reading_the_others() {
    let database = Database::in_memory();
    let mut session = database.session();
    let objects = "SET dialect = postgresql; CREATE SCHEMA s; CREATE TABLE other (id int PRIMARY KEY); CREATE VIEW v AS SELECT 1;
        CREATE TYPE s.mood AS ENUM ('calm'); CREATE DOMAIN small AS int CHECK (VALUE < 9);
        CREATE TABLE s.parent (id int PRIMARY KEY, other int REFERENCES other); CREATE TABLE s.t (n int);
        CREATE TABLE t (id serial PRIMARY KEY, mood s.mood, n small REFERENCES s.parent CHECK (n > 0));
        CREATE INDEX by_mood ON t (mood) WHERE n > 1; CREATE TABLE child (t int REFERENCES t); COMMENT ON COLUMN t.n IS 'few';
        CREATE FUNCTION s.pass() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$;
        CREATE TRIGGER pass BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION s.pass(); CREATE POLICY p ON t USING (n > 2)";
    session.execute(objects).unwrap();
    let oid = value(&mut session, "SELECT 't'::regclass::bigint").unwrap();
    let describe = |session: &mut Session<Memory>, sql: &str| session.execute(&sql.replace('@', &oid)).expect(sql);
    // The same query with the whole listing, and with conditions that allow no lookups.
    let whole = |query: &str| {
        let query = query.replace("= '@'", "+ 0 = '@'::bigint").replace("relname OP", "relname || '' OP");
        let query = query.replace("confrelid IN", "confrelid + 0 IN").replace("relname IN", "relname || '' IN");
        format!("WITH whole AS (SELECT count(*) FROM pg_tables) {query}")
    };
    let expected: Vec<_> = DESCRIBE.iter().map(|query| describe(&mut session, &whole(query))).collect();
    // Whoever reads the definition of `other` fails from now on.
    let mut txn = Txn::new(database.0.head.applied(), Isolation::Snapshot, false);
    View::new(&database.0.store.read(), &mut txn).set(b"\x01other".to_vec(), vec![0xff]).unwrap();
    database.0.commit(&mut database.0.committing.write(), txn).unwrap();
    database.0.publish_all().unwrap();
    for (query, expected) in DESCRIBE.iter().zip(expected) {
        assert!(matches!(&expected[0], Output::Select { rows, .. } if !rows.is_empty()), "{query}");
        assert_eq!(describe(&mut session, query), expected, "{query}");
    }
    session.execute("DROP INDEX by_mood; DROP VIEW v").unwrap();
    assert!(session.execute("SELECT count(*) FROM pg_class").is_err());
}

fn define_f(body: &str) -> String {
    format!("CREATE OR REPLACE FUNCTION f(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT {body}'")
}

#[test]
fn reindex_computes_keys_and_conditions_again() {
    for (reindex, small_bytes) in [
        ("REINDEX INDEX u; REINDEX INDEX CONCURRENTLY p; REINDEX INDEX t_pkey", 100),
        ("BEGIN; REINDEX TABLE t; REINDEX (VERBOSE) TABLE t; COMMIT", 100),
        ("REINDEX t", 1 << 20),
        ("REINDEX", 1 << 20),
    ] {
        let database = large(DatabaseOptions::default());
        set_knobs(&[("ddl.small_table", small_bytes), ("ddl.index_step", 100)]);
        let mut session = database.session();
        session.execute(&define_f("n")).unwrap();
        session.execute("CREATE UNIQUE INDEX u ON t (f(id)); CREATE UNIQUE INDEX p ON t (n) WHERE f(id) < 50").unwrap();
        let oid = value(&mut session, "SELECT 'u'::regclass::oid");
        session.execute(&define_f("n / 2")).unwrap();
        assert_eq!(session.take_notices().concat().matches("REINDEX").count(), 2);
        assert_eq!(value(&mut session, "REINDEX TABLE t"), Err(SqlState::UNIQUE_VIOLATION));
        session.execute(&format!("{}; {reindex}; VACUUM FULL", define_f("abs(101 - n)"))).unwrap();
        assert_consistent(&database);
        assert_eq!(value(&mut session, "SELECT 'u'::regclass::oid"), oid);
        assert_eq!(value(&mut session, "SELECT id FROM t WHERE f(id) = 1").unwrap(), "100", "{reindex}");
        assert_eq!(value(&mut session, "INSERT INTO t VALUES (102, NULL)"), Err(SqlState::UNIQUE_VIOLATION));
        // Row 100 has entered the partial index, and row 1 has left it.
        assert_eq!(value(&mut session, "INSERT INTO t VALUES (101, 64)"), Err(SqlState::UNIQUE_VIOLATION));
        session.execute("INSERT INTO t VALUES (101, 37)").unwrap();
    }
}

#[test]
fn reindex_conflicts_with_a_writer_without_locks() {
    for (first, second) in [("REINDEX TABLE t", "INSERT INTO t VALUES (0, 0)"), ("DELETE FROM t", "REINDEX TABLE t")] {
        let database = large(DatabaseOptions::default());
        let mut session = database.session();
        session.execute(&format!("SET implicit_locks = off; BEGIN ISOLATION LEVEL SNAPSHOT; {first}")).unwrap();
        database.session().execute(second).unwrap();
        assert_eq!(value(&mut session, "COMMIT"), Err(SqlState::SERIALIZATION_FAILURE), "{first}");
        assert_consistent(&database);
    }
}

#[test]
fn a_clause_without_effect_hides_no_mistake() {
    let mut session = large(DatabaseOptions::default()).session();
    let accepted = "CREATE ROLE guest; CREATE VIEW v AS TABLE t; CREATE TABLE words (a text, b citext);
        CREATE UNIQUE INDEX ON words (a text_pattern_ops); CREATE INDEX ON words (b text_pattern_ops);
        ALTER TABLE t CLUSTER ON t_pkey, REPLICA IDENTITY FULL, SET WITHOUT OIDS, SET TABLESPACE pg_default,
            ALTER n SET STATISTICS -1, ALTER n SET STORAGE PLAIN, ALTER n SET COMPRESSION lz4;
        CLUSTER t USING by_n; VACUUM (SKIP_LOCKED, TRUNCATE) t";
    session.execute(accepted).unwrap();
    for (sql, state) in [
        ("ALTER TABLE t REPLICA IDENTITY FULL ADD UNIQUE (n)", SqlState::SYNTAX_ERROR),
        ("ALTER TABLE t ALTER n SET STATISTICS 5 SET NOT NULL", SqlState::FEATURE_NOT_SUPPORTED),
        ("ALTER TABLE t ALTER gone SET STATISTICS 5", SqlState::UNDEFINED_COLUMN),
        ("ALTER TABLE t CLUSTER ON gone", SqlState::UNDEFINED_OBJECT),
        ("CLUSTER t USING gone", SqlState::UNDEFINED_OBJECT),
        ("VACUUM (FUL)", SqlState::SYNTAX_ERROR),
        ("CHECKPOINT t", SqlState::SYNTAX_ERROR),
        ("REINDEX TABLE v", SqlState::WRONG_OBJECT_TYPE),
        ("REINDEX (VERBOSE) SCHEMA public", SqlState::FEATURE_NOT_SUPPORTED),
        ("CREATE TEMP VIEW public.w AS TABLE t", SqlState::FEATURE_NOT_SUPPORTED),
        ("CREATE UNIQUE INDEX ON words (a bpchar_ops)", SqlState::FEATURE_NOT_SUPPORTED),
        ("CREATE UNIQUE INDEX ON words (b pg_catalog.text_ops)", SqlState::FEATURE_NOT_SUPPORTED),
        ("SET ROLE guest; CHECKPOINT", SqlState::INSUFFICIENT_PRIVILEGE),
        ("REINDEX INDEX by_n", SqlState::INSUFFICIENT_PRIVILEGE),
        ("CREATE SCHEMA public AUTHORIZATION guest", SqlState::INSUFFICIENT_PRIVILEGE),
    ] {
        assert_eq!(value(&mut session, sql), Err(state), "{sql}");
    }
}

#[test]
fn the_catalog_shows_what_a_clause_has_done() {
    let mut session = large(DatabaseOptions::default()).session();
    for (change, check) in [
        ("CREATE UNIQUE INDEX h ON t USING hash (n)", "pg_get_indexdef('h'::regclass) LIKE '%btree%'"),
        ("CREATE ROLE a; CREATE ROLE b; CREATE ROLE c IN ROLE a IN ROLE b", "pg_has_role('c', 'a', 'member')"),
        ("CREATE SCHEMA public AUTHORIZATION a", "has_schema_privilege('a', 'public', 'create')"),
        ("VACUUM (ANALYSE) t", "reltuples = 100 FROM pg_class WHERE relname = 't'"),
    ] {
        assert_eq!(value(&mut session, &format!("{change}; SELECT {check}")).unwrap(), "t", "{change}");
    }
}
