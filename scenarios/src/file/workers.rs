//! An application's own programs as the clients of a scenario file, in place of scripts.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use sim_core::file::table::{Item, Table};
use sim_core::file::{Flaw, quoted};
use sim_hardware::faults::{Error, FaultName, Selection};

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

/// An `[[invariant]]` with a `command`, which must exit with 0 when the workers have ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CommandInvariant {
    pub name: String,
    pub command: String,
}

/// What may happen to the clients of a real database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientFaults {
    pub reset: bool,
    /// These two need workers.
    pub kill: bool,
    pub pause: bool,
}

impl ClientFaults {
    pub fn of(selection: &Selection, has_workers: bool) -> Result<Self, Error> {
        let names = [FaultName::Reset, FaultName::Kill, FaultName::Pause].map(|name| (name, name));
        let names = &names[..if has_workers { names.len() } else { 1 }];
        let chosen = if *selection == Selection::Light { vec![FaultName::Reset] } else { selection.among(names)? };
        let has = |name| chosen.contains(&name);
        Ok(Self { reset: has(FaultName::Reset), kill: has(FaultName::Kill), pause: has(FaultName::Pause) })
    }
}

/// The variables that commands get from the simulator.
const OWN_VARIABLES: [&str; 14] = [
    "PATH",
    "DATABASE_URL",
    "PGHOST",
    "PGPORT",
    "PGUSER",
    "PGDATABASE",
    "PYTHONPYCACHEPREFIX",
    "WORKER",
    "SEED",
    "DATA",
    "NODE",
    "ADDRESS",
    "ADDRESSES",
    "N1",
];

/// The supervisor sets this variable for all programs.
const OF_ASSERTIONS: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";

/// Reads an `[environment]`. `is_taken` tells the variables that the simulator sets.
pub fn environment(item: Item<'_>, is_taken: fn(&str) -> bool) -> Result<BTreeMap<String, String>, Flaw> {
    let variable = |item: Item<'_>| {
        if item.key.is_empty() || item.key.contains(['=', '\0']) || is_taken(item.key) || item.key == OF_ASSERTIONS {
            let remedy = match item.key {
                "PATH" => "workers find your programs without it, and a cluster has the keys `programs` and `path`",
                OF_ASSERTIONS => "remove it: the simulator sets it, to read the assertions of your programs",
                _ => "choose another name",
            };
            return Err(item.flaw(format!("a file cannot set the variable {}", quoted(item.key)), remedy));
        }
        if item.text()?.contains('\0') {
            return Err(item.needs("a text without the character NUL"));
        }
        Ok((item.key.to_owned(), item.text()?.to_owned()))
    };
    item.entries()?.into_iter().map(variable).collect()
}

pub(super) fn is_own_variable(name: &str) -> bool {
    OWN_VARIABLES.contains(&name)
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
