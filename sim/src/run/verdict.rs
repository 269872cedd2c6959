//! Verdicts: how a run ended, as one line and as an exit code.

pub use sim_core::verdict::{Finding, Verdict};

/// The revision of the source code that this program was built from.
pub const REVISION: &str = env!("ORRERY_REVISION");

sim_harness::declare_program!(REVISION, "cargo run -p sim --");
