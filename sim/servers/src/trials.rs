//! Trials: each puts one promise of the server to the test, on a cluster that is healthy when it begins.
//!
//! Under random faults, nearly any error has an excuse. Here the outcome is certain.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use engine::disk::{Disk, File};
use engine::mvcc::Store;
use engine::node::protocol::next_transaction;
use engine::probe;
use engine::sql::SqlState;

use futures_util::future::join;
use madsim::time::sleep;
use serde::{Deserialize, Serialize};
use server::directory::STORE;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::backup::restore;
use super::faults::cut;
use super::machines::{Machine, World};
use super::run::settle;
use super::space::{store_size, time_of_small_steps};
use super::sql::Connection;
use super::{cancel, departure, lagging, life_cycle, odd_node, overload, password, refusals, reload, rivals};
use crate::mixed::Failure;
use sim_core::in_words;
use sim_core::verdict::Verdict;
use sim_hardware::disk::SimDisk;
use sim_hardware::draw::{Draw, chance};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Trial {
    /// A transaction with locks survives a planned change of the leader.
    Handover,
    /// A node that is cut off answers with an error.
    NoQuorum,
    /// A second process on a copy of a directory ends, and the original goes on.
    Copy,
    /// A node of another cluster cannot join.
    Stranger,
    /// Random bytes on either port end their connection.
    Garbage,
    /// A restart drops the temporary tables of the node's old sessions, and no others.
    Orphans,
    /// A notification reaches a client that waits on another node.
    Notification,
    /// A commit that would block the nodes for long is refused.
    Oversized,
    /// The records of clients that have left are removed.
    Expiry,
    /// A backup beside a writer restores to a node that has whole transactions, and all those from before.
    Backup,
    /// An operator finds the session that holds a lock, and ends it.
    Blocker,
    /// CHECKPOINT cuts the log. VACUUM FULL spares a reader on another node, and frees the disk when that has ended.
    Vacuum,
    /// A table that was loaded gets statistics, and a transaction that has planned without them commits.
    Statistics,
    /// A store with a checkpoint interval cuts a short log by itself.
    Checkpoint,
    /// A node never serves a commit that the others have lost by returning from old images of their disks.
    OldImage,
    /// A node with a forged row stops serving, and a restart repairs it.
    Divergence,
    /// Reads of the past are right or refused while one clock is wrong, and work when it is mended.
    WrongClock,
    /// A cancel request with the right secret ends a wait for a lock. So does the timeout of an idle holder.
    Cancel,
    /// A new node dies at some step of its join. The cluster goes on, and can remove it. Also held while the founder is alone.
    FailedJoin,
    /// A member loses its disk, and its next join replaces its old id.
    Replacement,
    /// Copies of one or two directories start elsewhere while the originals restart. The copies end, also at their next start.
    Copies,
    /// A member that starts on an empty directory does not go on as a second cluster.
    EmptyFounder,
    /// Full nodes refuse writes, start, answer reads, and can be emptied. A majority with room goes on without them.
    SmallDisks,
    /// The control socket of any node resets the password of the superuser, and a peer port does not.
    Password,
    /// A server stays within its files, memory and threads, and notices a port that dies.
    Overload,
    /// A new node cannot replace a member that runs.
    NeedlessReplacement,
    /// A removal is refused if the remaining nodes would lack a majority.
    LastMajority,
    /// A node notices that its log has become shorter since a clean shutdown.
    CutLog,
    /// A client leaves or is terminated in the middle of something. Its session ends, and commits nothing.
    Departure,
    /// A limit that is set while the server runs takes effect, and ends when it is lifted.
    Reload,
    /// A snapshot replaces the store of a follower, during a backup or with a power loss.
    Lagging,
    /// A new node joins after a member was removed.
    Succession,
    /// Two members exchange their addresses.
    Exchange,
    /// The power of a new node fails again and again, each time later in its start. The node joins all the same.
    InterruptedJoin,
    /// Two operators move the lead to different nodes at once. Each is told of success only if its node has led.
    RivalTransfers,
    /// The lead is to move to a node that is cut off in that moment. The other nodes go on.
    LostSuccessor,
    /// Operators remove all members at once. One stays.
    RivalRemovals,
}

