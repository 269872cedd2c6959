//! Reports the turns of a node to the monitor of Raft's safety, in the order that the monitor asks for.

use checkers::Violation;
use checkers::raft::{HardState, Monitor, Voters};
use engine::node::protocol::Message;
use engine::node::{Decided, Node, Ready, Repair};
use engine::raft::{self, Entry, Members, Payload, Raft, Role};
use sim_hardware::disk::SimDisk;
use xxhash_rust::xxh3::xxh3_64;

use super::messages;
use crate::LOG;

/// A cluster is founded by one node. The monitor finds all later quorums in the logs.
const FIRST_QUORUM: usize = 1;

pub fn opened(monitor: &mut Monitor, node: &Node) -> Result<(), Violation> {
    let (id, raft) = (usize::from(node.id()), node.raft());
    let has_lost_log = matches!(node.repaired(), Repair::LogLost(_));
    if has_lost_log {
        monitor.forgot(id);
    }
    let entries = raft.entries(raft.base_index() + 1, raft.last_index());
    monitor.restarted_from(id, base(raft), entries.iter().map(content))?;
    for entry in entries {
        if let Payload::Members(members) = &entry.payload {
            monitor.configuration(entry.index, entry.term, voters(members));
        }
    }
    if node.machine().applied() > monitor.highest_committed() {
        // The node has led, and has crashed in the turn of this commit.
        monitor.committed(id, node.machine().applied())?;
    }
    let recovering = raft.is_recovering();
    if has_lost_log {
        monitor.lost_log(id, !recovering)?;
    } else if !recovering {
        monitor.reinstated(id)?;
    }
    monitor.wrote(id, HardState { term: raft.term(), vote: raft.vote().map(usize::from), recovering });
    report_role(monitor, raft)
}

pub fn before_sync(monitor: &mut Monitor, raft: &Raft) -> Result<(), Violation> {
    let id = usize::from(raft.id());
    if let Some(first) = raft.unpersisted().and_then(|unpersisted| unpersisted.entries.first()) {
        monitor.overwriting(id, first.index);
    }
    if raft.lacks_state() {
        monitor.restores(id, base(raft), raft.last_index())?;
    }
    if raft.is_recovering() { Ok(()) } else { monitor.reinstated(id) }
}

pub fn after_sync(monitor: &mut Monitor, node: &Node, ready: &Ready, disk: &SimDisk) -> Result<(), Violation> {
    let (id, raft) = (usize::from(node.id()), node.raft());
    if let Some(state) = ready.hard_state {
        monitor.wrote(id, hard_state(state));
    }
    if let Some(token) = ready.asked {
        monitor.asked_to_read(id, token);
    }
    if let Some((first, last)) = ready.persisted {
        report_entries(monitor, raft, first, last)?;
    }
    monitor.unpersisted_configuration(id, unpersisted_voters(raft));
    // A term or a vote that waits for space was told to nobody, and a crash may undo it.
    if !node.is_mute() || raft.unpersisted().is_none_or(|unpersisted| unpersisted.hard_state.is_none()) {
        report_role(monitor, raft)?;
    }
    report_messages(monitor, raft, ready, disk)?;
    if !ready.applied.is_empty() {
        monitor.committed(id, raft.commit_index())?;
    }
    for (index, decided) in &ready.applied {
        monitor.applied(id, *index, Decided::digest(decided.as_ref()))?;
    }
    if raft.lacks_state() && !node.is_mute() {
        monitor.restored(id, raft.base_index(), raft.last_index())?;
    }
    // Messages wait while there is more to sync, so the step goes on in the next turn.
    if raft.unpersisted().is_some() { Ok(()) } else { monitor.ended_step(id) }
}

fn base(raft: &Raft) -> (u64, u64) {
    (raft.base_index(), raft.term_at(raft.base_index()).expect("the base has a term"))
}

/// The voters of a leader, if they are in an entry that it has not persisted.
fn unpersisted_voters(raft: &Raft) -> Option<Voters> {
    let entries = raft.unpersisted().filter(|_| raft.role() == Role::Leader)?.entries;
    entries.iter().rev().find_map(|entry| match &entry.payload {
        Payload::Members(members) => Some(voters(members)),
        _ => None,
    })
}

fn report_entries(monitor: &mut Monitor, raft: &Raft, first: u64, last: u64) -> Result<(), Violation> {
    let id = usize::from(raft.id());
    let entries = raft.entries(first, last);
    monitor.replicated(id, first, entries.iter().map(content))?;
    monitor.persisted(id, last)?;
    for entry in entries {
        let Payload::Members(members) = &entry.payload else { continue };
        monitor.configuration(entry.index, entry.term, voters(members));
        if raft.role() == Role::Leader && raft.term() == entry.term {
            monitor.reconfigured(id, entry.index, raft.commit_index())?;
        }
    }
    // A sole voter may have appended the next configuration already.
    if last < raft.last_index() { Ok(()) } else { monitor.counts_voters(id, &voters(raft.members())) }
}

fn report_role(monitor: &mut Monitor, raft: &Raft) -> Result<(), Violation> {
    let (id, term) = (usize::from(raft.id()), raft.term());
    monitor.term(id, term)?;
    match raft.vote() {
        Some(candidate) if raft.is_recovering() => monitor.forgotten_vote(id, term, candidate.into())?,
        Some(candidate) => monitor.vote(id, term, candidate.into())?,
        None => {}
    }
    let leads = raft.role() == Role::Leader;
    if leads {
        monitor.leader(id, term)?;
    }
    monitor.observed(id, term, leads, raft.commit_index(), FIRST_QUORUM)
}

fn report_messages(monitor: &mut Monitor, raft: &Raft, ready: &Ready, disk: &SimDisk) -> Result<(), Violation> {
    let id = usize::from(raft.id());
    let has_written = ready.persisted.is_some() || raft.lacks_state();
    for message in &ready.messages {
        let Message::Raft(envelope) = message else { continue };
        let is_promise = match envelope.message {
            raft::Message::Vote { .. } | raft::Message::SuccessorVote { .. } | raft::Message::VoteGranted => true,
            raft::Message::AppendAccepted { .. } => has_written,
            _ => false,
        };
        if is_promise && !disk.is_durable(LOG) {
            monitor.undurable_log(id, raft.term())?;
        }
        messages::report(envelope, monitor, has_written, FIRST_QUORUM)?;
    }
    ready.answered.iter().try_for_each(|&(token, index)| monitor.reads_at(id, token, index, FIRST_QUORUM))
}

/// The term of a log entry, and a hash of its content.
pub fn content(entry: &Entry) -> (u64, u64) {
    let hash = match &entry.payload {
        Payload::Empty => 0,
        Payload::Command(command) => xxh3_64(command),
        Payload::Reinstate { node, nonce } => u64::from(*node) ^ nonce.get(),
        other @ (Payload::Members(_) | Payload::Base(_)) => xxh3_64(format!("{other:?}").as_bytes()),
    };
    (entry.term, hash)
}

pub fn hard_state(raft::HardState { term, vote, recovering }: raft::HardState) -> HardState {
    HardState { term, vote: vote.map(usize::from), recovering: recovering.is_some() }
}

pub fn voters(members: &Members) -> Voters {
    let sets = [&members.voters, &members.outgoing].into_iter().filter(|set| !set.is_empty());
    sets.map(|set| set.iter().map(|&id| usize::from(id)).collect()).collect()
}
