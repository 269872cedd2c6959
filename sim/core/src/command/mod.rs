//! The one command line of all programs on the core, so that they take the same flags, and print and exit alike.
//!
//! An [`Adapter`] makes a [`System`](crate::System) a *subject* of the commands. A program is a [`CommandLine`] with its
//! [`Subjects`], and perhaps subcommands of its own. A command learns its subject from `--system` or from its file, and returns its
//! exit code. Errors are only shown to the user, so they have no types of their own.

mod adapter;
mod arguments;
mod caption;
mod choices;
mod file_kind;
mod help;
mod keep;
mod line;
mod memory;
mod runs;
mod showing;
mod subjects;
mod sweeps;
mod testing;
mod verify;
mod whatif;

use std::path::Path;

use anyhow::Context;
pub use commands::output::say;

pub use adapter::{Adapter, Branching};
pub use arguments::{Jobs, Merge, Reports, Shrink, Sweep, Why};
pub use caption::Caption;
pub use choices::{Choices, Flag};
pub use help::Task;
pub use line::CommandLine;
#[doc(hidden)]
pub use memory::Memory;
pub use runs::refuse_same;
pub use subjects::Subjects;
pub use sweeps::{Output, seeds};
pub use whatif::{ChangedOperation, Difference, WhatIf};

/// Prints a list, or another result that is no verdict. A verdict is printed with [`say`], which cannot fail.
pub fn print(text: &str) -> anyhow::Result<()> {
    commands::output::print(text).context("cannot write to standard output")
}

pub fn print_json(value: &impl serde::Serialize) -> anyhow::Result<()> {
    print(&json_text(value))
}

pub fn say_json(value: &impl serde::Serialize) {
    say(&json_text(value));
}

fn json_text(value: &impl serde::Serialize) -> String {
    serde_json::to_string_pretty(value).expect("a result is plain data") + "\n"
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