/// Each trial with its name, and its chance in parts per million. Most trials take a twentieth of the time that the clients of a run
/// take, and only they can find their bugs. So those with many variants are in most runs, and only those that take long are rare.
const TRIALS: &[(Trial, &str, u32)] = &[
    (Trial::Handover, "handover", 200_000),
    (Trial::NoQuorum, "no-quorum", 500_000),
    (Trial::Copy, "copy", 80_000),
    (Trial::Stranger, "stranger", 150_000),
    (Trial::Garbage, "garbage", 150_000),
    (Trial::Orphans, "orphans", 500_000),
    (Trial::Notification, "notification", 150_000),
    (Trial::Oversized, "oversized", 50_000),
    (Trial::Expiry, "expiry", 80_000),
    (Trial::Backup, "backup", 250_000),
    (Trial::Password, "password", 150_000),
    (Trial::Blocker, "blocker", 150_000),
    (Trial::Vacuum, "vacuum", 60_000),
    (Trial::Statistics, "statistics", 150_000),
    (Trial::Checkpoint, "checkpoint", 150_000),
    (Trial::OldImage, "old-image", 200_000),
    (Trial::Divergence, "divergence", 100_000),
    (Trial::WrongClock, "wrong-clock", 100_000),
    (Trial::Cancel, "cancel", 700_000),
    (Trial::FailedJoin, "failed-join", 300_000),
    (Trial::Replacement, "replacement", 400_000),
    (Trial::Copies, "copies", 300_000),
    (Trial::EmptyFounder, "empty-founder", 350_000),
    (Trial::SmallDisks, "small-disks", 250_000),
    (Trial::Overload, "overload", 250_000),
    (Trial::NeedlessReplacement, "needless-replacement", 150_000),
    (Trial::LastMajority, "last-majority", 200_000),
    (Trial::CutLog, "cut-log", 200_000),
    (Trial::Departure, "departure", 800_000),
    (Trial::Reload, "reload", 500_000),
    (Trial::Lagging, "lagging", 600_000),
    (Trial::Succession, "succession", 600_000),
    (Trial::Exchange, "exchange", 400_000),
    (Trial::InterruptedJoin, "interrupted-join", 600_000),
    (Trial::RivalTransfers, "rival-transfers", 700_000),
    (Trial::LostSuccessor, "lost-successor", 600_000),
    // The last one, because it leaves a single member.
    (Trial::RivalRemovals, "rival-removals", 700_000),
];

/// What a trial has seen instead of what was promised.
pub(super) struct Broken(pub String);

impl From<Failure> for Broken {
    fn from(failure: Failure) -> Self {
        Self(format!("a statement has failed without a fault: {failure}"))
    }
}

impl From<Verdict> for Broken {
    fn from(verdict: Verdict) -> Self {
        Self(verdict.finding().map(|finding| finding.message.clone()).unwrap_or_default())
    }
}

pub(super) fn require(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err(Broken(otherwise())) }
}

impl World {
    pub(super) async fn settled_leader(&self) -> Result<Rc<Machine>, Broken> {
        self.leader().await.ok_or_else(|| Broken("a cluster that has settled has no leader".into()))
    }
}

impl Trial {
    pub(super) fn draw(random: &mut impl Draw) -> Vec<Self> {
        TRIALS.iter().filter(|(_, _, ppm)| chance(random, *ppm)).map(|(trial, ..)| *trial).collect()
    }

