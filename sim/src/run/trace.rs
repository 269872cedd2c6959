//! The traces of the cluster. [`sim_core::trace`] reads and writes them.

use crate::run::Cluster;

/// The newest format that this version can read. It writes the same.
pub const FORMAT: u32 = 6;

/// A scenario, and how its run ended.
pub type Trace = sim_core::trace::Trace<Cluster>;

/// Why a trace cannot be read or written.
pub type Error = sim_core::trace::Error<Cluster>;

/// The newest format, as JSON Schema.
pub fn schema() -> serde_json::Value {
    schemars::schema_for!(Trace).to_value()
}
