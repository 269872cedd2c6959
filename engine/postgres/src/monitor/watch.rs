//! Follows one session for its [`Monitor`].
//!
//! A statement [begins](Watch::begin), and then [ends](Watch::end) or [fails](Watch::fail). The clock is read at these two
//! moments only. If a client describes a query and never executes it, it ends with the next statement or at the Sync.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::node::protocol::{ClientId, Reply, ReplyBody};
use engine::sql::monitor::{self, Activity, Facts, Outline, Signal, State, pid};
use engine::sql::{self, Output, Reported, query_id};
use engine_base::latch::Latch;
use tracing::Span;

use super::{Arrival, Asked, Attempt, Event, Monitor, Origin, Ran, Wake};
use crate::cancel::Canceller;
use crate::command::Command;
use crate::message::Status;
use crate::report::Report;

/// What other threads know of a session.
pub(super) struct Watched {
    monitor: Monitor,
    client: ClientId,
    canceller: Canceller,
    wake: Wake,
    activity: Latch<Activity>,
    /// That of the present statement, once the node has made it.
    plan: Latch<Option<Arc<dyn Outline>>>,
}

pub struct Watch {
    watched: Arc<Watched>,
    origin: Origin,
    serial: u64,
    /// The role that statistics are kept for.
    role: u32,
    running: Option<Running>,
    /// When the last statement has ended, if the session has been active since it was last idle.
    ended: Option<Duration>,
}

struct Running {
    statement: Asked,
    id: i64,
    role: u32,
    start: Duration,
    is_continued: bool,
    span: Span,
}

impl Watch {
    /// Shows a session that has logged in, if the observer allows it.
    pub fn new(
        arrival: Arrival,
        client: ClientId,
        canceller: Canceller,
        settings: &Reported,
    ) -> Result<Self, sql::Error> {
        let origin = Origin { pid: Some(pid(client)), ..arrival.origin.clone() };
        if let Err(error) = arrival.monitor.0.observer.allow(&origin, Attempt::Login) {
            arrival.refuse(&error);
            return Err(error);
        }
        let Arrival { monitor, wake, .. } = arrival;
        let (serial, now) = (monitor.0.next_serial.fetch_add(1, Ordering::Relaxed), monitor.now());
        let activity = Latch::new(Activity {
            client,
            serial,
            role: settings.login_role,
            user: Arc::clone(&origin.user),
            address: origin.address,
            session_start: now,
            state_change: now,
            ..Activity::default()
        });
        let watched = Arc::new(Watched { monitor, client, canceller, wake, activity, plan: Latch::default() });
        watched.monitor.0.sessions.write().insert(serial, Arc::clone(&watched));
        let mut watch = Self { watched, origin, serial, role: 0, running: None, ended: None };
        watch.follow_settings(settings);
        Ok(watch)
    }

    /// What the session's statements see of the server.
    pub fn monitor(&self) -> Arc<dyn monitor::Monitor> {
        Arc::clone(&self.watched) as _
    }

    pub fn follow_settings(&mut self, settings: &Reported) {
        self.role = settings.current_role;
        let application = settings.settings.iter().find(|(name, _)| *name == "application_name");
        self.watched.activity.write().application = application.map_or("", |(_, value)| value).into();
    }

    /// Takes each reply of the node. `status` is that before the reply.
    pub fn follow_reply(&self, reply: &Reply, status: Status) {
        match reply.body {
            ReplyBody::Executed { committed: Some(_), .. } => self.note(Event::Committed),
            ReplyBody::Executed { output: Output::Rollback, .. } if status != Status::Idle => {
                self.note(Event::RolledBack);
            }
            _ => {}
        }
    }

    /// A statement is about to run, unless the observer objects.
    pub fn begin(&mut self, statement: Asked, id: Option<i64>, status: Status) -> Result<(), sql::Error> {
        let id = id.unwrap_or_else(|| query_id(&statement.text));
        self.start(statement, id, false, status);
        let running = self.running.as_ref().expect("it has just started");
        self.watched.monitor.0.observer.allow(&self.origin, Attempt::Statement(&running.statement))
    }

