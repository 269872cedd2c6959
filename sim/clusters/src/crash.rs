//! Tells the crash of a server from its other exits.
//!
//! Many databases abort on purpose when their disk fails, so only a crash on a sound disk counts against them.

use std::time::Duration;

use nix::sys::signal::Signal::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV};
use sim_supervisor::cluster::{DiskFailure, EventKind, Exit, FaultKind, Outcome};

use crate::scenario::Scenario;

/// Whether a line of a log is the first one of a panic in Go or Rust.
pub(crate) fn begins_panic(line: &str) -> bool {
    line.starts_with("panic: ") || line.starts_with("fatal error: ") || line.contains(" panicked at ")
}

/// Whether the exit of a node at this time is a crash that its disk does not excuse.
pub(crate) fn is_unprovoked(scenario: &Scenario, outcome: &Outcome, own: usize, time: Duration, exit: Exit) -> bool {
    let mut earlier = outcome.events.iter().filter(|event| event.time <= time);
    let start = earlier.clone().rfind(|event| event.kind == EventKind::Started { node: own });
    let life = start.expect("a server starts before it exits").time..=time;
    let is_excused = earlier.any(|event| match event.kind {
        EventKind::DiskFailed { node, .. } => node == own && life.contains(&event.time),
        // That damage shows only after a restart.
        EventKind::FaultBegan { fault } => matches!(
            scenario.faults[fault].kind,
            FaultKind::FailingDisk { node, failure: DiskFailure::Drop, .. } if node == own
        ),
        _ => false,
    });
    // A shell reports a signal as a code above 128.
    let is_signal = |signal| exit == Exit::Signal(signal as i32) || exit == Exit::Code(128 + signal as i32);
    // These are the codes of a panic in Go and Rust, but a shell exits with 2 for its own errors.
    let has_panicked = matches!(exit, Exit::Code(2 | 101))
        && outcome.logs[own].iter().any(|line| life.contains(&line.time) && begins_panic(&line.text));
    !is_excused && (has_panicked || [SIGILL, SIGABRT, SIGBUS, SIGFPE, SIGSEGV].into_iter().any(is_signal))
}
