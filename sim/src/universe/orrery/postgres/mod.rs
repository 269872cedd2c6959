//! Clients that speak PostgreSQL's protocol to the sessions of the server, which here run on the simulated nodes.
//!
//! ```text
//! workload ─ client ─ batch ─ socket ══ segments over the network ══ host ─ engine_postgres::Connection ─ node
//! ```
//!
//! [`client`] takes the statements of any workload. [`batch`] turns each one into messages, in a [style](scenarios::Style) that
//! the seed draws, and a `Reply` turns the server's messages back into an output. So the checkers judge the sessions as they
//! judge the node. [`socket`] and [`host`] are the two ends of a [`tcp`] connection. The scripts of scenario files have a plain
//! [`driver`] in place of the first two.

mod batch;
mod client;
mod driver;
mod host;
mod socket;
mod tcp;

pub use client::PostgresClient;
pub use driver::Driver;
pub(super) use host::{Host, Order, Parts, client_of};
pub(super) use socket::Dialer;
pub use tcp::Segment;
