//! The session of a connection with the node.
//!
//! As in PostgreSQL, the statements that a client sends at once are one transaction, unless they contain BEGIN or
//! COMMIT. The session opens this *implicit* transaction when another statement may follow, and when the rows of a
//! statement may turn out not to fit the client's encoding. An error then undoes the statement.
//!
//! A request to cancel takes effect between statements, and on a statement that runs apart from the node or waits for a
//! lock. One that the node runs itself is over at once.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::node::protocol::ClientId;
use engine::sql::types::{Style, Value};
use engine::sql::{Kind, Notice, Output, Reported, Severity, SqlState};
use tokio::sync::{Mutex, oneshot};

use crate::client::{Answer, Client, Statement, Status};
use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::host::Response;
use crate::hub::Hub;
use crate::report::Report;
use crate::rows::Results;
use crate::stream::{Part, Stream};

/// For so long, the work of a client that has left goes on. It may have sent its last statements without waiting.
const GRACE: Duration = Duration::from_millis(250);

const ENCODING: &str = "client_encoding";

/// What another connection needs to cancel the work of a session.
#[derive(Default)]
pub struct Activity {
    busy: AtomicBool,
    cancelled: AtomicBool,
    /// Whether the client has left.
    abandoned: AtomicBool,
}

impl Activity {
    pub fn set_busy(&self, busy: bool) {
        self.cancelled.store(false, Ordering::Relaxed);
        self.busy.store(busy, Ordering::Release);
    }

    /// Returns false if the request comes too late. It must then cancel neither the next statement nor an open cursor.
    pub fn cancel(&self) -> bool {
        let is_busy = self.busy.load(Ordering::Acquire);
        self.cancelled.fetch_or(is_busy, Ordering::Relaxed);
        is_busy
    }
}

/// What an implicit transaction has done so far.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Implicit {
    /// It can end early without changing the meaning of later statements.
    HasOnlyRead,
    /// It may have written, or has set its modes.
    HasEffects,
}

pub struct Session {
    hub: Hub,
    client: Client,
    /// `None` unless the open transaction is implicit.
    implicit: Option<Implicit>,
    pub activity: Arc<Activity>,
    /// The reply to a query whose rows are still on their way.
    unanswered: Option<oneshot::Receiver<Response>>,
    /// These rows, as long as somebody wants them.
    stream: Weak<Mutex<Stream>>,
    /// The settings after the last reply.
    reported: Reported,
    /// Those of them that the client knows.
    known: Vec<(&'static str, String)>,
    pub encoding: Encoding,
    /// The notices that the client has yet to get.
    pub notices: Vec<Notice>,
    may_have_temporary_tables: bool,
    /// Whether the transaction that has just ended has committed.
    outcome: Option<bool>,
}

impl Session {
    pub async fn connect(hub: Hub) -> Result<Self, Failure> {
        let mut client = hub.client();
        let Response { reply, reported, .. } = hub.ask(client.connect(), None).await.ok_or_else(stopped)?;
        client.connected(&reply);
        Ok(Self {
            hub,
            client,
            implicit: None,
            activity: Arc::default(),
            unanswered: None,
            stream: Weak::new(),
            reported: reported.ok_or_else(stopped)?,
            known: Vec::new(),
            encoding: Encoding::Utf8,
            notices: Vec::new(),
            may_have_temporary_tables: false,
            outcome: None,
        })
    }

    /// The client's id, by which the node knows the session.
    pub fn client(&self) -> ClientId {
        self.client.id()
    }

    pub fn status(&self) -> Status {
        self.client.status()
    }

    /// Whether the client has begun a transaction.
    pub fn has_begun(&self) -> bool {
        self.status() != Status::Idle && self.implicit.is_none()
    }

    /// Runs a statement. `last` says that the client waits for its result before it sends more.
    pub async fn run(&mut self, statement: &Statement, params: &[Value], last: bool) -> Result<Answer, Failure> {
        self.enter(statement, last).await?;
        if matches!(statement.kind, Kind::Commit | Kind::Rollback) {
            self.implicit = None;
        }
        let answer = self.try_out(statement, params).await?;
        if matches!(statement.kind, Kind::Begin { .. }) {
            // The client takes the transaction over.
            self.implicit = None;
        }
        Ok(answer)
    }

