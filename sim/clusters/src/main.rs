//! The commands of `sim` for clusters of other programs, as a program that builds without the simulator of Orrery.

use std::process::ExitCode;

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn main() -> ExitCode {
    use sim_core::program::{DECLARED, Program};

    #[linkme::distributed_slice(DECLARED)]
    static PROGRAM: Program = Program { revision: "unknown", command: "sim-clusters" };

    sim_clusters::main()
}

#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
fn main() -> ExitCode {
    eprintln!("error: the supervisor needs Linux on x86-64");
    ExitCode::from(2)
}
