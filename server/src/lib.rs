//! Serves a node of Orrery to PostgreSQL clients.
//!
//! The server moves bytes, time and requests, and has no database logic: nothing simulates what runs only here.
//!
//! - [`Server`] accepts connections. Each is a task: `startup` begins it, `connection` handles its messages, and
//!   `session` passes its statements on. `copy`, `cursor` and `prepare` have the statements that the node does not know.
//! - `hub` runs the node on a thread of its own, and `host` gives it files and time.
//! - [`directory`] has the files of a node, and [`Local`] runs statements on them without a server.
//!
//! There are no passwords and no encryption, so the server accepts connections from its own machine only.

mod binary;
mod client;
mod command;
mod connection;
mod copy;
mod cursor;
pub mod directory;
mod embedded;
mod encoding;
mod extended;
mod failure;
mod host;
mod hub;
mod local;
mod prepare;
mod report;
mod rows;
pub mod script;
mod server;
mod session;
mod socket;
mod startup;
mod stream;
mod value;
mod wire;

pub use failure::Error;
pub use hub::STACK;
pub use local::{Diagnostic, Event, Local};
pub use server::{Options, Server};

fn random() -> Result<u64, Error> {
    getrandom::u64().map_err(Error::Random)
}
