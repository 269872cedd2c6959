//! The protocols, behind the one trait [`Store`].
//!
//! The checkers believe that a failed call has no effect, now or later. So once a request that can commit is on its way, its outcome
//! is [unknown](Failure::Unknown) unless the server says otherwise. No request is ever repeated.

mod etcd;
mod http;
pub mod postgres;
mod redis;
#[cfg(test)]
mod tests;
mod wire;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use checkers::history::Outcome;

use crate::client::Client;
use crate::options::Protocol;

const MISMATCH: &str = "the register has another value";
const CONFLICT: &str = "another transaction has changed a key";

/// The node that a session wants to reach.
pub(crate) struct Target<'a> {
    pub client: &'a Client,
    pub address: SocketAddr,
    pub timeout: Duration,
    pub needs_primary: bool,
}

/// Returns `None` if the target needs a primary, and the node is a replica.
pub(crate) fn open(target: &Target<'_>) -> Result<Option<Box<dyn Store>>, Failure> {
    fn boxed(store: impl Store + 'static) -> Box<dyn Store> {
        Box::new(store)
    }
    Ok(match target.client.options.protocol {
        Protocol::Postgres => postgres::Postgres::open(target)?.map(boxed),
        Protocol::Redis => redis::Redis::open(target)?.map(boxed),
        Protocol::Etcd => Some(boxed(etcd::Etcd::open(target)?)),
    })
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The call has no effect, and the connection is ready for the next one.
    #[error("{0}")]
    Refused(String),
    /// The call has no effect, and the connection must be closed.
    #[error("{0}")]
    Unavailable(String),
    /// The same, because the server does not know the request. No fault explains that.
    #[error("{0}")]
    Unsupported(String),
    /// The call may take effect, and the connection must be closed.
    #[error("{0}")]
    Unknown(String),
}

impl Failure {
    /// The failure of a request that cannot commit anything.
    fn without_effect(self) -> Self {
        if let Self::Unknown(why) = self { Self::Unavailable(why) } else { self }
    }

    pub fn outcome(&self) -> Outcome {
        if let Self::Unknown(_) = self { Outcome::Unknown } else { Outcome::Failed }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Unknown(error.to_string())
    }
}

/// The keys that exist, with their values.
pub(crate) type Values = BTreeMap<u64, String>;

/// Gets what a transaction has read. Returns what it writes, or why it gives up.
pub(crate) type Change<'a> = &'a mut dyn FnMut(Values) -> Result<Values, String>;

/// A step of a transaction on lists. A list is a text with a space before each element.
#[derive(Clone, Copy)]
pub(crate) enum Step {
    Read(u64),
    Append(u64, u64),
}

impl Step {
    fn key(self) -> u64 {
        let (Self::Read(key) | Self::Append(key, _)) = self;
        key
    }

    fn is_read(self) -> bool {
        matches!(self, Self::Read(_))
    }
}

/// A connection to a database with texts under numbered keys, and with one set. Each method is one transaction.
pub(crate) trait Store {
    /// Creates what the other methods need, and succeeds only if the database takes writes. It may be repeated.
    fn prepare(&mut self) -> Result<(), Failure> {
        // No workload gets to this key.
        self.put(u64::MAX, "ready")
    }

    fn get(&mut self, keys: &[u64]) -> Result<Values, Failure>;

    fn put(&mut self, key: u64, value: &str) -> Result<(), Failure>;

    /// Is refused if the key has another value than `old`.
    fn compare_and_set(&mut self, key: u64, old: &str, new: &str) -> Result<(), Failure>;

    /// Reads some keys, and writes what `change` makes of them.
    fn update(&mut self, keys: &[u64], change: Change<'_>) -> Result<(), Failure>;

    /// Returns a list for each read. That of a missing key is empty.
    fn transact(&mut self, steps: &[Step]) -> Result<Vec<String>, Failure>;

    fn add(&mut self, element: u64) -> Result<(), Failure>;

    fn elements(&mut self) -> Result<Vec<String>, Failure>;
}
