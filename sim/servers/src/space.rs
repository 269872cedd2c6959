//! The trial of small disks.
//!
//! 1. Some machines get small disks of unequal sizes. A client inserts until it is refused, or until only a minority is full.
//! 2. Another program may take the last byte of these disks, and their servers may be killed and started again.
//! 3. Each node must answer with all rows that were acknowledged, and no others. Only a full minority may refuse to.
//! 4. The client empties the table. Space must return, and writes must work again.
//!
//! No server may end meanwhile, which `machines` sees to.

use sim_core::in_words;
use std::rc::Rc;
use std::time::Duration;

use engine::disk::Disk as _;
use engine::sql::SqlState;
use madsim::time::sleep;
use server::directory::STORE;

use super::machines::{Machine, World};
use super::run::settle;
use super::sql::Connection;
use super::trials::{Broken, require};
use crate::mixed::Failure;
use sim_hardware::draw::{Draw, below, chance};

/// More than any reserve of a run.
const AMPLE: u64 = 64 << 20;
/// The bytes of a row, which compression does not shorten.
const ROW: u64 = 8_000;
/// The rows from before the disks are small. Without them, the refusal could come before there is anything to free.
pub(super) const FEWEST_ROWS: u32 = 12;
/// About the size of the least reserve. A node cannot remove so many rows in one batch, if it logs how to undo that.
pub(super) const MOST_ROWS: u32 = 256;
/// A client inserts so many rounds of as many rows, which is far more than a small disk can take.
const ROUNDS: u64 = 16;
/// For reserves to grow, for signals to arrive, and for a full leader to hand over.
const MOMENT: Duration = Duration::from_millis(700);
/// A full node must take a DELETE whose estimate is at most this, which is half of the least reserve.
const CERTAIN_DELETION: u64 = 1 << 20;
const DELETE_ALL: &str = "DELETE FROM filler";
const VACUUM_FULL: &str = "VACUUM FULL";

/// Only one run in four gets a large table, because it takes long to load.
pub(super) fn draw_filler_rows(random: &mut impl Draw) -> Option<u32> {
    let rows = MOST_ROWS - below(random, (MOST_ROWS / 2).into()) as u32;
    chance(random, 250_000).then_some(rows)
}

pub(super) async fn hold(world: &Rc<World>) -> Result<(), Broken> {
    // The stage of a gateway that has crashed holds the watermark until the leader abandons it.
    world.judge_at_rest().await?;
    if world.members().len() == 1 && world.below(2) == 0 {
        world.start(&world.add_machine(false));
    }
    settle(world).await?;
    let mut small = world.members();
    let members = small.len();
    small.rotate_left(world.below(members));
    // Mostly just so many that the others are no majority.
    let count = if world.below(2) == 0 { members.div_ceil(2) } else { [1, 1, members][world.below(3)] };
    let large = small.split_off(count);
    let mut table = Table { world, gateway: Rc::clone(large.first().unwrap_or(&small[0])), rows: 0 };
    table.run("CREATE TABLE filler (k int PRIMARY KEY, v text)").await?;
    if large.len() > members / 2 {
        full_minority(&mut table, &small).await?;
    } else {
        full_majority(&mut table, &small).await?;
    }
    world.heal();
    for machine in world.members() {
        let has_caught_up = world.within(20, async || table.count_on(&machine).await.is_ok()).await;
        require(has_caught_up, || format!("n{} has room again, and still answers no read", machine.number))?;
        table.check(&machine, &table.count_on(&machine).await?)?;
    }
    sleep(MOMENT).await;
    table.insert(1).await?;
    Ok(table.run("DROP TABLE filler").await?)
}

/// The others go on, whether the leader is among the full nodes or not.
async fn full_minority(table: &mut Table<'_>, small: &[Rc<Machine>]) -> Result<(), Broken> {
    let world = table.world;
    for machine in small {
        // Without a reserve, a few rows are enough to leave the node behind.
        for (path, _) in machine.disk.files().iter().filter(|(path, _)| path.starts_with("reserve/")) {
            machine.disk.unseen(|| machine.disk.remove(path)).expect("unseen operations have no faults");
        }
        leave_free(world, machine, [0, 100_000, 1_000_000][world.below(3)]);
    }
    table.wait_for_other_leader(small).await?;
    table.insert(4).await?;
    table.check_reads(small).await
}

