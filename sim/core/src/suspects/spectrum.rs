//! What one run has shown.

use std::collections::BTreeSet;
use std::fmt;

use engine_base::check;
use engine_base::probe::PROBES;

use super::symbols;
use crate::branch::PLANTED;
use crate::report::Report;

/// How many characters of a line of a log count.
const LINE: usize = 120;

/// Something that a run shows, or does not show.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sign {
    /// The run breaks a rule that a function should keep, as [`System::broken_rules`](crate::System::broken_rules) names it.
    Rule(String),
    /// This function is on the stack of a panic.
    Panic(String),
    Probe {
        name: String,
        function: Option<&'static str>,
    },
    /// The run enters the basic block at this address.
    Block(usize),
    Fault(String),
    LogLine(String),
}

impl Sign {
    pub fn address(&self) -> Option<usize> {
        if let Self::Block(address) = self { Some(*address) } else { None }
    }

    pub fn function(&self) -> Option<&str> {
        match self {
            Self::Rule(place) => place.split('`').nth(1),
            Self::Panic(function) => Some(function),
            Self::Probe { function, .. } => *function,
            Self::Block(address) => symbols::containing(*address).map(|symbol| symbol.path.as_str()),
            Self::Fault(_) | Self::LogLine(_) => None,
        }
    }

    /// The path of the function, up to its type.
    pub fn module(&self) -> Option<&str> {
        let (path, _) = self.function()?.rsplit_once("::")?;
        Some(path.find(char::is_uppercase).map_or(path, |start| path[..start].trim_end_matches(':')))
    }

    /// Like `` `commit` in engine::node ``.
    pub fn who(&self) -> String {
        if let Self::Rule(place) = self {
            return place.clone();
        }
        let function = self.function().and_then(|path| path.rsplit_once("::"));
        function.map_or_else(|| "the run".to_owned(), |(module, name)| format!("`{name}` in {module}"))
    }
}

impl fmt::Display for Sign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let who = self.who();
        match self {
            Self::Rule(place) => write!(f, "{place} breaks its rule"),
            Self::Panic(_) => write!(f, "{who} is on the stack of the panic"),
            Self::Probe { name, .. } => write!(f, "{who} passes the probe \"{name}\""),
            Self::Block(address) => {
                let is_first = symbols::containing(*address).is_some_and(|symbol| symbol.address == *address);
                write!(f, "{who} {}", if is_first { "runs" } else { "takes a branch" })
            }
            Self::Fault(name) => write!(f, "the fault \"{name}\" happens"),
            Self::LogLine(line) => write!(f, "a program prints {line:?}"),
        }
    }
}

pub(super) fn of_report(report: &Report, is_tested: &dyn Fn(&str) -> bool) -> impl Iterator<Item = Sign> {
    // A step check only notices a bug, and a real bug has no probe that says when it acts.
    let names = report.probes.keys().filter(|name| *name != PLANTED && !name.starts_with(check::PREFIX));
    let probes = names.map(move |name| Sign::Probe {
        name: name.clone(),
        function: PROBES
            .iter()
            .find(|probe| probe.name == name)
            .and_then(symbols::function_around)
            .filter(|path| is_tested(path)),
    });
    let faults = report.counts.faults.iter().filter(|(_, count)| **count > 0);
    probes.chain(faults.map(|(name, _)| Sign::Fault(name.clone())))
}

/// Words with digits are replaced, so that the lines which one place in the code prints are equal.
pub(super) fn of_log(log: &[String]) -> BTreeSet<Sign> {
    let pattern = |line: &String| {
        let words = line.split([' ', '"', ',']).filter(|word| !word.is_empty());
        let mut words: Vec<&str> = words.map(|word| if word.contains(char::is_numeric) { "#" } else { word }).collect();
        words.dedup();
        Sign::LogLine(words.join(" ").chars().take(LINE).collect())
    };
    log.iter().map(pattern).collect()
}