    pub(super) fn name(self) -> &'static str {
        TRIALS.iter().find(|(trial, ..)| *trial == self).expect("all trials are listed").1
    }

    /// Whether it can be held on the cluster as that is now.
    pub(super) fn fits(self, world: &World) -> bool {
        let least_members = match self {
            Self::OldImage
            | Self::Divergence
            | Self::Replacement
            | Self::LastMajority
            | Self::CutLog
            | Self::RivalTransfers
            | Self::LostSuccessor
            | Self::Lagging => 3,
            Self::Handover
            | Self::NoQuorum
            | Self::Copy
            | Self::Stranger
            | Self::Oversized
            | Self::FailedJoin
            | Self::Copies
            | Self::NeedlessReplacement
            | Self::Succession
            | Self::Exchange
            | Self::RivalRemovals
            | Self::EmptyFounder => 2,
            _ => 1,
        };
        let is_left_out = match self {
            // With the usual retention, records stay for millions of entries.
            Self::Expiry => world.scenario.retention > 10,
            Self::Lagging => world.scenario.raft_log_size > lagging::MOST_LOG_BYTES,
            // The second node has done that, and no other one depends on a single peer.
            Self::InterruptedJoin => true,
            _ => false,
        };
        world.members().len() >= least_members && !is_left_out
    }

    pub(super) async fn hold(self, world: &Rc<World>) -> Result<(), Verdict> {
        world.record.note(format!("trial: {}", self.name()));
        // Connections that a power loss has silenced would keep their sessions, and an order may still be under way.
        world.network.reset(1_000_000);
        sleep(Duration::from_secs(2)).await;
        settle(world).await?;
        let machine = world.any_member();
        let result = match self {
            _ if !self.fits(world) => return Ok(()),
            Self::Handover => handover(world, &machine).await,
            Self::NoQuorum => no_quorum(world, &machine).await,
            Self::Copy => copy(world, &machine).await,
            Self::Stranger => stranger(world, &machine).await,
            Self::FailedJoin => life_cycle::failed_join(world, &machine).await,
            Self::Replacement => life_cycle::replacement(world, &machine).await,
            Self::Copies => life_cycle::copies(world, &machine).await,
            Self::EmptyFounder => life_cycle::empty_founder(world, &machine).await,
            Self::NeedlessReplacement => refusals::needless_replacement(world, &machine).await,
            Self::LastMajority => refusals::last_majority(world).await,
            Self::CutLog => refusals::cut_log(world, &machine).await,
            Self::Succession => life_cycle::succession(world, &machine).await,
            Self::Exchange => life_cycle::exchange(world, &machine).await,
            Self::InterruptedJoin => unreachable!("it is held while the cluster grows"),
            Self::RivalTransfers => rivals::transfers(world).await,
            Self::LostSuccessor => lost_successor(world).await,
            Self::RivalRemovals => rivals::removals(world).await,
            Self::Departure => departure::hold(world, &machine).await,
            Self::Reload => reload::hold(world, &machine).await,
            Self::Lagging => lagging::hold(world).await,
            Self::Garbage => garbage(world, &machine).await,
            Self::Overload => overload::hold(world, &machine).await,
            Self::Orphans => orphans(world, &machine).await,
            Self::Notification => notification(world, &machine).await,
            Self::Oversized => oversized(world, &machine).await,
            Self::Expiry => expiry(world, &machine).await,
            Self::Backup => backup(world, &machine).await,
            Self::Cancel => cancel::hold(world, &machine).await,
            Self::Password => password::hold(world, &machine).await,
            Self::Blocker => blocker(world, &machine).await,
            Self::Statistics => statistics(world, &machine).await,
            Self::Checkpoint => super::checkpoints::hold(world, &machine).await,
            Self::SmallDisks => super::space::hold(world).await,
            Self::Vacuum => vacuum(world, &machine).await,
            Self::OldImage => odd_node::old_image(world).await,
            Self::Divergence => odd_node::divergence(world, &machine).await,
            Self::WrongClock => odd_node::wrong_clock(world, &machine).await,
        };
        self.judge(world, result)
    }

    pub(super) fn judge(self, world: &World, result: Result<(), Broken>) -> Result<(), Verdict> {
        world.record.compared("trials", 1);
        result.map_err(|Broken(message)| world.violation(Verdict::Safety, "trials", self.name(), message))
    }
}

