//! The program `sim`. Everything but its allocator is in the library, so that tests can use it.

mod allocator;

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: allocator::Allocator = allocator::Allocator;

fn main() -> ExitCode {
    sim::cli::main()
}
