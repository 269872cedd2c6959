//! Decides whether the exit of a server counts against it.
//!
//! Many databases abort on purpose when their disk fails, so only a *crash* on a sound disk counts. An orderly exit has more
//! excuses: a correct server may stop when it has lost its lease or its peers, or finds the lock of its last life.

use std::ops::RangeInclusive;
use std::time::Duration;

use nix::sys::signal::Signal::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV};
use serde::Serialize;
use sim_supervisor::cluster::{EventKind, Exit, Outcome};

use crate::faults::Kind;
use crate::scenario::Scenario;

/// A server that outlives the report of an exception by this time has caught it.
const UNWINDING: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Unprovoked {
    /// By a signal such as SIGSEGV, a panic or an uncaught exception.
    Crash,
    Exit,
}

/// Whether a line of a log is the first one of a panic in Go or Rust.
pub(crate) fn begins_panic(line: &str) -> bool {
    line.starts_with("panic: ") || line.starts_with("fatal error: ") || line.contains(" panicked at ")
}

/// Whether Python, Java or Node.js prints this line for an uncaught exception.
pub(crate) fn reports_exception(line: &str) -> bool {
    ["Traceback (most recent call last)", "Exception in thread ", "Node.js v"].iter().any(|it| line.starts_with(it))
}

/// Judges the exit of a node at this time. `None` if it has a cause, or the file allows it.
pub(crate) fn judge(
    scenario: &Scenario,
    outcome: &Outcome,
    own: usize,
    time: Duration,
    exit: Exit,
) -> Option<Unprovoked> {
    // As a shell reports it.
    let code = match exit {
        Exit::Code(code) => code,
        Exit::Signal(signal) => 128 + signal,
    };
    let earlier = || outcome.events.iter().filter(|event| event.time <= time);
    let start = earlier().rfind(|event| event.kind == EventKind::Started { node: own });
    let start = start.expect("a server starts before it exits").time;
    let has_bad_disk = earlier().any(|event| match event.kind {
        EventKind::DiskFailed { node, .. } => node == own && event.time >= start,
        // That damage shows only after a restart.
        EventKind::FaultBegan { fault } => {
            let about = scenario.about(&scenario.faults[fault]);
            (about.kind, about.node) == (Kind::DroppedPages, Some(own))
        }
        _ => false,
    });
    if has_bad_disk || scenario.cluster.nodes[own].exits.iter().any(|allowed| i32::from(*allowed) == code) {
        return None;
    }
    let has_logged = |times: RangeInclusive<Duration>, is_it: fn(&str) -> bool| {
        outcome.logs[own].iter().any(|line| times.contains(&line.time) && is_it(&line.text))
    };
    // These are the codes of a panic in Go and Rust, but a shell exits with 2 for its own errors.
    let has_panicked = matches!(code, 2 | 101) && has_logged(start..=time, begins_panic);
    if has_panicked || [SIGILL, SIGABRT, SIGBUS, SIGFPE, SIGSEGV].into_iter().any(|signal| code == 128 + signal as i32)
    {
        return Some(Unprovoked::Crash);
    }
    // All nodes start at once, so one may miss its peers at first.
    if !earlier().any(|event| event.kind == EventKind::ClientsStarted) {
        return None;
    }
    if code == 1 && has_logged(start.max(time.saturating_sub(UNWINDING))..=time, reports_exception) {
        return Some(Unprovoked::Crash);
    }
    (!earlier().any(|event| may_stop_server(scenario, &event.kind))).then_some(Unprovoked::Exit)
}

/// Slowness is no reason to stop, and neither is trouble with the connection of a client.
fn may_stop_server(scenario: &Scenario, event: &EventKind) -> bool {
    let EventKind::FaultBegan { fault } = *event else { return matches!(event, EventKind::DiskFailed { .. }) };
    let kind = scenario.about(&scenario.faults[fault]).kind;
    let has_peers = scenario.cluster.nodes.len() > 1;
    kind.is_crash()
        || matches!(kind, Kind::Pause | Kind::Clock)
        || has_peers && matches!(kind, Kind::Partition | Kind::Reset)
}
