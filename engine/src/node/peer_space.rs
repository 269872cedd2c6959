//! What a cluster does when some of its disks are full. Each node [signals](super::signals) its [`Room`] to all others.
//!
//! - A gateway takes a commit only if a majority has room for it, with the leader among them. A peer that tells nothing, such as
//!   one of an earlier release, counts as having room.
//! - A full leader hands over, if the others can go on without it.
//! - A follower drops the appends that would use up its reserve, unless the others need it for their majority, or the commits are
//!   its own. To Raft, these messages are lost. The follower still answers heartbeats and votes, and catches up when it has room.
//! - Meanwhile that follower is *stranded*: it cannot read the present. So it fails its clients' requests, and no longer holds the
//!   watermark. The leader shortens its log, so that a snapshot can take the follower past data that were dropped since.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::protocol::Message;
use super::room::{Demand, LAST_SPACE, Room};
use super::signals::Content;
use super::{Command, Error, Node, ReplicaState};
use crate::mvcc::Effect;
use crate::raft::{self, Append, Entry, Envelope, Index, Members, NodeId, Role};
use crate::sql::{self, SqlState};

/// What a node signals about its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SpaceReport {
    /// `None` if the disk cannot tell.
    room: Option<Room>,
    /// Whether the node has dropped entries within the last election timeout. Its leader sends none then.
    refuses_entries: bool,
    is_stranded: bool,
}

impl SpaceReport {
    fn fits(self, demand: Demand) -> bool {
        self.has_room(|room| room.fits(demand))
    }

    fn has_room(self, is_enough: impl Fn(Room) -> bool) -> bool {
        !self.refuses_entries && !self.is_stranded && self.room.is_none_or(is_enough)
    }

    /// Whether the difference is too small for a signal of its own.
    fn resembles(self, other: Self) -> bool {
        let is_near = match (self.room, other.room) {
            (Some(one), Some(other)) => {
                one.free.abs_diff(other.free) + one.reserve.abs_diff(other.reserve) <= one.free / 64
            }
            (one, other) => one == other,
        };
        is_near && (self.refuses_entries, self.is_stranded) == (other.refuses_entries, other.is_stranded)
    }
}

#[derive(Default)]
pub(super) struct PeerSpace {
    /// Of the peers that have connected, and have not fallen silent since.
    pub reports: BTreeMap<NodeId, SpaceReport>,
    /// This node, its leader and the members, as of the last tick.
    view: Option<(NodeId, Option<NodeId>, Members)>,
    /// What this node has told last.
    pub told: SpaceReport,
    /// The tick at which this node has dropped entries, unless it has taken some since.
    refused_at: Option<u64>,
    /// The commit index in the last append.
    leader_commit: Index,
    /// For how many ticks a lack of space has kept this node behind.
    lagging_ticks: u64,
}

impl PeerSpace {
    /// Fails if a command could not commit, although this node has room for it.
    pub fn admit(&self, demand: Demand) -> Result<(), sql::Error> {
        let Some((own, leader, members)) = &self.view else { return Ok(()) };
        let mut full = self.reports.iter().filter(|(id, report)| members.has_voter(**id) && !report.fits(demand));
        let (blamed, consequence) = if members.is_quorum(|id| id == *own || self.has_room(id, demand)) {
            (full.find(|(id, _)| Some(**id) == *leader), "and that node leads the cluster")
        } else {
            (full.next(), "so no majority of the cluster has room")
        };
        let Some((id, SpaceReport { room: Some(room), .. })) = blamed else { return Ok(()) };
        Err(room.refusal(demand, format!("the disk of node {id} is full, {consequence}")))
    }

    fn has_room(&self, peer: NodeId, demand: Demand) -> bool {
        self.reports.get(&peer).is_some_and(|report| report.fits(demand))
    }

    pub fn is_stranded(&self, peer: NodeId) -> bool {
        self.reports.get(&peer).is_some_and(|report| report.is_stranded)
    }

