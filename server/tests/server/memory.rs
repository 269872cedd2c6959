//! What a transaction collects spills, or fails its statement with 53200. The server has 8 MiB for its clients.

use std::future::poll_fn;

use tokio::runtime::Runtime;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio_postgres::{AsyncMessage, Client, NoTls, SimpleQueryMessage};

use crate::support::Running;

struct Session {
    client: Client,
    notices: UnboundedReceiver<String>,
}

impl Session {
    /// The first value of the last row, or the SQLSTATE.
    async fn ask(&self, sql: &str) -> String {
        let value = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
            _ => None,
        };
        match self.client.simple_query(sql).await {
            Ok(messages) => messages.iter().rev().find_map(value).unwrap_or_default(),
            Err(error) => error.code().unwrap_or_else(|| panic!("{sql}: {error}")).code().into(),
        }
    }

    async fn expect(&self, sql: &str, expected: &str) {
        assert_eq!(self.ask(sql).await, expected, "{sql}");
    }
}

fn with_little_memory(test: impl AsyncFnOnce(Session)) {
    let running = Running::with_settings(|settings| settings.max_client_memory = Some(8 << 20));
    Runtime::new().unwrap().block_on(async {
        let settings = format!("host=127.0.0.1 port={} user=orrery", running.address.port());
        let (client, mut connection) = tokio_postgres::connect(&settings, NoTls).await.unwrap();
        let (sender, notices) = unbounded_channel();
        tokio::spawn(async move {
            while let Some(Ok(message)) = poll_fn(|context| connection.poll_message(context)).await {
                if let AsyncMessage::Notice(notice) = message {
                    // The test may be over.
                    drop(sender.send(notice.message().to_owned()));
                }
            }
        });
        test(Session { client, notices }).await;
    });
}

#[test]
fn references_and_rows_for_triggers_spill() {
    with_little_memory(async |session| {
        let schema = "CREATE TABLE shelves (name text PRIMARY KEY);
            CREATE TABLE jars (id int PRIMARY KEY, shelf text REFERENCES shelves ON DELETE CASCADE DEFERRABLE, label text,
                               spare text REFERENCES shelves ON DELETE SET NULL);
            CREATE INDEX ON jars (shelf); CREATE INDEX ON jars (spare);
            CREATE FUNCTION shelf(n int) RETURNS text IMMUTABLE RETURN repeat('s', 1000) || n;
            CREATE TABLE fired (last int); INSERT INTO fired VALUES (0);
            CREATE FUNCTION in_order() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
                UPDATE fired SET last = NEW.id WHERE last = NEW.id - 1 AND NEW.label = repeat('l', 50000); RETURN NULL; END $$;
            CREATE TRIGGER in_order AFTER INSERT ON jars FOR EACH ROW WHEN (NEW.label > '') EXECUTE FUNCTION in_order();
            INSERT INTO shelves SELECT shelf(g) FROM generate_series(0, 9) g";
        session.expect(schema, "").await;
        let labelled =
            "INSERT INTO jars SELECT g, shelf(1), repeat('l', 50000), shelf(0) FROM generate_series(1, 300) g";
        session.expect(&format!("{labelled}; TABLE fired"), "300").await;
        // The first reference is in the file when it is checked.
        let many = |first| {
            format!(
                "INSERT INTO jars SELECT 1000 + g, shelf(coalesce(nullif(g, 0) % 9, {first})) FROM generate_series(0, 2499) g"
            )
        };
        session.expect(&many(77), "23503").await;
        session.expect(&format!("BEGIN; SET CONSTRAINTS ALL DEFERRED; {}", many(77)), "").await;
        session.expect("COMMIT", "23503").await;
        session.expect(&many(9), "").await;
        // The labelled jars are several portions, and both keys meet each of them.
        session.expect("DELETE FROM shelves WHERE name = shelf(0)", "").await;
        session.expect("SELECT count(spare) FROM jars", "0").await;
        session.expect("UPDATE jars SET spare = shelf(2) WHERE id <= 300", "").await;
        session.expect("DELETE FROM shelves WHERE name < shelf(9)", "").await;
        session.expect("SELECT count(*) FROM jars", "1").await;
    });
}

