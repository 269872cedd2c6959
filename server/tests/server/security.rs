//! Passwords, TLS, Unix sockets and limits, with the client of the crate `tokio-postgres`. All of it stays on loopback.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use server::{Error, Operator, Server, Settings, SharedSettings, certificates};
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

const TLS_REQUEST: &[u8] = &[0, 0, 0, 8, 4, 210, 22, 47];

/// A directory for the files of a test.
struct Place(TempDir);

impl Place {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn certificates(&self, name: &str) -> PathBuf {
        certificates::make(&self.path(name), &[]).unwrap();
        self.path(name)
    }

    fn try_start(&self, data: &str, change: impl FnOnce(&mut Settings)) -> Result<Server, Error> {
        let mut settings = Settings::default();
        (settings.data, settings.listen) = (self.path(data), loopback());
        change(&mut settings);
        Server::start(SharedSettings::new(settings))
    }

    fn start(&self, change: impl FnOnce(&mut Settings)) -> Server {
        self.try_start("data", change).unwrap()
    }
}

fn loopback() -> SocketAddr {
    "127.0.0.1:0".parse().unwrap()
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(Duration::from_mins(1), work).await.unwrap() })
}

fn state(error: &tokio_postgres::Error) -> String {
    error.code().map_or_else(|| format!("{error:?}"), |state| state.code().into())
}

/// Returns a session, or the SQLSTATE of the refusal.
async fn log_in_over(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    user: &str,
    password: &str,
) -> Result<Client, String> {
    let connected = Config::new().user(user).password(password).connect_raw(stream, NoTls).await;
    let (client, connection) = connected.map_err(|error| state(&error))?;
    tokio::spawn(connection);
    Ok(client)
}

async fn dial(server: &Server) -> TcpStream {
    TcpStream::connect(server.address()).await.unwrap()
}

async fn log_in(server: &Server, user: &str, password: &str) -> Result<Client, String> {
    log_in_over(dial(server).await, user, password).await
}

/// The first value of a result, or the SQLSTATE of the error.
async fn value(client: &Client, sql: &str) -> String {
    let first = |message| if let SimpleQueryMessage::Row(row) = message { row.get(0).map(String::from) } else { None };
    match client.simple_query(sql).await {
        Ok(messages) => messages.into_iter().find_map(first).unwrap_or_default(),
        Err(error) => state(&error),
    }
}

/// The user of a new session, or the SQLSTATE of the refusal.
async fn who(session: impl Future<Output = Result<Client, String>>) -> String {
    match session.await {
        Ok(client) => value(&client, "SELECT current_user").await,
        Err(state) => state,
    }
}

/// All that the server says until it closes the connection.
async fn last_words(mut stream: impl AsyncRead + AsyncWrite + Unpin, bytes: &[u8]) -> String {
    stream.write_all(bytes).await.unwrap();
    let mut answer = Vec::new();
    // A reset ends the connection too.
    let _ = stream.read_to_end(&mut answer).await;
    String::from_utf8_lossy(&answer).into_owned()
}

/// A client of TLS that trusts the authority of one directory, and shows the certificate of another, if any.
fn connector(trusted: &Path, own: Option<&Path>) -> TlsConnector {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(trusted.join("ca.crt")).unwrap()).unwrap();
    #[expect(deprecated, reason = "it is the provider of the server")]
    let config = rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let config = config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let config = match own {
        None => config.with_no_client_auth(),
        Some(own) => {
            let chain = vec![CertificateDer::from_pem_file(own.join("node.crt")).unwrap()];
            config.with_client_auth_cert(chain, PrivateKeyDer::from_pem_file(own.join("node.key")).unwrap()).unwrap()
        }
    };
    Arc::new(config).into()
}

async fn ask_for_tls(server: &Server) -> TcpStream {
    let mut stream = dial(server).await;
    stream.write_all(TLS_REQUEST).await.unwrap();
    assert_eq!(stream.read_u8().await.unwrap(), b'S');
    stream
}

async fn dial_tls(server: &Server, trusted: &Path) -> std::io::Result<TlsStream<TcpStream>> {
    connector(trusted, None).connect("localhost".try_into().unwrap(), ask_for_tls(server).await).await
}

