//! Keeps one wrong clock from setting the time of a cluster.
//!
//! Each node asks its peers for their time, again and again. An answer was given between the question and its arrival, so it
//! tells an interval in which the peer's clock lies. A slow network widens the interval, and never makes a clock look wrong. The
//! node carries the intervals forward with its steady clock, so it notices at once if its own time of day jumps.
//!
//! | the clocks | the node's time |
//! | --- | --- |
//! | no majority is ahead of its own clock, and none behind | that of its own clock |
//! | a majority is ahead, or behind | the median |
//! | half against half, and the earlier half is behind the last commit | that of the later half |
//! | half against half otherwise | *disputed*: commits get the earlier time, and reads as of a time fail |
//!
//! The earlier time is the safe one, because the next commit can correct it. The log can still get ahead, as with a single
//! node. When the clock is mended, the leader begins a new [`Era`].

use std::collections::BTreeMap;

use super::past::Trust;
use super::{Command, Node};
use crate::mvcc::{Era, Time};
use crate::raft::{NodeId, Role};

/// A clock may be so far from the median. Then two clocks are never far enough apart to begin an era.
const TOLERANCE_MS: u64 = Era::TOLERANCE_MS / 2;

/// An answer counts for so long, because steady clocks drift too.
const ANSWER_LIFE_MS: u64 = 10_000;

#[derive(Default)]
pub(super) struct Clocks {
    /// The host's time of day; `None` until it tells its clocks.
    pub own: Option<Time>,
    pub steady: u64,
    answers: BTreeMap<NodeId, Answer>,
    /// How far the own clock is ahead of the others; 0 within the tolerance.
    error_ms: i64,
}

/// A peer's clock has shown `time` between two readings of the steady clock.
struct Answer {
    sent: u64,
    received: u64,
    time: Time,
}

#[derive(Clone, Copy)]
enum Agreement {
    On(Time),
    Disputed { earlier: Time, later: Time },
}

impl Clocks {
    /// The earliest and the latest time that each peer's clock can show now.
    fn intervals(&self) -> impl Iterator<Item = (Time, Time)> {
        self.answers.values().map(|answer| {
            let since = |steady| answer.time.saturating_add(self.steady.saturating_sub(steady));
            (since(answer.received), since(answer.sent))
        })
    }

    fn agreement(&self, own: Time, last_commit: Time) -> Agreement {
        let is_before = |one: Time, other: Time| other.saturating_sub(one) > TOLERANCE_MS;
        let is_near = |(low, high)| !is_before(own, low) && !is_before(high, own);
        if self.intervals().all(is_near) {
            return Agreement::On(own);
        }
        let (mut lows, mut highs): (Vec<_>, Vec<_>) = self.intervals().chain([(own, own)]).unzip();
        lows.sort_unstable();
        highs.sort_unstable();
        // An even number of clocks has two medians.
        let (first, second) = ((lows.len() - 1) / 2, lows.len() / 2);
        // After a late answer, only the start of an interval is certainly not in the future.
        let within = |low, high| Agreement::On(if is_near((low, high)) { own } else { low });
        let (earlier, later) = (highs[first], lows[second]);
        if !is_before(earlier, later) {
            within(lows[first], highs[second])
        } else if is_before(earlier, last_commit) {
            within(later, highs[second])
        } else {
            Agreement::Disputed { earlier, later }
        }
    }
}

impl Node {
    /// Sets the time of day, in milliseconds since 1970, UTC. It may be wrong, and may jump in both directions: the node checks it
    /// against the last commit, and against its peers. `steady_ms` is the reading of a clock that never jumps. Without a time,
    /// AS OF SYSTEM TIME works with log positions only.
    pub fn tell_clocks(&mut self, time: Time, steady_ms: u64) {
        (self.clocks.own, self.clocks.steady) = (Some(time), steady_ms);
        self.agree_on_time();
    }

    /// How many milliseconds the host's clock is ahead of the other members' clocks. It is 0 for up to half a second.
    pub fn clock_error_ms(&self) -> i64 {
        self.clocks.error_ms
    }

    pub(super) fn note_clock(&mut self, from: NodeId, sent: u64, time: Time) {
        let received = self.clocks.steady;
        self.clocks.answers.insert(from, Answer { sent: sent.min(received), received, time });
        self.agree_on_time();
    }

    fn agree_on_time(&mut self) {
        let Some(own) = self.clocks.own else { return };
        let store = self.machine.store();
        let era = store.era();
        let (now, for_commits, others, trust) = match self.clocks.agreement(own, era.clock_time(store.time())) {
            Agreement::On(time) => (time, time, time, Trust::Checked),
            Agreement::Disputed { earlier, later } => {
                (own, earlier.min(own), if own < later { later } else { earlier }, Trust::Disputed)
            }
        };
        let error_ms = own.wrapping_sub(others) as i64;
        match (std::mem::replace(&mut self.clocks.error_ms, error_ms) == 0, error_ms == 0) {
            (true, false) => tracing::warn!(error_ms, "the clock of this node differs from those of its peers"),
            (false, true) => tracing::info!("the clock of this node no longer differs from those of its peers"),
            _ => {}
        }
        // After a small step back, clients see the time stand still.
        let held = self.gateway.time.filter(|before| (1..=TOLERANCE_MS).contains(&before.saturating_sub(now)));
        let for_commits = held.filter(|_| trust == Trust::Checked).unwrap_or(for_commits);
        self.gateway.tell_time(held.unwrap_or(now), era.store_time(for_commits), trust);
    }

    /// Forgets old answers. As the leader, begins an era if the last commit lies in the future of a majority's clocks.
    pub(super) fn tick_clocks(&mut self) {
        let Clocks { own: Some(own), steady, ref mut answers, error_ms } = self.clocks else { return };
        let members = self.raft.members();
        answers.retain(|id, answer| members.contains(*id) && steady.saturating_sub(answer.received) < ANSWER_LIFE_MS);
        let applied = self.machine.applied();
        let is_current = self.raft.role() == Role::Leader && self.raft.term_at(applied) == Some(self.raft.term());
        if !is_current || error_ms != 0 {
            return;
        }
        let store = self.machine.store();
        if let Some(era) = store.era().successor(store.time(), own)
            // A member that does not answer may run a release without eras, whose commits would get wrong times.
            && members.others(self.config.id).all(|id| answers.contains_key(&id))
            && self.gateway.has_space(0)
            && !self.leader.is_collecting(applied, self.raft.term())
        {
            let ahead_ms = store.era().clock_time(store.time()) - own;
            tracing::warn!(
                ahead_ms,
                "the last commit is ahead of the clock: the past until now can be read only by position"
            );
            let command = Command::Estimate { key: Era::KEY.to_vec(), value: Some(era.encode()) };
            self.leader.propose_collection(&command, applied, &mut self.raft);
        }
    }
}
