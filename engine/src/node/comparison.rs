//! Compares the replicas in the background, one slice of the store after the other.
//!
//! In a *round*, the leader names a position and the key at which the slice begins. Each node computes its
//! [checksum](ChecksumScan), with one bounded step in each tick, and [signals](super::signals) it to all others. Each round has a
//! new position, so garbage collection need not wait. A *pass* is the rounds from the first key to the last.
//!
//! Each node judges only itself, and [stops serving](super::quarantine) if it is the odd one:
//!
//! | the checksums | the node |
//! | --- | --- |
//! | a majority of the voters has one | is outvoted if it has another one, even as the leader |
//! | there is no such majority | is disputed if the leader has another one |
//!
//! On a slow disk, a step can take so long that the nodes elect another leader, which begins to compare again. So each election during a
//! round halves the steps of a node, and they double again after each [`CALM`] election timeouts.
//!
//! A node that is outvoted or recovers gives no checksum. So a majority always remains from which the others can recover.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::signals::Content;
use super::{Error, Node, ReplicaState};
use crate::mvcc::{self, Checksum, ChecksumScan, Version};
use crate::raft::{NodeId, Role, Term};

const LEAST_STEP_BYTES: usize = 512;

knob! {
    /// How many bytes a node reads in a tick. Small in tests, so that a few rows take several steps.
    STEP_BYTES = "node.comparison_step", if cfg!(test) { 512 } else { 128 << 10 }, at least LEAST_STEP_BYTES
}

knob! {
    /// How many bytes a round compares.
    SLICE_BYTES = "node.comparison_slice", if cfg!(test) { 200 } else { 2 << 20 }, at least 200
}

/// In election timeouts: the pause after an election or a new connection, the least pause between two passes, and how long a
/// node waits for the checksums of the others.
const SHORT_PAUSE: u64 = 2;
const PAUSE: u64 = 10;
const PATIENCE: u64 = 20;

/// In election timeouts, which is five minutes on a server.
const CALM: u64 = 600;