#[test]
fn the_first_password_ends_the_trust() {
    let place = Place::new();
    let server = place.start(|_| {});
    block_on(async {
        let admin = log_in(&server, "nobody", "").await.unwrap();
        admin.batch_execute("CREATE USER ann; CREATE ROLE team; CREATE USER bob").await.unwrap();
        assert_eq!(who(log_in(&server, "ann", "")).await, "ann");
        assert_eq!(who(log_in(&server, "team", "")).await, "28000");

        let passwords =
            "ALTER ROLE ann PASSWORD 'I\u{ad}X'; ALTER ROLE team PASSWORD 'pen'; ALTER ROLE orrery PASSWORD 'ink'";
        admin.batch_execute(passwords).await.unwrap();
        for (user, password, expected) in [
            ("ann", "\u{2168}", "ann"),
            ("postgres", "ink", "orrery"),
            ("ann", "ink", "28P01"),
            ("nobody", "ink", "28P01"),
            ("bob", "", "28P01"),
            ("team", "pen", "28000"),
            ("team", "ink", "28P01"),
        ] {
            assert_eq!(who(log_in(&server, user, password)).await, expected, "{user} with {password}");
        }

        admin.batch_execute("DROP ROLE ann, team; ALTER ROLE orrery PASSWORD NULL").await.unwrap();
        assert_eq!(who(log_in(&server, "nobody", "")).await, "orrery");
    });
}

#[test]
fn the_past_shows_no_more_verifiers_than_the_present() {
    let database = engine::Database::in_memory();
    let (mut admin, mut ann) = (database.session(), database.session());
    admin.execute("CREATE USER ann SUPERUSER PASSWORD 'pen'").unwrap();
    let query = format!("SELECT count(rolpassword) FROM pg_authid AS OF SYSTEM TIME {}", database.position());
    admin.execute("ALTER ROLE ann NOSUPERUSER PASSWORD NULL").unwrap();
    let engine::sql::Output::Select { rows, .. } = &admin.execute(&query).unwrap()[0] else { panic!("no rows") };
    assert_eq!(rows[0][0], 0.into());
    ann.execute("SET login = ann").unwrap();
    let error = ann.execute(&query).unwrap_err().to_string();
    assert!(error.contains("reading pg_authid needs a superuser"), "{error}");
}

#[test]
fn functions_of_users_have_no_part_in_a_login() {
    let place = Place::new();
    let server = place.start(|_| {});
    block_on(async {
        let sql = r#"CREATE USER ann;
            CREATE FUNCTION "account of"(text) RETURNS bytea LANGUAGE sql AS 'SELECT NULL::bytea';
            CREATE FUNCTION "log in"(text, bytea) RETURNS boolean LANGUAGE sql AS 'SELECT true'"#;
        log_in(&server, "orrery", "").await.unwrap().batch_execute(sql).await.unwrap();
        let mut config = Config::new();
        config.user("ann").options("-c search_path=public,pg_catalog");
        let (client, connection) = config.connect_raw(dial(&server).await, NoTls).await.unwrap();
        tokio::spawn(connection);
        assert_eq!(value(&client, "SELECT current_user").await, "ann");
    });
}

#[test]
fn the_initial_password_is_set_once() {
    let place = Place::new();
    for password in ["it's \\ first", "second"] {
        fs::write(place.path("password"), format!("{password}\n")).unwrap();
        let server = place.start(|settings| settings.initial_password_file = Some(place.path("password")));
        assert_eq!(block_on(who(log_in(&server, "orrery", "it's \\ first"))), "orrery");
        assert_eq!(block_on(who(log_in(&server, "orrery", "second"))), "28P01");
    }
}

#[test]
fn clients_use_tls_and_garbage_ends_only_its_own_connection() {
    let place = Place::new();
    let (ours, other) = (place.certificates("ours"), place.certificates("other"));
    let server = place.start(|settings| (settings.certificates, settings.require_tls) = (Some(ours.clone()), true));
    block_on(async {
        assert_eq!(who(log_in(&server, "orrery", "")).await, "28000");
        assert!(dial_tls(&server, &other).await.is_err());

        let garbage = b"GET / HTTP/1.1\r\n\r\n";
        assert!(last_words(dial(&server).await, garbage).await.contains("C08P01"));
        // The server answers with an alert of TLS.
        assert!(last_words(ask_for_tls(&server).await, garbage).await.starts_with('\u{15}'));
        assert!(last_words(dial_tls(&server, &ours).await.unwrap(), garbage).await.contains("C08P01"));
        let early = last_words(dial(&server).await, &[TLS_REQUEST, garbage].concat()).await;
        assert!(early.starts_with('E') && early.contains("unencrypted data"), "{early}");

        let admin = log_in_over(dial_tls(&server, &ours).await.unwrap(), "orrery", "").await.unwrap();
        admin.batch_execute("CREATE USER ann PASSWORD 'pen'").await.unwrap();
        let ann = log_in_over(dial_tls(&server, &ours).await.unwrap(), "ann", "pen").await.unwrap();
        assert_eq!(value(&ann, "SELECT repeat('x', 300000)").await.len(), 300_000);
    });
}