    pub fn is_any_stranded(&self) -> bool {
        self.reports.values().any(|report| report.is_stranded)
    }
}

impl Node {
    /// Whether a lack of space has kept the node from following its cluster for an election timeout.
    pub(super) fn is_stranded(&self) -> bool {
        self.gateway.space.peers.lagging_ticks >= self.election_timeouts(1)
    }

    pub(super) fn tick_peer_space(&mut self) -> Result<(), Error> {
        let is_full = self.gateway.space.measured.is_some_and(Room::is_full);
        let peers = &self.gateway.space.peers;
        let lacks_entries = peers.leader_commit > self.raft.last_index() || self.raft.lacks_state();
        let lags = self.is_mute() || lacks_entries && (is_full || self.has_refused_within(3));
        let (peers, members) = (&mut self.gateway.space.peers, self.raft.members());
        peers.lagging_ticks = if lags { peers.lagging_ticks + 1 } else { 0 };
        match &mut peers.view {
            Some((_, leader, known)) if known == members => *leader = self.raft.leader(),
            view => *view = Some((self.config.id, self.raft.leader(), members.clone())),
        }
        if self.raft.role() == Role::Leader {
            self.hand_over_for_space();
        }
        if self.is_stranded() {
            let message = "the disk of this node is too full to follow its cluster";
            let error = sql::Error::new(SqlState::DISK_FULL, message)
                .with_hint("the statement had no effect; use another node, or free some space on this one");
            self.gateway.give_up_all(&error, &mut self.out)?;
        }
        Ok(())
    }

    fn has_refused_within(&self, timeouts: u64) -> bool {
        self.gateway.space.peers.refused_at.is_some_and(|at| self.gateway.now - at < self.election_timeouts(timeouts))
    }

    fn others_have_room(&self, is_enough: impl Fn(Room) -> bool) -> bool {
        let reports = &self.gateway.space.peers.reports;
        self.raft.members().is_quorum(|id| reports.get(&id).is_some_and(|report| report.has_room(&is_enough)))
    }

    fn hand_over_for_space(&mut self) {
        let Some(room) = self.gateway.space.measured else { return };
        let is_held_up = |demand: &Demand| !room.fits(*demand) && self.others_have_room(|other| other.fits(*demand));
        let Some(demand) = [Demand::BATCH, Demand::ORDINARY].into_iter().find(is_held_up) else { return };
        let fit = self.peer_states().filter(|(id, state)| {
            *state == ReplicaState::Sound
                && self.raft.members().voters.contains(id)
                && self.gateway.space.peers.has_room(*id, demand)
        });
        let successor = fit.map(|(id, _)| id).max_by_key(|id| self.raft.replicated_on(*id));
        if successor.is_some() {
            self.raft.transfer_leadership(successor).expect("a leader can hand over to any other voter");
        }
    }

    /// Signals the space of this node, if that has changed much.
    pub(super) fn report_space(&mut self) {
        let report = SpaceReport {
            room: self.gateway.space.measured,
            refuses_entries: self.has_refused_within(1),
            is_stranded: self.is_stranded(),
        };
        if !report.resembles(self.gateway.space.peers.told) {
            self.gateway.space.peers.told = report;
            self.signals.broadcast(&Content::Space(report));
        }
    }

    /// Whether the node has to drop a message for lack of space. If not, it sets aside what the message will take.
    pub(super) fn lacks_space_for(&mut self, message: &Message) -> bool {
        match message {
            // They would pile up in memory.
            _ if self.is_mute() => true,
            Message::Raft(Envelope { message: raft::Message::Append(append), .. }) => !self.admit_entries(append),
            _ => false,
        }
    }

