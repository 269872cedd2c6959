//! The one command line of all programs on the core, so that they take the same flags, and print and exit alike.
//!
//! An [`Adapter`] makes a [`System`](crate::System) a *subject* of the commands. A program is a [`CommandLine`] with its
//! [`Subjects`], and perhaps subcommands of its own. A command learns its subject from `--system` or from its file, and returns its
//! exit code. Errors are only shown to the user, so they have no types of their own.

mod adapter;
mod arguments;
mod choices;
mod file_kind;
mod help;
mod line;
mod memory;
mod runs;
mod showing;
mod story;
mod subjects;
mod sweeps;
mod verify;

use std::io::Write;
use std::path::Path;

use anyhow::Context;

pub use adapter::{Adapter, Branching};
pub use arguments::{Merge, Reports, Shrink, Sweep, Why};
pub use choices::{Choices, Flag};
pub use help::Task;
pub use line::CommandLine;
#[doc(hidden)]
pub use memory::Memory;
pub use runs::refuse_same;
pub use subjects::Subjects;
pub use sweeps::{Output, seeds};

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

/// Refuses an output that would replace a file which the command has read.
pub fn spare_input(output: &Path) -> anyhow::Result<()> {
    anyhow::ensure!(
        !commands::files::is_input(output),
        "{} is an input of this command: write to another file",
        output.display()
    );
    Ok(())
}
