//! Serves a node of Orrery to PostgreSQL clients.
//!
//! The server moves bytes, time and requests, and has no database logic. Sessions and the protocol are in the crate
//! `engine-postgres`.
//!
//! - [`Server`] runs a `process` on a thread of its own, with tokio and the files of this machine. The simulator runs the same
//!   process on another `runtime`.
//! - Each connection of a client is a task, in which `link` joins it to its socket and to the `hub`, the queue of the node.
//! - `host` runs the node, and `cluster` connects it to its peers. An [`Operator`] gives it orders.
//! - [`directory`] has the files of a node, and [`Local`] runs statements on them without a server.
//! - `gate` sets the terms for each new client. `tls` encrypts connections, with the files of [`certificates`], which
//!   `renewal` reads again.
//! - `limits` divides the open files and the memory, and `vital` notices a task that dies.

pub mod certificates;
mod checksum;
mod cluster;
pub mod directory;
mod expiry;
mod failure;
mod gate;
mod host;
mod hub;
mod job;
pub mod keys;
mod limits;
mod link;
mod local;
mod observe;
mod observer;
mod orphans;
mod passwords;
mod process;
mod renewal;
mod runtime;
pub mod script;
mod server;
pub mod settings;
mod space;
mod tls;
mod unix;
mod vital;
mod worker;
#[doc(hidden)]
pub mod x509;

pub use cluster::{Checks, Member, MemberState, Operator, OperatorError, Role, Status, backup_of_stopped, found};
pub use engine::node::ReplicaState;
pub use failure::Error;
pub use hub::STACK;
pub use local::{Diagnostic, Event, Local};
pub use server::{Options, Server};
pub use settings::{Settings, SharedSettings};

/// What the simulator and the program `orrery` need to host a server. It can change in any version.
#[doc(hidden)]
pub mod hosting {
    pub use crate::cluster::{Remote, found_on};
    pub use crate::host::Ending;
    pub use crate::job::Job;
    pub use crate::limits::machine::raise_open_file_limit;
    pub use crate::observe::{LOG, LogQueue, MetricsPort};
    pub use crate::observer::Observer;
    pub use crate::process::{Listeners, Process};
    pub use crate::runtime::real::{keep_alive, time};
    pub use crate::runtime::{Listener, Origin, Runtime, Socket, Task};
}
