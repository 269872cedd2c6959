//! What a node holds at one moment of a run, as tables for people.

use std::ops::Bound::Unbounded;

use engine::locks::{Entry, Lock};
use engine::node::Wait;
use engine::sql::locking::targets;
use engine::storage::{self, Batch, Memory, Storage as _};
use scenarios::Rows;
use sim_core::debug::Part;

use super::node::OrreryNode;
use super::{ledger, postgres};
use crate::universe::Universe;

pub(crate) fn table<const N: usize>(columns: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> Rows {
    let mut table = Rows::default();
    table.columns = columns.map(String::from).into();
    table.rows = rows.into_iter().map(|row| row.map(Some).into()).collect();
    table
}

/// A row for each node.
pub(crate) fn nodes(universe: &Universe) -> Rows {
    let row = |id: u8| {
        let Some(process) = universe.process(id) else {
            return [&format!("n{id}"), "down", "", "", "", "", "", "", ""].map(str::to_owned);
        };
        let (node, paused) = (&process.borrow().node, if universe.node(id).is_paused() { ", paused" } else { "" });
        let raft = node.raft();
        let role = match raft.role() {
            _ if raft.is_recovering() => "recovering".to_owned(),
            engine::raft::Role::Follower { leader: Some(leader) } => format!("follower of n{leader}"),
            engine::raft::Role::Follower { leader: None } => "follower".to_owned(),
            engine::raft::Role::PreCandidate => "pre-candidate".to_owned(),
            engine::raft::Role::Candidate => "candidate".to_owned(),
            engine::raft::Role::Leader => "leader".to_owned(),
        };
        let [term, last, commit, applied, sessions] =
            [raft.term(), raft.last_index(), raft.commit_index(), node.machine().applied(), node.connections() as u64]
                .map(|number| number.to_string());
        let vote = raft.vote().map_or(String::new(), |id| format!("n{id}"));
        [format!("n{id}"), role + paused, term, vote, last, commit, applied, sessions, raft.members().to_string()]
    };
    table(
        ["node", "role", "term", "vote", "last", "commit", "applied", "sessions", "members"],
        (1..=universe.scenario.nodes).map(row),
    )
}

/// An error says why the node has no such part now.
pub(crate) fn part(universe: &Universe, id: u8, part: Part) -> Result<Rows, String> {
    let disk = &universe.node(id).disk;
    match part {
        Part::Files => {
            let row = |(path, bytes): (String, u64)| {
                let is_synced = if disk.is_durable(&path) { "yes" } else { "no" };
                [path, bytes.to_string(), is_synced.to_owned()]
            };
            Ok(table(["file", "durable bytes", "all synced"], disk.files().into_iter().map(row)))
        }
        Part::Log => with_node(universe, id, |node| Ok(log(node))),
        Part::Locks => with_node(universe, id, locks),
        Part::Sessions => with_node(universe, id, |node| Ok(sessions(node))),
    }
}

/// The first of the running nodes that have applied the most.
pub(crate) fn furthest(universe: &Universe) -> Option<u8> {
    let applied = |id| Some((universe.process(id)?.borrow().node.machine().applied(), id));
    (1..=universe.scenario.nodes).rev().filter_map(applied).max_by_key(|(applied, _)| *applied).map(|(_, id)| id)
}

/// A copy of a node's store.
pub(crate) fn store(universe: &Universe, id: u8) -> Result<Memory, String> {
    with_node(universe, id, |OrreryNode { node, .. }| {
        if node.raft().lacks_state() {
            return Err(format!("n{id} has no data now: it waits for a snapshot"));
        }
        let copy = || -> Result<Memory, storage::Error> {
            let (mut copy, mut pairs) = (Memory::new(), Batch::default());
            for pair in node.machine().store().storage().scan((Unbounded, Unbounded)) {
                let (key, value) = pair?;
                pairs.set(key, value);
            }
            copy.apply(pairs).map(|()| copy)
        };
        copy().map_err(|error| format!("the store of n{id} cannot be read: {error}"))
    })
}

fn with_node<T>(universe: &Universe, id: u8, look: impl FnOnce(&OrreryNode) -> Result<T, String>) -> Result<T, String> {
    let process = universe.process(id).ok_or_else(|| format!("n{id} is down at this moment"))?;
    universe.node(id).disk.unseen(|| look(&process.borrow()))
}

fn log(OrreryNode { node, .. }: &OrreryNode) -> Rows {
    let raft = node.raft();
    let row = |entry: &engine::raft::Entry| {
        let state = match entry.index {
            index if index <= node.machine().applied() => "applied",
            index if index <= raft.commit_index() => "committed",
            _ => "stored",
        };
        [entry.index.to_string(), entry.term.to_string(), state.to_owned(), ledger::label(entry)]
    };
    table(["index", "term", "state", "content"], raft.entries(raft.base_index() + 1, raft.last_index()).iter().map(row))
}

fn locks(OrreryNode { node, .. }: &OrreryNode) -> Result<Rows, String> {
    let entries = node.locks();
    let locks: Vec<Lock> = entries.iter().map(|entry| entry.lock.clone()).collect();
    let targets =
        targets(&locks, &node.machine().store()).map_err(|error| format!("the catalog cannot be read: {error}"))?;
    let row = |(Entry { owner, lock, waited_ms, blockers }, target): (Entry, String)| {
        let blockers: Vec<String> = blockers.iter().map(|owner| client(owner.session)).collect();
        let state =
            waited_ms.map_or("granted".to_owned(), |ms| format!("has waited {ms} ms for {}", blockers.join(", ")));
        [client(owner.session), format!("{:?}", lock.mode), target, state]
    };
    Ok(table(["client", "mode", "object", "state"], entries.into_iter().zip(targets).map(row)))
}

fn sessions(process @ OrreryNode { node, .. }: &OrreryNode) -> Rows {
    let row = |(session, sql): (u64, Option<String>)| {
        let state = node.session_state(session);
        let transaction = match state.and_then(|state| state.txn()) {
            Some(_) if state.is_some_and(engine::sql::SessionState::has_failed) => "failed".to_owned(),
            Some(txn) => format!(
                "{:?}, reads at {}{}",
                txn.isolation(),
                txn.snapshot(),
                if txn.has_writes() { ", has written" } else { "" }
            ),
            None => String::new(),
        };
        let wait = node.wait_of(session).map_or(String::new(), |wait| match wait {
            Wait::ReadIndex => "a read index".to_owned(),
            Wait::Entry(index) => format!("entry {index}"),
            Wait::Time(time) => format!("the time {time}"),
            Wait::Job => "its job".to_owned(),
            Wait::Vacuum => "its VACUUM or CHECKPOINT".to_owned(),
            Wait::Locks => "locks".to_owned(),
            Wait::Sequence => "values of a sequence".to_owned(),
            Wait::Commit(_) => "its commit".to_owned(),
            Wait::Forgotten => "nothing".to_owned(),
        });
        [client(session), transaction, sql.unwrap_or_default(), wait]
    };
    table(["client", "transaction", "statement", "waits for"], process.statements().into_iter().map(row))
}

fn client(session: u64) -> String {
    format!("c{}", postgres::client_of(session))
}
