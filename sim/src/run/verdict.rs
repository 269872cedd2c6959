//! Verdicts: how a run ended, as one line and as an exit code.

use sim_core::program::{DECLARED, Program};
pub use sim_core::verdict::{Finding, Verdict};

/// The revision of the source code that this program was built from.
pub const REVISION: &str = env!("ORRERY_REVISION");

// The linker builds the slice from one section of each object file. `linkme` checks the types.
#[allow(unsafe_code, reason = "a static is placed in a named section; nothing is called or dereferenced")]
#[linkme::distributed_slice(DECLARED)]
static PROGRAM: Program = Program { revision: REVISION, command: "cargo run -p sim --" };
