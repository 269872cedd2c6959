//! Scenarios as plain data: workloads (the programs of clients), schedules of faults, and the environment of a cluster.
//!
//! A [`Scenario`] holds everything that decides how a simulated run goes. It is [drawn](Scenario::draw) from a seed or
//! [read](Scenario::from_json) from a trace, and replaying a trace needs no generator. Workloads use the [`Client`]
//! trait and never the simulator, so the same programs can run against a real cluster. The [`Recorder`] keeps what
//! clients saw, and [`judge()`] passes it to the checkers that fit the workload.
//!
//! A user's own tables, transactions and rules come from a scenario [`file`](mod@file).
//!
//! This crate does no I/O. The simulator runs the scenarios.

mod ballast;
mod client;
mod draw;
mod fate;
mod faults;
pub mod file;
mod judge;
mod overrides;
mod protocol;
mod recorder;
mod scenario;
mod shown;
mod summary;
mod validate;
mod workloads;

pub use ballast::Ballast;
pub use client::{Answer, BEGINNING_MS, Client, Executed, Failure, Rows};
pub use draw::{MAINTENANCE, Overrides, expand, regions};
pub use fate::{DiskFate, End, Fate, MessageFate, MessageKind};
pub use faults::{
    Activity, Aim, Damage, FAULT_RECORD, FAULTS_HEADER, Fault, FaultChoice, FaultClass, FaultKind, Later, Partition,
    Side, Target, When, World,
};
pub use judge::{CheckResult, Verdict, judge};
pub use protocol::{Protocol, ProtocolKind, Style};
pub use recorder::{FailedStatement, Observation, Recorder, Stats, Told};
pub use scenario::{
    ClientProgram, Clock, DiskOptions, EngineOptions, Latency, Mode, NetworkOptions, Scenario, Step, Upkeep,
};
pub use sim_hardware::streams;
pub use sim_harness::{FaultsMode, Layout, MAX_STEPS, Replacement, StorageOptions, knobs};
pub use validate::{Error, MAX_CLIENTS, MAX_NODES, MAX_STATEMENTS};
pub use workloads::{
    FinalRead, Guard, Isolation, MicroOperation, NextStep, Number, OnDelete, Operation, RowOperation, SchemaChange,
    Setup, SetupError, Start, Way, Workload, WorkloadKind, real, run_client, run_final, run_oldest, run_paced_client,
    run_setup, run_write,
};
