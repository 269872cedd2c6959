//! `orrery sql` with the URL of a server.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;

use crate::sql::sql;
use crate::support::Served;

#[test]
fn a_script_prints_the_same_on_a_server_as_on_files() {
    let place = tempfile::tempdir().unwrap();
    let server = Served::start(&place.path().join("served"));
    let script = b"CREATE TABLE t (i INT PRIMARY KEY, s TEXT);
        COPY t FROM stdin;\n1\tone\n20\t\\N\n\\.
        COPY t FROM stdin;\n3\tthree\nfour\t4\n\\.
        COPY t TO STDOUT (FORMAT csv, HEADER);
        DROP TABLE IF EXISTS missing;
        BEGIN; SELECT lenght(s) FROM t;
        \\d t
        ROLLBACK;
        \\d t
        SET client_encoding = 'LATIN1';
        SELECT *, '\xe4' AS \"\xf6\" FROM t ORDER BY i;
        SELECT '\xfc'::int;";
    let file = place.path().join("script.sql");
    fs::write(&file, script).unwrap();
    let arguments = ["--table", "-f", file.to_str().unwrap()];
    let on_files = sql(place.path().join("files"), &arguments, "");
    assert!(on_files.0.contains(" 20 |     | ä\n") && on_files.1.contains('ü'), "{on_files:?}");
    assert_eq!(sql(server.url(), &arguments, ""), on_files);
}

#[test]
fn the_parts_of_a_url_reach_the_first_server_that_answers() {
    let place = tempfile::tempdir().unwrap();
    let server = Served::start(place.path());
    // The directory has no socket.
    let nowhere = place.path().display().to_string().replace('/', "%2F");
    let query = "application_name=a%26b&options=-c%20work_mem%3D7MB&sslmode=disable";
    let url = format!("postgresql://orrery@{nowhere}:1,127.0.0.1:{}/any?{query}", server.port);
    let shown = sql(url, &["-c", "SHOW application_name; SHOW work_mem"], "");
    assert_eq!(shown, ("a&b\n7MB\n".into(), String::new(), 0));
}

#[test]
fn what_is_wrong_with_a_url_is_said_without_its_password() {
    let place = tempfile::tempdir().unwrap();
    let server = Served::start(place.path());
    let url = |rest| format!("postgres://orrery:secret@127.0.0.1:{}{rest}", server.port);
    for (url, wanted) in [
        (url("?sslmode=require"), "the server has no TLS"),
        (url("?sslmode=verify-full"), "add sslrootcert=FILE"),
        (url("?sslmode=verify-ca&sslrootcert=missing.crt"), "cannot read the certificates in missing.crt"),
        (url("?sslmode=yes"), "use disable, prefer"),
        (url("?ssl=true"), "the parameter \"ssl\" is not supported"),
        (url("?options=-c%20nothing%3D1"), "nothing"),
        (url("/%00"), "dbname is not UTF-8, or has a zero byte"),
        (url("00000"), "a port is no number"),
        (url("").replace("secret", "secret/secret"), "%2F for /"),
        (url("").replace("postgres", "postgre"), "a URL begins with postgres://"),
    ] {
        let (_, errors, code) = sql(&url, &["-c", "SELECT 1"], "");
        assert!(code == 1 && errors.contains(wanted) && !errors.contains("secret"), "{url}: {errors}");
    }
}

#[test]
fn a_server_that_misbehaves_gets_no_statement() {
    let asks_for_scram = b"R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0";
    let accepts = b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I";
    for (answer, wanted) in [
        (b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(), "does not answer in PostgreSQL's protocol"),
        (b"R\0\0\0\x08\0\0\0\x03".to_vec(), "another method than SCRAM-SHA-256"),
        ([&asks_for_scram[..], accepts].concat(), "does not prove that it knows the password"),
        (Vec::new(), "no answer within 1 s"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let limit = u8::from(answer.is_empty());
        let url =
            format!("postgres://ann:secret@{}?sslmode=disable&connect_timeout={limit}", listener.local_addr().unwrap());
        let server = std::thread::spawn(move || {
            let (mut stream, mut received) = (listener.accept().unwrap().0, Vec::new());
            stream.write_all(&answer).unwrap();
            // The client may leave without reading all.
            let _ = stream.read_to_end(&mut received);
            String::from_utf8_lossy(&received).into_owned()
        });
        let (_, errors, code) = sql(url, &["-c", "SELECT 1"], "");
        assert!(code == 1 && errors.contains(wanted), "{errors}");
        let received = server.join().unwrap();
        assert!(!received.contains("SELECT") && !received.contains("secret"), "{received:?}");
    }
}
