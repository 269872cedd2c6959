//! The commands that all programs on the core share, so that they print and exit alike.
//!
//! A program parses its own arguments, chooses its system, and calls these functions. Each command returns its exit code.
//! Errors are only shown to the user, so they have no types of their own.

mod arguments;
mod runs;
mod sweeps;

use std::io::Write;

use anyhow::Context;

pub use arguments::{Merge, Reports, Shrink, Sweep, Why};
pub use runs::{play_seed, refuse_same, replay, show, shrink_trace};
pub use sweeps::{Output, merge_system, seeds};

pub fn print(text: &str) -> anyhow::Result<()> {
    match std::io::stdout().write_all(text.as_bytes()) {
        // The reader closed the pipe, as `head` does. That is no error.
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        result => result.context("cannot write to standard output"),
    }
}

pub fn print_json(value: &impl serde::Serialize) -> anyhow::Result<()> {
    print(&(serde_json::to_string_pretty(value)? + "\n"))
}
