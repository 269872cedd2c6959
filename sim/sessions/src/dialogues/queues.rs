//! The lock table alone: up to six owners send it all kinds of requests for a few keys and ranges.
//!
//! The model has plain lists of holders and waiters. It judges each answer, and after each request the table's whole listing.
//! It leaves one choice to the table: which request of a cycle overtakes the queue.

use sim_core::in_words;
use std::collections::BTreeSet;

use engine::locks::{Answer, Entry, Key, Lock, Mode, Owner, Request, TABLE, Table, Wanted};
use engine::mvcc::{ROWS, space};

use super::direct::{Knobs, compare, require};
use super::locks::TABLE_MODES;
use crate::said::Wrong;
use crate::scene::Scene;

const REQUESTS_PER_STEP: u64 = 60;
const OWNERS: usize = 6;

const KNOBS: [(&str, &[usize]); 3] =
    [("locks.unindexed", &[0, 1, 3, 24]), ("locks.busy_neighbours", &[0, 1, 256]), ("check.skip", &[1])];

const MODES: [Mode; 8] = [
    Mode::AccessShare,
    Mode::RowShare,
    Mode::RowExclusive,
    Mode::ShareUpdateExclusive,
    Mode::Share,
    Mode::ShareRowExclusive,
    Mode::Exclusive,
    Mode::AccessExclusive,
];

/// For each owner, those that it waits for, as bits.
type Graph = [u8; OWNERS];

#[derive(Debug)]
struct Waiter {
    owner: usize,
    wanted: Wanted,
    since_ms: u64,
    /// Whether it has been in a cycle, or its statement has had its turn.
    may_overtake: bool,
}

#[derive(Debug, Default)]
struct Model {
    transactions: [Vec<Lock>; OWNERS],
    sessions: [Vec<Lock>; OWNERS],
    queue: Vec<Waiter>,
    position: u64,
    stale_before: u64,
}

pub fn hold(scene: &mut Scene, steps: u8) -> Result<(), Wrong> {
    for _ in 0..steps {
        if scene.skips_turn() {
            continue;
        }
        let _knobs = Knobs::draw(scene, &KNOBS);
        let pool = draw_locks(scene);
        let owners = 2 + scene.below(OWNERS - 1);
        let mut table = Table::at(1);
        let mut model = Model { position: 1, stale_before: 1, ..Model::default() };
        scene.machine.record(format!("{owners} owners share a new lock table"));
        for now_ms in 0..REQUESTS_PER_STEP {
            let owner = scene.below(owners);
            if model.place(owner).is_some() && !scene.one_in(5) {
                continue;
            }
            let committed = model.position + 1 - scene.below(3) as u64;
            table.reach(committed);
            model.position = model.position.max(committed);
            let request = draw_request(scene, &pool, model.transactions[owner].len(), &model.sessions[owner]);
            model.step(scene, &mut table, owner, &request, now_ms).map_err(|mut wrong| {
                wrong.evidence.extend([in_words!("after owner {owner} has sent {request:?}"), in_words!("{model:?}")]);
                wrong
            })?;
        }
    }
    Ok(())
}

fn draw_locks(scene: &mut Scene) -> Vec<Lock> {
    let spaces = [ROWS, scene.choose(&[ROWS, TABLE, space::ADVISORY])];
    let modes = [Mode::Exclusive, scene.choose(&MODES), scene.choose(&MODES)];
    let length = scene.choose(&[1, 1, 14, 15]);
    let keys = 2 + scene.below(4);
    let draw = |_| {
        let prefix = vec![scene.choose(&spaces); length];
        let key = |number: usize| Key::from([prefix.as_slice(), &[number as u8]].concat());
        let first = scene.below(keys);
        let end = scene.one_in(5).then(|| key(first + 1 + scene.below(3)));
        Lock { key: key(first), end, mode: scene.choose(&modes) }
    };
    (0..12).map(draw).collect()
}

/// The owner's transaction has `held` locks.
fn draw_request(scene: &mut Scene, pool: &[Lock], held: usize, session: &[Lock]) -> Request {
    let count = scene.choose(&[1, 1, 1, 2, 3]);
    let locks: Vec<Lock> = (0..count).map(|_| pool[scene.below(pool.len())].clone()).collect();
    let fewer = scene.below(held + 1);
    let keep = if scene.one_in(5) { fewer } else { held };
    match scene.below(24) {
        0..2 => Request::END,
        2..6 => Request::Keep { keep: fewer, locks: Vec::new(), session: None },
        6 => Request::Keep { keep, locks, session: None },
        7..10 => {
            let session = session.iter().chain(&locks).filter(|_| scene.one_in(2)).cloned().collect();
            Request::Keep { keep, locks: Vec::new(), session: Some(session) }
        }
        10 => Request::List,
        _ => {
            let at_once = locks.iter().filter(|_| scene.one_in(7)).cloned().collect();
            let began = (scene.below(3) as u64, scene.below(3) as u64);
            Request::Acquire(Wanted { keep, locks, at_once, known: scene.below(3), began })
        }
    }
}