async fn full_majority(table: &mut Table<'_>, small: &[Rc<Machine>]) -> Result<(), Broken> {
    let world = table.world;
    let first_rows = u64::from(world.scenario.filler_rows.unwrap_or(FEWEST_ROWS));
    table.insert(first_rows).await?;
    for machine in small {
        // Until a checkpoint, the rows may be only in the Raft log, and their removal would free nothing in the store.
        table.count_on(machine).await?;
        Connection::open(world, machine).await?.query("CHECKPOINT").await?;
        leave_free(world, machine, AMPLE);
    }
    sleep(MOMENT).await;
    table.fill(small).await?;
    let is_crowded = world.below(3) > 0;
    for machine in small {
        if world.below(3) > 0 {
            machine.kill();
        }
        if is_crowded {
            leave_free(world, machine, 0);
        }
    }
    settle(world).await?;
    sleep(MOMENT).await;
    table.check_reads(small).await?;
    // A refused commit may have sent some parts, and a kill can lose its abort. Until the leader gives up on it, VACUUM spares it.
    let is_abandoned = world.within(60, async || !table.gateway.has_open_stage.get()).await;
    require(is_abandoned, || "on a full disk, the stage of a refused commit stays open".into())?;
    let before: Vec<u64> = small.iter().map(|machine| store_size(machine)).collect();
    let removal = ["DROP TABLE filler", "TRUNCATE filler", DELETE_ALL][world.below(3)];
    let estimate = |machine: &Rc<Machine>| table.rows * machine.store.get().estimate_per_row();
    let may_need_steps = small.iter().any(|machine| estimate(machine) > CERTAIN_DELETION);
    table.empty(removal, may_need_steps).await?;
    for (machine, before) in small.iter().zip(before) {
        let seconds = 10 + time_of_small_steps(world, machine).as_secs();
        let has_shrunk = world.within(seconds, async || store_size(machine) + first_rows * ROW / 4 < before).await;
        require(has_shrunk || table.count_on(machine).await.is_err_and(|failure| is_refusal(&failure)), || {
            format!("after {removal}, the store of n{} has {} of {before} bytes", machine.number, store_size(machine))
        })?;
    }
    world.heal();
    sleep(MOMENT).await;
    Ok(table.run("CREATE TABLE IF NOT EXISTS filler (k int PRIMARY KEY, v text)").await?)
}

/// What a knob adds to the time in which a store shrinks. It can limit a step to one page, and a step may need two syncs.
pub(super) fn time_of_small_steps(world: &World, machine: &Machine) -> Duration {
    let (environment, pages) =
        (&world.scenario.environment, store_size(machine) / machine.store.get().page_size() as u64);
    let steps = environment.knobs.get("btree.shrink_pages").map_or(0, |step| pages / *step as u64);
    Duration::from_secs(2 * steps * environment.disks.map_or(0, |disks| u64::from(disks.sync_us)) / 1_000_000)
}

fn leave_free(world: &World, machine: &Machine, bytes: u64) {
    world.record.note(format!("the disk of n{} has {bytes} bytes left", machine.number));
    machine.was_full.set(true);
    machine.disk.set_capacity(Some(machine.disk.used() + bytes));
}

pub(super) fn store_size(machine: &Machine) -> u64 {
    machine.disk.files().iter().filter(|(path, _)| path.starts_with(STORE)).map(|(_, size)| size).sum()
}

fn is_refusal(failure: &Failure) -> bool {
    failure.state() == Some(SqlState::DISK_FULL)
}

/// The table that fills the disks, and its client.
struct Table<'w> {
    world: &'w Rc<World>,
    gateway: Rc<Machine>,
    /// How many were acknowledged.
    rows: u64,
}

