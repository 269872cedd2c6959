//! The lock table: who holds which locks, and who waits.
//!
//! A request waits for the holders of conflicting locks, and for earlier requests that conflict. So a stream of readers
//! cannot starve a writer. A request gets all its locks at once, so two single statements cannot deadlock.

mod checks;

use std::collections::{BTreeMap, BTreeSet};

use super::{Answer, Entry, Index, Lock, Owner, Request, Wanted};

knob! {
    /// How many further locks an [`Answer::Busy`] names on each side. SKIP LOCKED would otherwise ask for each of those rows in turn.
    NEIGHBOURS = "locks.busy_neighbours", 256, at least 0
}

#[derive(Debug, Default)]
pub struct Table {
    holders: BTreeMap<Owner, Held>,
    granted: Index<Owner>,
    pub(super) waiters: BTreeMap<Owner, Waiter>,
    /// The locks that waiters wait for, with their places in the queue.
    queued: Index<(u64, Owner)>,
    /// The number of requests so far.
    steps: u64,
    /// Everybody who releases locks has committed up to this position, or never will.
    position: u64,
    /// See [`Answer::Granted`].
    stale_before: u64,
    pub(super) answers: Vec<(Owner, Answer)>,
}

#[derive(Debug, Default)]
struct Held {
    transaction: Vec<Lock>,
    session: Vec<Lock>,
}

#[derive(Debug)]
pub(super) struct Waiter {
    pub wanted: Wanted,
    /// Its place in the queue.
    arrival: u64,
    since_ms: u64,
    /// Whether it ignores earlier requests, because one of them waits for its owner.
    pub overtakes: bool,
}

impl Wanted {
    /// The locks that the request waits for, if others have them.
    fn blocking_locks(&self) -> impl Iterator<Item = &Lock> {
        self.locks.iter().filter(|lock| !self.at_once.contains(lock))
    }
}

impl Table {
    /// A table that takes the place of one whose holders have committed up to a position.
    pub fn at(position: u64) -> Self {
        Self { position, stale_before: position, ..Self::default() }
    }

    /// Notes the commit of an owner, before that owner releases its locks.
    pub fn reach(&mut self, position: u64) {
        self.position = self.position.max(position);
    }

    pub fn position(&self) -> u64 {
        self.position
    }

    /// Takes a request. Its answer, and those to others that no longer wait, are then in [`Table::answers`].
    pub fn step(&mut self, owner: Owner, request: Request, now_ms: u64) {
        let is_checked = should_check!("a request leaves the lock table in order", self.check_cost(0));
        let before = is_checked.then(|| self.before(owner, &request));
        self.steps += 1;
        let mut has_freed = self.dequeue(owner).is_some();
        match request {
            Request::Acquire(wanted) => has_freed |= self.acquire(owner, wanted, now_ms),
            Request::Keep { keep, locks, session } => has_freed |= self.replace(owner, keep, locks, session),
            Request::List => self.answers.push((owner, Answer::Listed(self.list(now_ms)))),
        }
        if has_freed && self.has_waiters() {
            self.wake();
        }
        assert_eq!(self.holders.is_empty(), self.granted.is_empty(), "the index of granted locks follows the holders");
        assert_eq!(self.waiters.is_empty(), self.queued.is_empty(), "the index of wanted locks follows the waiters");
        if let Some(before) = before {
            self.check_step(owner, before);
        }
    }

