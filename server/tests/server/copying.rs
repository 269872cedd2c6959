//! COPY through the driver tokio-postgres, which uses the messages for prepared statements.

use std::fmt::Write as _;

use bytes::Bytes;
use futures_util::{SinkExt, TryStreamExt};
use tokio::runtime::Runtime;
use tokio_postgres::binary_copy::BinaryCopyOutStream;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error, NoTls};

use crate::support::Running;

fn with_client<F: Future<Output = ()>>(test: impl FnOnce(Client, u16) -> F) {
    let running = Running::start();
    let port = running.address.port();
    Runtime::new().unwrap().block_on(async {
        let client = connect(port).await;
        client.batch_execute("CREATE TABLE t (i INTEGER PRIMARY KEY, s TEXT, f FLOAT)").await.unwrap();
        test(client, port).await;
    });
}

async fn connect(port: u16) -> Client {
    let settings = format!("host=127.0.0.1 port={port} user=ann");
    let (client, connection) = tokio_postgres::connect(&settings, NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

/// Returns the number of rows.
async fn copy_in(client: &Client, sql: &str, data: impl Into<String>) -> Result<u64, Error> {
    let mut sink = Box::pin(client.copy_in(sql).await?);
    sink.send(Bytes::from(data.into())).await?;
    sink.as_mut().finish().await
}

async fn copy_out(client: &Client, sql: &str) -> String {
    let pieces: Vec<Bytes> = client.copy_out(sql).await.unwrap().try_collect().await.unwrap();
    String::from_utf8(pieces.concat()).unwrap()
}

#[test]
fn rows_are_copied_in_and_out() {
    with_client(async |client, _| {
        assert_eq!(copy_in(&client, "COPY t FROM STDIN", "1\ta\\tb\t0.5\n2\t\\N\t\\N\n").await.unwrap(), 2);
        let csv = "s,i\n\"x,\"\"y\"\"\",3\n,4\n";
        assert_eq!(copy_in(&client, "COPY t (s, i) FROM STDIN (FORMAT csv, HEADER)", csv).await.unwrap(), 2);
        assert_eq!(
            copy_out(&client, "COPY t TO STDOUT").await,
            "1\ta\\tb\t0.5\n2\t\\N\t\\N\n3\tx,\"y\"\t\\N\n4\t\\N\t\\N\n"
        );
        let query = "COPY (SELECT s, i FROM t WHERE i > 2 ORDER BY i) TO STDOUT WITH CSV HEADER";
        assert_eq!(copy_out(&client, query).await, csv);
    });
}

#[test]
fn a_table_without_columns_has_empty_lines() {
    with_client(async |client, _| {
        client.batch_execute("CREATE TABLE e ()").await.unwrap();
        assert_eq!(copy_in(&client, "COPY e FROM STDIN", "\n\n").await.unwrap(), 2);
        assert!(copy_in(&client, "COPY e FROM STDIN", "a\n").await.is_err());
        assert_eq!(copy_out(&client, "COPY e TO STDOUT").await, "\n\n");
    });
}

#[test]
fn a_copy_is_one_transaction() {
    with_client(async |client, _| {
        let mut data = String::new();
        for i in 0..5_000 {
            writeln!(data, "{i}\tname {i}\t{i}.5").unwrap();
        }
        let error = copy_in(&client, "COPY t FROM STDIN", data.clone() + "1\t\t1\n").await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::UNIQUE_VIOLATION));
        assert_eq!(copy_out(&client, "COPY (SELECT count(*) FROM t) TO STDOUT").await, "0\n");
        assert_eq!(copy_in(&client, "COPY t FROM STDIN", data.clone()).await.unwrap(), 5_000);
        assert_eq!(copy_out(&client, "COPY t TO STDOUT").await, data);
    });
}

