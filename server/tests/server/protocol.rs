//! Messages as drivers send them, and wrong ones. Each test sends some messages, and compares what comes back.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use pgwire::messages::cancel::CancelRequest;
use pgwire::messages::copy::{CopyData, CopyFail};
use pgwire::messages::extendedquery::{Bind, Close, Describe, Execute, Flush, Parse, Sync};
use pgwire::messages::simplequery::Query;
use pgwire::messages::startup::{GssEncRequest, SecretKey, SslRequest, Startup};
use pgwire::messages::{DecodeContext, Message, PgWireBackendMessage as Reply};

use crate::support::Running;

struct Raw {
    stream: TcpStream,
    input: BytesMut,
}

/// The messages of a client, one after the other.
macro_rules! messages {
    ($($message:expr),* $(,)?) => {{
        let mut bytes = BytesMut::new();
        $($message.encode(&mut bytes).unwrap();)*
        bytes
    }};
}

impl Raw {
    fn open(server: &Running) -> Self {
        let stream = TcpStream::connect(server.address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        Self { stream, input: BytesMut::new() }
    }

    /// Opens a session, and returns the numbers to cancel it with.
    fn session(server: &Running) -> (Self, (i32, SecretKey)) {
        let mut raw = Self::open(server);
        raw.send(&startup(&[("user", "ann")]));
        let mut key = None;
        while let Some(reply) = raw.next() {
            match reply {
                Reply::BackendKeyData(data) => key = Some((data.pid, data.secret_key)),
                Reply::ReadyForQuery(_) => break,
                _ => {}
            }
        }
        (raw, key.unwrap())
    }

    fn send(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).unwrap();
    }

    /// Returns `None` when the server has closed the connection.
    fn next(&mut self) -> Option<Reply> {
        let mut context = DecodeContext::default();
        context.awaiting_frontend_ssl = false;
        context.awaiting_frontend_startup = false;
        context.protocol_version = pgwire::messages::ProtocolVersion::PROTOCOL3_0;
        loop {
            if let Some(reply) = Reply::decode(&mut self.input, &context).unwrap() {
                return Some(reply);
            }
            let mut piece = [0; 4096];
            match self.stream.read(&mut piece).unwrap() {
                0 => return None,
                length => self.input.extend_from_slice(&piece[..length]),
            }
        }
    }

    /// Sends messages, and tells the replies in short up to `ReadyForQuery`, or to the end of the connection.
    fn ask(&mut self, bytes: &[u8]) -> String {
        self.send(bytes);
        let mut told = Vec::new();
        loop {
            let reply = self.next();
            told.push(tell(reply.as_ref()));
            if matches!(reply, None | Some(Reply::ReadyForQuery(_))) {
                return told.join(" ");
            }
        }
    }
}

fn tell(reply: Option<&Reply>) -> String {
    let field = |fields: &[(u8, String)], wanted| {
        fields.iter().find(|(name, _)| *name == wanted).map(|(_, text)| text.clone()).unwrap_or_default()
    };
    match reply {
        None => "closed".into(),
        Some(Reply::ReadyForQuery(ready)) => format!("{:?}", ready.status),
        Some(Reply::ErrorResponse(error)) => format!("{}:{}", field(&error.fields, b'S'), field(&error.fields, b'C')),
        Some(Reply::NoticeResponse(notice)) => {
            format!("{}:{}", field(&notice.fields, b'S'), field(&notice.fields, b'C'))
        }
        Some(Reply::CommandComplete(complete)) => format!("[{}]", complete.tag),
        Some(Reply::DataRow(row)) => format!("{:?}", String::from_utf8_lossy(&row.data[4..])),
        Some(Reply::RowDescription(row)) => {
            let fields =
                row.fields.iter().map(|field| format!("{}:{}:{}", field.name, field.type_id, field.format_code));
            format!("({})", fields.collect::<Vec<_>>().join(","))
        }
        Some(Reply::ParameterDescription(params)) => format!("{:?}", params.types),
        Some(other) => format!("{other:?}").split(['(', ' ']).next().unwrap_or_default().into(),
    }
}

fn startup(settings: &[(&str, &str)]) -> BytesMut {
    let mut startup = Startup::new();
    startup.parameters = settings.iter().map(|&(name, value)| (name.into(), value.into())).collect();
    messages![startup]
}

fn query(sql: &str) -> Query {
    Query::new(sql.into())
}

fn parse(name: &str, sql: &str) -> Parse {
    Parse::new(Some(name.into()), sql.into(), Vec::new())
}

