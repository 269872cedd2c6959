//! The program `sim`. Everything but its allocator is in the library, so that tests can use it.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: sim_harness::Allocator = sim_harness::Allocator;

fn main() -> ExitCode {
    sim::cli::main()
}
