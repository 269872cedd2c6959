//! The trial of checkpoints by time: a write leaves the log of the store, though that log is short and nobody asks.

use server::directory::STORE;

use super::machines::{Machine, World};
use super::sql::Connection;
use super::trials::{Broken, require};

/// The time for a checkpoint that is under way, and for the next one.
const PATIENCE_SECONDS: u64 = 30;

pub(super) async fn hold(world: &World, machine: &Machine) -> Result<(), Broken> {
    let Some(interval_ms) = machine.store.get().checkpoint_interval_ms else { return Ok(()) };
    let old = logs(machine);
    Connection::open(world, machine).await?.query("UPDATE trials SET v = 'checkpoint' WHERE k = 0").await?;
    let are_gone = async || !logs(machine).iter().any(|log| old.contains(log));
    require(world.within(2 * u64::from(interval_ms).div_ceil(1_000) + PATIENCE_SECONDS, are_gone).await, || {
        format!("n{} keeps one of the logs {old:?} despite a checkpoint interval of {interval_ms} ms", machine.number)
    })
}

fn logs(machine: &Machine) -> Vec<String> {
    let is_log = |path: &String| {
        let name = path.strip_prefix(STORE).and_then(|name| name.split_once('.'));
        matches!(name, Some(("/log" | "/wal", number)) if number.parse::<u64>().is_ok())
    };
    machine.disk.files().into_iter().map(|(path, _)| path).filter(is_log).collect()
}
