//! What each answer of a server means for a call. The server is a script on loopback, which sends all its answers at once and then
//! closes its side. So no test depends on time.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener};
use std::path::Path;

use Outcome::{Failed, Ok as Done, Unknown};

use super::*;
use crate::{Options, Promise, Workload};

/// `None` if the server is taken for a replica.
fn against<T>(protocol: Protocol, answers: &str, call: impl FnOnce(&mut dyn Store) -> T) -> Option<T> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let client = &Client::new(Options::new(protocol, Workload::Set), Promise::Durable, Path::new("")).unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut stream = listener.accept().unwrap().0;
            stream.write_all(answers.as_bytes()).unwrap();
            // The client may have gone already.
            _ = stream.shutdown(Shutdown::Write).and_then(|()| stream.read_to_end(&mut Vec::new()));
        });
        let target = Target { client, address, timeout: Duration::from_hours(1), needs_primary: true };
        open(&target).unwrap().map(|mut store| call(store.as_mut()))
    })
}

fn append(store: &mut dyn Store) -> Outcome {
    store.transact(&[Step::Append(1, 2)]).map_or_else(|failure| failure.outcome(), |_| Done)
}

fn put(store: &mut dyn Store) -> Outcome {
    store.put(1, "2").map_or_else(|failure| failure.outcome(), |()| Done)
}

#[test]
fn a_transaction_of_postgres_is_in_doubt_only_in_its_commit() {
    let message = |letter: char, body: &str| format!("{letter}\0\0\0{}{body}", char::from(body.len() as u8 + 4));
    let ready = message('Z', "I");
    let done = |tag: &str| message('C', &format!("{tag}\0")) + &ready;
    let error = |severity: &str, code: &str| message('E', &format!("S{severity}\0C{code}\0Mno\0\0")) + &ready;
    let one_column = message('T', &format!("\0\x01a\0{}", "\0".repeat(18)));
    let login = |row: &str| {
        message('R', "\0\0\0\0") + &ready + &one_column + &message('D', row) + &done("SELECT 1") + &done("SET")
    };
    assert_eq!(against(Protocol::Postgres, &login("\0\x01\0\0\0\x01t"), put), None);
    let idle = login("\0\x01\0\0\0\x01f");
    let begun = idle.clone() + &done("BEGIN");
    let written = begun.clone() + &done("INSERT 0 1");
    let doubts = ["40003", "08006", "58030", "XX000"].map(|code| error("ERROR", code));
    for doubt in doubts.into_iter().chain([error("FATAL", "57P01"), error("PANIC", "53100"), String::new()]) {
        assert_eq!(against(Protocol::Postgres, &format!("{idle}{doubt}"), put), Some(Unknown), "{doubt:?}");
        assert_eq!(against(Protocol::Postgres, &format!("{begun}{doubt}"), append), Some(Failed), "{doubt:?}");
        assert_eq!(against(Protocol::Postgres, &format!("{written}{doubt}"), append), Some(Unknown), "{doubt:?}");
    }
    for (answer, outcome) in [(done("COMMIT"), Done), (done("ROLLBACK"), Failed), (error("ERROR", "40001"), Failed)] {
        assert_eq!(against(Protocol::Postgres, &format!("{written}{answer}"), append), Some(outcome), "{answer:?}");
    }
}

#[test]
fn a_write_to_redis_fails_only_if_it_was_rejected_or_never_sent() {
    assert_eq!(against(Protocol::Redis, "*1\r\n$5\r\nslave\r\n", put), None);
    let primary = |answers: &str| format!("*3|$6|master|:0|*1|*1|$1|a|{answers}").replace('|', "\r\n");
    for (answers, outcome) in [("+OK|", Done), ("-READONLY no|", Failed), ("-ERR no|", Unknown), ("+O", Unknown)] {
        assert_eq!(against(Protocol::Redis, &primary(answers), put), Some(outcome), "{answers}");
    }
    for (answers, outcome) in [
        ("+OK|+QUEUED|*1|:2|", Done),
        ("", Failed),
        ("+OK|+QUEUED|*-1|", Failed),
        ("+OK|-OOM no|-EXECABORT no|", Failed),
        ("+OK|", Unknown),
        ("+OK|+QUEUED|*1|-OOM no|", Unknown),
        ("+OK|+QUEUED|*0|", Unknown),
        ("+OK|+QUEUED|*99999999999999|é|", Unknown),
    ] {
        assert_eq!(against(Protocol::Redis, &primary(answers), append), Some(outcome), "{answers}");
    }
}

#[test]
fn a_write_to_etcd_fails_only_if_its_comparison_does_or_it_was_never_sent() {
    let whole =
        |status: u16, body: &str| format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    let read = r#"HTTP/1.1 200 OK|Transfer-Encoding: chunked||a|{"header":|3|{}}|0|Trailer: x||"#.replace('|', "\r\n");
    let timeout = whole(503, r#"{"message":"etcdserver: request timed out"}"#);
    assert_eq!(against(Protocol::Etcd, &timeout, append), Some(Failed));
    for (answer, outcome) in [
        (whole(200, r#"{"header":{},"succeeded":true}"#), Done),
        (whole(200, r#"{"header":{}}"#), Failed),
        (whole(200, "{}"), Unknown),
        (timeout, Unknown),
        (String::new(), Unknown),
    ] {
        assert_eq!(against(Protocol::Etcd, &format!("{read}{answer}"), append), Some(outcome), "{answer}");
    }
    let found = whole(200, r#"{"header":{},"kvs":[{"value":"IDc=","mod_revision":"4"}]}"#);
    assert_eq!(against(Protocol::Etcd, &found, |store| store.transact(&[Step::Read(1)]).unwrap()).unwrap(), [" 7"]);
}