    /// Opens or ends the implicit transaction, as the next statement needs it.
    async fn enter(&mut self, statement: &Statement, last: bool) -> Result<(), Failure> {
        self.check_cancelled()?;
        let may_fail_later = statement.kind == Kind::Query && self.encoding.converts();
        match statement.kind {
            _ if statement.is_in_the_past => {
                let can_end = self.implicit == Some(Implicit::HasOnlyRead) && !self.reported.has_local_settings;
                if can_end {
                    self.finish().await?;
                }
            }
            Kind::Savepoint(_) | Kind::Release(_) | Kind::RollbackTo(_) if self.implicit.is_some() => {
                return Err(Report::error(
                    SqlState::NO_ACTIVE_TRANSACTION,
                    "savepoints need a transaction that BEGIN has opened",
                )
                .into());
            }
            Kind::Query | Kind::Set(_) | Kind::SetTransaction { .. }
                if self.status() == Status::Idle && (!last || may_fail_later) =>
            {
                self.control("BEGIN").await?;
                self.implicit = Some(Implicit::HasOnlyRead);
            }
            _ => {}
        }
        if let Some(implicit) = &mut self.implicit
            && (statement.writes || matches!(statement.kind, Kind::SetTransaction { session: false, .. }))
        {
            *implicit = Implicit::HasEffects;
        }
        Ok(())
    }

    fn check_cancelled(&self) -> Result<(), Failure> {
        if self.activity.abandoned.load(Ordering::Relaxed) {
            return Err(Failure::Closed);
        }
        let is_cancelled = self.activity.cancelled.swap(false, Ordering::Relaxed);
        if is_cancelled {
            Err(Report::error(SqlState::QUERY_CANCELED, "the statement was cancelled").into())
        } else {
            Ok(())
        }
    }

    /// Refuses a statement that does not reach the node, if the transaction has failed.
    pub fn check_failed(&self) -> Result<(), Report> {
        if self.status() == Status::Failed {
            return Err(Report::error(SqlState::IN_FAILED_TRANSACTION, "the transaction has failed")
                .with_hint("end it with ROLLBACK"));
        }
        Ok(())
    }

    /// Cancels the work of the session once `closed` is done, so that a client that has left keeps no locks.
    pub fn cancel_when<F: Future<Output = ()>>(&self, closed: F) -> impl Future<Output = Infallible> + use<F> {
        let (hub, client, activity) = (self.hub.clone(), self.client(), Arc::clone(&self.activity));
        async move {
            closed.await;
            // Again and again, because the statement may only be about to wait.
            loop {
                tokio::time::sleep(GRACE).await;
                activity.abandoned.store(true, Ordering::Relaxed);
                hub.cancel(client);
            }
        }
    }

    /// If a transaction has ended since the last call: whether it has committed.
    pub fn take_outcome(&mut self) -> Option<bool> {
        self.outcome.take()
    }

    /// Like [`Session::run`], but returns as soon as a query has its first rows.
    pub async fn start(&mut self, statement: &Statement, params: &[Value], last: bool) -> Result<Results, Failure> {
        if statement.writes || statement.kind != Kind::Query {
            return Ok(Results::new(Part::Last(self.run(statement, params, last).await?), None));
        }
        self.enter(statement, last).await?;
        self.settle(true).await?;
        let request = self.client.execute(statement, params.to_vec());
        let (mut parts, reply) = self.hub.ask_in_parts(request, statement.description.clone());
        self.unanswered = Some(reply);
        let Some(first) = parts.recv().await else { return Ok(Results::new(Part::Last(self.answer().await?), None)) };
        let stream = Arc::new(Mutex::new(Stream::new(parts)));
        self.stream = Arc::downgrade(&stream);
        Ok(Results::new(Part::Early(first), Some(stream)))
    }

    /// Takes the reply to a query whose early parts have ended.
    pub async fn answer(&mut self) -> Result<Answer, Failure> {
        let reply = self.unanswered.take().expect("a stream ends once").await.map_err(|_| stopped())?;
        self.take(&Kind::Query, reply)
    }

    fn take(&mut self, kind: &Kind, response: Response) -> Result<Answer, Failure> {
        self.notices.extend(response.notices);
        if let Some(reported) = response.reported {
            let encoding = reported.settings.iter().find(|(name, _)| *name == ENCODING);
            self.encoding = encoding.and_then(|(_, name)| Encoding::parse(name).ok()).unwrap_or(self.encoding);
            self.reported = reported;
        }
        // A rollback can bring dropped tables back.
        self.may_have_temporary_tables |= response.may_have_temporary_tables;
        let answer = self.client.executed(kind, response.reply);
        if matches!(kind, Kind::Commit | Kind::Rollback) {
            self.outcome = Some(matches!(answer.as_deref(), Ok(Output::Commit)));
        }
        Ok(answer?)
    }