fn conflict(one: &Lock, other: &Lock) -> bool {
    let is_before = |a: &Lock, b: &Lock| a.end.as_ref().map_or_else(|| a.key < b.key, |end| *end <= b.key);
    TABLE_MODES[one.mode as usize].1.as_bytes()[other.mode as usize] == b'x'
        && !is_before(one, other)
        && !is_before(other, one)
}

fn bits(owners: impl Iterator<Item = usize>) -> u8 {
    owners.fold(0, |bits, owner| bits | 1 << owner)
}

/// The owners that are in a cycle, by Warshall's transitive closure.
fn in_cycles(mut graph: Graph) -> u8 {
    for via in 0..OWNERS {
        graph = graph.map(|reached| if reached & 1 << via == 0 { reached } else { reached | graph[via] });
    }
    bits((0..OWNERS).filter(|&owner| graph[owner] & 1 << owner != 0))
}

impl Waiter {
    fn awaited(&self) -> impl Iterator<Item = &Lock> {
        self.wanted.locks.iter().filter(|lock| !self.wanted.at_once.contains(lock))
    }
}

impl Model {
    fn place(&self, owner: usize) -> Option<usize> {
        self.queue.iter().position(|waiter| waiter.owner == owner)
    }

    fn held(&self) -> impl Iterator<Item = (usize, &Lock)> {
        (0..OWNERS).flat_map(|owner| {
            self.transactions[owner].iter().chain(&self.sessions[owner]).map(move |lock| (owner, lock))
        })
    }

    /// The others who hold a conflicting lock.
    fn holders(&self, owner: usize, lock: &Lock) -> u8 {
        bits(self.held().filter(|(other, held)| *other != owner && conflict(held, lock)).map(|(other, _)| other))
    }

    /// Those before a place in the queue who wait for a conflicting lock.
    fn ahead(&self, place: usize, lock: &Lock) -> u8 {
        let earlier = self.queue[..place].iter().filter(|waiter| waiter.awaited().any(|other| conflict(other, lock)));
        bits(earlier.map(|waiter| waiter.owner))
    }

    fn release(&mut self, owner: usize, keep: usize, session: Option<&Vec<Lock>>) {
        let mut released = self.transactions[owner].split_off(keep);
        if let Some(session) = session {
            released.extend(std::mem::replace(&mut self.sessions[owner], session.clone()));
        }
        if released.iter().any(|lock| lock.key[0] == TABLE && lock.mode >= Mode::Share) {
            self.stale_before = self.position;
        }
    }

    /// Returns whether the request needs its answer at once.
    fn enqueue(&mut self, owner: usize, wanted: &Wanted, since_ms: u64) -> bool {
        let has_had_turn = self.transactions[owner].len() > wanted.keep;
        self.release(owner, wanted.keep, None);
        let is_free = |lock: &Lock| self.holders(owner, lock) == 0;
        let may_overtake = has_had_turn && wanted.locks.iter().all(is_free);
        let is_due = may_overtake || !wanted.at_once.iter().all(is_free);
        self.queue.push(Waiter { owner, wanted: wanted.clone(), since_ms, may_overtake });
        let mut graph = Graph::default();
        for (place, waiter) in self.queue.iter().enumerate() {
            for lock in waiter.awaited() {
                graph[waiter.owner] |= self.holders(waiter.owner, lock) | self.ahead(place, lock);
            }
        }
        let cyclic = in_cycles(graph);
        for waiter in &mut self.queue {
            waiter.may_overtake |= cyclic & 1 << waiter.owner != 0;
        }
        is_due
    }