async fn handover(world: &World, machine: &Machine) -> Result<(), Broken> {
    let mut connection = Connection::open(world, machine).await?;
    connection.query("BEGIN; UPDATE trials SET v = 'handed over' WHERE k = 0").await?;
    let commit = async {
        sleep(Duration::from_millis(200)).await;
        connection.query("COMMIT").await
    };
    let (transferred, committed) = join(world.remote(&world.any_member()).transfer(None), commit).await;
    transferred.map_err(|error| Broken(format!("the lead has not moved: {error}")))?;
    committed.map(drop).map_err(|failure| Broken(format!("the handover has failed an open transaction: {failure}")))
}

async fn lost_successor(world: &World) -> Result<(), Broken> {
    let leader = world.settled_leader().await?;
    let mut followers = world.members();
    followers.retain(|member| member.number != leader.number);
    let successor = followers.remove(world.below(followers.len()));
    cut(world, std::slice::from_ref(&successor), &world.members(), true);
    let answer = world.remote(&leader).transfer(successor.id.get()).await;
    require(answer.is_err(), || "the transfer to a node that is cut off was reported as done".into())?;
    odd_node::write(world, &followers[0], "not handed over").await
}

async fn no_quorum(world: &World, machine: &Rc<Machine>) -> Result<(), Broken> {
    let (mut reader, mut writer) = (Connection::open(world, machine).await?, Connection::open(world, machine).await?);
    writer.query("BEGIN; UPDATE trials SET v = 'in doubt' WHERE k = 0").await?;
    let (inside, outside): (Vec<_>, Vec<_>) = world.members().into_iter().partition(|other| Rc::ptr_eq(other, machine));
    cut(world, &inside, &outside, true);
    let parts_sent = || probe::counts().get("a commit has sent a part").copied();
    let parts_before = parts_sent();
    let (read, commit) = join(reader.query("TABLE trials"), writer.query("COMMIT")).await;
    // Knobs can stage even a small commit, directly or by making its writes spill. It has then sent only parts, so the node knows
    // that it has failed. A part can also be that of the index advisor, so the commit may still be in doubt.
    let is_staged = parts_sent() > parts_before && commit.as_ref().is_err_and(|failure| !failure.is_in_doubt());
    let of_commit = if is_staged { SqlState::CANNOT_CONNECT_NOW } else { SqlState::STATEMENT_COMPLETION_UNKNOWN };
    let expected = [("a read", read, SqlState::CANNOT_CONNECT_NOW), ("a commit", commit, of_commit)];
    expected.into_iter().try_for_each(|(what, answer, state)| {
        let is_right = answer.as_ref().is_err_and(|failure| failure.state() == Some(state));
        let said = answer.map_or_else(|failure| failure.to_string(), |_| "success".into());
        require(is_right, || format!("without a quorum, {what} has got {said} instead of {state}"))
    })
}

async fn copy(world: &Rc<World>, machine: &Rc<Machine>) -> Result<(), Broken> {
    let twin = world.add_machine(true);
    copy_files(&machine.disk, &twin.disk);
    twin.store.set(machine.store.get());
    // If the original has started again, its peers know at once.
    if world.below(2) == 0 {
        machine.kill();
        settle(world).await?;
    }
    // The copy cannot find its original, so it is up to the peers.
    cut(world, std::slice::from_ref(&twin), std::slice::from_ref(machine), true);
    world.start(&twin);
    let has_ended = async || twin.was_refused(|error| matches!(error, server::Error::Copied { .. }));
    require(world.within(30, has_ended).await, || format!("the copy of n{} was not refused", machine.number))
}

pub(super) fn copy_files(from: &SimDisk, to: &SimDisk) {
    let copy = |path: &str| {
        let source = from.open(path)?;
        let mut content = vec![0; source.len()? as usize];
        source.read_at(&mut content, 0)?;
        path.split_once('/').map_or(Ok(()), |(directory, _)| to.create_dir(directory))?;
        to.open(path)?.write_at(&content, 0)
    };
    // What a node has set aside can have unreadable sectors.
    let mut files = from.files();
    files.retain(|(path, _)| !path.ends_with(".damaged"));
    files.iter().try_for_each(|(path, _)| copy(path)).expect("the disks have no faults");
}

