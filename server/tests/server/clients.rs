//! What programs see that use the server through the driver tokio-postgres.

use std::time::Duration;

use bytes::BytesMut;
use tokio::runtime::Runtime;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{IsNull, Kind, ToSql, Type, to_sql_checked};
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use crate::support::Running;

/// Runs a test with a server, and a function that connects to it.
fn with_server<F: Future<Output = ()>>(test: impl FnOnce(Server) -> F) {
    let running = Running::start();
    Runtime::new().unwrap().block_on(test(Server { port: running.address.port() }));
}

struct Server {
    port: u16,
}

impl Server {
    async fn client(&self) -> Client {
        let settings = format!("host=127.0.0.1 port={} user=ann dbname=any application_name=test", self.port);
        let (client, connection) = tokio_postgres::connect(&settings, NoTls).await.unwrap();
        tokio::spawn(connection);
        client
    }
}

/// The first column of a query, as texts.
async fn texts(client: &Client, sql: &str) -> Vec<String> {
    let messages = client.simple_query(sql).await.unwrap();
    let row = |message| match message {
        SimpleQueryMessage::Row(row) => Some(row.get(0).unwrap_or("NULL").to_owned()),
        _ => None,
    };
    messages.into_iter().filter_map(row).collect()
}

#[test]
fn values_of_all_types_come_back() {
    with_server(async |server| {
        let client = server.client().await;
        client.batch_execute("CREATE TABLE t (i INTEGER PRIMARY KEY, f FLOAT, b BOOLEAN, s TEXT)").await.unwrap();
        let insert = client.prepare("INSERT INTO t VALUES ($1, $2, $3, $4)").await.unwrap();
        assert_eq!(insert.params(), [Type::INT4, Type::FLOAT8, Type::BOOL, Type::TEXT]);
        let rows = [(1i32, Some(0.5f64), Some(true), Some("ä")), (-2, None, None, None)];
        for (i, f, b, s) in &rows {
            assert_eq!(client.execute(&insert, &[i, f, b, s]).await.unwrap(), 1);
        }
        let found = client.query("SELECT i, f, b, s FROM t WHERE i < $1 ORDER BY i DESC", &[&7i32]).await.unwrap();
        let found: Vec<_> = found.iter().map(|row| (row.get(0), row.get(1), row.get(2), row.get(3))).collect();
        assert_eq!(found, rows);
        // A declared integer keeps its width, and VARCHAR counts as TEXT.
        let select = client.prepare_typed("SELECT $1 + 1, $2", &[Type::INT4, Type::VARCHAR]).await.unwrap();
        let row = client.query_one(&select, &[&1i32, &"x"]).await.unwrap();
        assert_eq!((row.get(0), row.get(1)), (2i32, "x"));
        // A NULL has its declared type too.
        let half = client.prepare_typed("SELECT (coalesce($1, 1) / 2)::text", &[Type::FLOAT8]).await.unwrap();
        assert_eq!(client.query_one(&half, &[&None::<f64>]).await.unwrap().get::<_, &str>(0), "0.5");
    });
}

#[derive(Debug)]
struct Label(&'static str);

impl ToSql for Label {
    fn to_sql(&self, _: &Type, data: &mut BytesMut) -> Result<IsNull, Box<dyn std::error::Error + Sync + Send>> {
        self.0.to_sql(&Type::TEXT, data)
    }

    fn accepts(datatype: &Type) -> bool {
        *datatype.kind() == Kind::Enum(vec!["sad".into(), "glad".into()])
    }

    to_sql_checked!();
}

#[test]
fn parameters_can_be_arrays_and_enums() {
    with_server(async |server| {
        let client = server.client().await;
        let sql = "CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE TABLE t (i INTEGER, m mood)";
        client.batch_execute(sql).await.unwrap();
        let insert = "INSERT INTO t VALUES (1, $1), (2, $2), (3, $2)";
        client.execute(insert, &[&Label("sad"), &Label("glad")]).await.unwrap();
        let select = "SELECT array_agg(i) FROM t WHERE i = ANY($1) AND m > $2";
        let row = client.query_one(select, &[&vec![1, 2], &Label("sad")]).await.unwrap();
        assert_eq!(row.get::<_, Vec<i32>>(0), [2]);
        client.execute("PREPARE p (mood) AS SELECT i FROM t WHERE m = $1", &[]).await.unwrap();
        assert_eq!(client.query_one("EXECUTE p ('sad')", &[]).await.unwrap().get::<_, i32>(0), 1);
        client.execute("DECLARE c CURSOR WITH HOLD FOR SELECT i FROM t WHERE i > $1", &[&2]).await.unwrap();
        assert_eq!(client.query_one("FETCH c", &[]).await.unwrap().get::<_, i32>(0), 3);
    });
}

#[test]
fn errors_have_a_code_a_place_and_a_hint() {
    with_server(async |server| {
        let client = server.client().await;
        client.batch_execute("CREATE TABLE t (name TEXT)").await.unwrap();
        for sql in ["SELECT\n nmae FROM t", "SELECT 1; SELECT nmae FROM t"] {
            let error = client.simple_query(sql).await.unwrap_err();
            let error = error.as_db_error().unwrap();
            assert_eq!((error.code(), error.severity()), (&SqlState::UNDEFINED_COLUMN, "ERROR"));
            assert_eq!(error.hint(), Some("did you mean \"name\"?"));
            let place = sql.find("nmae").unwrap() as u32 + 1;
            assert_eq!(error.position(), Some(&tokio_postgres::error::ErrorPosition::Original(place)));
            // The place is also right if the server has asked for the types of the statement.
            if !sql.contains(';') {
                let error = client.prepare(sql).await.unwrap_err();
                let position = error.as_db_error().unwrap().position().cloned();
                assert_eq!(position, Some(tokio_postgres::error::ErrorPosition::Original(place)));
            }
        }
        let error = client.query("SELECT 1 / $1", &[&0i32]).await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::DIVISION_BY_ZERO));
        assert_eq!(texts(&client, "SELECT 1").await, ["1"]);
    });
}