/// After a pass, the leader pauses for so many ticks for each step that it has taken.
const PAUSE_PER_STEP: u64 = 9;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RoundId {
    leader: NodeId,
    term: Term,
    tick: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Slice {
    position: Version,
    /// `None` begins a pass.
    after: Option<Vec<u8>>,
    bytes: u64,
}

#[derive(Default)]
pub(super) struct Comparison {
    round: Option<Round>,
    /// The latest answer of each node. It can arrive before the leader's question.
    answers: BTreeMap<NodeId, (RoundId, Option<Checksum>)>,
    /// Where the next round begins if this node leads, and at which tick.
    next_after: Option<Vec<u8>>,
    next_tick: u64,
    /// The steps that this node has taken in the present pass.
    steps: u64,
    /// How often its steps are halved.
    halvings: u32,
    /// The term of its last step, and the tick until which an election counts as a result of that step.
    last_step: Option<(Term, u64)>,
    /// Whether a peer has returned during the present pass, and so may have missed some of its slices.
    is_pass_incomplete: bool,
    /// The key up to which all slices of the present pass have agreed.
    agreed_up_to: Option<Vec<u8>>,
    /// The position of the last round of the last pass in which all slices have agreed.
    compared: Option<Version>,
}

struct Round {
    id: RoundId,
    slice: Slice,
    phase: Phase,
}

enum Phase {
    Scanning(ChecksumScan),
    /// The node has answered, and waits for the others until this tick.
    Waiting(u64),
}

impl Comparison {
    pub fn note(&mut self, from: NodeId, round: RoundId, checksum: Option<Checksum>) {
        self.answers.insert(from, (round, checksum));
    }

    fn step_bytes(&self) -> usize {
        (STEP_BYTES.get() >> self.halvings).max(LEAST_STEP_BYTES)
    }

    fn has_answered(&self, node: NodeId, round: RoundId) -> bool {
        self.answers.get(&node).is_some_and(|(answered, _)| *answered == round)
    }

    fn checksum(&self, node: NodeId, round: RoundId) -> Option<&Checksum> {
        self.answers.get(&node).filter(|(answered, _)| *answered == round)?.1.as_ref()
    }
}

impl Node {
    /// The position at which this process has last finished a comparison of all its data, without a difference.
    pub fn compared_index(&self) -> Option<Version> {
        self.comparison.compared
    }

    /// Shortens the pause, because a peer may have returned with other data.
    pub(super) fn compare_soon(&mut self) {
        self.comparison.is_pass_incomplete = self.comparison.round.is_some() || self.comparison.next_after.is_some();
        self.comparison.next_tick =
            self.comparison.next_tick.min(self.gateway.now + self.election_timeouts(SHORT_PAUSE));
    }

    pub(super) fn tick_comparison(&mut self) -> Result<(), Error> {
        let (leader, now) = (self.config.id, self.gateway.now);
        if let Some((_, until)) = self.comparison.last_step.take_if(|(term, _)| *term != self.raft.term()) {
            self.comparison.halvings += u32::from(now <= until && self.comparison.step_bytes() > LEAST_STEP_BYTES);
        }
        if now.is_multiple_of(self.election_timeouts(CALM)) {
            self.comparison.halvings = self.comparison.halvings.saturating_sub(1);
        }
        if self.raft.role() != Role::Leader {
            self.comparison.next_tick = now + self.election_timeouts(SHORT_PAUSE);
        } else if self.comparison.round.is_none()
            && now >= self.comparison.next_tick
            && self.peer_states().next().is_some()
        {
            let id = RoundId { leader, term: self.raft.term(), tick: now };
            let after = self.comparison.next_after.clone();
            let slice = Slice { position: self.machine.applied(), after, bytes: SLICE_BYTES.get() as u64 };
            self.signals.broadcast(&Content::Compare(id, slice.clone()));
            self.join_round(leader, id, slice)?;
        }
        self.continue_scan()?;
        if let Some(Round { id, phase: Phase::Waiting(deadline), .. }) = self.comparison.round
            && (now >= deadline || self.peer_states().all(|(peer, _)| self.comparison.has_answered(peer, id)))
        {
            self.end_round()?;
        }
        Ok(())
    }

    pub(super) fn join_round(&mut self, from: NodeId, id: RoundId, slice: Slice) -> Result<(), Error> {
        if self.raft.leader() != Some(from) {
            self.signals.broadcast(&Content::Checksum(id, None));
            return Ok(());
        }
        self.end_round()?;
        let scan = ChecksumScan::new(slice.position, slice.after.clone(), slice.bytes);
        self.comparison.round = Some(Round { id, slice, phase: Phase::Scanning(scan) });
        Ok(())
    }

    fn continue_scan(&mut self) -> Result<(), Error> {
        let deadline = self.gateway.now + self.election_timeouts(PATIENCE);
        let blamed_until = self.gateway.now + self.election_timeouts(2 * SHORT_PAUSE);
        let step_bytes = self.comparison.step_bytes();
        let Some(Round { id, slice, phase }) = &mut self.comparison.round else { return Ok(()) };
        let Phase::Scanning(scan) = phase else { return Ok(()) };
        let is_unfit =
            self.raft.lacks_state() || self.raft.is_recovering() || self.replica_state == ReplicaState::Outvoted;
        let checksum = if is_unfit || self.raft.term() != id.term {
            None
        } else if self.machine.applied() < slice.position {
            return Ok(());
        } else {
            self.comparison.steps += 1;
            self.comparison.last_step = Some((id.term, blamed_until));
            match self.machine.store().continue_checksum(scan, step_bytes) {
                Ok(None) => return Ok(()),
                Ok(checksum) => checksum,
                Err(mvcc::Error::SnapshotTooOld { .. }) => None,
                Err(error) => return Err(error.into()),
            }
        };
        *phase = Phase::Waiting(deadline);
        self.signals.broadcast(&Content::Checksum(*id, checksum.clone()));
        self.comparison.answers.insert(self.config.id, (*id, checksum));
        Ok(())
    }

    /// Judges this node by the checksums that have arrived, and plans the next round.
    fn end_round(&mut self) -> Result<(), Error> {
        let Some(Round { id, slice, .. }) = self.comparison.round.take() else { return Ok(()) };
        let Some(own) = self.comparison.checksum(self.config.id, id).cloned() else {
            self.comparison.next_tick = self.gateway.now + self.election_timeouts(SHORT_PAUSE);
            return Ok(());
        };
        let agreed_up_to = self.comparison.agreed_up_to.take();
        match self.reference(id) {
            Some((reference, state)) if *reference != own => {
                if state != self.replica_state {
                    tracing::error!(
                        position = slice.position,
                        checksum = own.crc,
                        expected = reference.crc,
                        state = state.name(),
                        "the data of this node differ from those of its peers, so it serves no clients: see `orrery status`"
                    );
                }
                self.set_replica_state(state)?;
            }
            Some(_) if slice.after.is_none() || slice.after == agreed_up_to => {
                self.comparison.agreed_up_to.clone_from(&own.last_key);
                if own.last_key.is_none() {
                    self.comparison.compared = Some(slice.position);
                    self.set_replica_state(ReplicaState::Sound)?;
                }
            }
            _ => {}
        }
        if own.last_key.is_none() {
            let pause = PAUSE_PER_STEP * std::mem::take(&mut self.comparison.steps);
            let pause = if std::mem::take(&mut self.comparison.is_pass_incomplete) { 0 } else { pause };
            self.comparison.next_tick = self.gateway.now + pause.max(self.election_timeouts(PAUSE));
        }
        self.comparison.next_after = own.last_key;
        Ok(())
    }

    /// The checksum that this node should have, and its state if it has another one.
    fn reference(&self, round: RoundId) -> Option<(&Checksum, ReplicaState)> {
        let voters = &self.raft.members().voters;
        let checksums = || voters.iter().filter_map(|voter| self.comparison.checksum(*voter, round));
        let has_majority =
            |checksum: &&Checksum| checksums().filter(|other| other == checksum).count() > voters.len() / 2;
        if let Some(checksum) = checksums().find(has_majority) {
            return Some((checksum, ReplicaState::Outvoted));
        }
        let is_leader_sound = self.peer_states().any(|peer| peer == (round.leader, ReplicaState::Sound));
        Some((self.comparison.checksum(round.leader, round).filter(|_| is_leader_sound)?, ReplicaState::Disputed))
    }
}
