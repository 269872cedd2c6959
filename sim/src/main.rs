//! The program `sim`. Everything is in the library, so that tests can use it.

use std::process::ExitCode;

/// The allocator of the system takes a tenth of the time of a universe.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    sim::cli::main()
}
