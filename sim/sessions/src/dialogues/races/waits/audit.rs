//! Compares the leader's lock table with the sessions, whenever no message is under way.

use std::collections::BTreeSet;

use engine::locks::{self, Entry, Mode};
use engine::mvcc::space;
use engine::node::protocol::ClientId;

use super::Round;
use super::command::{Function, Lock, NUMBERS, SHARE, Target};
use super::session::Session;
use crate::dialogues::direct::compare;
use crate::said::Wrong;

/// An advisory lock as the table lists it.
fn listed(lock: Lock) -> Option<locks::Lock> {
    let Target::Number(number) = lock.target else { return None };
    let numbers = NUMBERS[number].iter().flat_map(|number| number.to_be_bytes());
    let key: Vec<u8> = std::iter::once(space::ADVISORY).chain(numbers).collect();
    Some(locks::Lock::new(key, if lock.mode == SHARE { Mode::Share } else { Mode::Exclusive }))
}

impl Round<'_> {
    /// The locks on which the open transaction of an idle session counts.
    pub fn claims(&self, session: &Session) -> Vec<locks::Lock> {
        let state = self.cluster.node(session.node).session_state(session.client);
        state.and_then(|state| Some(state.txn()?.claims()?.locks().to_vec())).unwrap_or_default()
    }

    fn is_connected(&self, session: &Session) -> bool {
        self.cluster.node(session.node).session_state(session.client).is_some()
    }

    pub fn check_exclusion(&self, session: &Session, lock: Lock) -> Result<(), Wrong> {
        let is_rival =
            |other: &&Session| other.client != session.client && other.excludes(lock) && self.is_connected(other);
        let rival = self.sessions.values().find(is_rival).map(|other| other.client);
        self.require(rival.is_none(), "no two sessions have conflicting locks", &(session.client, rival, lock))
    }

    /// Finds the sessions that their gateways have ended.
    pub fn note_closed(&mut self) -> Result<(), Wrong> {
        while let Some(session) = self.sessions.values().find(|session| !self.is_connected(session)) {
            let mut calls = session.pending.iter().flat_map(|pending| pending.command.calls());
            let has_advisory = !session.advisory.is_empty()
                || calls.any(|call| matches!(call.function, Function::Lock { is_of_session: true, .. }));
            let may_have_locks = has_advisory || session.open.is_some();
            let has_cause = (session.is_exposed && has_advisory) || (may_have_locks && self.has_idled(session));
            self.require(has_cause, "a session ends only for its locks", &(session.client, &session.pending))?;
            self.close(session.client);
        }
        Ok(())
    }

    fn has_idled(&self, session: &Session) -> bool {
        session.pending.is_none() && self.cluster.ticks >= session.active + self.idle_ticks
    }

    pub fn audit(&mut self) -> Result<(), Wrong> {
        let entries: Vec<Entry> = self.cluster.nodes.iter().flat_map(engine::node::Node::locks).collect();
        let orphan = entries.iter().find(|entry| !self.sessions.contains_key(&entry.owner.session));
        self.require(orphan.is_none(), "locks end with their session", &orphan)?;
        let clients: Vec<ClientId> = self.sessions.keys().copied().collect();
        for client in clients {
            let own: Vec<&Entry> = entries.iter().filter(|entry| entry.owner.session == client).collect();
            self.with_session(client, |round, session| round.audit_session(session, &own))?;
        }
        self.sessions.values().try_for_each(|session| {
            session.held().filter(|held| !held.is_lost).try_for_each(|held| self.check_exclusion(session, held.lock))
        })
    }

    fn audit_session(&self, session: &mut Session, entries: &[&Entry]) -> Result<(), Wrong> {
        if let Some(pending) = &mut session.pending {
            pending.blockers = entries.iter().flat_map(|entry| &entry.blockers).map(|owner| owner.session).collect();
            let wait = self.cluster.node(session.node).wait_of(session.client);
            return self.require(
                !pending.blockers.is_empty(),
                "a request waits only for locks of others",
                &(session.client, wait, &*pending),
            );
        }
        let waits = entries.iter().any(|entry| entry.waited_ms.is_some());
        self.require(!waits, "a wait ends with its statement", &entries)?;
        self.require(entries.is_empty() || !self.has_idled(session), "an idle session with locks is ended", &entries)?;
        let mut expected: Vec<locks::Lock> = session.advisory.iter().filter_map(|held| listed(held.lock)).collect();
        if let Some(open) = session.open.as_mut().filter(|_| session.is_exposed && entries.is_empty()) {
            for held in &mut open.locks {
                held.is_lost = true;
            }
        } else if let Some(open) = &session.open {
            expected.extend(open.locks.iter().filter_map(|held| listed(held.lock)));
            expected.extend(self.claims(session));
        }
        session.is_exposed &= session.open.is_some();
        let found: BTreeSet<&locks::Lock> = entries.iter().map(|entry| &entry.lock).collect();
        compare(
            self.scene,
            "the locks of a session",
            &(session.client, found),
            &(session.client, expected.iter().collect()),
        )
    }
}
