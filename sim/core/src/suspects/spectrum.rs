//! What one run has shown.

use std::backtrace::Backtrace;

use engine_base::probe::PROBES;
use serde::Serialize;

use super::symbols::{self, Symbol};
use crate::branch::PLANTED;
use crate::report::Report;

/// The first call of a function in a run.
pub(super) struct Call {
    pub function: &'static Symbol,
    pub caller: Option<&'static Symbol>,
}

/// Something that a run shows, or does not show.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) enum Sign {
    /// The run breaks a rule that a function should keep. The text is like `` `commit` in src/store.rs ``.
    Rule(String),
    /// A function is on the stack of a panic, so many functions away from it.
    Panic {
        function: String,
        depth: usize,
    },
    Probe {
        name: String,
        function: Option<&'static str>,
    },
    /// A function has a piece of code for each of its closures and type arguments.
    Entry {
        function: &'static str,
        address: usize,
        bytes: usize,
    },
    /// A function is the first one that calls another.
    Call {
        function: &'static str,
        callee: &'static str,
    },
    Fault(String),
}

pub(super) fn of_report(report: &Report) -> impl Iterator<Item = Sign> {
    let probes = report.probes.keys().filter(|name| *name != PLANTED).map(|name| Sign::Probe {
        name: name.clone(),
        function: PROBES.iter().find(|probe| probe.name == name).and_then(symbols::function_around),
    });
    let faults = report.counts.faults.iter().filter(|(_, count)| **count > 0);
    probes.chain(faults.map(|(name, _)| Sign::Fault(name.clone())))
}

pub(super) fn of_calls(calls: Vec<Call>, is_tested: &dyn Fn(&str) -> bool) -> Vec<Sign> {
    let mut signs = Vec::new();
    for Call { function: Symbol { path, address, bytes, .. }, caller } in calls {
        signs.push(Sign::Entry { function: path, address: *address, bytes: *bytes });
        let caller = caller.filter(|caller| is_tested(&caller.path) && caller.path != *path);
        signs.extend(caller.map(|caller| Sign::Call { function: &caller.path, callee: path }));
    }
    signs
}

pub(super) fn of_panic(backtrace: &Backtrace, is_tested: &dyn Fn(&str) -> bool) -> Vec<Sign> {
    // The standard library offers the frames only as text, in lines like `  7: name`.
    let text = backtrace.to_string();
    let names = text.lines().filter_map(|line| Some(symbols::function_of(line.split_once(": ")?.1)));
    let mut functions: Vec<String> = names.filter(|function| is_tested(function)).collect();
    functions.dedup();
    functions.into_iter().enumerate().map(|(depth, function)| Sign::Panic { function, depth }).collect()
}
