//! A model of a leader's lock table: plain lists of who holds what, and who waits.
//!
//! It does not decide who gets a lock. It only checks each answer of the real table:
//!
//! * A deadlock needs a cycle of waiters and holders, in which the victim is the youngest.
//! * A refusal needs a holder of a lock that was wanted at once.
//! * A grant needs free locks. A newcomer does not pass an earlier request.
//! * A grant covers the commits of all earlier holders. That is what the statement has waited for.
//! * A link expires only after its gateway was silent, and a commit enters the log only while it has its locks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engine::locks::{Answer, Lock, Owner, Request, Wanted};
use engine::node::journal::TableEvent;
use engine::node::protocol::ClientId;
use engine::raft::{Index, Term};

use super::Breach;

/// A link expires after this many times `resend_ticks` of silence.
const SILENT_PERIODS: u64 = 3;

/// What all lock tables of a universe have done, for the gateways.
#[derive(Default)]
pub struct LockRecord {
    /// The requests and answers, in order. A gateway remembers the length, to look at what came later.
    pub steps: Vec<(Owner, Step)>,
    /// By link: how often it has expired. A late copy of its first message opens it again at the leader, as a new *instance*.
    pub expired_links: BTreeMap<u64, u64>,
    /// The commits of sessions that had locks.
    pub needs_locks: BTreeSet<Arc<[u8]>>,
    /// The commands that a leader has put into its log for a holder of locks.
    had_locks: BTreeSet<Arc<[u8]>>,
}

pub enum Step {
    Asked(Vec<Lock>),
    Granted {
        /// The index that the gateway must apply first.
        index: Index,
        /// How often the link had expired before.
        instance: u64,
    },
    Refused,
    Deadlock,
}

impl LockRecord {
    /// What has happened to a client since `steps` had this length.
    pub fn since(&self, length: usize, client: ClientId) -> impl DoubleEndedIterator<Item = &(Owner, Step)> {
        self.steps[length..].iter().filter(move |(owner, _)| owner.session == client)
    }

    /// The locks that a client has asked for since then.
    pub fn asked_since(&self, length: usize, client: ClientId) -> impl Iterator<Item = &Lock> {
        self.since(length, client).flat_map(|(_, step)| if let Step::Asked(locks) = step { &locks[..] } else { &[] })
    }

    pub fn check_commit(&self, index: Index, command: &[u8]) -> Result<(), Breach> {
        if !self.needs_locks.contains(command) || self.had_locks.contains(command) {
            return Ok(());
        }
        let message =
            format!("entry {index} is a commit that relies on locks, but the leader has not seen that it has them");
        Err(Breach { anomaly: "commit-without-locks", client: None, message })
    }
}

#[derive(Default)]
struct Held {
    transaction: Vec<Lock>,
    session: Vec<Lock>,
}

impl Held {
    fn all(&self) -> impl Iterator<Item = &Lock> + Clone {
        self.transaction.iter().chain(&self.session)
    }
}

#[derive(Default)]
pub struct Table {
    term: Term,
    resend_ticks: u64,
    ticks: u64,
    holders: BTreeMap<Owner, Held>,
    waiters: BTreeMap<Owner, Wanted>,
    /// The owner of the last request, if it held nothing, and an earlier request that it has to wait for.
    behind: Option<(Owner, Owner)>,
    /// The commits of this term in the order of the log, each with the locks that it had.
    commits: Vec<(Index, Owner, Vec<Lock>)>,
    /// By link: the tick of its last message.
    heard: BTreeMap<u64, u64>,
    /// Whether a link has expired in this step. The answers then come after all its locks are gone.
    has_expired: bool,
}

fn conflict<'a>(mut one: impl Iterator<Item = &'a Lock>, other: &(impl Iterator<Item = &'a Lock> + Clone)) -> bool {
    let overlap = |a: &Lock, b: &Lock| a.covers(&b.key) || b.covers(&a.key);
    one.any(|a| other.clone().any(|b| a.mode.conflicts_with(b.mode) && overlap(a, b)))
}

/// The locks that a request waits for.
fn blocking(wanted: &Wanted) -> impl Iterator<Item = &Lock> + Clone {
    wanted.locks.iter().filter(|lock| !wanted.at_once.contains(lock))
}

impl Table {
    pub fn new(term: Term, resend_ticks: u64) -> Self {
        Self { term, resend_ticks, ..Self::default() }
    }

    pub fn begin_step(&mut self, term: Term, ticks: u64) {
        if term != self.term {
            *self = Self::new(term, self.resend_ticks);
        }
        (self.ticks, self.has_expired) = (ticks, false);
    }

    pub fn take(&mut self, event: TableEvent, record: &mut LockRecord) -> Result<(), Breach> {
        match event {
            TableEvent::Hears { link } => _ = self.heard.insert(link, self.ticks),
            TableEvent::Expires { link } => self.expire(link, record)?,
            TableEvent::Takes { owner, request } => self.request(owner, request, record),
            TableEvent::Answers { owner, answer, index } => self.answer(owner, &answer, index, record)?,
            TableEvent::Proposes { owner, command, index } => {
                if let Some(held) = self.holders.get(&owner) {
                    self.commits.push((index, owner, held.all().cloned().collect()));
                    record.had_locks.insert(command);
                }
            }
        }
        Ok(())
    }

    /// For each request of a client that waits: the clients that it waits for, and whether they hold the lock.
    pub fn blockers(&self, client: ClientId) -> Vec<(ClientId, bool)> {
        let waiters = self.waiters.iter().filter(|(owner, _)| owner.session == client);
        let all = waiters.flat_map(|(&owner, wanted)| {
            let holders = self.holding(owner, blocking(wanted)).map(|other| (other.session, true));
            holders.chain(self.queued(owner, wanted).map(|other| (other.session, false)))
        });
        all.collect()
    }