/// Binds the unnamed statement to a portal.
fn bind(portal: &str, formats: &[i16], values: &[&'static [u8]]) -> Bind {
    let values = values.iter().map(|&value| Some(Bytes::from_static(value))).collect();
    Bind::new(Some(portal.into()), None, formats.to_vec(), values, Vec::new())
}

fn execute(portal: &str, most: i32) -> Execute {
    Execute::new(Some(portal.into()), most)
}

fn describe(kind: u8, name: &str) -> Describe {
    Describe::new(kind, Some(name.into()))
}

#[test]
fn a_connection_starts_as_drivers_start_it() {
    let server = Running::start();
    let mut raw = Raw::open(&server);
    for request in [messages![SslRequest::new()], messages![GssEncRequest::new()]] {
        raw.send(&request);
        let mut answer = [0];
        raw.stream.read_exact(&mut answer).unwrap();
        assert_eq!(answer, *b"N");
    }
    // pgjdbc in Berlin, and a later version of the protocol.
    let mut startup = Startup::new();
    startup.protocol_number_minor = 2;
    let settings = [
        ("user", "ann"),
        ("database", "test"),
        ("client_encoding", "UTF8"),
        ("DateStyle", "ISO"),
        ("TimeZone", "Europe/Berlin"),
        ("extra_float_digits", "2"),
        ("options", "-c work_mem=1MB"),
        ("_pq_.something", "on"),
    ];
    startup.parameters = settings.iter().map(|&(name, value)| (name.into(), value.into())).collect();
    let told = raw.ask(&messages![startup]);
    assert!(told.starts_with("NegotiateProtocolVersion Authentication ParameterStatus"), "{told}");
    assert!(told.ends_with("BackendKeyData Idle"), "{told}");
    assert_eq!(raw.ask(&messages![query("SHOW work_mem")]), "(work_mem:25:0) \"1MB\" [SHOW] Idle");
}

#[test]
fn wrong_starts_are_refused() {
    let server = Running::start();
    for (bytes, wanted) in [
        (startup(&[("user", "ann"), ("nothing", "1")]), "FATAL:42704 closed"),
        (startup(&[("user", "ann"), ("client_encoding", "KOI8R")]), "FATAL:22023 closed"),
        (startup(&[("user", "ann"), ("replication", "database")]), "FATAL:0A000 closed"),
        (startup(&[("user", "ann"), ("options", "-x")]), "FATAL:42601 closed"),
        // Version 2 of the protocol.
        (BytesMut::from(&[0, 0, 0, 9, 0, 2, 0, 0, 0][..]), "FATAL:08P01 closed"),
        // HTTP, and TLS without asking.
        (BytesMut::from(&b"GET / HTTP/1.1\r\n\r\n"[..]), "FATAL:08P01 closed"),
        (BytesMut::from(&[0x16, 3, 1, 0, 200, 1, 0, 0][..]), "FATAL:08P01 closed"),
    ] {
        assert_eq!(Raw::open(&server).ask(&bytes), wanted, "{bytes:?}");
    }
}

#[test]
fn prepared_statements_are_described_before_they_run() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    raw.ask(&messages![query("CREATE TABLE t (i INTEGER PRIMARY KEY, s TEXT)")]);
    let cases = [
        (
            messages![parse("", "INSERT INTO t VALUES ($1, $2) RETURNING s"), describe(b'S', "")],
            "ParseComplete [23, 25] (s:25:0) Idle",
        ),
        (messages![parse("", "BEGIN"), describe(b'S', "")], "ParseComplete [] NoData Idle"),
        (messages![parse("", "COPY t FROM STDIN"), describe(b'S', "")], "ParseComplete [] NoData Idle"),
        (
            messages![parse("", "EXPLAIN SELECT i FROM t"), describe(b'S', "")],
            "ParseComplete [] (QUERY PLAN:25:0) Idle",
        ),
        // The type of a binary value must be known before it can be read.
        (
            messages![
                parse("", "SELECT i + $1 FROM t"),
                bind("", &[1], &[&[0, 0, 0, 7]]),
                describe(b'P', ""),
                execute("", 0)
            ],
            "ParseComplete BindComplete (?column?:23:0) [SELECT 0] Idle",
        ),
        (
            messages![
                parse("", "INSERT INTO t VALUES ($1, 'a')"),
                bind("", &[], &[b"1"]),
                describe(b'P', ""),
                execute("", 0)
            ],
            "ParseComplete BindComplete NoData [INSERT 0 1] Idle",
        ),
        (
            messages![parse("", ""), bind("", &[], &[]), execute("", 0)],
            "ParseComplete BindComplete EmptyQueryResponse Idle",
        ),
        (
            messages![parse("a", "SELECT 1"), Close::new(b'S', Some("a".into())), parse("a", "SELECT 2")],
            "ParseComplete CloseComplete ParseComplete Idle",
        ),
    ];
    for (messages, wanted) in cases {
        assert_eq!(raw.ask(&[&messages[..], &messages![Sync::new()]].concat()), wanted);
    }
}

#[test]
fn only_a_write_with_returning_is_described_by_the_node() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    raw.ask(&messages![query("CREATE TABLE t (i INTEGER)")]);
    let mut described =
        |sql: &str| raw.ask(&messages![parse("", sql), bind("", &[], &[]), describe(b'P', ""), Sync::new()]);
    for write in ["INSERT INTO t VALUES (1)", "UPDATE t SET i = 2", "DELETE FROM t"] {
        assert_eq!(described(&format!("{write} RETURNING i")), "ParseComplete BindComplete (i:23:0) Idle");
        // The node would miss the table.
        assert_eq!(described(&write.replace(" t", " missing")), "ParseComplete BindComplete NoData Idle");
    }
}

#[test]
fn the_limits_of_a_session_hold_for_what_its_connection_has_parsed() {
    let server = Running::start();
    let sql = format!("SELECT {}1{}{}", "abs(".repeat(30), ")".repeat(30), " ".repeat(2_000));
    for (setting, state) in [(("max_expression_depth", "20"), "54001"), (("max_statement_length", "1kB"), "54000")] {
        let answer = Raw::with(&server, &[setting]).ask(&messages![query(&sql)]);
        assert!(answer.contains(state), "{setting:?}: {answer}");
    }
    assert_eq!(Raw::session(&server).0.value(&sql), "1");
}

