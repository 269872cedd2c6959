//! Moves the cluster: deliveries, ticks, faults and the recovery from them. Each event is judged as it happens.

use engine::node::Wait;
use engine::node::protocol::{Reply, ReplyBody};
use sim_core::in_words;

use super::cluster::{Event, Traffic};
use super::results::values;
use super::session::Session;
use super::{Network, RESEND_TICKS, Round, TIMEOUT_TICKS};
use crate::dialogues::direct::compare;
use crate::said::Wrong;

/// Longer than a silent link lasts, and than a handover may take.
const QUIET_TICKS: u64 = 4 * RESEND_TICKS;
/// Enough for dozens of elections.
const RECOVERY_TICKS: u64 = 2_000;
/// A statement that has caused so many messages runs in circles.
const MOST_DELIVERIES: usize = 20_000;

const TRAFFIC: [Traffic; 5] =
    [Traffic::All, Traffic::Locks, Traffic::IncomingLocks, Traffic::IncomingRaft, Traffic::Jobs];

impl Round<'_> {
    /// Makes at most so many deliveries. Returns whether the cluster has come to rest.
    pub fn deliver(&mut self, most: usize) -> Result<bool, Wrong> {
        self.judge_events()?;
        for _ in 0..most {
            if !self.cluster.deliver() {
                return Ok(true);
            }
            self.judge_events()?;
        }
        Ok(false)
    }

    pub fn settle(&mut self) -> Result<(), Wrong> {
        let is_at_rest = self.deliver(MOST_DELIVERIES)?;
        self.require(is_at_rest, "the cluster comes to rest", &MOST_DELIVERIES)?;
        self.forget_circumstances();
        self.note_closed()
    }

    /// Something else happens, so what was known about the requests under way may not hold any more.
    fn forget_circumstances(&mut self) {
        for pending in self.sessions.values_mut().filter_map(|session| session.pending.as_mut()) {
            pending.is_alone = false;
            pending.blockers.clear();
        }
    }

    fn judge_events(&mut self) -> Result<(), Wrong> {
        while let Some(event) = self.cluster.events.pop_front() {
            match event {
                Event::Commit { client, snapshot, position, term, output } => {
                    self.record(format!("client {client} commits at {position} in term {term}"));
                    self.with_session(client, |round, session| {
                        round.judge_commit(session, &output, snapshot, position, term)
                    })?;
                }
                Event::Reply(reply) => {
                    self.with_session(reply.client, |round, session| round.judge_reply(session, &reply))?;
                }
            }
        }
        Ok(())
    }

    fn judge_reply(&self, session: &mut Session, reply: &Reply) -> Result<(), Wrong> {
        let client = session.client;
        let pending =
            session.pending.take_if(|_| reply.request == session.requests && reply.body != ReplyBody::NotConnected);
        match (&reply.body, pending) {
            // The request stays pending, because it may still commit.
            (ReplyBody::NotConnected, _) => {}
            (ReplyBody::Executed { output, snapshot, committed }, Some(pending)) => {
                self.record(in_words!("client {client} gets {} rows at {snapshot:?}", values(output).len()));
                compare(self.scene, "the position of a commit", committed, &pending.committed)?;
                self.judge_success(session, &pending, output, snapshot.unwrap_or(0))?;
            }
            (ReplyBody::Failed(error), Some(pending)) => {
                self.record(format!("client {client} gets {}: {}", error.state, error.message));
                self.judge_failure(session, &pending, error)?;
            }
            _ => self.require(false, "a reply answers the last request", reply)?,
        }
        session.active = self.cluster.ticks;
        Ok(())
    }

    pub fn tick(&mut self, count: u64) -> Result<(), Wrong> {
        if self.network != Network::Calm {
            self.expose();
        }
        for _ in 0..count {
            self.cluster.tick();
            self.settle()?;
        }
        Ok(())
    }

    /// Lets so much time pass that the waits of a session with a timeout must end.
    pub fn pause(&mut self) -> Result<(), Wrong> {
        let ticks = self.scene.choose(&[TIMEOUT_TICKS + 2, QUIET_TICKS]);
        self.record(format!("{ticks} ticks pass"));
        let count_waiting = |round: &Self| round.sessions.values().filter(|session| session.pending.is_some()).count();
        let before = (self.sessions.len(), count_waiting(self));
        self.tick(ticks)?;
        // Otherwise a statement may have got its locks, and begun another wait.
        if self.network == Network::Calm && before == (self.sessions.len(), count_waiting(self)) {
            let late = self.sessions.values().find_map(|session| session.timeout.and(session.pending.as_ref()));
            self.require(late.is_none(), "a wait ends with its timeout", &late)?;
        }
        Ok(())
    }

    fn expose(&mut self) {
        self.network = Network::Faulty;
        for session in self.sessions.values_mut().chain(self.closed.values_mut()) {
            session.is_exposed = true;
        }
    }

    /// Holds traffic, mostly of this node, or changes the leader, or both.
    pub fn disturb(&mut self, node: u8) -> Result<(), Wrong> {
        self.forget_circumstances();
        self.network = self.network.max(Network::Delayed);
        let mut other = self.draw_node();
        if self.cluster.node(other).raft().leader() == Some(other) {
            other = self.draw_node();
        }
        if !self.loses_locks || !self.scene.one_in(3) {
            self.cluster.end_hold();
            self.cluster.hold = Some((self.scene.choose(&[node, node, other]), self.scene.choose(&TRAFFIC)));
            self.record(in_words!("the network holds {:?}", self.cluster.hold));
            if !self.loses_locks || self.scene.one_in(4) {
                return Ok(());
            }
            if self.scene.one_in(2) {
                let ticks = self.scene.choose(&[QUIET_TICKS, QUIET_TICKS, 2 * QUIET_TICKS]);
                self.record(format!("{ticks} ticks pass"));
                return self.tick(ticks);
            }
        }
        self.record(format!("node {other} is asked to lead"));
        self.expose();
        self.cluster.hand_over(other);
        Ok(())
    }

    pub fn recover(&mut self) -> Result<(), Wrong> {
        self.record("the network recovers".into());
        if self.network == Network::Faulty && self.scene.one_in(2) {
            self.cluster.garble(self.scene);
        }
        self.cluster.end_hold();
        self.settle()?;
        let start = self.cluster.ticks;
        let (mut leader, mut quiet_since) = (None, start);
        while self.network == Network::Faulty && self.cluster.ticks < quiet_since + QUIET_TICKS {
            self.tick(1)?;
            let mut waits =
                self.sessions.values().filter_map(|session| self.cluster.node(session.node).wait_of(session.client));
            let unfinished = waits.find(|wait| *wait != Wait::Locks);
            if unfinished.is_some() || leader.is_none() || leader != self.cluster.leader() {
                (leader, quiet_since) = (self.cluster.leader(), self.cluster.ticks);
            }
            self.require(quiet_since < start + RECOVERY_TICKS, "the cluster recovers", &(leader, unfinished))?;
        }
        self.network = Network::Calm;
        Ok(())
    }
}