async fn stranger(world: &Rc<World>, machine: &Machine) -> Result<(), Broken> {
    let stranger = world.add_machine(true);
    world.start_joining(&stranger, Vec::new());
    require(world.within(5, async || stranger.is_ready()).await, || "a single node does not start".into())?;
    stranger.kill();
    world.start_joining(&stranger, vec![machine.peer_address().to_string()]);
    let has_ended = async || stranger.was_refused(|error| matches!(error, server::Error::OtherCluster { .. }));
    require(world.within(5, has_ended).await, || "a node of another cluster was not refused".into())
}

async fn garbage(world: &World, machine: &Machine) -> Result<(), Broken> {
    // After a valid beginning, the bytes are taken for a length and a message.
    let starts: [&[u8]; 3] = [b"", b"ORRERY1\n\0", b"ORRERY1\n\0\0\0\0\x20"];
    for address in [machine.peer_address(), machine.sql_address()] {
        let mut bytes = starts[world.below(starts.len())].to_vec();
        bytes.extend((0..64).map(|_| 128 + world.below(128) as u8));
        let converse = async {
            let mut socket = world.runtime.connect(&address.to_string()).await?;
            socket.write_all(&bytes).await?;
            socket.flush().await?;
            socket.read_to_end(&mut Vec::new()).await
        };
        let has_ended = world.runtime.timeout(Duration::from_secs(3), converse).await.is_some();
        require(has_ended, || format!("{address} keeps a connection that has sent {bytes:?}"))?;
    }
    Ok(())
}

async fn orphans(world: &Rc<World>, machine: &Rc<Machine>) -> Result<(), Broken> {
    let other = world.any_member();
    let (mut doomed, mut living) = (Connection::open(world, machine).await?, Connection::open(world, &other).await?);
    doomed.query("CREATE TEMP TABLE orphan (k int)").await?;
    living.query("CREATE TEMP TABLE kept (k int)").await?;
    machine.kill();
    if world.members().len() > 1 && world.below(2) == 0 {
        // Its first attempt to clean up then fails for lack of a quorum.
        cut(world, std::slice::from_ref(machine), &world.members(), true);
        world.start(machine);
        sleep(Duration::from_secs(7)).await;
        world.heal();
    }
    settle(world).await?;
    let mut observer = Connection::open(world, machine).await?;
    let find = "SELECT relname FROM pg_class WHERE relname = 'orphan'";
    let is_gone = async || observer.query(find).await.is_ok_and(|rows| rows.is_empty());
    require(world.within(10, is_gone).await, || "a temporary table has outlived its node's process".into())?;
    if other.number != machine.number {
        living.query("TABLE kept").await?;
    }
    Ok(())
}

async fn notification(world: &World, machine: &Machine) -> Result<(), Broken> {
    let mut listener = Connection::open(world, machine).await?;
    listener.query("LISTEN trials").await?;
    let mut speaker = Connection::open(world, &world.any_member()).await?;
    speaker.query("BEGIN; NOTIFY trials, 'never'; ROLLBACK; NOTIFY trials, 'once'").await?;
    let listen = async { while listener.receive().await.is_ok() {} };
    world.runtime.timeout(Duration::from_secs(1), listen).await;
    let heard = &listener.notifications;
    require(heard == &["once"], || format!("a listener has heard {heard:?} instead of one notification"))
}

async fn oversized(world: &World, machine: &Machine) -> Result<(), Broken> {
    // In two values, because no function makes a text of more than 16 MiB.
    // A commit has the rows that it returns too. A stored row would first spill, and the simulated disk keep many copies of it.
    let update = "UPDATE trials SET v = '' WHERE k = 0 RETURNING repeat('x', 9 << 20), repeat('y', 8 << 20)";
    let answer = Connection::open(world, machine).await?.query(update).await.map(drop);
    let is_refused = answer.as_ref().is_err_and(|failure| failure.state() == Some(SqlState::PROGRAM_LIMIT_EXCEEDED));
    require(is_refused, || in_words!("a row of 17 MiB has got {answer:?} instead of 54000"))
}

