//! What only the program that uses the core knows: its revision, and the command that starts it.
//!
//! Verdicts, traces and summaries name both. The program declares them once, and the linker brings them here. So the core
//! is not compiled again when the source of a system changes.
//!
//! ```
//! use sim_core::program::{self, DECLARED, Program};
//!
//! #[linkme::distributed_slice(DECLARED)]
//! static PROGRAM: Program = Program { revision: "4a0f594", command: "cargo run --" };
//!
//! assert_eq!(program::this().revision, "4a0f594");
//! ```

#[derive(Debug)]
pub struct Program {
    /// The revision of the source code.
    pub revision: &'static str,
    /// What a user types before the arguments, like `cargo run -p sim --`.
    pub command: &'static str,
}

/// Holds the declaration of the program, if it has one.
#[linkme::distributed_slice]
pub static DECLARED: [Program];

/// The program that runs.
pub fn this() -> &'static Program {
    assert!(DECLARED.len() <= 1, "a program is declared once: {:?}", &DECLARED[..]);
    DECLARED.first().unwrap_or(&Program { revision: "unknown", command: "sim" })
}
