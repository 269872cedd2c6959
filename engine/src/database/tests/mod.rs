//! Tests of what SQL scripts cannot show: files, threads, and sessions that interrupt each other.

mod as_of;
mod dependents;
#[cfg(unix)]
mod files;
mod full;
mod growth;
mod hash;
mod hidden_values;
mod keys;
mod large;
mod locks;
mod many_joins;
mod panics;
mod parallel;
mod prepared;
mod schedules;
mod schema_changes;
mod sessions;
mod settings;
mod threads;
mod upkeep;
mod vacuum;

use super::*;

/// Each run then makes the same plans, and does all work in the thread that is measured.
fn without_upkeep_thread() -> Database<Memory> {
    Database::on(Memory::new(), DatabaseOptions::default()).unwrap()
}

const fn is_shared<T: Clone + Send + Sync>() {}
const fn is_sent<T: Send>() {}

/// Threads can share a database, and each can have sessions of its own.
const _: () = {
    is_shared::<Database<Memory>>();
    is_sent::<Session<Memory>>();
    is_sent::<Prepared>();
};

#[cfg(unix)]
const _: () = {
    is_shared::<Database<BitCask<OsDisk>>>();
    is_sent::<Session<BitCask<OsDisk>>>();
};
