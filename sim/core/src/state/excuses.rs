//! The file of excuses, which names the groups that do not fail a sweep.
//!
//! Each line is `GROUP # REASON`, with the id or the whole name of a group. There are no patterns, because a pattern would also
//! excuse the next bug. So would the id or the name of a broad symptom, whose groups need a line for each signature instead.

use std::path::Path;

use anyhow::ensure;
use commands::files;

use super::group::Group;
use super::review::GroupRow;
use super::symptom::Symptom;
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
        let text = files::read_text(path)?;
        let mut excuses = Vec::new();
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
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

    fn find(&self, key: &str) -> Option<&str> {
        self.0.iter().find(|excuse| excuse.group == key).map(|excuse| excuse.reason.as_str())
    }

    /// Why a whole group is excused.
    pub(super) fn reason(&self, id: &str, group: &Group) -> Option<&str> {
        if group.symptom.is_broad() {
            group.failures.names().map(|signature| self.find(signature)).collect::<Option<Vec<_>>>()?.pop()
        } else {
            self.find(id).or_else(|| self.find(&group.symptom.name()))
        }
    }

    /// Whether one failure of a group is excused.
    pub(super) fn covers(&self, id: &str, symptom: &Symptom, signature: &str) -> bool {
        if symptom.is_broad() { self.find(signature) } else { self.find(id).or_else(|| self.find(&symptom.name())) }
            .is_some()
    }

    /// Names the excuses that excuse nothing. That is no error, because a young state may not have met their groups yet.
    pub(super) fn warnings(&self, rows: &[GroupRow]) -> Vec<String> {
        let [open, closed] = [true, false].map(|is_open| {
            rows.iter().filter(|row| row.is_open() == is_open).flat_map(GroupRow::excuse_keys).collect::<Vec<_>>()
        });
        let warning = |Excuse { place, group, .. }: &Excuse| {
            if closed.contains(&group.as_str()) {
                format!("{place}: `{group}` is no longer seen, and its excuse would hide its return")
            } else if let Some(row) = rows.iter().find(|row| row.id == *group || row.name == *group) {
                format!(
                    "{place}: `{group}` would excuse other bugs too; write a line for each of {}",
                    row.excuse_keys().join(", ")
                )
            } else if open.is_empty() {
                format!("{place}: there is no group `{group}`")
            } else {
                format!("{place}: there is no group `{group}`; {}", suggest(group, open.iter().copied()))
            }
        };
        self.0.iter().filter(|excuse| !open.contains(&excuse.group.as_str())).map(warning).collect()
    }
}