#[test]
fn fetch_and_move_start_a_portal() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    raw.ask(&messages![query("BEGIN")]);
    let rows = parse("", "VALUES (1), (2), (3)");
    raw.ask(&messages![rows, bind("a", &[], &[]), bind("b", &[], &[]), Sync::new()]);
    assert_eq!(raw.ask(&messages![query("MOVE 2 a")]), "[MOVE 2] Transaction");
    assert_eq!(raw.ask(&messages![execute("a", 0), Sync::new()]), "\"3\" [SELECT 1] Transaction");
    assert_eq!(raw.ask(&messages![execute("a", 0), Sync::new()]), "[SELECT 0] Transaction");
    let fetched = raw.ask(&messages![query("FETCH 2 b")]);
    assert!(fetched.ends_with("\"1\" \"2\" [FETCH 2] Transaction"), "{fetched}");
    // Other statements run only once, and have nothing to fetch.
    raw.ask(&messages![parse("", "SET work_mem = '1MB'"), bind("c", &[], &[]), execute("c", 0), Sync::new()]);
    assert_eq!(raw.ask(&messages![query("SAVEPOINT s; FETCH c")]), "[SAVEPOINT] ERROR:55000 Error");
    raw.ask(&messages![query("ROLLBACK TO s")]);
    assert_eq!(raw.ask(&messages![execute("c", 0), Sync::new()]), "ERROR:55000 Error");
}

#[test]
fn parse_and_bind_accept_what_postgres_accepts() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    let run = |sql| messages![parse("", sql), bind("", &[], &[]), execute("", 0), Sync::new()];
    assert_eq!(raw.ask(&run("; ;SELECT 1;;")), "ParseComplete BindComplete \"1\" [SELECT 1] Idle");
    assert_eq!(raw.ask(&run(";SELECT 1; SELECT 2")), "ERROR:42601 Idle");
    // A simple query takes the place of the unnamed statement.
    raw.ask(&run("SELECT 1"));
    raw.ask(&messages![query("BEGIN; SAVEPOINT s")]);
    assert_eq!(raw.ask(&messages![bind("", &[], &[]), Sync::new()]), "ERROR:26000 Error");
    assert_eq!(raw.ask(&messages![parse("", "SELECT 1"), Sync::new()]), "ERROR:25P02 Error");
    assert_eq!(raw.ask(&run("ROLLBACK TO s")), "ParseComplete BindComplete [ROLLBACK] Transaction");
    let twice = messages![parse("", "SELECT 1"), bind("p", &[], &[]), bind("p", &[], &[]), Sync::new()];
    assert_eq!(raw.ask(&twice), "ParseComplete BindComplete ERROR:42P03 Error");
    assert_eq!(raw.ask(&messages![bind("", &[], &[]), Sync::new()]), "ERROR:25P02 Error");
}

#[test]
fn an_integer_parameter_has_its_declared_type() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    // The node has one cached statement for all of these.
    for (oid, wanted) in [(23, "-2147483648"), (20, "2147483648"), (21, "0"), (23, "-2147483648")] {
        let parse = Parse::new(None, "SELECT $1 << 31".into(), vec![oid]);
        let answer = raw.ask(&messages![parse, bind("", &[], &[b"1"]), execute("", 0), Sync::new()]);
        assert_eq!(answer, format!("ParseComplete BindComplete \"{wanted}\" [SELECT 1] Idle"));
    }
}

#[test]
fn a_portal_gives_its_rows_in_portions() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    let rows = parse("", "VALUES (1), (2), (3)");
    assert_eq!(
        raw.ask(&messages![query("BEGIN"), rows, bind("p", &[], &[]), execute("p", 2), Sync::new()]),
        "[BEGIN] Transaction"
    );
    assert_eq!(raw.ask(&[]), "ParseComplete BindComplete \"1\" \"2\" PortalSuspended Transaction");
    assert_eq!(raw.ask(&messages![execute("p", 2), Sync::new()]), "\"3\" [SELECT 1] Transaction");
    assert_eq!(raw.ask(&messages![execute("p", 2), Sync::new()]), "[SELECT 0] Transaction");
    // A portal ends with its transaction.
    assert_eq!(raw.ask(&messages![query("ROLLBACK"), execute("p", 2), Sync::new()]), "[ROLLBACK] Idle");
    assert_eq!(raw.ask(&[]), "ERROR:34000 Idle");
    // So does the portal that ends the transaction. That of an empty statement never ends by itself.
    raw.ask(&messages![query("BEGIN")]);
    let commit = messages![parse("", "COMMIT"), bind("p", &[], &[]), execute("p", 0)];
    let empty = messages![parse("", ""), bind("p", &[], &[]), execute("p", 0), execute("p", 0), Sync::new()];
    assert_eq!(
        raw.ask(&[commit, empty].concat()),
        "ParseComplete BindComplete [COMMIT] ParseComplete BindComplete EmptyQueryResponse EmptyQueryResponse Idle"
    );
}

#[test]
fn currval_is_refused_for_a_row_whose_successors_have_drawn_already() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    raw.value("CREATE TABLE t (id serial, v bigint); CREATE TABLE u (LIKE t INCLUDING DEFAULTS)");
    raw.value("CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.v := lastval(); RETURN NEW; END'");
    raw.value("CREATE TRIGGER f BEFORE INSERT ON u FOR EACH ROW EXECUTE FUNCTION f()");
    assert_eq!(raw.value("INSERT INTO u (v) VALUES (0) RETURNING v"), "1");
    for sql in [
        "INSERT INTO t (v) VALUES (0), (0) RETURNING currval('t_id_seq')",
        "INSERT INTO u (v) SELECT generate_series(1, 2)",
        "INSERT INTO t (v) VALUES (0), (0); UPDATE t SET id = DEFAULT RETURNING lastval()",
    ] {
        assert_eq!(raw.value(sql), "0A000", "{sql}");
    }
}

