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

use std::path::Path;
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

/// What to type before the arguments to start this program again: `cargo run` with the same profile if Cargo has started it,
/// and otherwise the name under which it was called.
pub fn command() -> String {
    let declared = this().command;
    let (Some(options), Some(called)) = (declared.strip_prefix("cargo run "), std::env::args_os().next()) else {
        return declared.into();
    };
    let called = Path::new(&called);
    if std::env::var_os("CARGO_PKG_NAME").is_none() {
        word(called)
    } else if called.parent().is_some_and(|folder| folder.ends_with("release")) {
        format!("cargo run --release {options}")
    } else if called.parent().is_some_and(|folder| folder.ends_with("edit")) {
        format!("cargo run --profile edit {options}")
    } else {
        declared.into()
    }
}

/// A path as one word of a shell.
pub fn word(path: impl AsRef<Path>) -> String {
    let text = path.as_ref().to_string_lossy();
    shlex::Quoter::new().allow_nul(true).quote(&text).expect("only a NUL is refused").into_owned()
}

/// A subcommand of this program for a file, like `sim replay 'my failure.json'`.
pub fn command_for(subcommand: &str, file: impl AsRef<Path>) -> String {
    format!("{} {subcommand} {}", command(), word(file))
}
