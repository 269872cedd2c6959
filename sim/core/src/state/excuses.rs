//! The file of excuses, which names the groups that do not fail a sweep.
//!
//! Each line is `GROUP # REASON`, with the id or the whole name of a group. There are no patterns, because a pattern would also
//! excuse the next bug.

use std::path::Path;

use anyhow::{Context as _, ensure};
use commands::files;

use crate::hardware::spelling::suggest;

#[derive(Default)]
pub(crate) struct Excuses(Vec<Excuse>);

struct Excuse {
    /// The file and the line.
    place: String,
    group: String,
    reason: String,
}

impl Excuses {
    pub fn read(path: Option<&Path>) -> anyhow::Result<Self> {
        let Some(path) = path else { return Ok(Self::default()) };
        let text = String::from_utf8(files::read(path)?)
            .with_context(|| format!("{} is not text in UTF-8", path.display()))?;
        let mut excuses = Vec::new();
        for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let place = format!("{}:{number}", path.display());
            let (group, reason) = line.split_once('#').unwrap_or((line, ""));
            ensure!(!reason.is_empty(), "{place}: an excuse needs a reason: write `GROUP # REASON`");
            excuses.push(Excuse { place, group: group.trim().into(), reason: reason.trim().into() });
        }
        Ok(Self(excuses))
    }

    pub(super) fn reason(&self, id: &str, name: &str) -> Option<&str> {
        self.0.iter().find(|excuse| excuse.group == id || excuse.group == name).map(|excuse| excuse.reason.as_str())
    }

    /// Names the excuses that excuse nothing. That is no error, because a young state may not have met their groups yet. The lists
    /// have the ids and the names of groups.
    pub(super) fn warnings(&self, open: &[&str], closed: &[&str]) -> Vec<String> {
        let warning = |Excuse { place, group, .. }: &Excuse| {
            if closed.contains(&group.as_str()) {
                format!("{place}: `{group}` is no longer seen, and its excuse would hide its return")
            } else if open.is_empty() {
                format!("{place}: there is no group `{group}`")
            } else {
                format!("{place}: there is no group `{group}`; {}", suggest(group, open.iter().copied()))
            }
        };
        self.0.iter().filter(|excuse| !open.contains(&excuse.group.as_str())).map(warning).collect()
    }
}
