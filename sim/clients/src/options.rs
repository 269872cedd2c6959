//! What the file of a cluster says about its client, and what it promises.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use checkers::transactions::Level;
use scenarios::file::{IsolationLevel, quoted, suggest};
use serde::{Deserialize, Serialize};

/// The table `[client]`. `docs/simulator/clients.md` has the defaults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Options {
    pub protocol: Protocol,
    pub workload: Workload,
    pub port: Option<u16>,
    pub sessions: Option<u32>,
    /// The most operations of all sessions in a second.
    pub rate: Option<u32>,
    /// How long a session waits for one answer.
    pub timeout: Option<Duration>,
    pub reads: Option<Reads>,
    pub isolation: Option<IsolationLevel>,
    pub user: Option<String>,
    pub password: Option<String>,
    pub database: Option<String>,
    /// The scenario file of [`Workload::Sql`].
    pub scenario: Option<PathBuf>,
}

impl Options {
    pub fn new(protocol: Protocol, workload: Workload) -> Self {
        Self {
            protocol,
            workload,
            port: None,
            sessions: None,
            rate: None,
            timeout: None,
            reads: None,
            isolation: None,
            user: None,
            password: None,
            database: None,
            scenario: None,
        }
    }
}

/// Defines an enum whose variants are words of the file.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum $name {
            $($(#[$variant_doc])* #[serde(rename = $word)] $variant,)*
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(match self { $(Self::$variant => $word,)* })
            }
        }

        impl FromStr for $name {
            type Err = String;

            fn from_str(word: &str) -> Result<Self, String> {
                match word {
                    $($word => Ok(Self::$variant),)*
                    _ => Err(suggest(word, [$($word),*])),
                }
            }
        }
    };
}

words! {
    Protocol {
        Postgres = "postgres",
        Redis = "redis",
        /// Its JSON gateway.
        Etcd = "etcd",
    }
}

words! {
    Workload {
        Register = "register",
        List = "list",
        Bank = "bank",
        Set = "set",
        /// The transactions and invariants of a scenario file.
        Sql = "sql",
    }
}

words! {
    /// Where reads go.
    Reads {
        /// To a node that takes writes.
        Primary = "primary",
        /// Every second session only reads, and takes the copy of any node.
        Any = "any",
    }
}

/// What the database promises its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub enum Promise {
    Linearizable,
    /// Reads may lag, but no write is lost that was acknowledged or read.
    Durable,
    /// The rules of the workload hold, such as the total of a bank.
    Invariants,
    Isolation(Level),
}

impl Promise {
    fn name(self) -> &'static str {
        match self {
            Self::Linearizable => "linearizable",
            Self::Durable => "durable",
            Self::Invariants => "invariants",
            Self::Isolation(level) => level.name(),
        }
    }

    pub(crate) fn implies(self, weaker: Level) -> bool {
        matches!(self, Self::Isolation(level) if level.implies(weaker))
    }
}

impl fmt::Display for Promise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Promise {
    type Err = String;

    fn from_str(word: &str) -> Result<Self, String> {
        let levels = [Level::ReadUncommitted].into_iter().chain(Level::ALL).map(Self::Isolation);
        let all = [Self::Linearizable, Self::Durable, Self::Invariants].into_iter().chain(levels);
        let name = word.to_lowercase().replace([' ', '_'], "-");
        all.clone().find(|promise| promise.name() == name).ok_or_else(|| suggest(word, all.map(Self::name)))
    }
}

impl TryFrom<String> for Promise {
    type Error = String;

    fn try_from(word: String) -> Result<Self, String> {
        word.parse().map_err(|suggestion| format!("there is no promise {}: {suggestion}", quoted(&word)))
    }
}

impl From<Promise> for String {
    fn from(promise: Promise) -> Self {
        promise.to_string()
    }
}
