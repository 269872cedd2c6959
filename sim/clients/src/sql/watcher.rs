//! The session that looks on while the others work. It queries the [invariants](super::invariants) after each commit, and asks whom a slow statement
//! waits for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use checkers::history::Outcome;
use scenarios::file::Application;
use scenarios::file::interleaving::{Ending, Statement};
use scenarios::{Client as _, Rows};

use super::commits::Ended;
use super::invariants::Invariants;
use super::plain::Plain;
use super::{WATCHER, complete, report};
use crate::history::{Event, Look, Ruling};
use crate::phases::Job;
use crate::protocols::postgres::Postgres;
use crate::session::Session;

/// A statement that takes so long may wait for a lock. It is looked at again each time that its age has doubled.
const SLOW: Duration = Duration::from_micros(400);

pub(super) struct Watcher<'a> {
    began: Instant,
    timeout: Duration,
    invariants: Mutex<Invariants<'a>>,
    is_broken: AtomicBool,
    calls: Mutex<Calls>,
    has_news: Condvar,
}

#[derive(Default)]
struct Calls {
    /// Those that have no answer yet, by their connections.
    pending: BTreeMap<u64, Pending>,
    /// By the number of the server's process.
    connections: BTreeMap<i32, u64>,
    is_over: bool,
}

struct Pending {
    process: i32,
    since: Instant,
    next_look: Instant,
    blockers: BTreeSet<u64>,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("a panic ends the program")
}

impl<'a> Watcher<'a> {
    pub fn new(job: &'a Job, application: &'a Application) -> Self {
        let began = Instant::now();
        let client = Plain::new(Session::new(job, WATCHER, Postgres::open_read_only), began, began);
        Self {
            began,
            timeout: job.client.timeout(),
            invariants: Mutex::new(Invariants::new(application, client)),
            is_broken: AtomicBool::new(false),
            calls: Mutex::default(),
            has_news: Condvar::new(),
        }
    }

    /// The time from which the turns and the statements count.
    pub fn began(&self) -> Instant {
        self.began
    }

    pub fn now_ns(&self) -> u64 {
        self.began.elapsed().as_nanos() as u64
    }

    pub fn is_broken(&self) -> bool {
        self.is_broken.load(Ordering::Relaxed)
    }

    fn invariants(&self) -> MutexGuard<'_, Invariants<'a>> {
        let mut invariants = lock(&self.invariants);
        invariants.client.deadline = Instant::now() + self.timeout;
        invariants
    }

    /// Queries the invariants if the server has a new state, unless one is broken already. `after` has just got its answer, and is
    /// `None` before the first turn. Returns whether that statement has committed a write.
    pub fn check(&self, after: Option<&Statement>, ended: Ended) -> bool {
        if ended == Ended::No {
            return false;
        }
        let mut invariants = self.invariants();
        let (mut look, objection) = if self.is_broken() {
            (Look { has_written: ended == Ended::Written, ..Look::default() }, None)
        } else {
            invariants.look(ended)
        };
        look.after = after.map(|statement| (statement.connection, statement.sent_ns));
        let has_written = look.has_written;
        Ruling::Looked(look).print();
        if let Some(mut objection) = objection {
            self.is_broken.store(true, Ordering::Relaxed);
            if after.is_none() {
                objection.message += " by the setup, before any transaction";
            }
            report(objection, Some(WATCHER), after.map(|statement| &statement.origin));
        }
        has_written
    }

    /// Prints that a statement is sent to this process of the server, and begins to watch it.
    pub fn begin(&self, event: &Event<'_>, statement: &Statement, process: i32) {
        event.invoke_statement(statement);
        let (mut calls, since) = (lock(&self.calls), Instant::now());
        calls.connections.insert(process, statement.connection);
        let pending = Pending { process, since, next_look: since + SLOW, blockers: BTreeSet::new() };
        calls.pending.insert(statement.connection, pending);
        self.has_news.notify_one();
    }

    /// Adds whom a statement has waited for, and prints its reply.
    pub fn end(&self, event: &Event<'_>, statement: &mut Statement) {
        let pending = lock(&self.calls).pending.remove(&statement.connection);
        statement.waited_for = pending.expect("the statement has begun").blockers.into_iter().collect();
        let outcome = match statement.reply.as_ref().map(|reply| &reply.ending) {
            Some(Ending::Done { .. }) => Outcome::Ok,
            Some(Ending::Error { .. }) => Outcome::Failed,
            _ => Outcome::Unknown,
        };
        event.complete_statement(outcome, statement);
    }

    /// Looks at slow statements in a thread of its own, until `work` returns.
    pub fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while let Some(slow) = self.await_slow() {
                    self.find_blockers(&slow);
                }
            });
            let result = work();
            lock(&self.calls).is_over = true;
            self.has_news.notify_one();
            result
        })
    }

    /// Returns the process of each slow statement, and when that was sent. `None` when the work is over.
    fn await_slow(&self) -> Option<BTreeMap<i32, Instant>> {
        let mut calls = lock(&self.calls);
        while !calls.is_over {
            let now = Instant::now();
            let next = calls.pending.values().map(|pending| pending.next_look).min();
            if next.is_some_and(|next| next <= now) {
                let look = |pending: &mut Pending| {
                    pending.next_look = now + (now - pending.since);
                    (pending.process, pending.since)
                };
                return Some(calls.pending.values_mut().filter(|it| it.next_look <= now).map(look).collect());
            }
            let pause = next.map_or(Duration::from_mins(1), |next| next - now);
            calls = self.has_news.wait_timeout(calls, pause).expect("a panic ends the program").0;
        }
        None
    }

    /// Waits only adorn the evidence. So if the server cannot tell them, the run goes on without.
    fn find_blockers(&self, slow: &BTreeMap<i32, Instant>) {
        let processes: Vec<String> = slow.keys().map(i32::to_string).collect();
        let sql =
            format!("SELECT p, unnest(pg_blocking_pids(p)) FROM unnest(ARRAY[{}]) AS slow (p)", processes.join(", "));
        let client = &mut self.invariants().client;
        let answer = complete(async {
            client.open_session().await;
            client.send(&sql).await.result.ok()
        });
        let Calls { pending, connections, .. } = &mut *lock(&self.calls);
        for row in answer.flatten().into_iter().flatten().flat_map(|Rows { rows, .. }| rows) {
            let processes: Vec<i32> = row.iter().flatten().filter_map(|text| text.parse().ok()).collect();
            let [waiter, holder] = processes[..] else { continue };
            let is_same = |it: &&mut Pending| it.process == waiter && slow.get(&waiter) == Some(&it.since);
            if let Some(pending) = pending.values_mut().find(is_same) {
                pending.blockers.extend(connections.get(&holder));
            }
        }
    }
}
