//! Takes a backup of a server as an operator does, and restores it on a new machine.

use std::rc::Rc;
use std::time::Duration;

use anyhow::Context as _;
use engine::node::BackupReader;

use super::machines::{Machine, World};

/// The operator gives up on a machine that takes no connection for so long.
const PATIENCE: Duration = Duration::from_secs(8);

/// Machines have numbers of one byte. Those above this are kept for members and trials.
pub(super) const LAST_MACHINE: usize = 200;

#[derive(Debug, thiserror::Error)]
pub(super) enum BackupError {
    /// A fault can explain this.
    #[error("a backup cannot be taken: {0}")]
    NotTaken(String),
    /// No fault explains this.
    #[error("a complete backup cannot be restored: {0}")]
    NotRestored(String),
}

/// Returns a new guest with a backup of this machine. It has not started yet.
pub(super) async fn restore(world: &World, machine: &Machine) -> Result<Rc<Machine>, BackupError> {
    restore_with_pause(world, machine, async {}).await
}

/// Like [`restore`], for an operator who waits for `pause` after the first part of the backup.
pub(super) async fn restore_with_pause(
    world: &World,
    machine: &Machine,
    pause: impl Future<Output = ()>,
) -> Result<Rc<Machine>, BackupError> {
    let file = take(world, machine, pause).await.map_err(|error| BackupError::NotTaken(format!("{error:#}")))?;
    if world.machines().len() >= LAST_MACHINE {
        return Err(BackupError::NotTaken("no machine is left for it".into()));
    }
    let guest = world.add_machine(true);
    load(&file, &guest, world.runtime.time()).map_err(|error| BackupError::NotRestored(format!("{error:#}")))?;
    Ok(guest)
}

async fn take(world: &World, machine: &Machine, pause: impl Future<Output = ()>) -> anyhow::Result<Vec<u8>> {
    let remote = world.remote(machine);
    let mut socket = world.runtime.timeout(PATIENCE, remote.begin_backup(false)).await.context("no connection")??;
    let mut file = remote.continue_backup(&mut socket).await?.context("the backup is empty")?;
    pause.await;
    while let Some(part) = remote.continue_backup(&mut socket).await? {
        file.extend(part);
    }
    Ok(file)
}

fn load(file: &[u8], guest: &Machine, now: u64) -> anyhow::Result<()> {
    let files = guest.unlock()?;
    let store = guest.store.get();
    BackupReader::new(file)?.load(store.open(&files)?, |_| {})?;
    server::directory::rescue_on(&files, files.clone(), "restored".as_ref(), store.open(&files)?, now)?;
    Ok(())
}
