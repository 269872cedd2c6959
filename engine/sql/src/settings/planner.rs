//! The settings that steer the optimizer. They change plans, and never results.

/// Which methods the optimizer may choose. It still uses one that is off where no other one serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Planner {
    pub hash_aggregate: bool,
    pub hash_join: bool,
    pub index_only_scan: bool,
    pub index_scan: bool,
    pub merge_join: bool,
    pub nested_loop: bool,
    pub full_scan: bool,
    pub sort: bool,
    /// Whether it uses and teaches the [model](super::learned).
    pub learns: bool,
}

impl Default for Planner {
    fn default() -> Self {
        Self {
            hash_aggregate: true,
            hash_join: true,
            index_only_scan: true,
            index_scan: true,
            merge_join: true,
            nested_loop: true,
            full_scan: true,
            sort: true,
            learns: false,
        }
    }
}
