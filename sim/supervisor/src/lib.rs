//! Runs unmodified Linux programs deterministically, and tests what a power loss does to their files.
//!
//! The kernel does the work, and the supervisor decides when. It stops each thread at each system call with `ptrace`, lets only
//! one thread run at a time, and answers the calls for time and randomness itself (Navarro Leija et al., "Reproducible
//! Containers", 2020). From the lowest layer to the highest:
//!
//! | module | what it does |
//! |---|---|
//! | `kernel` | safe functions around the system calls that need `unsafe` |
//! | `contents`, `tree`, `recording` | a file and a directory as data, and the changes that a run has made to them |
//! | `processor` | the one processor that programs see, and what the supervisor knows about machine code |
//! | `run`, `film`, `refusal` | what a run gets and gives, the list of its calls, and those that were refused |
//! | [`stack`], `assertions` | where its threads stand, and what its programs say about themselves |
//! | `view`, `dependencies` | the files that a run sees, and what a trace records of its machine |
//! | `tracer` | schedules the threads, and imitates their calls |
//! | `sandbox` | starts the tracer in namespaces of its own |
//! | `crash` | makes the images that a power loss could leave of a recording, and judges and shrinks them |
//! | [`cluster`] | plays several servers and their clients under the faults of a plan |
//! | `worker` | plays a run in a new process, for callers with threads |
//! | `cli` | `sim exec`, `sim crash` and `sim core` |
//!
//! On other systems than Linux on x86-64, this crate is empty.

#![deny(clippy::print_stdout, clippy::print_stderr, reason = "they panic at a closed pipe: use `commands::output`")]
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the programs are real, and so are their files"
)]

mod assertions;
mod cache;
mod cli;
pub mod cluster;
mod contents;
mod crash;
#[doc(hidden)]
pub mod dependencies;
mod error;
mod film;
mod kernel;
mod processor;
mod recording;
mod refusal;
mod run;
mod sandbox;
pub mod stack;
mod tracer;
mod tree;
#[doc(hidden)]
pub mod view;
#[doc(hidden)]
pub mod worker;

pub use cli::{Command, CoreArguments, add_subjects, main, run_as_worker};
pub use error::Error;
pub use film::{compare as compare_films, diff, is_film};
