//! The program `orrery`: the command line without plugins.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// Statements allocate a lot of short-lived memory, which takes less time with this allocator.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    cli::main(Vec::new())
}
