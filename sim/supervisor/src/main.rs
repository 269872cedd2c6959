//! `sim exec`, `sim crash` and `sim diff` as a small program, which builds without Orrery's engine.

use std::process::ExitCode;

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn main() -> ExitCode {
    sim_supervisor::main()
}

#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
fn main() -> ExitCode {
    eprintln!("error: the supervisor needs Linux on x86-64");
    ExitCode::from(2)
}
