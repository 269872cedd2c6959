//! The lock table of an embedded database, and the threads that wait for it.
//!
//! One thread can take turns with several sessions, and would then wait for itself. So by default a statement does not wait for
//! an implicit lock whose holder ran on the same thread. Both then have the lock, and the first committer wins.

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "threads of the host wait here, in real time")]

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use crate::locks::{Answer, Entry, Owner, Request, Table};
use crate::mvcc::space;
use engine_base::latch::Latch;

#[derive(Default)]
pub(super) struct Locks {
    state: Latch<State>,
    /// Whether anybody has a lock. If not, a single statement need not take any.
    is_used: AtomicBool,
    /// The first wait. The clock is not read before.
    start: OnceLock<Instant>,
}

#[derive(Default)]
struct State {
    table: Table,
    /// By session: the thread that has asked last, and its answer.
    sessions: BTreeMap<u64, (Thread, Option<Answer>)>,
}

/// How a statement waits.
#[derive(Clone, Copy)]
pub(super) enum Patience {
    /// For ever, but not for its own thread.
    ForOthers,
    ForEver,
    Milliseconds(u64),
}

fn owner(session: u64) -> Owner {
    Owner { link: 0, session }
}

impl Locks {
    pub fn is_used(&self) -> bool {
        self.is_used.load(Ordering::SeqCst)
    }

    /// Whether a single query may have to wait for a table.
    pub fn blocks_queries(&self) -> bool {
        self.is_used() && self.state.read().table.is_contested(&space::ALL_TABLES)
    }

    /// The locks that a session holds or waits for.
    pub fn of_session(&self, session: u64) -> Vec<Entry> {
        let mut entries = self.state.read().table.list(0);
        entries.retain(|entry| entry.owner == owner(session));
        entries
    }

    /// Sends a request that has no answer. `position` covers the commits of the session.
    pub fn tell(&self, session: u64, request: Request, position: u64) {
        let state = &mut self.state.write();
        state.table.reach(position);
        self.step(state, session, request);
    }

    /// Releases all locks of a session that ends.
    pub fn leave(&self, session: u64) {
        // After a panic of another thread, nobody can use the table any more.
        if !self.state.is_poisoned() {
            let state = &mut self.state.write();
            self.step(state, session, Request::END);
            state.sessions.remove(&session);
        }
    }

    /// Sends a request, and waits for its answer. `None` if that takes too long.
    pub fn ask(&self, session: u64, request: Request, patience: Patience) -> Option<Answer> {
        let take = |state: &mut State| state.sessions.get_mut(&session).and_then(|(_, answer)| answer.take());
        {
            let state = &mut *self.state.write();
            state.sessions.insert(session, (thread::current(), None));
            let is_here = |other: Owner| state.sessions[&other.session].0.id() == thread::current().id();
            if let (Request::Acquire(wanted), Patience::ForOthers) = (&request, patience)
                && state.table.holders().any(|other| other.session != session && is_here(other))
                && state.table.holding(owner(session), wanted).any(|(other, _)| is_here(other))
            {
                self.step(
                    state,
                    session,
                    Request::Keep { keep: wanted.keep, locks: wanted.locks.clone(), session: None },
                );
                return Some(Answer::Granted(0));
            }
            self.step(state, session, request);
            if let Some(answer) = take(state) {
                return Some(answer);
            }
        }
        // A schedule lets the other threads run at the latch, and has no clock.
        while self.state.is_scheduled() {
            if let Some(answer) = take(&mut self.state.write()) {
                return Some(answer);
            }
        }
        let began = Instant::now();
        self.start.get_or_init(|| began);
        loop {
            match patience {
                Patience::Milliseconds(ms) => {
                    thread::park_timeout(Duration::from_millis(ms).checked_sub(began.elapsed())?);
                }
                Patience::ForOthers | Patience::ForEver => thread::park(),
            }
            if let Some(answer) = take(&mut self.state.write()) {
                return Some(answer);
            }
        }
    }

    fn step(&self, State { table, sessions }: &mut State, session: u64, request: Request) {
        table.step(owner(session), request, self.start.get().map_or(0, |start| start.elapsed().as_millis() as u64));
        if self.is_used() == table.is_empty() {
            self.is_used.store(!table.is_empty(), Ordering::SeqCst);
        }
        for (owner, answer) in table.answers() {
            let (thread, place) = sessions.get_mut(&owner.session).expect("a session has asked");
            *place = Some(answer);
            if owner.session != session {
                thread.unpark();
            }
        }
    }
}