#[test]
fn what_cannot_spill_fails_its_statement() {
    with_little_memory(async |session| {
        let schema = "CREATE TABLE pages (body text); CREATE TABLE watched (body text);
            CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$;
            CREATE TRIGGER sees_all AFTER INSERT ON watched REFERENCING NEW TABLE AS added EXECUTE FUNCTION nothing();
            CREATE FUNCTION page(n int) RETURNS text IMMUTABLE RETURN repeat('x', 100000) || n;
            CREATE FUNCTION store(n int) RETURNS int LANGUAGE sql AS 'INSERT INTO pages VALUES (page(n)) RETURNING 1';
            CREATE FUNCTION book() RETURNS SETOF text LANGUAGE plpgsql AS $$ BEGIN
                FOR n IN 1..200 LOOP RETURN NEXT page(n); END LOOP; END $$;
            CREATE FUNCTION deep(n int) RETURNS int LANGUAGE plpgsql AS $$ DECLARE own text := repeat('x', 2000000); BEGIN
                IF n = 0 THEN RETURN 0; END IF; RETURN deep(n - 1); END $$";
        session.expect(schema, "").await;
        let repeated = |statement: &str| {
            format!("DO $$ DECLARE all_pages text[]; BEGIN FOR n IN 1..200 LOOP {statement}; END LOOP; END $$")
        };
        for sql in [
            "SELECT count(pg_notify('pages', g || repeat('x', 4000))) FROM generate_series(1, 2000) g",
            "INSERT INTO watched SELECT page(g) FROM generate_series(1, 200) g",
            "INSERT INTO pages SELECT 'short' FROM generate_series(1, 200) RETURNING page(1)",
            "SELECT sum(store(g)) FROM generate_series(1, 200) g",
            "SELECT count(*) FROM book()",
            "SELECT deep(5)",
            &repeated("all_pages := all_pages || page(n)"),
            &repeated("RAISE NOTICE '%', page(n)"),
            &repeated("PERFORM set_config('my.page' || n, page(n), true)"),
        ] {
            session.expect(sql, "53200").await;
        }
        // What an exception undoes is free again, and equal notifications in a row count once.
        let undone =
            "BEGIN PERFORM pg_notify('pages', g || repeat('x', 7000)) FROM generate_series(1, 5) g; RAISE 'no';
            EXCEPTION WHEN raise_exception THEN NULL; END";
        session.expect(&repeated(undone), "").await;
        session
            .expect("SELECT count(pg_notify('pages', repeat('x', 4000))) FROM generate_series(1, 2000)", "2000")
            .await;
    });
}

#[test]
fn short_statements_cannot_collect_without_end() {
    with_little_memory(async |session| {
        let filler = "x".repeat(7000);
        for statement in ["NOTIFY pages, '?'", "SET LOCAL my.page = '?'; SAVEPOINT again"] {
            session.expect("BEGIN; SAVEPOINT first", "").await;
            let mut rounds = 0..2000;
            while let Some(round) = rounds.next()
                && session.ask(&statement.replace('?', &format!("{round}{filler}"))).await != "53200"
            {}
            assert!(!rounds.is_empty(), "{statement} is never refused");
            session.expect("ROLLBACK TO first; SELECT 1; COMMIT", "1").await;
        }
    });
}

#[test]
fn all_notices_arrive() {
    with_little_memory(async |mut session| {
        session
            .expect(
                "DO $$ BEGIN FOR n IN 1..10001 LOOP RAISE NOTICE 'next'; END LOOP; RAISE WARNING 'last'; END $$",
                "",
            )
            .await;
        let notices: Vec<String> = std::iter::from_fn(|| session.notices.try_recv().ok()).collect();
        assert_eq!(notices.iter().filter(|text| *text == "next").count(), 10_001);
        assert_eq!(notices.last().unwrap(), "last");
    });
}
