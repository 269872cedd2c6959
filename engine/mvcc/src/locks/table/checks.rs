//! Step checks of the lock table. They compare each lock with each other one, and use no index.

use std::collections::{BTreeMap, BTreeSet};

use super::{Held, Table, Waiter};
use crate::locks::{Answer, Lock, Mode, Owner, Request, TABLE};

/// A request, and what it has found.
pub(super) struct Before {
    request: Request,
    transaction: Vec<Lock>,
    session: Vec<Lock>,
    waiters: BTreeSet<Owner>,
    answers: usize,
}

impl Held {
    fn all(&self) -> impl Iterator<Item = &Lock> {
        self.transaction.iter().chain(&self.session)
    }
}

fn conflict(a: &Lock, b: &Lock) -> bool {
    let is_before = |a: &Lock, b: &Lock| a.end.as_ref().map_or(a.key < b.key, |end| *end <= b.key);
    let modes_conflict = a.mode.conflicts_with(b.mode) || b.mode.conflicts_with(a.mode);
    modes_conflict && !is_before(a, b) && !is_before(b, a)
}

impl Table {
    /// About how many items a check visits, with a request for so many more locks.
    pub(super) fn check_cost(&self, requested: usize) -> usize {
        let held: usize = self.holders.values().map(|held| held.transaction.len() + held.session.len()).sum();
        let wanted = requested + self.waiters.values().map(|waiter| waiter.wanted.locks.len()).sum::<usize>();
        (held + wanted) * (1 + wanted / 8)
    }

    pub(super) fn before(&self, owner: Owner, request: &Request) -> Before {
        let held = self.holders.get(&owner);
        Before {
            request: request.clone(),
            transaction: held.map_or_else(Vec::new, |held| held.transaction.clone()),
            session: held.map_or_else(Vec::new, |held| held.session.clone()),
            waiters: self.waiters.keys().copied().collect(),
            answers: self.answers.len(),
        }
    }

    /// The others who hold a lock that conflicts with this one.
    fn opponents(&self, owner: Owner, lock: &Lock) -> Vec<Owner> {
        let opposes = |other: &Owner| *other != owner && self.holders[other].all().any(|held| conflict(held, lock));
        self.holders().filter(opposes).collect()
    }

    fn blockers(&self, owner: Owner, waiter: &Waiter) -> BTreeSet<Owner> {
        let mut blockers = BTreeSet::new();
        for lock in waiter.wanted.blocking_locks() {
            blockers.extend(self.opponents(owner, lock));
            for (other, earlier) in &self.waiters {
                let is_ahead = !waiter.overtakes && earlier.arrival < waiter.arrival;
                if is_ahead && earlier.wanted.blocking_locks().any(|wanted| conflict(wanted, lock)) {
                    blockers.insert(*other);
                }
            }
        }
        blockers
    }

    /// For an answer that is given next.
    pub(super) fn check_answer(&self, owner: Owner, waiter: &Waiter, answer: &Answer) {
        if !should_check!("locks are granted if they are free, and in turn", self.check_cost(waiter.wanted.locks.len()))
        {
            return;
        }
        let in_use = waiter.wanted.at_once.iter().find(|lock| !self.opponents(owner, lock).is_empty());
        if let Answer::Busy(locks) = answer {
            assert!(in_use.is_some(), "{owner:?} is refused free locks: {waiter:?}");
            let others = self.holders.iter().filter(|(other, _)| **other != owner);
            let held: BTreeSet<&Lock> = others.flat_map(|(_, held)| held.all()).collect();
            assert_eq!(locks.iter().find(|lock| !held.contains(*lock)), None, "a free lock is reported as busy");
        } else {
            assert_eq!(in_use, None, "{owner:?} is granted a lock that is in use");
            let blockers = self.blockers(owner, waiter);
            assert!(blockers.is_empty(), "{owner:?} does not wait for {blockers:?}: {waiter:?}");
        }
    }

