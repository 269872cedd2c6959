//! Tells a user who gives a file to the wrong command which command takes it.

use std::collections::BTreeMap;
use std::path::Path;

use serde::de::IgnoredAny;

use crate::program;
use crate::saved::Saved;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FileKind {
    Scenario,
    Trace,
    Results,
}

impl FileKind {
    /// `None` for any other file. The parser of the command then tells what is wrong with it.
    #[expect(clippy::zero_sized_map_values, reason = "a set would parse a list, and not the keys of an object")]
    pub fn of(file: &Saved) -> Option<Self> {
        match serde_json::from_slice::<BTreeMap<String, IgnoredAny>>(file.json()) {
            Ok(keys) if keys.contains_key("summary") => Some(Self::Results),
            Ok(keys) if keys.contains_key("scenario") && keys.contains_key("format") => Some(Self::Trace),
            Err(_) if file.path().extension().is_some_and(|extension| extension == "toml") => Some(Self::Scenario),
            _ => None,
        }
    }

    pub fn advice(self, path: &Path) -> anyhow::Error {
        let (what, command) = match self {
            Self::Scenario => ("is a scenario file", "--seed 1 --scenario"),
            Self::Trace => ("is a trace", "replay"),
            Self::Results => ("holds the results of a sweep", "merge"),
        };
        anyhow::anyhow!("{} {what}: try `{}`", path.display(), program::command_for(command, path))
    }

    /// Refuses a file of another kind.
    pub fn require(self, file: &Saved) -> anyhow::Result<()> {
        match Self::of(file) {
            Some(other) if other != self => Err(other.advice(file.path())),
            _ => Ok(()),
        }
    }
}
