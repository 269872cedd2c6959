//! What a host demands of a client: a password, encryption, and that it keeps within limits.

use std::time::Duration;

use engine::sql::{self, SqlState};

use crate::message::MAX_LONG_MESSAGE;
use crate::report::Report;

/// The terms of one [guarded](crate::Connection::guarded) connection.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Guard {
    pub locality: Locality,
    /// Random bytes for the login. If they come again, a recorded login can be replayed.
    pub nonce: [u8; 18],
    pub encryption: Encryption,
    /// The limit of connections, if the server has reached it. The client can then only cancel the work of another one.
    pub reached_limit: Option<usize>,
    /// Like `reached_limit`, for any other reason.
    pub refusal: Option<sql::Error>,
    /// In bytes. Before the login, no message has more than 10,000.
    pub max_message_size: usize,
    /// What the session's `idle_in_transaction_session_timeout` starts with. Like an option of the client, it overrides all defaults.
    pub idle_in_transaction_timeout: Option<Duration>,
}

/// Where a client comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Locality {
    /// Loopback or a Unix socket. The client needs no password as long as no role has one.
    ThisMachine,
    Network,
}

/// The answer to a request for TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Encryption {
    Refused,
    Offered,
    /// A client without it gets no session.
    Required,
}

/// How long a host waits for a client. The list is exhaustive, because a host cannot ignore any of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Patience {
    #[default]
    Unlimited,
    /// The client has not logged in. The host chooses one deadline for all waits until then.
    Login,
    /// A transaction is open, and may wait so long.
    InTransaction(Duration),
}

impl Guard {
    /// Without encryption and limits.
    pub fn new(locality: Locality, nonce: [u8; 18]) -> Self {
        Self {
            locality,
            nonce,
            encryption: Encryption::Refused,
            reached_limit: None,
            refusal: None,
            max_message_size: MAX_LONG_MESSAGE,
            idle_in_transaction_timeout: None,
        }
    }

    /// The refusals that need nothing from the node.
    pub(crate) fn check(&self, is_encrypted: bool) -> Result<(), Report> {
        if self.encryption == Encryption::Required && !is_encrypted {
            let report = Report::error(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, "this server requires TLS");
            return Err(report.with_hint("connect with sslmode=verify-full, and with its ca.crt as sslrootcert"));
        }
        if let Some(error) = &self.refusal {
            return Err(error.clone().into());
        }
        self.reached_limit.map(too_many_connections).map_or(Ok(()), Err)
    }
}

fn too_many_connections(limit: usize) -> Report {
    Report::error(SqlState::TOO_MANY_CONNECTIONS, format!("too many connections: max_connections is {limit}"))
        .with_hint("close other connections, or raise the setting")
}

impl Patience {
    /// What the client is told when it is over.
    pub(crate) fn report(self) -> Report {
        match self {
            Self::Unlimited => unreachable!("only a wait with a limit times out"),
            Self::Login => {
                Report::error(SqlState::QUERY_CANCELED, "the client has not logged in within authentication_timeout")
            }
            Self::InTransaction(limit) => {
                let message = format!("the transaction was idle for {} ms, and is rolled back", limit.as_millis());
                Report::error(SqlState::IDLE_IN_TRANSACTION_TIMEOUT, message)
                    .with_hint("end transactions sooner, or raise idle_in_transaction_session_timeout")
            }
        }
    }
}