    /// A portal that has begun earlier is about to send rows.
    pub fn resume(&mut self, text: &Arc<str>, command: &Command, status: Status) {
        if !self.running.as_ref().is_some_and(|running| Arc::ptr_eq(&running.statement.text, text)) {
            let statement = Asked { text: Arc::clone(text), category: Some(command.category()), prepared: None };
            self.start(statement, command.query_id().unwrap_or_else(|| query_id(text)), true, status);
        }
    }

    /// A text cannot be parsed. [`Watch::fail`] follows.
    pub fn reject(&mut self, text: &str, status: Status) {
        self.start(Asked { text: text.into(), category: None, prepared: None }, query_id(text), false, status);
    }

    fn start(&mut self, statement: Asked, id: i64, is_continued: bool, status: Status) {
        self.end(0);
        let start = self.watched.monitor.now();
        {
            let activity = &mut *self.watched.activity.write();
            if status == Status::Idle || activity.transaction_start.is_none() {
                activity.transaction_start = Some(start);
            }
            activity.state = State::Active;
            activity.state_change = start;
            activity.query_start = Some(start);
            activity.query = Some(Arc::clone(&statement.text));
            activity.query_id = Some(id);
        }
        let span = tracing::debug_span!("statement", pid = self.origin.pid, user = &*self.origin.user, query_id = id);
        self.running = Some(Running { statement, id, role: self.role, start, is_continued, span });
    }

    /// The statement has succeeded, or its portal is suspended.
    pub fn end(&mut self, rows: u64) {
        self.finish(Ok(rows));
    }

    /// The client gets an error.
    pub fn fail(&mut self, report: &Report) {
        if self.running.is_some() {
            self.finish(Err(report));
        } else {
            self.note(Event::Failed(report.state(), report.message(), None));
        }
    }

    fn finish(&mut self, outcome: Result<u64, &Report>) {
        let Some(Running { statement, id, role, start, is_continued, span }) = self.running.take() else { return };
        let now = self.watched.monitor.now();
        self.ended = Some(now);
        let plan = self.watched.plan.write().take();
        let (time, rows) = (now.saturating_sub(start), outcome.unwrap_or(0));
        let ran = Ran { statement: &statement, time, rows, plan: plan.as_deref(), is_continued };
        let _entered = span.enter();
        match outcome {
            Ok(_) => self.watched.monitor.0.statements.write().add(role, id, &ran),
            Err(report) => self.note(Event::Failed(report.state(), report.message(), Some(&statement))),
        }
        self.note(Event::Ran(&ran));
    }

    /// The session waits for its client.
    pub fn rest(&mut self, status: Status) {
        self.end(0);
        let state = match status {
            Status::Idle => State::Idle,
            Status::Open => State::IdleInTransaction,
            Status::Failed => State::IdleInFailedTransaction,
        };
        let activity = &mut *self.watched.activity.write();
        if std::mem::replace(&mut activity.state, state) != state {
            activity.state_change = self.ended.take().unwrap_or_else(|| self.watched.monitor.now());
        }
        activity.transaction_start.take_if(|_| status == Status::Idle);
    }

    fn note(&self, event: Event<'_>) {
        self.watched.monitor.0.observer.note(&self.origin, event);
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.watched.monitor.0.sessions.write().remove(&self.serial);
        self.note(Event::Logout);
    }
}

impl Watched {
    pub(super) fn activity(&self) -> Activity {
        self.activity.read().clone()
    }
}

impl monitor::Monitor for Watched {
    fn pid(&self) -> i32 {
        pid(self.client)
    }

    fn facts(&self) -> Facts {
        Facts { sessions: self.monitor.sessions(), statements: self.monitor.0.statements.read().all(), node: None }
    }

    fn signal(&self, serial: u64, signal: Signal) {
        let Some(target) = self.monitor.0.sessions.read().get(&serial).cloned() else { return };
        match signal {
            Signal::Cancel if !target.canceller.cancel(target.canceller.secret()) => return,
            Signal::Cancel => {}
            Signal::Terminate => target.canceller.terminate(),
        }
        (target.wake.0)(target.client, signal);
    }

    fn forget_statements(&self, is_meant: &dyn Fn(u32, i64) -> bool) {
        self.monitor.0.statements.write().forget(is_meant);
    }

    fn planned(&self, plan: Arc<dyn Outline>) {
        *self.plan.write() = Some(plan);
    }

    fn stopwatch(&self) -> Option<fn() -> Duration> {
        self.monitor.0.observer.stopwatch()
    }
}
