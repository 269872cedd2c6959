//! PostgreSQL's sessions and protocol, as a state machine without I/O.
//!
//! A [`Connection`] takes the bytes of one client and the responses of a node. It returns [`Effect`]s: bytes for the client,
//! and [`Call`]s for the node or for an [`Embedded`] database. It has no sockets, threads, clock or randomness, so the server
//! and the simulator run the same code.
//!
//! | layer | modules | what it does |
//! | --- | --- | --- |
//! | host | `connection`, `port`, `call` | turns the `async` functions below into a state machine |
//! | protocol | `startup`, `conversation`, `extended`, `notify` | answers the messages of the client |
//! | access | `guard`, `login`, `scram` | decides who gets a session |
//! | statements | `command`, `repeated`, `prepare`, `cursor`, `marks`, `copy` | PREPARE, cursors and COPY, which become plain statements |
//! | session | `session`, `stream`, `rows`, `client` | implicit transactions, results in parts, and the numbers of requests |
//! | observation | [`monitor`] | what sessions do, for views, logs and metrics |
//! | bytes | [`message`], `wire`, `value`, `binary`, `encoding` | messages, values and character sets |
//! | the other end | [`driver`] | what clients share: URLs, the login, and the reader of replies |
//!
//! The protocol is version 3.0, as the chapter "Frontend/Backend Protocol" of PostgreSQL's manual describes it.

#[macro_use]
extern crate engine_base;

mod binary;
mod call;
mod cancel;
mod checks;
mod client;
mod command;
mod connection;
mod conversation;
mod copy;
mod cursor;
pub mod driver;
mod embedded;
mod encoding;
mod extended;
mod failure;
mod guard;
mod login;
mod marks;
pub mod message;
pub mod monitor;
mod notify;
mod parsing;
mod port;
mod prepare;
mod repeated;
mod report;
mod rows;
mod scram;
mod session;
mod startup;
mod stream;
mod value;
mod wire;

pub use call::{Call, Response};
pub use cancel::Canceller;
pub use connection::{Admission, Connection, Effect, Orphans};
pub use embedded::Embedded;
pub use encoding::to_utf8;
pub use guard::{Encryption, Guard, Locality, Patience};
pub use parsing::Parsing;
pub use report::tag;