    /// `cycle` has each owner with the lock that it waits for, the victim first.
    pub(in crate::locks) fn check_deadlock(&self, cycle: &[(Owner, &Lock)]) {
        let victim = &self.waiters[&cycle[0].0];
        for ((owner, lock), (next, _)) in cycle.iter().zip(cycle.iter().cycle().skip(1)) {
            assert!(self.opponents(*owner, lock).contains(next), "{owner:?} does not wait for {next:?} in {cycle:?}");
            assert!(self.waiters[owner].wanted.began <= victim.wanted.began, "{owner:?} is younger than {victim:?}");
        }
    }

    pub(super) fn check_step(&self, owner: Owner, before: Before) {
        self.check_indexes();
        self.check_waits();
        self.check_answered(owner, &before);
        self.check_held(owner, before);
    }

    fn check_indexes(&self) {
        let mut granted = Vec::new();
        for (owner, held) in &self.holders {
            assert!(held.all().next().is_some(), "{owner:?} is a holder without locks");
            granted.extend(held.all().map(|lock| (*owner, lock.clone())));
        }
        self.granted.check_content(granted);
        let mut queued = Vec::new();
        for (owner, waiter) in &self.waiters {
            queued.extend(waiter.wanted.blocking_locks().map(|lock| ((waiter.arrival, *owner), lock.clone())));
        }
        self.queued.check_content(queued);
    }

    /// Each waiter waits for somebody, and would get its turn if those who do not wait ended.
    fn check_waits(&self) {
        let mut waits = BTreeMap::<Owner, BTreeSet<Owner>>::new();
        for (owner, waiter) in &self.waiters {
            let blockers = self.blockers(*owner, waiter);
            assert!(!blockers.is_empty(), "{owner:?} was not woken: {waiter:?}");
            waits.insert(*owner, blockers);
        }
        while !waits.is_empty() {
            let waiting: BTreeSet<Owner> = waits.keys().copied().collect();
            waits.retain(|_, blockers| !blockers.is_disjoint(&waiting));
            assert!(waits.len() < waiting.len(), "a deadlock is overlooked: {waits:?}");
        }
    }

    /// Whoever has asked either waits, or has got one answer.
    fn check_answered(&self, owner: Owner, before: &Before) {
        let mut asking = before.waiters.clone();
        match before.request {
            Request::Keep { .. } => asking.remove(&owner),
            Request::Acquire(_) | Request::List => asking.insert(owner),
        };
        let answered = self.answers[before.answers..].iter().map(|(other, _)| *other);
        let mut served: Vec<Owner> = answered.chain(self.waiters.keys().copied()).collect();
        served.sort_unstable();
        assert!(served.iter().eq(&asking), "{asking:?} have asked, but {served:?} wait or were answered");
    }

    fn check_held(&self, owner: Owner, before: Before) {
        let Before { request, mut transaction, mut session, answers, .. } = before;
        let answers = &self.answers[answers..];
        let is_granted = answers.iter().any(|(other, answer)| *other == owner && matches!(answer, Answer::Granted(_)));
        let (keep, added) = match request {
            Request::Acquire(wanted) if is_granted => (wanted.keep, wanted.locks),
            Request::Acquire(wanted) => (wanted.keep, Vec::new()),
            Request::Keep { keep, locks, session: replacement } => {
                session = replacement.unwrap_or(session);
                (keep, locks)
            }
            Request::List => (transaction.len(), Vec::new()),
        };
        if transaction.iter().skip(keep).any(|lock| lock.key.starts_with(&[TABLE]) && lock.mode >= Mode::Share) {
            assert_eq!(self.stale_before, self.position, "{owner:?} has had a table to itself");
        }
        for (other, answer) in answers {
            if let Answer::Granted(stale_before) = answer {
                assert_eq!(*stale_before, self.stale_before, "{other:?} may keep a stale snapshot");
            }
        }
        transaction.truncate(keep);
        transaction.extend(added);
        let nothing = Held::default();
        let held = self.holders.get(&owner).unwrap_or(&nothing);
        assert_eq!(held.transaction, transaction, "the transaction of {owner:?} has other locks than it asked for");
        assert_eq!(held.session, session, "the session of {owner:?} has other locks than it asked for");
    }
}
