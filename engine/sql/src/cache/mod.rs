//! What the sessions of one node, or of one embedded database, remember of their queries.
//!
//! All of it is in memory, bounded, and unknown to other nodes. None of it changes a result.

mod clock;
pub(crate) mod decoded;
mod doorkeeper;
pub(crate) mod results;
pub(crate) mod usage;
pub(crate) mod workload;

pub use clock::ClockCache;
pub use doorkeeper::Doorkeeper;

#[derive(Default)]
pub struct QueryCaches {
    pub results: results::ResultCache,
    pub(crate) relations: decoded::Decoded,
    pub(crate) workload: workload::Workload,
    pub(crate) usage: std::sync::Arc<usage::Usage>,
    /// The name of each role by its number, when somebody last read all roles. Roles are stored by name.
    pub(crate) role_names: engine_base::latch::Latch<std::collections::BTreeMap<u32, String>>,
}

/// The content belongs to other sessions too, so it appears in no log.
impl std::fmt::Debug for QueryCaches {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QueryCaches").finish_non_exhaustive()
    }
}
