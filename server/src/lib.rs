//! Serves a node of Orrery to PostgreSQL clients.
//!
//! The server moves bytes, time and requests, and has no database logic: nothing simulates what runs only here. Sessions and
//! the protocol are in the crate `engine-postgres`.
//!
//! - [`Server`] accepts connections. Each is a task, in which `link` joins a connection to its socket and to the node.
//! - `hub` runs the node on a thread of its own, and `host` gives it files and time.
//! - [`directory`] has the files of a node, and [`Local`] runs statements on them without a server.
//!
//! There are no passwords and no encryption, so the server accepts connections from its own machine only.

pub mod directory;
mod failure;
mod host;
mod hub;
mod link;
mod local;
pub mod script;
mod server;
mod socket;

pub use failure::Error;
pub use hub::STACK;
pub use local::{Diagnostic, Event, Local};
pub use server::{Options, Server};

fn random() -> Result<u64, Error> {
    getrandom::u64().map_err(Error::Random)
}