    /// Ends a query that still runs, so that the node can take another statement. With `keeps`, its rows can still be
    /// fetched. Fails if the query has failed the transaction.
    async fn settle(&mut self, keeps: bool) -> Result<(), Failure> {
        if self.unanswered.is_none() {
            return Ok(());
        }
        let mut whole = None;
        if let Some(stream) = self.stream.upgrade() {
            let mut stream = stream.lock_owned().await;
            if keeps && stream.keep_rest().await { whole = Some(stream) } else { stream.close() }
        }
        match (self.answer().await, whole) {
            (Ok(answer), Some(mut stream)) => stream.keep_last(answer),
            (Ok(_), None) => {}
            // The error is in rows that nobody wants, and the query was a transaction of its own.
            (Err(Failure::Report(_)), None) if self.status() == Status::Idle => {}
            (Err(failure), _) => return Err(failure.without_position()),
        }
        Ok(())
    }

    async fn try_out(&mut self, statement: &Statement, params: &[Value]) -> Result<Answer, Failure> {
        if statement.kind == Kind::Rollback && self.unanswered.is_some() {
            // Otherwise the job would go on until it has its next part.
            self.hub.cancel(self.client.id());
        }
        let settled = self.settle(!matches!(statement.kind, Kind::Commit | Kind::Rollback)).await;
        match (settled, &statement.kind) {
            (Ok(()), _) | (Err(Failure::Report(_)), Kind::Rollback | Kind::RollbackTo(_)) => {
                self.ask(statement, params).await
            }
            // The transaction ends, and the client learns why it has not committed.
            (Err(failure), Kind::Commit) => self.ask(statement, params).await.and(Err(failure)),
            (Err(failure), _) => Err(failure),
        }
    }

    async fn ask(&mut self, statement: &Statement, params: &[Value]) -> Result<Answer, Failure> {
        let request = self.client.execute(statement, params.to_vec());
        let reply = self.hub.ask(request, statement.description.clone()).await.ok_or_else(stopped)?;
        self.take(&statement.kind, reply)
    }

    async fn control(&mut self, sql: &str) -> Result<Answer, Failure> {
        self.try_out(&Statement::parse(sql)?, &[]).await
    }

    /// The settings that have changed since the last call, except for [`Session::encoding`].
    pub fn take_changes(&mut self) -> Vec<(&'static str, String)> {
        if self.known == self.reported.settings {
            return Vec::new();
        }
        let known = std::mem::replace(&mut self.known, self.reported.settings.clone());
        self.known.iter().filter(|setting| setting.0 != ENCODING && !known.contains(setting)).cloned().collect()
    }

    pub fn style(&self) -> Style {
        self.reported.style
    }

    pub fn wants_warnings(&self) -> bool {
        self.reported.least_severity <= Severity::Warning
    }

    /// Gives up the session's roles, settings, advisory locks and temporary tables.
    pub async fn reset(&mut self) -> Result<(), Failure> {
        self.control("RESET SESSION AUTHORIZATION").await?;
        self.control("RESET ALL").await?;
        if self.may_have_temporary_tables {
            if self.status() == Status::Idle {
                // The connection may be read-only by default.
                self.control("BEGIN READ WRITE").await?;
                self.implicit = Some(Implicit::HasEffects);
            }
            self.control("DISCARD TEMP").await?;
        }
        // The locks go last, as in PostgreSQL: a client that has waited for one of them finds the tables gone.
        self.finish().await?;
        self.control("SELECT pg_catalog.pg_advisory_unlock_all()").await?;
        Ok(())
    }

    /// Removes what would outlive the session.
    pub async fn close(&mut self) -> Result<(), Failure> {
        if self.may_have_temporary_tables {
            self.control("ROLLBACK").await?;
            self.reset().await?;
        }
        Ok(())
    }

    /// Makes the open transaction fail after an error that the node does not know of.
    pub async fn fail(&mut self) -> Result<(), Failure> {
        if self.status() == Status::Open {
            // There is no such savepoint, since its name is empty.
            let fails = Statement::unparsed("ROLLBACK TO \"\"".into());
            match self.try_out(&fails, &[]).await {
                Err(Failure::Report(_)) | Ok(_) => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(())
    }

    /// Commits the implicit transaction, or rolls it back if it has failed.
    pub async fn finish(&mut self) -> Result<(), Failure> {
        if self.implicit.take().is_some() {
            let failed = self.status() == Status::Failed;
            self.control(if failed { "ROLLBACK" } else { "COMMIT" }).await?;
        }
        Ok(())
    }
}

/// Rolls the open transaction back.
impl Drop for Session {
    fn drop(&mut self) {
        self.hub.leave(&self.client);
    }
}

fn stopped() -> Failure {
    Failure::End(Report::error(SqlState::ADMIN_SHUTDOWN, "the node has stopped"))
}