#[test]
fn wrong_data_is_refused() {
    with_client(async |client, port| {
        for (sql, data, code) in [
            ("COPY t FROM STDIN", "1\n", "22P04"),
            ("COPY t FROM STDIN", "x\ta\t1\n", "22P02"),
            ("COPY t FROM STDIN (HEADER MATCH)", "i\tf\ts\n", "22P04"),
            ("COPY t FROM STDIN BINARY", "PGCOPY", "22P04"),
            ("COPY t FROM STDIN CSV", "1,\"a,1\n", "22P04"),
        ] {
            let error = copy_in(&client, sql, data).await.unwrap_err();
            assert_eq!(error.code().map(SqlState::code), Some(code), "{sql} {data}");
        }
        for (sql, code) in [
            ("COPY nothing FROM STDIN", "42P01"),
            ("COPY t (nothing) FROM STDIN", "42703"),
            ("COPY t FROM STDIN (FORMAT xml)", "22023"),
        ] {
            // The driver loses its connection when a COPY fails before its data.
            let error = copy_in(&connect(port).await, sql, "").await.unwrap_err();
            assert_eq!(error.code().map(SqlState::code), Some(code), "{sql}");
        }
        assert_eq!(copy_in(&client, "COPY t FROM STDIN", "1\ta\t1\n").await.unwrap(), 1);
    });
}

#[test]
fn options_apply_to_their_columns_and_generated_columns_are_left_out() {
    with_client(async |client, _| {
        let create = "CREATE TABLE \"G\" (a TEXT, n INTEGER GENERATED ALWAYS AS (length(a)) STORED, b TEXT)";
        client.batch_execute(create).await.unwrap();
        let sql =
            "COPY \"G\" FROM STDIN (FORMAT csv, HEADER MATCH, FORCE_NULL (a), FORCE_NOT_NULL (b), ENCODING latin1)";
        assert_eq!(copy_in(&client, sql, "a,b\n\"\",\nä,x\n").await.unwrap(), 2);
        assert_eq!(copy_out(&client, "COPY \"G\" TO STDOUT CSV HEADER FORCE QUOTE a").await, "a,b\n,\"\"\n\"Ã¤\",x\n");
        assert_eq!(copy_out(&client, "COPY (DELETE FROM \"G\" RETURNING n) TO STDOUT").await, "\\N\n2\n");
    });
}

#[test]
fn binary_data_comes_back_whatever_its_pieces_are() {
    with_client(async |client, _| {
        let (text, out) = ("1\tä\t0.1\n2\t\\N\t\\N\n", "COPY t TO STDOUT (FORMAT binary)");
        copy_in(&client, "COPY t FROM STDIN", text).await.unwrap();
        let rows =
            BinaryCopyOutStream::new(client.copy_out(out).await.unwrap(), &[Type::INT4, Type::TEXT, Type::FLOAT8]);
        assert_eq!(
            rows.map_ok(|row| row.get::<Option<f64>>(2)).try_collect::<Vec<_>>().await.unwrap(),
            [Some(0.1), None]
        );
        let pieces: Vec<Bytes> = client.copy_out(out).await.unwrap().try_collect().await.unwrap();
        client.batch_execute("DELETE FROM t").await.unwrap();
        let mut sink = Box::pin(client.copy_in("COPY t FROM STDIN BINARY").await.unwrap());
        for byte in pieces.concat() {
            sink.send(Bytes::from(vec![byte])).await.unwrap();
        }
        assert_eq!(sink.as_mut().finish().await.unwrap(), 2);
        assert_eq!(copy_out(&client, "COPY t TO STDOUT").await, text);
    });
}

/// So many rows are several batches.
fn numbers() -> String {
    (0..7_000).map(|n| n.to_string() + "\n").collect()
}

#[test]
fn an_error_names_its_line() {
    with_client(async |client, _| {
        for (options, last, context) in [
            ("", "none\n", "COPY t, line 7001, column i"),
            ("", "5\n", "COPY t, line 7001"),
            ("", "1\t2\n", "COPY t, line 7001"),
            ("(FORMAT csv, HEADER)", "none\n", "COPY t, line 7001, column i"),
        ] {
            let sql = format!("COPY t (i) FROM STDIN {options}");
            let error = copy_in(&client, &sql, numbers() + last).await.unwrap_err();
            assert_eq!(error.as_db_error().unwrap().where_(), Some(context), "{sql} {last}");
        }
    });
}

#[test]
fn a_copy_into_a_table_with_policies_is_refused() {
    with_client(async |client, _| {
        let secure = "CREATE ROLE amy; GRANT ALL ON t TO amy; ALTER TABLE t ENABLE ROW LEVEL SECURITY; SET ROLE amy";
        client.batch_execute(secure).await.unwrap();
        let error = copy_in(&client, "COPY t (i) FROM STDIN", numbers()).await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::FEATURE_NOT_SUPPORTED));
    });
}