async fn expiry(world: &Rc<World>, machine: &Machine) -> Result<(), Broken> {
    // The stage of a gateway that has crashed holds the horizon until the leader abandons it.
    world.judge_at_rest().await?;
    let update = "UPDATE trials SET v = '' WHERE k = 0";
    let (mut leaving, mut staying) = (Connection::open(world, machine).await?, Connection::open(world, machine).await?);
    leaving.query(update).await?;
    let left_at = world.status(machine).await.map_or(0, |status| status.applied_index);
    // A record stays for at most 40 times the retention, and then until the next tick.
    for _ in 0..45 * world.scenario.retention {
        staying.query(update).await?;
    }
    // With this knob, a tick removes as few as two records.
    let is_slow = world.scenario.environment.knobs.contains_key("node.expired_records");
    sleep(Duration::from_millis(if is_slow { 10_000 } else { 200 })).await;
    machine.ask_to_end();
    require(world.within(10, async || !machine.is_running()).await, || "a server does not end".into())?;
    machine.disk.restart();
    let read = || {
        let store = Store::new(machine.open_store()?)?;
        engine::node::Machine::new(store, 1).records(0, usize::MAX)
    };
    let records = read().map_err(|error| Broken(format!("the store of a stopped server does not open: {error}")))?;
    machine.disk.process_crash();
    let old = records.iter().filter(|(_, transaction)| *transaction < next_transaction(0, left_at)).count();
    require(old == 0, || format!("the store still has {old} records of clients from before entry {left_at}"))
}

async fn backup(world: &Rc<World>, machine: &Machine) -> Result<(), Broken> {
    let mut writer = Connection::open(world, &world.any_member()).await?;
    // Enough for several parts. The first and the last row always have the same count.
    writer.query("CREATE TABLE wide (k int PRIMARY KEY, n int, v text)").await?;
    // With the smallest parts, pool and checkpoints, one commit of all rows outlasts the patience of the client.
    for first in [1, 21, 41, 61] {
        let keys = format!("generate_series({first}, {first} + 19)");
        writer.query(&format!("INSERT INTO wide SELECT k, 1, repeat('x', 4000) FROM {keys} k")).await?;
    }
    let is_taken = Cell::new(false);
    let write = async {
        while !is_taken.get() {
            writer.query("UPDATE wide SET n = n + 1 WHERE k IN (1, 80)").await?;
            sleep(Duration::from_millis(50)).await;
        }
        writer.query("DROP TABLE wide").await
    };
    let take = async {
        let restored = restore(world, machine).await;
        is_taken.set(true);
        restored
    };
    let (written, restored) = join(write, take).await;
    let restored = restored.map_err(|error| Broken(error.to_string()))?;
    written?;
    world.start_joining(&restored, Vec::new());
    require(world.within(5, async || restored.is_ready()).await, || "a restored node does not start".into())?;
    let count = "SELECT count(*) || ' ' || count(DISTINCT n) FILTER (WHERE k IN (1, 80)) FROM wide";
    let mut reader = Connection::open(world, &restored).await?;
    let found = reader.query(count).await?;
    let given = Connection::open(world, machine).await?.query("SELECT txid_current()").await?.concat();
    let is_new = reader.query(&format!("SELECT txid_current() > {given}")).await? == ["t"];
    restored.kill();
    require(is_new, || format!("a restored node can give out the transaction id {given} again"))?;
    require(found == ["80 1"], || format!("a restored node has {found:?} rows and counts, instead of 80 and 1"))
}

