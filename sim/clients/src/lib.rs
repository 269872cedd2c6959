//! Clients of PostgreSQL, Redis and etcd with general workloads, and the judge of what they saw.
//!
//! A client is an ordinary program with threads and blocking sockets. It runs under the supervisor, which makes its time virtual
//! and its runs repeatable. It starts three times, once for each [`Phase`], and prints a history. The [`Judge`] runs outside, and
//! needs only that history, so it also serves programs in other languages.
//!
//! | module | what it does |
//! | --- | --- |
//! | `options`, `client` | what a user asks for, and which combinations make sense |
//! | `protocols` | give each kind of server the same few operations, and say what an error means for them |
//! | `workloads` | draw calls that consist of these operations |
//! | `session`, `pace`, `history` | find a node, wait for the next turn, and print a call |
//! | `phases`, `sql` | the program, for the general workloads and for a user's scenario file |
//! | `judge` | hands a history to the checker that fits the promise |

#![deny(clippy::print_stdout, clippy::print_stderr, reason = "they panic at a closed pipe: use `commands::output`")]
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "a real program, with clocks and threads")]

mod client;
mod error;
mod history;
mod judge;
mod options;
mod pace;
mod phases;
mod protocols;
mod session;
mod sql;
mod workloads;

pub use client::{Client, OwnServer};
pub use error::Error;
pub use judge::{Judge, Judgement, Operation, Symptom, Verdict};
pub use options::{Options, Promise, Protocol, Reads, Workload};
pub use phases::{Phase, main};
pub use protocols::postgres;
pub use sql::story::{Cut, Story, Turn};
#[doc(hidden)]
pub use sql::story::{Frame, Progress};
#[doc(hidden)]
pub use sql::{Forecast, read_scenario_for};
pub use sql::{complete, port_of, read_scenario, read_scenario_for_server};