#[test]
fn cursors_are_portals_with_a_name() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    let columns = "(column1:23:0)";
    for (sql, wanted) in [
        ("DECLARE c CURSOR FOR VALUES (1)", "ERROR:25P01 Idle"),
        ("DECLARE c CURSOR FOR VALUES (1); FETCH c", &format!("[DECLARE CURSOR] {columns} \"1\" [FETCH 1] Idle")),
        ("FETCH c", "ERROR:34000 Idle"),
        (
            "BEGIN; DECLARE \"C\" NO SCROLL CURSOR WITHOUT HOLD FOR VALUES (1), (2), (3)",
            "[BEGIN] [DECLARE CURSOR] Transaction",
        ),
        ("FETCH FORWARD 2 FROM \"C\"", &format!("{columns} \"1\" \"2\" [FETCH 2] Transaction")),
        ("FETCH ALL IN \"C\"", &format!("{columns} \"3\" [FETCH 1] Transaction")),
        ("FETCH NEXT IN \"C\"", &format!("{columns} [FETCH 0] Transaction")),
        ("CLOSE \"C\"", "[CLOSE CURSOR] Transaction"),
        ("FETCH 1 FROM \"C\"", "ERROR:34000 Error"),
        ("ROLLBACK", "[ROLLBACK] Idle"),
        ("DECLARE c BINARY CURSOR FOR COMMIT", "ERROR:42601 Idle"),
    ] {
        assert_eq!(raw.ask(&messages![query(sql)]), wanted, "{sql}");
    }
    // psycopg describes the cursor, and fetches with a prepared statement.
    raw.ask(&messages![query("BEGIN; DECLARE c CURSOR FOR VALUES (1), (2)")]);
    assert_eq!(raw.ask(&messages![describe(b'P', "c"), Sync::new()]), format!("{columns} Transaction"));
    let fetch =
        messages![parse("", "FETCH 5 FROM c"), bind("", &[], &[]), describe(b'P', ""), execute("", 0), Sync::new()];
    let wanted = format!("ParseComplete BindComplete {columns} \"1\" \"2\" [FETCH 2] Transaction");
    assert_eq!(raw.ask(&fetch), wanted);
}

#[test]
fn what_a_session_has_prepared_can_be_dropped() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    for (sql, wanted) in [
        ("DEALLOCATE a", "[DEALLOCATE] Idle"),
        ("DEALLOCATE PREPARE a", "ERROR:26000 Idle"),
        ("DEALLOCATE ALL", "[DEALLOCATE ALL] Idle"),
        ("SET optimizer = off; DISCARD ALL; SHOW optimizer", "[SET] [DISCARD ALL] (optimizer:25:0) \"on\" [SHOW] Idle"),
    ] {
        if wanted.starts_with('[') {
            raw.ask(&messages![parse("a", "SELECT 1"), Sync::new()]);
        }
        assert_eq!(raw.ask(&messages![query(sql)]), wanted, "{sql}");
    }
}

#[test]
fn messages_after_an_error_are_skipped_until_sync() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    raw.ask(&messages![query("CREATE TABLE t (i INTEGER PRIMARY KEY)")]);
    let insert = || (parse("", "INSERT INTO t VALUES ($1)"), bind("", &[], &[b"1"]), execute("", 0));
    let ((a, b, c), (d, e, f)) = (insert(), insert());
    // Both inserts are one transaction, since no Sync stands between them.
    let told = raw.ask(&messages![a, b, c, d, e, f, query("SELECT 1"), Sync::new()]);
    assert_eq!(told, "ParseComplete BindComplete [INSERT 0 1] ParseComplete BindComplete ERROR:23505 Idle");
    assert_eq!(raw.ask(&messages![query("SELECT count(*) FROM t")]), "(count:20:0) \"0\" [SELECT 1] Idle");
    for (messages, wanted) in [
        (messages![parse("", "SELEC"), describe(b'S', "")], "ERROR:42601 Idle"),
        (messages![parse("", "SELECT 1; SELECT 2")], "ERROR:42601 Idle"),
        (messages![parse("a", "SELECT 1"), parse("a", "SELECT 1")], "ParseComplete ERROR:42P05 Idle"),
        (messages![Bind::new(None, Some("b".into()), Vec::new(), Vec::new(), Vec::new())], "ERROR:26000 Idle"),
        (messages![describe(b'S', "b")], "ERROR:26000 Idle"),
        (messages![describe(b'P', "b")], "ERROR:34000 Idle"),
        (
            messages![parse("", "SELECT $2"), bind("", &[], &[b"1"]), execute("", 0)],
            "ParseComplete BindComplete ERROR:42P02 Idle",
        ),
        (messages![parse("", "SELECT $1 + 1"), bind("", &[1], &[b"1"])], "ParseComplete ERROR:22P03 Idle"),
    ] {
        assert_eq!(raw.ask(&[&messages[..], &messages![Flush::new(), Sync::new()]].concat()), wanted);
    }
}