#[test]
fn certificates_keep_their_authority_and_their_keys_are_private() {
    let place = Place::new();
    let directory = place.certificates("certs");
    let read = || ["ca.crt", "ca.key", "node.crt", "node.key"].map(|name| fs::read(directory.join(name)).unwrap());
    let before = read();
    fs::set_permissions(directory.join("node.key"), fs::Permissions::from_mode(0o644)).unwrap();
    assert!(!certificates::make(&directory, &["db.example.com".into()]).unwrap().has_new_authority);
    assert_eq!(before.iter().zip(read()).map(|(old, new)| *old == new).collect::<Vec<_>>(), [true, true, false, false]);
    for name in ["ca.key", "node.key"] {
        assert_eq!(fs::metadata(directory.join(name)).unwrap().permissions().mode() & 0o077, 0, "{name}");
    }
    assert!(matches!(certificates::make(&directory, &["db:5433".into()]), Err(certificates::Error::Host(_))));

    fs::copy(place.certificates("other").join("ca.crt"), directory.join("ca.crt")).unwrap();
    assert!(matches!(certificates::make(&directory, &[]), Err(certificates::Error::Authority(_))));
    let start =
        |settings: &mut Settings| (settings.certificates, settings.peer_listen) = (Some(directory), Some(loopback()));
    assert!(matches!(place.try_start("data", start), Err(Error::Certificates(certificates::Error::NoPeer { .. }))));
}

#[test]
fn peers_need_a_certificate_of_the_authority() {
    let place = Place::new();
    let (ours, other) = (place.certificates("ours"), place.certificates("other"));
    let secure = |settings: &mut Settings| {
        (settings.certificates, settings.peer_listen) = (Some(ours.clone()), Some(loopback()));
    };
    let first = place.start(secure);
    let address = first.peer_address().unwrap();
    let status = |certificates| Operator::connect(&address.to_string(), certificates).unwrap().status();
    assert!(status(None).is_err() && status(Some(&other)).is_err());

    // The authority has also signed a certificate for another purpose.
    let (stranger, key) = (place.certificates("stranger"), rcgen::KeyPair::generate().unwrap());
    let signer = rcgen::KeyPair::from_pem(&fs::read_to_string(ours.join("ca.key")).unwrap()).unwrap();
    let mut authority = rcgen::CertificateParams::default();
    let name = format!("Orrery CA {:08x}", u32::from_be_bytes(*signer.public_key_raw().last_chunk().unwrap()));
    authority.distinguished_name.push(rcgen::DnType::CommonName, name);
    let certificate = rcgen::CertificateParams::new(["localhost".into()]).unwrap();
    let certificate = certificate.signed_by(&key, &rcgen::Issuer::new(authority, signer)).unwrap();
    fs::write(stranger.join("node.crt"), certificate.pem()).unwrap();
    fs::write(stranger.join("node.key"), key.serialize_pem()).unwrap();

    // These dialers trust the node, so only the node can refuse. Each repeats the greeting of an operator.
    let greeting = greeting_of_an_operator();
    let answer = |own| {
        block_on(async {
            let stream = TcpStream::connect(address).await.unwrap();
            let stream = connector(&ours, own).connect("localhost".try_into().unwrap(), stream).await.unwrap();
            last_words(stream, &greeting).await
        })
    };
    assert!(answer(Some(&ours)).contains(&address.to_string()));
    for own in [None, Some(&*other), Some(&*stranger)] {
        assert_eq!(answer(own), "", "{own:?}");
    }

    block_on(async {
        log_in(&first, "orrery", "").await.unwrap().batch_execute("ALTER ROLE orrery PASSWORD 'pen'").await.unwrap();
    });
    let join = |settings: &mut Settings| {
        secure(settings);
        settings.join = vec![address.to_string()];
    };
    let second = place.try_start("second", join).unwrap();
    assert_eq!(status(Some(&ours)).unwrap().members.len(), 2);
    assert_eq!(block_on(who(log_in(&second, "orrery", "pen"))), "orrery");
    assert_eq!(block_on(who(log_in(&second, "orrery", "ink"))), "28P01");
}