    /// Takes the answers since the last call.
    pub fn answers(&mut self) -> impl Iterator<Item = (Owner, Answer)> + '_ {
        self.answers.drain(..)
    }

    /// The number of requests so far. Nothing else changes the table.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    pub fn is_empty(&self) -> bool {
        self.holders.is_empty() && self.waiters.is_empty()
    }

    pub fn holders(&self) -> impl Iterator<Item = Owner> {
        self.holders.keys().copied()
    }

    /// Whether an owner holds a lock.
    pub fn has(&self, owner: Owner) -> bool {
        self.holders.contains_key(&owner)
    }

    pub fn has_waiters(&self) -> bool {
        !self.waiters.is_empty()
    }

    /// Whether somebody holds a lock that conflicts with this one, or waits for one.
    pub fn is_contested(&self, lock: &Lock) -> bool {
        self.granted.conflicts(lock).next().is_some() || self.queued.conflicts(lock).next().is_some()
    }

    /// Returns whether the queue has to be examined again.
    fn acquire(&mut self, owner: Owner, wanted: Wanted, since_ms: u64) -> bool {
        // A statement that has had its turn keeps it. But it waits without the locks of its earlier runs, because it may have
        // taken those out of order.
        let holds_more = self.holders.get(&owner).is_some_and(|held| held.transaction.len() > wanted.keep);
        let overtakes = if holds_more { self.replace(owner, wanted.keep, Vec::new(), None) } else { false };
        let mut waiter = Waiter { wanted, arrival: self.steps, since_ms, overtakes };
        if let Some(answer) = self.decide(owner, &waiter) {
            self.check_answer(owner, &waiter, &answer);
            self.answer(owner, waiter.wanted, answer);
            return overtakes;
        }
        probe!("a request waits for a lock");
        waiter.overtakes = false;
        waiter.wanted.blocking_locks().for_each(|lock| self.queued.insert((waiter.arrival, owner), lock));
        self.waiters.insert(owner, waiter);
        let broke_cycle = if self.is_waited_for(owner) { self.break_cycles(owner) } else { false };
        broke_cycle || overtakes
    }

    /// Whether a request conflicts with a lock of the owner. If none does, that saves the search for a cycle.
    fn is_waited_for(&self, owner: Owner) -> bool {
        let mut locks =
            self.holders.get(&owner).into_iter().flat_map(|held| held.transaction.iter().chain(&held.session));
        locks.any(|lock| self.queued.conflicts(lock).next().is_some())
    }

    /// The answer to a request. `None` if it has to wait.
    fn decide(&self, owner: Owner, waiter: &Waiter) -> Option<Answer> {
        if !self.has_waiters() && self.holders().all(|holder| holder == owner) {
            return Some(Answer::Granted(self.stale_before));
        }
        let of_others = |(other, lock)| (other != owner).then_some(lock);
        let at_once = &waiter.wanted.at_once;
        let mut busy: Vec<Lock> =
            at_once.iter().flat_map(|lock| self.granted.conflicts(lock)).filter_map(of_others).collect();
        if let Some(first) = at_once.first().filter(|_| !busy.is_empty()) {
            probe!("a lock that was wanted at once is in use");
            let most = NEIGHBOURS.get().max(waiter.wanted.known);
            // The statement may meet its rows in any order. Each answer doubles what it knows, so it runs only a few times.
            let (above, below) = self.granted.around(first);
            busy.extend(above.filter_map(of_others).take(most).chain(below.filter_map(of_others).take(most)));
            return Some(Answer::Busy(busy));
        }
        let is_free = self.holding(owner, &waiter.wanted).next().is_none() && self.ahead(waiter).next().is_none();
        is_free.then_some(Answer::Granted(self.stale_before))
    }

    /// The holders that a request has to wait for, each with the lock that the request wants.
    #[doc(hidden)]
    pub fn holding<'a>(&'a self, owner: Owner, wanted: &'a Wanted) -> impl Iterator<Item = (Owner, &'a Lock)> {
        let holders = |lock| self.granted.conflicts(lock).map(move |(other, _)| (other, lock));
        wanted.blocking_locks().flat_map(holders).filter(move |(other, _)| *other != owner)
    }

    /// Like [`Table::holding`], for the earlier requests in the queue.
    pub(super) fn ahead<'a>(&'a self, waiter: &'a Waiter) -> impl Iterator<Item = (Owner, &'a Lock)> {
        let locks = waiter.wanted.blocking_locks().filter(|_| !waiter.overtakes && self.has_waiters());
        locks.flat_map(move |lock| {
            let earlier = self.queued.conflicts(lock).filter(|((arrival, _), _)| *arrival < waiter.arrival);
            earlier.map(move |((_, other), _)| (other, lock))
        })
    }

    fn answer(&mut self, owner: Owner, wanted: Wanted, answer: Answer) {
        if matches!(answer, Answer::Granted(_)) {
            self.replace(owner, wanted.keep, wanted.locks, None);
        }
        self.answers.push((owner, answer));
    }

    /// Returns whether the owner had locks that are replaced now.
    fn replace(&mut self, owner: Owner, keep: usize, mut locks: Vec<Lock>, session: Option<Vec<Lock>>) -> bool {
        let held = self.holders.entry(owner).or_default();
        locks.iter().chain(session.iter().flatten()).for_each(|lock| self.granted.insert(owner, lock));
        let of_session = session.map(|session| std::mem::replace(&mut held.session, session)).unwrap_or_default();
        let has_freed = keep < held.transaction.len() || !of_session.is_empty();
        for lock in held.transaction.get(keep..).unwrap_or_default().iter().chain(&of_session).rev() {
            if lock.excludes_writers() {
                self.stale_before = self.position;
            }
            self.granted.remove(owner, lock);
        }
        held.transaction.truncate(keep);
        if held.transaction.is_empty() {
            held.transaction = locks;
        } else {
            held.transaction.append(&mut locks);
        }
        if held.transaction.is_empty() && held.session.is_empty() {
            self.holders.remove(&owner);
        }
        has_freed
    }

    pub(super) fn dequeue(&mut self, owner: Owner) -> Option<Wanted> {
        let Waiter { wanted, arrival, .. } = self.waiters.remove(&owner)?;
        wanted.blocking_locks().for_each(|lock| self.queued.remove((arrival, owner), lock));
        Some(wanted)
    }

    /// Answers all requests that need not wait any longer, the earliest first.
    fn wake(&mut self) {
        let mut queue: Vec<_> = self.waiters.iter().map(|(owner, waiter)| (waiter.arrival, *owner)).collect();
        queue.sort_unstable();
        for (_, owner) in queue {
            let Some(answer) = self.decide(owner, &self.waiters[&owner]) else { continue };
            self.check_answer(owner, &self.waiters[&owner], &answer);
            let wanted = self.dequeue(owner).expect("the owner waits");
            self.answer(owner, wanted, answer);
        }
    }

    /// The granted locks, and then those that owners wait for.
    pub fn list(&self, now_ms: u64) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (&owner, Held { transaction, session }) in &self.holders {
            let locks: BTreeSet<&Lock> = transaction.iter().chain(session).collect();
            let entry = |lock: &Lock| Entry { owner, lock: lock.clone(), waited_ms: None, blockers: Vec::new() };
            entries.extend(locks.into_iter().map(entry));
        }
        for (&owner, waiter) in &self.waiters {
            let mut locks: BTreeMap<_, _> =
                waiter.wanted.blocking_locks().map(|lock| (lock, BTreeSet::new())).collect();
            for (other, lock) in self.holding(owner, &waiter.wanted).chain(self.ahead(waiter)) {
                locks.entry(lock).or_default().insert(other);
            }
            let waited_ms = Some(now_ms.saturating_sub(waiter.since_ms));
            for (lock, blockers) in locks {
                entries.push(Entry { owner, lock: lock.clone(), waited_ms, blockers: blockers.into_iter().collect() });
            }
        }
        entries
    }
}