#[test]
fn wrong_messages_end_nothing_but_their_connection() {
    let server = Running::start();
    let (mut other, _) = Raw::session(&server);
    for (bytes, wanted) in [
        (&b"Q\0\0\0\x08\xff\xfe1\0"[..], "ERROR:22021 Idle"),
        (b"P\0\0\0\x0b\0S\xff1\0\0\0S\0\0\0\x04", "ERROR:22021 Idle"),
        (b"Q\0\0\0\x05\0", "EmptyQueryResponse Idle"),
        (b"X\0\0\0\x04", "closed"),
        (b"?\0\0\0\x04", "FATAL:08P01 closed"),
        (b"Q\0\0\0\0", "FATAL:08P01 closed"),
        (b"B\0\0\0\x06\0\0", "FATAL:08P01 closed"),
        (b"p\0\0\0\x05\0", "FATAL:08P01 closed"),
    ] {
        let (mut raw, _) = Raw::session(&server);
        assert_eq!(raw.ask(bytes), wanted, "{bytes:?}");
    }
    assert_eq!(other.ask(&messages![query("SELECT 1")]), "(?column?:23:0) \"1\" [SELECT 1] Idle");
}

#[test]
fn a_late_sync_changes_no_answer() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    raw.value("CREATE TABLE t (a int)");
    for (sql, wanted) in [("LOCK TABLE t", "ERROR:25P01 Idle"), ("SET LOCAL ROLE NONE", "WARNING:25P01 [SET] Idle")] {
        raw.send(&messages![parse("", sql), bind("", &[], &[]), execute("", 0)]);
        // The server sends these two when it waits for more input.
        assert_eq!([tell(raw.next().as_ref()), tell(raw.next().as_ref())], ["ParseComplete", "BindComplete"]);
        assert_eq!(raw.ask(&messages![Sync::new()]), wanted, "{sql}");
    }
}

#[test]
fn the_client_is_warned_of_useless_transaction_statements() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    for (sql, wanted) in [
        ("COMMIT", "WARNING:25P01 [COMMIT] Idle"),
        ("SET LOCAL work_mem = '8MB'", "WARNING:25P01 [SET] Idle"),
        ("SET LOCAL ROLE NONE", "WARNING:25P01 [SET] Idle"),
        ("SET LOCAL SESSION AUTHORIZATION DEFAULT", "WARNING:25P01 [SET] Idle"),
        ("SET CONSTRAINTS ALL DEFERRED", "WARNING:25P01 [SET CONSTRAINTS] Idle"),
        ("BEGIN", "[BEGIN] Transaction"),
        ("SET LOCAL ROLE NONE", "[SET] Transaction"),
        ("BEGIN", "WARNING:25001 [BEGIN] Transaction"),
        ("SELECT 1 / 0", "ERROR:22012 Error"),
        ("COMMIT", "[ROLLBACK] Idle"),
    ] {
        assert_eq!(raw.ask(&messages![query(sql)]), wanted, "{sql}");
    }
}

#[test]
fn copy_ends_when_the_client_gives_up_or_is_cancelled() {
    let server = Running::start();
    let (mut raw, (process, key)) = Raw::session(&server);
    raw.ask(&messages![query("CREATE TABLE t (i INTEGER PRIMARY KEY)")]);
    let copy = || query("COPY t FROM STDIN");
    let data = |text: &'static str| CopyData::new(Bytes::from_static(text.as_bytes()));
    let told = raw.ask(&messages![copy(), data("1\n"), CopyFail::new("no more".into())]);
    assert_eq!(told, "CopyInResponse ERROR:57014 Idle");
    // A session that is idle has nothing to cancel.
    let cancel = |key| {
        let mut other = Raw::open(&server);
        other.send(&messages![CancelRequest::new(process, key)]);
        assert!(other.next().is_none());
    };
    cancel(key.clone());
    assert_eq!(raw.ask(&messages![query("SELECT count(*) FROM t")]), "(count:20:0) \"0\" [SELECT 1] Idle");
    // A wrong key cancels nothing.
    for (key, wanted) in [(SecretKey::I32(0), "[COPY 1] Idle"), (key, "ERROR:57014 Idle")] {
        raw.send(&messages![copy()]);
        assert_eq!(tell(raw.next().as_ref()), "CopyInResponse");
        cancel(key);
        assert_eq!(raw.ask(&messages![data("1\n"), pgwire::messages::copy::CopyDone::new()]), wanted);
        raw.ask(&messages![query("DELETE FROM t")]);
    }
}

#[test]
fn a_client_that_leaves_while_it_waits_loses_its_locks_and_temporary_tables() {
    let server = Running::start();
    let [mut holder, mut leaver, mut other] = [(); 3].map(|()| Raw::session(&server).0);
    holder.ask(&messages![query("SELECT pg_advisory_lock(1)")]);
    assert_eq!(leaver.ask(&messages![query("CREATE TEMP TABLE own (i INTEGER)")]), "[CREATE TABLE] Idle");
    leaver.ask(&messages![query("BEGIN; SELECT pg_advisory_lock(2)")]);
    leaver.send(&messages![query("SELECT pg_advisory_lock(1)"), query("SELECT pg_advisory_lock(1)")]);
    drop(leaver);
    assert!(other.ask(&messages![query("SELECT pg_advisory_lock(2)")]).ends_with("[SELECT 1] Idle"));
    let told = other.ask(&messages![query("SELECT 1 FROM pg_class WHERE relname = 'own'")]);
    assert!(told.ends_with("[SELECT 0] Idle"), "{told}");
}