async fn blocker(world: &World, machine: &Machine) -> Result<(), Broken> {
    let update = "UPDATE trials SET v = 'blocked' WHERE k = 0";
    let (mut holder, mut operator) = (Connection::open(world, machine).await?, Connection::open(world, machine).await?);
    holder.query(&format!("BEGIN; {update}")).await?;
    let mut waiter = Connection::open(world, &world.any_member()).await?;
    let end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE state = 'idle in transaction'";
    let (updated, ended) = join(waiter.query(update), operator.query(end)).await;
    let ended = ended?;
    require(ended == ["t"], || format!("to end the one idle transaction has given {ended:?}"))?;
    updated?;
    let members = operator.query("SELECT id FROM orrery_members").await?;
    require(members.len() == world.members().len(), || format!("SQL shows the members {members:?}"))?;
    require(holder.query("COMMIT").await.is_err(), || "a session has committed after its end".into())
}

async fn vacuum(world: &Rc<World>, machine: &Machine) -> Result<(), Broken> {
    // The stage of a gateway that has crashed holds the watermark until the leader abandons it.
    world.judge_at_rest().await?;
    settle(world).await?;
    let mut operator = Connection::open(world, machine).await?;
    let mut reader = Connection::open(world, &world.any_member()).await?;
    operator.query("CREATE TABLE dead (k int, v text)").await?;
    // Files shrink by whole pages.
    let rows = 16 * machine.store.get().page_size().div_ceil(4_096);
    for row in 0..rows {
        // 4,000 bytes that compression does not shorten.
        let text = format!("string_agg(md5(({row} * 125 + k)::text), '') FROM generate_series(1, 125) k");
        operator.query(&format!("INSERT INTO dead SELECT 1, {text}")).await?;
    }
    checkpoint(&mut operator, machine).await?;
    reader.query("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE trials").await?;
    operator.query("DELETE FROM dead").await?;
    operator.patience += time_of_small_steps(world, machine);
    operator.query("VACUUM FULL").await?;
    let (found, before) = (reader.query("SELECT count(*) FROM dead").await?, store_size(machine));
    require(found == [rows.to_string()], || {
        format!("after VACUUM FULL, an open transaction counts {found:?} rows instead of {rows}")
    })?;
    reader.query("COMMIT").await?;
    operator.query("DROP TABLE dead").await?;
    operator.query("VACUUM FULL").await?;
    let after = store_size(machine);
    require(after + 48_000 < before, || {
        format!("without {rows} rows of 4 kB, the store has {after} bytes; it had {before}")
    })
}

/// No write-ahead log that had the latest rows is left after CHECKPOINT.
async fn checkpoint(operator: &mut Connection<'_>, machine: &Machine) -> Result<(), Broken> {
    let is_log = |path: &str| path.strip_prefix(STORE).is_some_and(|name| name.contains("log") || name.contains("wal"));
    let mut logs = machine.disk.files();
    logs.retain(|(path, size)| is_log(path) && !path.ends_with(".damaged") && *size > 32_000);
    operator.query("BEGIN; CHECKPOINT; COMMIT").await?;
    let files = machine.disk.files();
    logs.retain(|(log, _)| files.iter().any(|(path, _)| path == log));
    require(logs.is_empty(), || format!("CHECKPOINT has left the logs {logs:?}"))
}

async fn statistics(world: &Rc<World>, machine: &Machine) -> Result<(), Broken> {
    let (mut writer, mut observer) = (Connection::open(world, machine).await?, Connection::open(world, machine).await?);
    writer.query("CREATE TABLE loaded AS SELECT generate_series(1, 70) AS k").await?;
    // No index serves this condition. An automatic one would change the table, which a serializable commit validates.
    writer.query("BEGIN ISOLATION LEVEL SERIALIZABLE; DELETE FROM loaded WHERE k % 100 = 1").await?;
    let count = "SELECT reltuples::int::text FROM pg_class WHERE relname = 'loaded'";
    let is_known = async || observer.query(count).await.is_ok_and(|rows| rows == ["70"]);
    require(world.within(25, is_known).await, || "a table of 70 new rows gets no statistics".into())?;
    writer.query("COMMIT").await?;
    Ok(writer.query("DROP TABLE loaded").await.map(drop)?)
}