    /// The other owners who hold a lock that conflicts with one of these.
    fn holding<'a>(
        &'a self,
        owner: Owner,
        locks: impl Iterator<Item = &'a Lock> + Clone,
    ) -> impl Iterator<Item = Owner> {
        let others = self.holders.iter().filter(move |(other, held)| **other != owner && conflict(held.all(), &locks));
        others.map(|(other, _)| *other)
    }

    /// The other owners who wait for a lock that conflicts with one that this request waits for.
    fn queued<'a>(&'a self, owner: Owner, wanted: &'a Wanted) -> impl Iterator<Item = Owner> {
        let others = self.waiters.iter().filter(move |(other, _)| **other != owner);
        others.filter(|(_, theirs)| conflict(blocking(theirs), &blocking(wanted))).map(|(other, _)| *other)
    }

    fn keep(&mut self, owner: Owner, keep: usize, locks: Vec<Lock>, session: Option<Vec<Lock>>) {
        let held = self.holders.entry(owner).or_default();
        held.transaction.truncate(keep);
        held.transaction.extend(locks);
        if let Some(session) = session {
            held.session = session;
        }
        if held.all().next().is_none() {
            self.holders.remove(&owner);
        }
    }

    fn request(&mut self, owner: Owner, request: Request, record: &mut LockRecord) {
        self.waiters.remove(&owner);
        self.behind = None;
        match request {
            Request::Acquire(wanted) => {
                if !self.holders.contains_key(&owner) {
                    let earlier = self.queued(owner, &wanted).next();
                    self.behind = earlier.map(|earlier| (owner, earlier));
                }
                self.keep(owner, wanted.keep, Vec::new(), None);
                record.steps.push((owner, Step::Asked(wanted.locks.clone())));
                self.waiters.insert(owner, wanted);
            }
            Request::Keep { keep, locks, session } => self.keep(owner, keep, locks, session),
            Request::List => {}
        }
    }

    fn answer(&mut self, owner: Owner, answer: &Answer, index: Index, record: &mut LockRecord) -> Result<(), Breach> {
        let client = owner.session;
        // A list needs no wait, and an owner whose link has just expired waits no more.
        let Some(wanted) = self.waiters.remove(&owner) else { return Ok(()) };
        let step = match answer {
            Answer::Granted(_) => {
                self.check_grant(owner, &wanted, index)?;
                self.keep(owner, wanted.keep, wanted.locks, None);
                Step::Granted { index, instance: record.expired_links.get(&owner.link).copied().unwrap_or(0) }
            }
            Answer::Busy(_) if self.has_expired || self.holding(owner, wanted.at_once.iter()).next().is_some() => {
                Step::Refused
            }
            Answer::Deadlock(_) if self.is_youngest_in_cycle(owner, &wanted) => Step::Deadlock,
            Answer::Busy(_) | Answer::Listed(_) => {
                let message = format!("client {client} is refused a lock that nobody else holds");
                return Err(Breach::new("false-refusal", client, message));
            }
            Answer::Deadlock(_) => {
                let message = format!(
                    "client {client} is aborted for a deadlock, but is not the youngest in any cycle of waiters"
                );
                return Err(Breach::new("false-deadlock", client, message));
            }
        };
        record.steps.push((owner, step));
        Ok(())
    }

    fn check_grant(&self, owner: Owner, wanted: &Wanted, index: Index) -> Result<(), Breach> {
        let client = owner.session;
        if let Some(holder) = self.holding(owner, wanted.locks.iter()).next() {
            let message = format!("client {client} gets a lock that client {} holds", holder.session);
            return Err(Breach::new("two-holders", client, message));
        }
        if let Some((_, earlier)) = self.behind.filter(|(newcomer, _)| *newcomer == owner)
            && self.waiters.contains_key(&earlier)
        {
            let message = format!("client {client} gets a lock before client {}, who has asked first", earlier.session);
            return Err(Breach::new("grant-out-of-turn", client, message));
        }
        let mut uncovered = self.commits.iter().rev().take_while(|(at, ..)| *at > index);
        match uncovered.find(|(_, other, locks)| *other != owner && conflict(locks.iter(), &wanted.locks.iter())) {
            None => Ok(()),
            Some((at, other, _)) => {
                let message = format!(
                    "client {client} may use its lock from entry {index} on, but client {} has committed under that lock at {at}",
                    other.session
                );
                Err(Breach::new("stale-grant", client, message))
            }
        }
    }

    fn is_youngest_in_cycle(&self, victim: Owner, wanted: &Wanted) -> bool {
        let (mut reached, mut next) = (BTreeSet::new(), vec![(victim, wanted)]);
        while let Some((owner, theirs)) = next.pop() {
            for holder in self.holding(owner, blocking(theirs)).filter(|holder| reached.insert(*holder)) {
                let older = self.waiters.get(&holder).filter(|other| other.began <= wanted.began);
                next.extend(older.map(|other| (holder, other)));
            }
        }
        reached.contains(&victim)
    }

    fn expire(&mut self, link: u64, record: &mut LockRecord) -> Result<(), Breach> {
        self.has_expired = true;
        *record.expired_links.entry(link).or_default() += 1;
        let silence = self.heard.remove(&link).map_or(u64::MAX, |heard| self.ticks - heard);
        let limit = SILENT_PERIODS * self.resend_ticks;
        if silence < limit {
            let message = format!("the locks of a gateway expire after {silence} ticks of silence, and not {limit}");
            return Err(Breach { anomaly: "early-loss-of-locks", client: None, message });
        }
        Ok(())
    }
}