#[test]
fn the_temporary_tables_of_a_client_go_after_a_schema_change_has_held_them_up() {
    let server = Running::start();
    let [mut changer, mut leaver, mut stayer] = [(); 3].map(|()| Raw::session(&server).0);
    stayer.ask(&messages![query("CREATE TEMP TABLE kept (i INTEGER)")]);
    leaver.ask(&messages![query("CREATE TEMP TABLE own (i INTEGER); SELECT pg_advisory_lock(1)")]);
    changer.ask(&messages![query("BEGIN; CREATE TABLE other (i INTEGER)")]);
    drop(leaver);
    // The lock is free once the session has given up.
    assert!(stayer.ask(&messages![query("SELECT pg_advisory_lock(1)")]).ends_with("[SELECT 1] Idle"));
    changer.ask(&messages![query("COMMIT")]);
    let only_one_is_left = (0..600).any(|_| {
        std::thread::sleep(Duration::from_millis(50));
        let told = stayer.ask(&messages![query("SELECT 1 FROM pg_class WHERE relname IN ('own', 'kept')")]);
        told.ends_with("[SELECT 1] Idle")
    });
    assert!(only_one_is_left && stayer.ask(&messages![query("TABLE kept")]).ends_with("[SELECT 0] Idle"));
}

#[test]
fn the_client_learns_of_notices_and_settings() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    for (sql, end) in [
        ("DO $$ BEGIN RAISE NOTICE 'a'; RAISE 'b'; END $$", "NOTICE:00000 ERROR:P0001 Idle"),
        ("DROP TABLE IF EXISTS gone, lost", "NOTICE:00000 NOTICE:00000 [DROP TABLE] Idle"),
        ("SELECT set_config('TimeZone', 'Asia/Tokyo', false)", "[SELECT 1] ParameterStatus Idle"),
        (
            "SET LOCAL client_min_messages = warning; DO $$ BEGIN RAISE WARNING 'a'; RAISE NOTICE 'b'; END $$",
            "[SET] WARNING:01000 [DO] Idle",
        ),
        (
            "SET LOCAL client_min_messages = error; DO $$ BEGIN RAISE WARNING 'a'; RAISE INFO 'b'; END $$",
            "[SET] INFO:00000 [DO] Idle",
        ),
        (
            "SET LOCAL client_min_messages = log; DO $$ BEGIN RAISE DEBUG 'a'; RAISE LOG 'b'; END $$",
            "[SET] LOG:00000 [DO] Idle",
        ),
        ("SHOW login", "\"ann\" [SHOW] Idle"),
        ("BEGIN; SET client_encoding = 'LATIN1'", "ParameterStatus [SET] Transaction"),
        // The two bytes of the letter are two characters now.
        ("SELECT 'ä' || length('ä') AS \"ö\"", "(ö:25:0) \"ä2\" [SELECT 1] Transaction"),
        ("SELECT chr(8364)", "ERROR:22P05 Error"),
        ("ROLLBACK", "ParameterStatus [ROLLBACK] Idle"),
        ("SELECT chr(8364)", "\"€\" [SELECT 1] Idle"),
    ] {
        let told = raw.ask(&messages![query(sql)]);
        assert!(told.ends_with(end), "{sql}: {told}");
    }
}

impl Raw {
    fn with(server: &Running, settings: &[(&str, &str)]) -> Self {
        let mut raw = Self::open(server);
        assert!(raw.ask(&startup(settings)).ends_with("Idle"));
        raw
    }

    /// The first value of the last row, or the SQLSTATE, or "ok".
    fn value(&mut self, sql: &str) -> String {
        let told = self.ask(&messages![query(sql)]);
        let error = told.split_once("ERROR:").map(|(_, rest)| &rest[..5]);
        error.or_else(|| told.rsplit('"').nth(1)).unwrap_or("ok").into()
    }

    /// The settings that the server announces in its answer.
    fn announced(&mut self, bytes: &[u8]) -> Vec<String> {
        self.send(bytes);
        let replies = std::iter::from_fn(|| self.next()).take_while(|reply| !matches!(reply, Reply::ReadyForQuery(_)));
        let setting = |reply| match reply {
            Reply::ParameterStatus(status) => Some(format!("{}={}", status.name, status.value)),
            _ => None,
        };
        replies.filter_map(setting).collect()
    }
}

#[test]
fn a_connection_gains_nothing_when_its_role_is_renamed_or_dropped() {
    let server = Running::start();
    let (mut owner, _) = Raw::session(&server);
    owner.value("CREATE TABLE t (a int); CREATE USER guest; CREATE USER staff; GRANT staff TO guest");
    let mut guest = Raw::with(&server, &[("user", "guest")]);
    assert_eq!(guest.value("SET SESSION AUTHORIZATION staff"), "42501");
    for change in ["ALTER ROLE guest RENAME TO visitor", "DROP ROLE visitor", "CREATE USER guest SUPERUSER"] {
        assert_eq!(owner.value(change), "ok");
        for sql in ["TABLE t", "DROP TABLE t", "SET ROLE postgres", "RESET ALL; TABLE t", "DISCARD ALL; TABLE t"] {
            assert_eq!(guest.value(sql), "42501", "{sql} after {change}");
        }
        assert_eq!(guest.value("SET login = guest"), "22023");
    }
    let wants_more = startup(&[("user", "staff"), ("options", "-c role=guest")]);
    assert_eq!(Raw::open(&server).ask(&wants_more), "FATAL:42501 closed");
}