impl Table<'_> {
    /// A full leader can hand over at any time, and the locks of a statement go with it.
    async fn run(&self, sql: &str) -> Result<(), Failure> {
        let mut connection = Connection::open(self.world, &self.gateway).await?;
        if sql == VACUUM_FULL {
            connection.patience += time_of_small_steps(self.world, &self.gateway);
        }
        match connection.query(sql).await {
            Err(failure) if failure.state() == Some(SqlState::SERIALIZATION_FAILURE) => connection.query(sql).await,
            answer => answer,
        }
        .map(drop)
    }

    async fn insert(&mut self, rows: u64) -> Result<(), Failure> {
        for row in self.rows..self.rows + rows {
            let text = format!("string_agg(md5(({row} * {ROW} + k)::text), '') FROM generate_series(1, {ROW} / 32) k");
            self.run(&format!("INSERT INTO filler SELECT {row}, {text}")).await?;
            self.rows += 1;
        }
        Ok(())
    }

    async fn fill(&mut self, small: &[Rc<Machine>]) -> Result<(), Broken> {
        let world = self.world;
        let spare = world.scenario.environment.knobs.get("node.spare_space").map_or(1 << 20, |bytes| *bytes as u64);
        for _ in 0..ROUNDS {
            // In each round, because a node that is short of space cuts its logs, which can free megabytes.
            for machine in small {
                let free = machine.disk.free_space().ok().flatten().expect("the disk has a capacity");
                leave_free(world, machine, free.min((spare + world.below(300_000) as u64).saturating_sub(200_000)));
            }
            match self.insert(ROUNDS).await {
                Err(failure) if is_refusal(&failure) => return Ok(()),
                Err(failure) => return Err(Broken(format!("while no majority has room, a write has got {failure}"))),
                Ok(()) => {}
            }
        }
        Err(Broken(format!("disks with hardly more than their reserve have taken {} rows", self.rows)))
    }

    /// With `may_need_steps`, a refusal to delete all rows at once is right if they can be deleted one by one.
    async fn empty(&mut self, removal: &str, may_need_steps: bool) -> Result<(), Broken> {
        let broken = |sql: &str, failure: Failure| Broken(format!("on a full disk, {sql} has got {failure}"));
        match self.run(removal).await {
            Err(failure) if may_need_steps && removal == DELETE_ALL && is_refusal(&failure) => {
                for row in 0..self.rows {
                    let sql = format!("{DELETE_ALL} WHERE k = {row}");
                    self.run(&sql).await.map_err(|failure| broken(&sql, failure))?;
                }
            }
            answer => answer.map_err(|failure| broken(removal, failure))?,
        }
        self.rows = 0;
        self.run(VACUUM_FULL).await.map_err(|failure| broken(VACUUM_FULL, failure))
    }

    async fn wait_for_other_leader(&self, full: &[Rc<Machine>]) -> Result<(), Broken> {
        let has_room = |leader: Rc<Machine>| full.iter().all(|machine| machine.number != leader.number);
        let has_moved = self.world.within(10, async || self.world.leader().await.is_some_and(has_room)).await;
        sleep(MOMENT).await;
        require(has_moved, || "a full node keeps the lead, although a majority has room".into())
    }

    async fn count_on(&self, machine: &Machine) -> Result<Vec<String>, Failure> {
        Connection::open(self.world, machine).await?.query("SELECT count(*) FROM filler").await
    }

    /// A majority has stored each commit, so only a minority can have been left behind.
    async fn check_reads(&self, small: &[Rc<Machine>]) -> Result<(), Broken> {
        let mut excuses = (self.world.members().len() - 1) / 2;
        for machine in self.world.members() {
            let is_small = small.iter().any(|other| other.number == machine.number);
            match self.count_on(&machine).await {
                Ok(count) => self.check(&machine, &count)?,
                Err(failure) if is_refusal(&failure) && is_small && excuses > 0 => excuses -= 1,
                Err(failure) => {
                    return Err(Broken(format!("beside full disks, a read on n{} has got {failure}", machine.number)));
                }
            }
        }
        Ok(())
    }

    fn check(&self, machine: &Machine, count: &[String]) -> Result<(), Broken> {
        let (number, rows) = (machine.number, self.rows);
        require(count == [rows.to_string()], || {
            in_words!("n{number} counts {count:?} rows, and {rows} were acknowledged")
        })
    }
}