#[test]
fn a_failed_transaction_can_only_be_rolled_back() {
    with_server(async |server| {
        let mut client = server.client().await;
        client.batch_execute("CREATE TABLE t (i INTEGER PRIMARY KEY)").await.unwrap();
        let transaction = client.transaction().await.unwrap();
        transaction.execute("INSERT INTO t VALUES (1)", &[]).await.unwrap();
        // The server finds these errors itself, and the transaction fails all the same.
        assert!(transaction.simple_query("SELEC 1").await.is_err());
        let error = transaction.simple_query("SELECT 1").await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::IN_FAILED_SQL_TRANSACTION));
        transaction.rollback().await.unwrap();
        assert_eq!(texts(&client, "SELECT count(*) FROM t").await, ["0"]);
        let transaction = client.transaction().await.unwrap();
        transaction.execute("INSERT INTO t VALUES (1)", &[]).await.unwrap();
        transaction.commit().await.unwrap();
        assert_eq!(texts(&client, "SELECT i FROM t").await, ["1"]);
    });
}

#[test]
fn statements_in_one_text_are_one_transaction() {
    with_server(async |server| {
        let client = server.client().await;
        client.batch_execute("CREATE TABLE t (i INTEGER PRIMARY KEY); INSERT INTO t VALUES (1);").await.unwrap();
        for (sql, wanted) in [
            ("INSERT INTO t VALUES (2); INSERT INTO t VALUES (1)", &["1"][..]),
            ("INSERT INTO t VALUES (2); SELEC", &["1"]),
            ("INSERT INTO t VALUES (2); COMMIT; INSERT INTO t VALUES (1)", &["1", "2"]),
            ("BEGIN; INSERT INTO t VALUES (3); COMMIT; INSERT INTO t VALUES (4); SELECT 1 / 0", &["1", "2", "3"]),
        ] {
            assert!(client.simple_query(sql).await.is_err(), "{sql}");
            assert_eq!(texts(&client, "SELECT i FROM t ORDER BY i").await, wanted, "{sql}");
        }
        assert_eq!(texts(&client, "INSERT INTO t VALUES (5); SELECT max(i) FROM t").await, ["5"]);
    });
}

#[test]
fn clients_work_at_the_same_time() {
    with_server(async |server| {
        let (a, b) = (server.client().await, server.client().await);
        a.batch_execute("CREATE TABLE t (i INTEGER PRIMARY KEY, n INTEGER); INSERT INTO t VALUES (1, 0)")
            .await
            .unwrap();
        // Statements outside of transactions never see the conflicts between them.
        let count = async |client: &Client| {
            for _ in 0..50 {
                client.execute("UPDATE t SET n = n + 1", &[]).await.unwrap();
            }
        };
        tokio::join!(count(&a), count(&b));
        assert_eq!(texts(&a, "SELECT n FROM t").await, ["100"]);
        // Without locks, the first transaction to commit wins.
        a.batch_execute("SET implicit_locks = off").await.unwrap();
        a.batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ; UPDATE t SET n = 1").await.unwrap();
        b.batch_execute("UPDATE t SET n = 2").await.unwrap();
        let error = a.batch_execute("COMMIT").await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::T_R_SERIALIZATION_FAILURE));
        assert_eq!(texts(&a, "SELECT n FROM t").await, ["2"]);
    });
}

#[test]
fn the_transaction_of_a_client_that_disappears_is_rolled_back() {
    with_server(async |server| {
        let (a, b) = (server.client().await, server.client().await);
        a.batch_execute("CREATE TABLE t (i INTEGER PRIMARY KEY)").await.unwrap();
        a.batch_execute("BEGIN; INSERT INTO t VALUES (1)").await.unwrap();
        drop(a);
        // The next client gets the number of the one that has left, and must not continue its transaction.
        tokio::time::sleep(Duration::from_millis(100)).await;
        let c = server.client().await;
        c.batch_execute("COMMIT").await.unwrap();
        assert_eq!(texts(&b, "SELECT count(*) FROM t").await, ["0"]);
        b.batch_execute("INSERT INTO t VALUES (1)").await.unwrap();
    });
}

