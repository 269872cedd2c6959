//! Sets the terms for each new client, and counts the connections.
//!
//! A connection counts from the moment that it is accepted, so clients that never log in cannot use up the server. One beyond
//! `max_connections` may still say what it wants: a request to cancel must get through, and some drivers show an error only
//! after their handshake. Such connections have a limit too, beyond which a client is refused at once.
//! A low limit of open files lowers both.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use engine::sql::{self, SqlState};
use engine_postgres::{Connection, Encryption, Guard, Locality};

use crate::failure::Error;
use crate::limits::Shares;
use crate::renewal::SharedTls;
use crate::runtime::Origin;
use crate::settings::SharedSettings;
use crate::tls::Tls;

/// The time of a surplus connection. Idle ones must soon make room for a request to cancel.
const SURPLUS_TIME: Duration = Duration::from_secs(5);

pub struct Gate {
    settings: SharedSettings,
    tls: Option<SharedTls>,
    pub shares: Shares,
    regular: Seats,
    surplus: Seats,
}

/// What the link of a connection needs from the gate. The connection counts as long as this exists.
pub struct Pass {
    pub tls: Option<Tls>,
    /// The time for the handshake and the login.
    pub login_time: Duration,
    pub seat: Seat,
}

pub enum Seat {
    Regular {
        _token: Arc<()>,
    },
    Surplus {
        _token: Arc<()>,
    },
    /// The connection is not counted, so it must end before the next one is accepted.
    Missing,
}

/// Counts the clones of a token. All listeners run on one thread, so none takes a seat between the two steps of another.
#[derive(Default)]
struct Seats(Arc<()>);

impl Seats {
    fn take(&self, limit: usize) -> Option<Arc<()>> {
        (Arc::strong_count(&self.0) <= limit).then(|| Arc::clone(&self.0))
    }
}

impl Gate {
    pub fn new(settings: SharedSettings) -> Result<Self, Error> {
        let now = settings.get();
        let load = if now.peer_listen.is_some() { Tls::load_for_peer } else { Tls::load };
        let tls = now.certificates.as_deref().map(|directory| SharedTls::new(directory, load)).transpose()?;
        if now.require_tls && tls.is_none() {
            return Err(Error::NeedsCertificates("--require-tls"));
        }
        Ok(Self {
            settings,
            tls,
            shares: Shares::new(None, None),
            regular: Seats::default(),
            surplus: Seats::default(),
        })
    }

    pub fn tls(&self) -> Option<SharedTls> {
        self.tls.clone()
    }

    /// The connection for a new client. `nonce` must be random.
    pub fn enter(&self, origin: Origin, nonce: [u8; 18]) -> (Connection, Pass) {
        let settings = self.settings.get();
        let is_remote = matches!(origin, Origin::Tcp(address) if is_public(address));
        let mut guard = Guard::new(if is_remote { Locality::Network } else { Locality::ThisMachine }, nonce);
        let tls = self.tls.as_ref().filter(|_| matches!(origin, Origin::Tcp(_))).map(SharedTls::get);
        guard.encryption = match tls {
            None => Encryption::Refused,
            Some(_) if settings.require_tls => Encryption::Required,
            Some(_) => Encryption::Offered,
        };
        guard.max_message_size = settings.max_message_size;
        let limit = settings.max_connections.min(self.shares.clients);
        let pass = |seat| Pass { tls, login_time: settings.authentication_timeout, seat };
        if let Some(token) = self.regular.take(limit) {
            return (Connection::guarded(guard), pass(Seat::Regular { _token: token }));
        }
        let (reason, remedy) = if limit == settings.max_connections {
            ("max_connections is", "the setting")
        } else {
            ("the server's limit of open files has room for", "that limit (ulimit -n, LimitNOFILE)")
        };
        let error = sql::Error::new(SqlState::TOO_MANY_CONNECTIONS, format!("too many connections: {reason} {limit}"))
            .with_hint(format!("close other connections, or raise {remedy}"));
        let Some(token) = self.surplus.take(self.shares.surplus) else {
            return (Connection::refusing_with(error), pass(Seat::Missing));
        };
        guard.refusal = Some(error);
        let login_time = settings.authentication_timeout.min(SURPLUS_TIME);
        (Connection::guarded(guard), Pass { login_time, ..pass(Seat::Surplus { _token: token }) })
    }

    /// Keeps the connections within the open files of the process.
    pub fn within(self, shares: Shares) -> Self {
        if shares.clients < self.settings.get().max_connections {
            tracing::warn!(
                "the limit of open files has room for only {} clients: raise it (ulimit -n, LimitNOFILE), or lower \
                 max_connections",
                shares.clients
            );
        }
        Self { shares, ..self }
    }
}

/// Whether an address is beyond loopback.
pub fn is_public(address: SocketAddr) -> bool {
    !address.ip().to_canonical().is_loopback()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::BytesMut;
    use engine_postgres::message::Greeting;
    use engine_postgres::{Admission, Effect, Embedded};

    use super::*;
    use crate::settings::Settings;

    /// The error with which a database without passwords refuses a client.
    fn refusal(mut connection: Connection) -> Option<SqlState> {
        let mut database = Embedded::new(engine::Database::in_memory().session()).unwrap();
        let mut startup = BytesMut::new();
        let settings = BTreeMap::from([("user".into(), "orrery".into())]);
        Greeting::Startup { minor: 0, settings }.encode(&mut startup);
        connection.receive(&startup);
        loop {
            match connection.next_effect() {
                Effect::Admit => drop(connection.admit(Admission { client: 1, numbers: Arc::default(), secret: 0 })),
                Effect::Call(call) => connection.receive_response(database.answer(call).unwrap()),
                Effect::Read => return None,
                Effect::End(error) => return Some(error.unwrap().state),
                _ => {}
            }
        }
    }

    #[test]
    fn only_clients_of_this_machine_are_trusted() {
        let gate = Gate::new(SharedSettings::new(Settings::default())).unwrap();
        // The addresses are only values here: no socket is opened.
        let refusal = |address: Option<&str>| {
            let origin = address.map_or(Origin::Unix, |ip| Origin::Tcp(SocketAddr::new(ip.parse().unwrap(), 1)));
            refusal(gate.enter(origin, [0; 18]).0)
        };
        for address in [None, Some("127.0.0.1"), Some("::1"), Some("::ffff:127.0.0.1")] {
            assert_eq!(refusal(address), None, "{address:?}");
        }
        for address in ["192.0.2.1", "2001:db8::1", "::ffff:192.0.2.1"] {
            assert_eq!(refusal(Some(address)), Some(SqlState::INVALID_AUTHORIZATION_SPECIFICATION), "{address}");
        }
    }

    #[test]
    fn connections_beyond_the_surplus_are_refused_unread() {
        let gate = Gate::new(SharedSettings::new(Settings { max_connections: 1, ..Settings::default() })).unwrap();
        let mut open: Vec<_> = (0..gate.shares.surplus + 2).map(|_| gate.enter(Origin::Unix, [0; 18])).collect();
        assert!(matches!(open.pop().unwrap().0.next_effect(), Effect::Write(_)));
        let (mut last, _pass) = open.pop().unwrap();
        assert!(matches!(last.next_effect(), Effect::Read));
        assert_eq!(refusal(last), Some(SqlState::TOO_MANY_CONNECTIONS));
        drop(open.remove(0));
        assert_eq!(refusal(gate.enter(Origin::Unix, [0; 18]).0), None);
    }
}
