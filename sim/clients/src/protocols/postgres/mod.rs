//! PostgreSQL's protocol. `sim real` uses the same [`Connection`] for servers outside of the supervisor.

mod address;
mod connection;
mod store;

pub use address::Address;
pub use connection::{Broken, Connection, Reply, is_in_doubt, set_isolation};
pub(crate) use store::Postgres;