/// A query that takes long keeps nobody waiting, and can be cancelled.
#[test]
fn a_long_query_runs_beside_others() {
    with_server(async |server| {
        let (long, short) = (server.client().await, server.client().await);
        short.batch_execute("CREATE TABLE t (n INTEGER); INSERT INTO t VALUES (0)").await.unwrap();
        let token = long.cancel_token();
        let query = tokio::spawn(async move {
            let pairs = "SELECT COUNT(*) FROM generate_series(1, 6000) AS a (n), generate_series(1, 6000) AS b (n)";
            long.simple_query(&format!("{pairs} WHERE a.n + b.n = 7")).await.map(drop)
        });
        for _ in 0..20 {
            short.batch_execute("UPDATE t SET n = n + 1").await.unwrap();
        }
        assert!(!query.is_finished(), "the long query came first");
        token.cancel_query(NoTls).await.unwrap();
        let error = query.await.unwrap().unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::QUERY_CANCELED));
        assert_eq!(texts(&short, "SELECT n FROM t").await, ["20"]);
    });
}

/// The pairs of a table with 300 rows, which are several parts of a result.
const PAIRS: &str = "SELECT a.n * 300 + b.n FROM t a, t b";

async fn with_numbers(server: &Server) -> Client {
    let client = server.client().await;
    let sql = "CREATE TABLE t (n INTEGER PRIMARY KEY); INSERT INTO t SELECT i FROM generate_series(0, 299) AS g(i)";
    client.batch_execute(sql).await.unwrap();
    client
}

fn assert_all_pairs(mut numbers: Vec<i32>) {
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(0..90_000));
}

#[test]
fn a_result_can_be_larger_than_the_memory_of_its_statement() {
    with_server(async |server| {
        let client = with_numbers(&server).await;
        client.batch_execute("SET work_mem = '1MB'").await.unwrap();
        assert_all_pairs(client.query(PAIRS, &[]).await.unwrap().iter().map(|row| row.get(0)).collect());
        // In an implicit transaction, which commits after the last row.
        assert_eq!(texts(&client, &format!("CREATE TABLE u (n INTEGER); {PAIRS}")).await.len(), 90_000);
        let error = client.simple_query("SELECT 1 / (598 - a.n - b.n) FROM t a, t b").await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::DIVISION_BY_ZERO));
        assert_eq!(texts(&client, "SELECT count(*) FROM u").await, ["0"]);
        // This query has too little work to become a job for that reason.
        client.batch_execute("SET work_mem = '64kB'").await.unwrap();
        assert_eq!(texts(&client, "SELECT repeat('x', 1000) || n FROM t").await.len(), 300);
    });
}

#[test]
fn a_cursor_gives_its_first_rows_at_once_and_holds_up_nobody() {
    with_server(async |server| {
        let (client, other) = (with_numbers(&server).await, server.client().await);
        for (id, end) in [(1_000, "CLOSE c; SELECT 1; COMMIT"), (1_001, "COMMIT")] {
            // It has more than 10^12 rows.
            let sql = format!(
                "BEGIN; INSERT INTO t VALUES ({id}); DECLARE c CURSOR FOR SELECT a.n FROM t a, t b, t c, t d, t e; FETCH 3 FROM c"
            );
            assert_eq!(texts(&client, &sql).await.len(), 3);
            other.batch_execute("DELETE FROM t WHERE n = 7").await.unwrap();
            // A request to cancel that comes after the fetch has no effect.
            client.cancel_token().cancel_query(NoTls).await.unwrap();
            tokio::time::sleep(Duration::from_millis(200)).await;
            assert_eq!(texts(&client, "FETCH 30000 FROM c").await.len(), 30_000);
            client.batch_execute(end).await.unwrap();
        }
        assert_eq!(texts(&other, "SELECT n FROM t WHERE n > 999").await, ["1000", "1001"]);
    });
}

#[test]
fn a_portal_keeps_its_rows_while_other_statements_run() {
    with_server(async |server| {
        let mut client = with_numbers(&server).await;
        let transaction = client.transaction().await.unwrap();
        let portals = [transaction.bind(PAIRS, &[]).await.unwrap(), transaction.bind(PAIRS, &[]).await.unwrap()];
        let mut found = [Vec::new(), Vec::new()];
        for most in [10, 20_000, 0] {
            for (portal, found) in portals.iter().zip(&mut found) {
                found.extend(
                    transaction.query_portal(portal, most).await.unwrap().iter().map(|row| row.get::<_, i32>(0)),
                );
            }
            transaction.batch_execute("DELETE FROM t").await.unwrap();
        }
        found.into_iter().for_each(assert_all_pairs);
    });
}
