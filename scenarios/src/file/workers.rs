//! An application's own programs as the clients of a scenario file, in place of scripts.

use serde::{Deserialize, Serialize};

use sim_core::file::Flaw;
use sim_core::file::table::{Item, Table};

/// Of all kinds together. Each is a process, and has a backend of PostgreSQL.
pub(super) const MAX_WORKERS: u32 = 32;

/// These keys of a file describe scripts, or their clients.
const OF_SCRIPTS: [&str; 10] =
    ["transaction", "clients", "ops", "duration", "timeout", "retry", "retries", "expect", "hot_spots", "variables"];

/// A `[[worker]]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Worker {
    pub name: String,
    /// For the shell. It finds the database in `DATABASE_URL`.
    pub command: String,
    /// How many copies run at once.
    pub count: u32,
    /// Whether a sweep may miss its success, or its writes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rare: bool,
}

pub(super) fn command(item: Item<'_>) -> Result<String, Flaw> {
    let text = item.text()?.trim();
    if text.is_empty() || text.contains('\0') {
        Err(item.needs("a command for the shell"))
    } else {
        Ok(text.to_owned())
    }
}

/// `name` reads the name of one table.
pub(super) fn read(
    top: &Table<'_>,
    mut name: impl FnMut(&Table<'_>) -> Result<String, Flaw>,
) -> Result<Vec<Worker>, Flaw> {
    let Some(list) = top.items.get("worker") else { return Ok(Vec::new()) };
    if let Some(item) = OF_SCRIPTS.iter().find_map(|key| top.items.get(key)) {
        return Err(
            item.flaw(format!("`{}` is for scripts, and this file has workers", item.key), "remove one of the two")
        );
    }
    let worker = |item: Item<'_>| {
        let table = item.table(&["name", "command", "count", "rare"])?;
        Ok(Worker {
            name: name(&table)?,
            command: command(table.one_of("worker", &["command"])?)?,
            count: table.get("count", |item| item.number(1..=MAX_WORKERS))?.unwrap_or(1),
            is_rare: table.flag("rare")?,
        })
    };
    let workers = list.list().into_iter().map(worker).collect::<Result<Vec<_>, Flaw>>()?;
    match workers.iter().map(|worker| worker.count).sum() {
        1..=MAX_WORKERS => Ok(workers),
        count => Err(list.flaw(format!("the file has {count} workers"), format!("give it 1 to {MAX_WORKERS}"))),
    }
}