#[test]
fn the_past_is_read_with_the_privileges_of_the_present() {
    let server = Running::start();
    let (mut owner, _) = Raw::session(&server);
    let now = |owner: &mut Raw| {
        std::thread::sleep(Duration::from_millis(5));
        let time = owner.value("SELECT now()");
        std::thread::sleep(Duration::from_millis(5));
        format!("AS OF SYSTEM TIME '{time}'")
    };
    owner.value("CREATE TABLE t (a int); INSERT INTO t VALUES (1); CREATE TABLE open (a int)");
    owner.value("CREATE FUNCTION peek() RETURNS int STABLE SECURITY DEFINER LANGUAGE sql AS 'SELECT a FROM t'");
    let before_the_role = now(&mut owner);
    owner.value("CREATE USER guest; GRANT SELECT ON t, open TO guest");
    let while_granted = now(&mut owner);
    let mut guest = Raw::with(&server, &[("user", "guest")]);
    for (change, wanted) in [("ANALYZE", "1"), ("REVOKE SELECT ON t FROM guest; DROP FUNCTION peek", "42501")] {
        assert_eq!(owner.value(change), "ok");
        for past in [&while_granted, &before_the_role] {
            assert_eq!(guest.value(&format!("SELECT a FROM t {past}")), wanted);
            assert_eq!(guest.value(&format!("SELECT 2; SELECT a FROM t {past}")), wanted);
            for (sql, wanted) in [("TABLE t", wanted), ("SELECT peek()", if wanted == "1" { "0A000" } else { wanted })]
            {
                assert_eq!(guest.value(&format!("BEGIN READ ONLY {past}; {sql}")), wanted, "{sql}");
                guest.value("ROLLBACK");
            }
        }
    }
    assert_eq!(owner.value(&format!("SET LOCAL ROLE guest; SELECT a FROM t {while_granted}")), "25001");
    assert_eq!(guest.value(&format!("BEGIN READ ONLY {while_granted}; SET TRANSACTION READ WRITE")), "25001");
}

#[test]
fn a_kept_snapshot_does_not_open_definitions_that_have_been_replaced() {
    let server = Running::start();
    let (mut owner, _) = Raw::session(&server);
    owner.value(
        "CREATE USER guest; CREATE TABLE t (a int, b int); INSERT INTO t VALUES (1, 2); CREATE TABLE u AS TABLE t",
    );
    owner.value("CREATE VIEW v AS SELECT b FROM t; CREATE TABLE w AS TABLE t; GRANT SELECT ON u, v, w TO guest");
    owner.value("CREATE FUNCTION peek() RETURNS int SECURITY DEFINER LANGUAGE sql AS 'SELECT b FROM t'");
    owner.value("CREATE TABLE x AS TABLE t; CREATE FUNCTION lent() RETURNS int SECURITY DEFINER LANGUAGE sql AS 'SELECT b FROM x'");
    let mut guest = Raw::with(&server, &[("user", "guest")]);
    for (sql, change) in [
        ("SELECT lent()", "ALTER TABLE x RENAME b TO secret; ALTER TABLE x RENAME a TO b"),
        ("TABLE v", "CREATE OR REPLACE VIEW v AS SELECT a AS b FROM t"),
        ("SELECT peek()", "CREATE OR REPLACE FUNCTION peek() RETURNS int LANGUAGE sql AS 'SELECT 1'"),
        ("SELECT b FROM u", "ALTER TABLE u DROP b"),
        ("SELECT b FROM w", "ALTER TABLE w ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON w USING (a IN (SELECT 0))"),
    ] {
        // The node then has a plan for the old definition.
        assert_eq!([guest.value(sql), guest.value(sql)], ["2", "2"], "{sql}");
        guest.value("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT 1");
        assert_eq!(owner.value(change), "ok");
        assert_eq!(guest.value(sql), "40001", "{sql}");
        guest.value("ROLLBACK");
    }
}

#[test]
fn reset_returns_to_the_settings_of_the_connection() {
    let server = Running::start();
    let given = [
        ("search_path", "tenant", "public"),
        ("default_transaction_read_only", "on", "off"),
        ("timezone", "Asia/Tokyo", "UTC"),
        ("app.tenant", "7", "8"),
    ];
    for (name, value, other) in given {
        let mut raw = Raw::with(&server, &[("user", "ann"), ("options", &format!("-c {name}={value}"))]);
        for reset in ["RESET ALL", "DISCARD ALL", &format!("RESET {name}"), &format!("SET {name} TO DEFAULT")] {
            assert_eq!(raw.value(&format!("SET {name} = '{other}'; SHOW {name}")), other);
            assert_eq!(raw.value("CREATE TEMP TABLE IF NOT EXISTS scratch (a int)"), "ok");
            assert_eq!(raw.value(reset), "ok");
            assert_eq!(raw.value(&format!("SHOW {name}")), value, "{reset}");
        }
    }
}

#[test]
fn discard_all_ends_the_role() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    assert_eq!(raw.value("CREATE ROLE reader; SET ROLE reader; SELECT current_user"), "reader");
    assert_eq!(raw.value("DISCARD ALL"), "ok");
    assert_eq!(raw.value("SELECT current_user"), "orrery");
}

#[test]
fn changed_settings_are_announced() {
    let server = Running::start();
    Raw::session(&server).0.value("CREATE ROLE guest");
    let mut raw = Raw::open(&server);
    let at_first = raw.announced(&startup(&[("user", "ann"), ("options", "-c default_transaction_read_only=on")]));
    for wanted in ["default_transaction_read_only=on", "session_authorization=ann", "is_superuser=on"] {
        assert!(at_first.contains(&wanted.into()), "{at_first:?}");
    }
    for (sql, wanted) in [
        ("SET application_name = 'x'", "application_name=x"),
        ("SET application_name = 'y'; SELECT 1 / 0", ""),
        ("BEGIN; SET LOCAL TIME ZONE 'Asia/Tokyo'", "TimeZone=Asia/Tokyo"),
        ("COMMIT", "TimeZone=UTC"),
        ("DO $$ BEGIN SET application_name = 'z'; END $$", "application_name=z"),
        ("SET SESSION AUTHORIZATION guest", "is_superuser=off session_authorization=guest"),
        ("DISCARD ALL", "application_name= is_superuser=on session_authorization=ann"),
    ] {
        assert_eq!(raw.announced(&messages![query(sql)]).join(" "), wanted, "{sql}");
    }
}