    fn step(
        &mut self,
        scene: &Scene,
        table: &mut Table,
        owner: usize,
        request: &Request,
        now_ms: u64,
    ) -> Result<(), Wrong> {
        self.queue.retain(|waiter| waiter.owner != owner);
        let is_due = match request {
            Request::Acquire(wanted) => self.enqueue(owner, wanted, now_ms),
            Request::Keep { keep, locks, session } => {
                self.release(owner, *keep, session.as_ref());
                self.transactions[owner].extend_from_slice(locks);
                false
            }
            Request::List => true,
        };
        let sender = Owner { link: owner as u64 % 2, session: owner as u64 };
        table.step(sender, request.clone(), now_ms);
        let answers: Vec<_> = table.answers().collect();
        let is_answered = answers.iter().any(|(other, _)| *other == sender);
        require(scene, is_answered || !is_due, "a request that need not wait is answered", &answers)?;
        for (other, answer) in &answers {
            if !matches!((request, answer), (Request::List, Answer::Listed(_))) {
                let is_right = self.place(other.session as usize).is_some_and(|place| self.take(place, answer));
                require(scene, is_right, "an answer follows from the holders and the queue", &(other, answer))?;
            }
        }
        let query = &*space::ALL_TABLES;
        let is_contested = self.holders(OWNERS, query) | self.ahead(self.queue.len(), query) != 0;
        compare(scene, "whether queries may have to wait", &table.is_contested(query), &is_contested)?;
        compare(scene, "who has locks", &table.has(sender), &self.held().any(|(other, _)| other == owner))?;
        self.check_listing(scene, &table.list(now_ms), now_ms)
    }

    /// Takes the answer to a waiter, unless it is wrong.
    fn take(&mut self, place: usize, answer: &Answer) -> bool {
        let waiter @ Waiter { owner, wanted, .. } = &self.queue[place];
        let of_others = || self.held().filter(|(other, _)| other != owner).map(|(_, lock)| lock);
        let is_right = match answer {
            Answer::Granted(stale_before) => {
                *stale_before == self.stale_before
                    && wanted.locks.iter().all(|lock| self.holders(*owner, lock) == 0)
                    && (waiter.may_overtake || waiter.awaited().all(|lock| self.ahead(place, lock) == 0))
            }
            Answer::Busy(named) => {
                let in_use: Vec<_> =
                    of_others().filter(|held| wanted.at_once.iter().any(|lock| conflict(held, lock))).collect();
                !in_use.is_empty()
                    && in_use.iter().all(|lock| named.contains(lock))
                    && named.iter().all(|lock| of_others().any(|held| held == lock))
            }
            Answer::Deadlock(cycle) => self.is_victim(waiter, cycle),
            Answer::Listed(_) => false,
        };
        if is_right {
            let Waiter { owner, wanted, .. } = self.queue.remove(place);
            if matches!(answer, Answer::Granted(_)) {
                self.transactions[owner].extend(wanted.locks);
            }
        }
        is_right
    }

    fn is_victim(&self, victim: &Waiter, cycle: &[(u64, Lock)]) -> bool {
        let mut edges = cycle.iter().zip(cycle.iter().cycle().skip(1));
        cycle.first().is_some_and(|(first, _)| *first == victim.owner as u64)
            && edges.all(|((owner, lock), (next, _))| {
                self.queue.iter().filter(|waiter| waiter.owner as u64 == *owner).any(|waiter| {
                    waiter.wanted.began <= victim.wanted.began
                        && waiter.awaited().any(|awaited| awaited == lock)
                        && self.holders(waiter.owner, lock) & 1 << next != 0
                })
            })
    }

    fn check_listing(&self, scene: &Scene, entries: &[Entry], now_ms: u64) -> Result<(), Wrong> {
        let listed: BTreeSet<_> =
            entries.iter().map(|entry| (entry.owner.session as usize, &entry.lock, entry.waited_ms)).collect();
        let awaited = self
            .queue
            .iter()
            .flat_map(|waiter| waiter.awaited().map(move |lock| (waiter.owner, lock, Some(now_ms - waiter.since_ms))));
        let expected = self.held().map(|(owner, lock)| (owner, lock, None)).chain(awaited).collect();
        compare(scene, "the list of locks", &listed, &expected)?;
        let mut graph = Graph::default();
        for (place, waiter) in self.queue.iter().enumerate() {
            let is_awaited = |entry: &&Entry| entry.waited_ms.is_some() && entry.owner.session == waiter.owner as u64;
            for entry in entries.iter().filter(is_awaited) {
                let blockers = bits(entry.blockers.iter().map(|other| other.session as usize));
                let holders = self.holders(waiter.owner, &entry.lock);
                let is_right = blockers == holders | self.ahead(place, &entry.lock)
                    || (waiter.may_overtake && blockers == holders);
                require(scene, is_right, "a request waits for holders and earlier requests", entry)?;
                graph[waiter.owner] |= blockers;
            }
            require(scene, graph[waiter.owner] != 0, "a request that nobody blocks is granted", waiter)?;
        }
        require(scene, in_cycles(graph) == 0, "no cycle of waiters is left", &entries)
    }
}