#[test]
fn a_copy_is_one_statement_for_triggers_and_foreign_keys() {
    with_client(async |client, _| {
        let create = "CREATE TABLE loads (n int);
            CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
                $$ BEGIN INSERT INTO loads SELECT count(*) FROM added; RETURN NULL; END $$;
            CREATE TRIGGER note AFTER INSERT ON t REFERENCING NEW TABLE added EXECUTE FUNCTION note();
            CREATE TABLE tree (id int PRIMARY KEY, root int DEFAULT 6999 REFERENCES tree)";
        client.batch_execute(create).await.unwrap();
        assert_eq!(copy_in(&client, "COPY t FROM STDIN", "").await.unwrap(), 0);
        assert_eq!(copy_in(&client, "COPY t (i) FROM STDIN", numbers()).await.unwrap(), 7_000);
        assert_eq!(copy_out(&client, "COPY (SELECT n FROM loads ORDER BY n) TO STDOUT").await, "0\n7000\n");
        assert_eq!(copy_in(&client, "COPY tree (id) FROM STDIN", numbers()).await.unwrap(), 7_000);
    });
}

#[test]
fn a_copy_needs_only_insert_and_does_not_reveal_rows() {
    with_client(async |client, _| {
        client.batch_execute("CREATE ROLE feeder; GRANT INSERT ON t TO feeder; SET ROLE feeder").await.unwrap();
        assert_eq!(copy_in(&client, "COPY t (i) FROM STDIN", "1\n").await.unwrap(), 1);
        let error = copy_in(&client, "COPY t (s) FROM STDIN", "a\n").await.unwrap_err();
        let error = error.as_db_error().unwrap();
        assert_eq!((error.column(), error.detail()), (Some("i"), None));
    });
}

#[test]
fn a_violated_constraint_is_named_in_the_fields_of_its_error() {
    with_client(async |client, _| {
        let create = "CREATE SCHEMA s; CREATE TABLE s.c (\"A\" int UNIQUE REFERENCES t, b int CHECK (b > 0));
            INSERT INTO t VALUES (1); INSERT INTO s.c VALUES (1)";
        client.batch_execute(create).await.unwrap();
        let raise = "DO $$ BEGIN RAISE USING SCHEMA = 's', TABLE = 'c', CONSTRAINT = 'own', DETAIL = 'Why.'; END $$";
        for (sql, constraint, detail) in [
            ("INSERT INTO s.c VALUES (1)", "c_A_key", "Key (\"A\")=(1) already exists."),
            ("INSERT INTO s.c VALUES (NULL, 0)", "c_b_check", "Failing row contains (null, 0)."),
            ("INSERT INTO s.c VALUES (2)", "c_A_fkey", "Key (\"A\")=(2) is not present in table \"t\"."),
            ("DELETE FROM t", "c_A_fkey", "Key (i)=(1) is still referenced from table \"c\"."),
            (raise, "own", "Why."),
        ] {
            let error = client.batch_execute(sql).await.unwrap_err();
            let error = error.as_db_error().unwrap();
            assert_eq!((error.schema(), error.table()), (Some("s"), Some("c")), "{sql}");
            assert_eq!((error.constraint(), error.detail()), (Some(constraint), Some(detail)), "{sql}");
        }
    });
}

#[test]
fn a_copy_in_the_past_does_not_depend_on_other_objects() {
    with_client(async |client, _| {
        let setup =
            "CREATE TABLE g (i INTEGER, twice INTEGER GENERATED ALWAYS AS (2 * i) STORED); INSERT INTO g VALUES (1);
            CREATE ROLE guest; GRANT ALL ON g TO guest";
        client.batch_execute(setup).await.unwrap();
        let time: String = client.query_one("SELECT now()::text", &[]).await.unwrap().get(0);
        client
            .batch_execute("ALTER TABLE t ADD COLUMN later TEXT; CREATE INDEX ON g (i); INSERT INTO g VALUES (2)")
            .await
            .unwrap();
        client.batch_execute("SET ROLE guest").await.unwrap();
        client.batch_execute(&format!("BEGIN READ ONLY AS OF SYSTEM TIME '{time}'")).await.unwrap();
        assert_eq!(copy_out(&client, "COPY g TO STDOUT").await, "1\n");
        let error = copy_in(&client, "COPY g FROM STDIN", "3\n").await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::READ_ONLY_SQL_TRANSACTION));
    });
}