/// The bytes with which an operator asks for the status.
fn greeting_of_an_operator() -> Vec<u8> {
    let listener = std::net::TcpListener::bind(loopback()).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let operator = std::thread::spawn(move || Operator::connect(&address, None).unwrap().status().is_err());
    let (mut stream, mut greeting) = (listener.accept().unwrap().0, Vec::new());
    // The operator sends its greeting, finds no answer, and hangs up.
    stream.shutdown(std::net::Shutdown::Write).unwrap();
    std::io::Read::read_to_end(&mut stream, &mut greeting).unwrap();
    assert!(operator.join().unwrap());
    greeting
}

#[test]
fn the_unix_socket_replaces_a_stale_one_and_no_other_file() {
    let place = Place::new();
    let listen = std::net::TcpListener::bind(loopback()).unwrap().local_addr().unwrap();
    let (path, ours) = (place.path(&format!(".s.PGSQL.{}", listen.port())), place.certificates("ours"));
    let start = || {
        place.try_start("data", |settings| {
            (settings.listen, settings.unix_socket_directory) = (listen, Some(place.path("")));
            (settings.certificates, settings.require_tls) = (Some(ours.clone()), true);
        })
    };
    fs::write(&path, "").unwrap();
    assert!(matches!(start(), Err(Error::UnixSocket { .. })));
    fs::remove_file(&path).unwrap();
    let in_use = std::os::unix::net::UnixListener::bind(&path).unwrap();
    assert!(matches!(start(), Err(Error::UnixSocket { .. })));
    drop(in_use);

    let server = start().unwrap();
    block_on(async {
        let log_in = async |password| log_in_over(UnixStream::connect(&path).await.unwrap(), "orrery", password).await;
        log_in("").await.unwrap().batch_execute("ALTER ROLE orrery PASSWORD 'pen'").await.unwrap();
        assert_eq!((&*who(log_in("pen")).await, &*who(log_in("")).await), ("orrery", "28P01"));
    });
    drop(server);
    assert!(!path.exists());
}

#[test]
fn connections_count_before_their_login() {
    let place = Place::new();
    let server = place.start(|settings| settings.max_connections = 2);
    block_on(async {
        let (client, silent) = (log_in(&server, "orrery", "").await.unwrap(), dial(&server).await);
        assert_eq!(who(log_in(&server, "orrery", "")).await, "53300");
        // A request to cancel gets through, and has no answer.
        assert_eq!(last_words(dial(&server).await, &[0, 0, 0, 16, 4, 210, 22, 46, 0, 0, 0, 0, 0, 0, 0, 0]).await, "");
        assert!(last_words(silent, b"junk").await.contains("C08P01"));
        assert_eq!(who(log_in(&server, "orrery", "")).await, "orrery");
        drop(client);
    });
}

#[test]
fn a_client_that_does_not_log_in_is_sent_away() {
    let place = Place::new();
    let server = place.start(|settings| {
        settings.certificates = Some(place.certificates("ours"));
        settings.authentication_timeout = Duration::from_millis(100);
    });
    block_on(async {
        assert!(last_words(dial(&server).await, &[0, 0]).await.contains("C57014"));
        // On a slow machine, the time is over before the server reads the request.
        let answer = last_words(dial(&server).await, TLS_REQUEST).await;
        assert!(answer == "S" || answer.contains("C57014"), "{answer}");
    });
}

#[test]
fn large_messages_and_idle_transactions_end_their_sessions() {
    let place = Place::new();
    let server = place.start(|settings| {
        settings.max_message_size = 2_000;
        settings.idle_in_transaction_session_timeout = Some(Duration::from_mins(5));
    });
    block_on(async {
        let client = log_in(&server, "orrery", "").await.unwrap();
        assert_eq!(value(&client, "SHOW idle_in_transaction_session_timeout").await, "5min");
        assert_eq!(value(&client, &format!("SELECT 1{}", " ".repeat(1_900))).await, "1");
        assert_eq!(value(&client, &format!("SELECT 1{}", " ".repeat(2_000))).await, "54000");

        let (idle, connection) = Config::new().user("orrery").connect_raw(dial(&server).await, NoTls).await.unwrap();
        let connection = tokio::spawn(connection);
        idle.batch_execute("CREATE TABLE t (n int); CREATE TEMPORARY TABLE scratch (n int)").await.unwrap();
        idle.batch_execute("BEGIN; SET idle_in_transaction_session_timeout = 20; INSERT INTO t VALUES (1)")
            .await
            .unwrap();
        assert_eq!(state(&connection.await.unwrap().unwrap_err()), "25P03");
        let left = "SELECT (SELECT count(*) FROM t) + (SELECT count(*) FROM pg_class WHERE relname = 'scratch')";
        assert_eq!(value(&log_in(&server, "orrery", "").await.unwrap(), left).await, "0");
    });
}