    fn admit_entries(&mut self, append: &Append) -> bool {
        self.gateway.space.peers.leader_commit = append.commit;
        let Some(room) = self.gateway.space.room() else { return true };
        // Raft's own entries are tiny, and no read is answered before the first entry of a term.
        let is_new_command =
            |entry: &&Entry| entry.payload.command().is_some() && self.raft.term_at(entry.index) != Some(entry.term);
        let bytes = append.entries.iter().filter(is_new_command).map(Entry::size).sum();
        if bytes == 0 || append.prev_index > self.raft.last_index() {
            return true;
        }
        let demand = Demand { effect: Effect::Deletes, keys: 1, bytes };
        let needed = demand.at(room.cost);
        // A DELETE has few bytes, but can change many pages. A full node has only its reserve for them, so it counts the keys.
        let keys = LazyCell::new(|| most_keys(append.entries.iter().filter(is_new_command)));
        let is_enough = |room: Room| {
            room.fits(demand) && (!room.is_full() || room.fits(Demand { effect: Effect::Drops, keys: *keys, bytes }))
        };
        // This is laxer than any gateway, because an entry that cannot commit blocks those that would free space. The others are
        // judged by the same rule, so that two followers do not leave the entry to each other.
        let fits = is_enough(room) || !self.others_have_room(is_enough) && room.free >= needed + LAST_SPACE / 4;
        if fits {
            self.gateway.space.take(needed);
        }
        // The gateway has set space aside for its own commits already. Without them, it could not tell their outcome.
        let is_own = |entry: &Entry| entry.payload.command().is_some_and(|it| self.gateway.proposals.awaits(it));
        let fits = fits || append.entries.iter().filter(is_new_command).all(is_own);
        self.gateway.space.peers.refused_at = (!fits).then_some(self.gateway.now);
        fits
    }

    /// Spares the network the entries that their receivers would drop.
    pub(super) fn withhold_entries(&mut self) {
        let reports = &self.gateway.space.peers.reports;
        if reports.values().any(|report| report.refuses_entries) {
            self.out.messages.retain(|message| match message {
                Message::Raft(Envelope { to, message: raft::Message::Append(append), .. }) => {
                    append.entries.is_empty() || reports.get(to).is_none_or(|report| !report.refuses_entries)
                }
                _ => true,
            });
        }
    }
}

/// The keys that the largest of these commands writes. A B+ tree can free its log between two commands.
fn most_keys<'a>(entries: impl Iterator<Item = &'a Entry>) -> usize {
    // A command that cannot be decoded writes nothing: it stops the node when it is applied.
    let commands = entries.filter_map(|entry| Command::decode(entry.payload.command()?).ok());
    commands.map(|command| command.written_keys()).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Plan;
    use crate::storage::Cost;

    /// Whether node 1 of three takes a commit, if its present peers have so many mebibytes.
    fn admits(leader: NodeId, peers: &[(NodeId, Option<u64>)]) -> bool {
        let room = |mebibytes: u64| Room { free: mebibytes << 20, reserve: 2 << 20, cost: Cost::default() };
        let reports =
            peers.iter().map(|&(id, free)| (id, SpaceReport { room: free.map(room), ..SpaceReport::default() }));
        let members = Members { voters: [1, 2, 3].into(), outgoing: [].into(), plan: Plan::of([1, 2, 3]) };
        let view = Some((1, Some(leader), members));
        PeerSpace { reports: reports.collect(), view, ..PeerSpace::default() }.admit(Demand::ORDINARY).is_ok()
    }

    #[test]
    fn a_commit_needs_room_on_the_leader_and_on_a_majority() {
        assert!(admits(1, &[(2, Some(2)), (3, Some(9))]));
        assert!(!admits(2, &[(2, Some(2)), (3, Some(9))]));
        assert!(!admits(1, &[(2, Some(2)), (3, Some(2))]));
        assert!(admits(1, &[(2, Some(2)), (3, None)]), "an earlier release tells nothing");
        assert!(!admits(1, &[(2, Some(2))]), "a node that is down stores nothing");
        assert!(admits(1, &[]), "no disk is to blame");
    }
}