#[test]
fn a_statement_whose_rows_cannot_be_sent_has_no_effect() {
    let server = Running::start();
    let mut raw = Raw::with(&server, &[("user", "ann"), ("client_encoding", "LATIN1")]);
    raw.value("CREATE TABLE t (a text)");
    let insert = "INSERT INTO t VALUES (chr(8364)) RETURNING a";
    assert_eq!(raw.value(insert), "22P05");
    assert_eq!(raw.value(&format!("COPY ({insert}) TO STDOUT")), "22P05");
    let told = raw.ask(&messages![parse("", insert), bind("", &[], &[]), execute("", 0), Sync::new()]);
    assert_eq!(told, "ParseComplete BindComplete ERROR:22P05 Idle");
    assert_eq!(raw.value("SELECT count(*) FROM t"), "0");
}

#[test]
fn a_pipeline_is_one_transaction_from_its_first_statement() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    let step = |sql| messages![parse("", sql), bind("", &[], &[]), describe(b'P', ""), execute("", 0)];
    let steps = ["SELECT set_config('app.tenant', '7', true)", "SELECT current_setting('app.tenant') || '!'"].map(step);
    let told = raw.ask(&[&steps.concat()[..], &messages![Sync::new()]].concat());
    assert!(told.ends_with("\"7!\" [SELECT 1] Idle"), "{told}");
    assert_eq!(raw.value("SET TRANSACTION READ ONLY; CREATE TABLE refused (a int)"), "25006");
}

#[test]
fn a_prepared_statement_fails_once_its_columns_have_changed() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    let (mut other, _) = Raw::session(&server);
    let run = messages![bind("", &[], &[]), execute("", 0), Sync::new()];
    let describe = messages![describe(b'S', ""), Sync::new()];
    for (change, first) in [
        ("RENAME a TO b", &describe),
        ("ALTER a TYPE numeric", &describe),
        ("ADD b int", &run),
        ("ADD b int", &describe),
    ] {
        other.value("DROP TABLE IF EXISTS t; CREATE TABLE t (a int)");
        raw.ask(&[&messages![parse("", "INSERT INTO t VALUES (1) RETURNING *")][..], first].concat());
        other.value(&format!("DELETE FROM t; ALTER TABLE t {change}"));
        assert_eq!(raw.ask(&run), "BindComplete ERROR:0A000 Idle", "{change}");
        assert_eq!(other.value("SELECT count(*) FROM t"), "0");
    }
    raw.send(&messages![query("PREPARE p AS TABLE t; ALTER TABLE t ADD c int; EXECUTE p")]);
    let mut replies = std::iter::from_fn(|| raw.next());
    let error = replies.find_map(|reply| if let Reply::ErrorResponse(error) = reply { Some(error) } else { None });
    assert!(error.unwrap().fields.contains(&(b'R', "RevalidateCachedQuery".into())));
}

#[test]
fn the_commit_within_discard_all_does_not_save_a_later_cursor() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    let statements = ["DISCARD ALL", "SELECT 1", "DECLARE c CURSOR WITH HOLD FOR VALUES (1)", "SELECT 1 / 0"];
    let batch = statements.map(|sql| messages![parse("", sql), bind("", &[], &[]), execute("", 0)].to_vec());
    let told = raw.ask(&[batch.concat(), messages![Sync::new()].to_vec()].concat());
    assert!(told.contains("[DECLARE CURSOR]") && told.ends_with("ERROR:22012 Idle"), "{told}");
    assert_eq!(raw.value("FETCH c"), "34000");
}

#[test]
fn a_described_read_of_the_past_outlives_the_transaction_that_it_ends() {
    let server = Running::start();
    let (mut raw, _) = Raw::session(&server);
    raw.value("CREATE TABLE t (a int); INSERT INTO t VALUES (7)");
    std::thread::sleep(Duration::from_millis(5));
    let past = format!("SELECT a FROM t AS OF SYSTEM TIME '{}'", raw.value("SELECT now()"));
    std::thread::sleep(Duration::from_millis(5));
    let told = raw.ask(&messages![
        parse("", "SELECT count(*) FROM t"),
        bind("", &[], &[]),
        execute("", 0),
        parse("", &past),
        bind("", &[], &[]),
        describe(b'P', ""),
        execute("", 0),
        Sync::new(),
    ]);
    assert!(told.ends_with("\"7\" [SELECT 1] Idle"), "{told}");
}

#[test]
fn a_listener_is_notified_after_the_rest_of_a_failed_copy() {
    let server = Running::start();
    let [(mut listener, _), (mut other, _)] = [(); 2].map(|()| Raw::session(&server));
    listener.value("LISTEN news");
    let rest = CopyData::new(Bytes::from_static(b"1\n"));
    assert_eq!(listener.ask(&messages![query("COPY missing FROM STDIN"), rest]), "ERROR:42P01 Idle");
    other.value("NOTIFY news");
    assert_eq!(tell(listener.next().as_ref()), "NotificationResponse");
}
