//! The trial of a follower that falls so far behind that a snapshot replaces its store.
//!
//! That happens in the middle of a backup or of a long statement on this follower, or the power fails at some step of the installation.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join;
use madsim::time::sleep;

use super::backup::{self, BackupError};
use super::faults::cut;
use super::machines::{Machine, World};
use super::run::settle;
use super::sql::Connection;
use super::trials::{Broken, require};
use crate::mixed::Failure;

/// With a longer log, it would take too many writes to compact it.
pub(super) const MOST_LOG_BYTES: u32 = 64 << 10;

/// Longer than it takes to fall behind.
const PATIENCE: Duration = Duration::from_mins(2);

const ROWS: usize = 200;

/// 512 bytes that compression does not shorten. They depend on `k`.
const TEXT: &str = "(SELECT string_agg(md5((k * 16 + g)::text), '') FROM generate_series(1, 16) g)";

pub(super) async fn hold(world: &Rc<World>) -> Result<(), Broken> {
    let leader = world.settled_leader().await?;
    let mut others = world.members();
    others.sort_by_key(|member| member.number == leader.number);
    let follower = others.remove(world.below(others.len() - 1));
    let mut writer = Connection::open(world, &leader).await?;
    writer.query("CREATE TABLE lagging (k int PRIMARY KEY, v text)").await?;
    for first in (0..ROWS).step_by(20) {
        writer
            .query(&format!("INSERT INTO lagging SELECT k, {TEXT} FROM generate_series({first}, {first} + 19) k"))
            .await?;
    }
    require_rows(world, &follower, ROWS).await?;
    let variant = world.below(3);
    let collects = variant == 2;
    let mut fall_behind = async || {
        cut(world, std::slice::from_ref(&follower), &others, true);
        writer.query("DELETE FROM lagging WHERE k % 2 = 1").await?;
        if collects {
            // The snapshot then has no trace of these rows. VACUUM waits until the follower counts as silent.
            writer.patience += PATIENCE;
            writer.query("VACUUM").await?;
        }
        // The log is compacted at twice its size, and only up to a flush, which comes after at most 100 entries.
        for k in 0..110 + world.scenario.raft_log_size / 1_024 {
            writer.query(&format!("UPDATE lagging SET v = repeat(md5('{k}'), 64) WHERE k = 0")).await?;
        }
        world.network.cut([].into());
        Ok::<(), Broken>(())
    };
    match variant {
        0 => beside_a_backup(world, &follower, fall_behind).await?,
        1 => beside_a_statement(world, &follower, fall_behind).await?,
        _ => {
            // The first steps clear the store.
            let turns = world.below(8).min(world.below(8));
            follower.join.spared_turns_of_install.set(Some(turns));
            fall_behind().await?;
        }
    }
    settle(world).await?;
    follower.join.spared_turns_of_install.set(None);
    settle(world).await?;
    require_rows(world, &follower, ROWS / 2).await?;
    Ok(Connection::open(world, &leader).await?.query("DROP TABLE lagging").await.map(drop)?)
}

/// The statement may fail, but its client must get an answer.
async fn beside_a_statement(
    world: &Rc<World>,
    follower: &Machine,
    fall_behind: impl AsyncFnOnce() -> Result<(), Broken>,
) -> Result<(), Broken> {
    let mut client = Connection::open(world, follower).await?;
    client.patience += PATIENCE;
    follower.jobs_held.extend(PATIENCE);
    let install = async {
        sleep(Duration::from_millis(100)).await;
        let result = fall_behind().await;
        sleep(Duration::from_millis(world.below(3_000) as u64)).await;
        follower.jobs_held.release();
        result
    };
    let (answer, result) = join(client.query("SELECT count(*) FROM generate_series(1, 20000)"), install).await;
    result?;
    require(!matches!(answer, Err(Failure::Lost)), || "a statement has no answer after a snapshot".into())
}

/// The backup may fail, but if it ends, it must be whole.
async fn beside_a_backup(
    world: &Rc<World>,
    follower: &Machine,
    fall_behind: impl AsyncFnOnce() -> Result<(), Broken>,
) -> Result<(), Broken> {
    let mut result = Ok(());
    let pause = async {
        result = fall_behind().await;
        sleep(Duration::from_millis(world.below(3_000) as u64)).await;
    };
    let restored = backup::restore_with_pause(world, follower, pause).await;
    result?;
    match restored {
        Ok(restored) => {
            world.start_joining(&restored, Vec::new());
            require(world.within(5, async || restored.is_ready()).await, || "a restored node does not start".into())?;
            require_rows(world, &restored, ROWS).await?;
            restored.kill();
            Ok(())
        }
        Err(BackupError::NotTaken(reason)) => {
            world.record.note(format!("the backup has failed: {reason}"));
            Ok(())
        }
        Err(error @ BackupError::NotRestored(_)) => Err(Broken(error.to_string())),
    }
}

async fn require_rows(world: &World, machine: &Machine, expected: usize) -> Result<(), Broken> {
    let mut found = Ok(Vec::new());
    let answers = async || {
        found = async { Connection::open(world, machine).await?.query("SELECT count(*) FROM lagging").await }.await;
        found.is_ok()
    };
    world.within(30, answers).await;
    let (found, expected) = (found?.concat(), expected.to_string());
    require(found == expected, || format!("n{} has {found} rows instead of {expected}", machine.number))
}
