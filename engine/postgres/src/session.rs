//! The session of a connection with the node.
//!
//! As in PostgreSQL, the statements that a client sends at once are one transaction, unless they contain BEGIN or
//! COMMIT. The session opens this *implicit* transaction when another statement may follow, and when the rows of a
//! statement may turn out not to fit the client's encoding. An error then undoes the statement.

use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::node::Parsed;
use engine::node::protocol::Reply;
use engine::sql::types::{Style, Value};
use engine::sql::{Category, Inbox, Kind, Notice, Output, Reported, Severity, SqlState};

use crate::Orphans;
use crate::call::{Call, NewMonitor, Response};
use crate::cancel::Canceller;
use crate::checks::NodeView;
use crate::client::{Answer, Client, LIMITS, Statement};
use crate::connection::Effect;
use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::message::{CancelKey, Status};
use crate::monitor::Watch;
use crate::port::Port;
use crate::report::Report;
use crate::rows::Results;
use crate::stream::{Part, Stream};

const ENCODING: &str = "client_encoding";

/// What an implicit transaction has done so far.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Implicit {
    /// It can end early without changing the meaning of later statements.
    HasOnlyRead,
    /// It may have written, or has set its modes.
    HasEffects,
}

pub struct Session {
    pub port: Port,
    client: Client,
    /// `None` unless the open transaction is implicit.
    implicit: Option<Implicit>,
    pub canceller: Canceller,
    /// The rows of a query that has no reply yet. They are there as long as somebody wants them.
    unanswered: Option<Weak<Stream>>,
    /// The settings after the last reply.
    reported: Reported,
    /// Those of them that the client knows.
    known: Vec<(&'static str, String)>,
    /// Whether the two may differ.
    has_news: bool,
    pub encoding: Encoding,
    /// The notices that the client has yet to get.
    pub notices: Vec<Notice>,
    pub inbox: Arc<Inbox>,
    may_have_temporary_tables: bool,
    /// Whether the transaction that has just ended has committed.
    outcome: Option<bool>,
    writes: u64,
    /// `None` without a monitor, and before the login.
    pub watch: Option<Watch>,
    /// What came with the last reply, if step checks run.
    node_view: Option<Box<NodeView>>,
}

impl Session {
    pub async fn connect(port: Port) -> Result<Self, Failure> {
        let (mut client, canceller) = port.admission().await?;
        port.call(client.connect().into())?;
        let Response { reply, reported, inbox, .. } = port.response().await?;
        client.connected(&reply)?;
        let ended = || Failure::End(Report::error(SqlState::CONNECTION_FAILURE, "the node has ended the session"));
        Ok(Self {
            port,
            client,
            implicit: None,
            canceller,
            unanswered: None,
            reported: reported.ok_or_else(ended)?,
            known: Vec::new(),
            has_news: true,
            encoding: Encoding::Utf8,
            notices: Vec::new(),
            inbox: inbox.ok_or_else(ended)?,
            may_have_temporary_tables: false,
            outcome: None,
            writes: 0,
            watch: None,
            node_view: None,
        })
    }

    /// Shows the session to the monitor of its connection, once the client has logged in.
    pub fn start_watch(&mut self) -> Result<(), Failure> {
        let Some(arrival) = self.port.mailbox().arrival.take() else { return Ok(()) };
        let watch = Watch::new(arrival, self.client.id(), self.canceller.clone(), &self.reported);
        let watch = self.watch.insert(watch.map_err(|error| Failure::End(error.into()))?);
        self.port.mailbox().new_monitor = Some(NewMonitor(watch.monitor()));
        Ok(())
    }

    pub fn cancel_key(&self) -> CancelKey {
        CancelKey { process: self.client.id() as i32, secret: self.canceller.secret() }
    }

    pub fn status(&self) -> Status {
        self.client.status()
    }

    /// How many statements have run that may have written.
    pub fn writes(&self) -> u64 {
        self.writes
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

    /// Runs a statement of the connection's start, in a transaction of its own. An error ends the connection.
    pub async fn run_or_end(&mut self, sql: &str, params: &[Value]) -> Result<Answer, Failure> {
        let run = async {
            let answer = self.run(&Statement::parse(sql)?, params, true).await?;
            self.finish().await.map(|()| answer)
        };
        run.await.map_err(|failure| match failure {
            Failure::Report(report) => Failure::End(report.without_position()),
            failure => failure,
        })
    }

    /// Opens or ends the implicit transaction, as the next statement needs it.
    pub async fn enter(&mut self, statement: &Statement, last: bool) -> Result<(), Failure> {
        self.canceller.check()?;
        let may_fail_later = statement.kind == Kind::Query && self.encoding.converts();
        match statement.kind {
            _ if statement.is_in_the_past => {
                let can_end = self.implicit == Some(Implicit::HasOnlyRead) && !self.reported.has_local_settings;
                if can_end {
                    self.finish().await?;
                }
            }
            // What it does must not depend on when the Sync behind it arrives.
            _ if statement.runs_alone => {}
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
                // BEGIN may have waited, and got its snapshot just after a cancellation.
                self.canceller.check()?;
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

    /// Refuses a statement that does not reach the node, if the transaction has failed.
    pub fn check_failed(&self) -> Result<(), Report> {
        if self.status() == Status::Failed {
            return Err(Report::error(SqlState::IN_FAILED_TRANSACTION, "the transaction has failed")
                .with_hint("end it with ROLLBACK"));
        }
        Ok(())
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
        let first = self.ask(statement, params, true).await?;
        let stream = matches!(first, Part::Early(_)).then(|| Arc::new(Stream::new(self.port.clone())));
        self.unanswered = stream.as_ref().map(Arc::downgrade);
        Ok(Results::new(first, stream))
    }

    /// Takes the reply to a query whose early parts have ended.
    pub async fn answer(&mut self) -> Result<Answer, Failure> {
        self.unanswered.take().expect("a stream ends once");
        let reply = self.reply().await?;
        self.take(&Kind::Query, reply)
    }

    /// Waits for the reply to the last call, and notes what comes with it.
    async fn reply(&mut self) -> Result<Arc<Reply>, Failure> {
        let response = self.port.response().await?;
        if let Some(watch) = &mut self.watch {
            watch.follow_reply(&response.reply, self.client.status());
            if let Some(reported) = &response.reported {
                watch.follow_settings(reported);
            }
        }
        self.notices.extend(response.notices);
        if let Some(reported) = response.reported {
            let encoding = reported.settings.iter().find(|(name, _)| *name == ENCODING);
            self.encoding = encoding.and_then(|(_, name)| Encoding::parse(name).ok()).unwrap_or(self.encoding);
            self.reported = reported;
            self.has_news = true;
        }
        // A rollback can bring dropped tables back.
        self.may_have_temporary_tables |= response.may_have_temporary_tables;
        if response.temporary_schema.is_some() {
            self.port.mailbox().temporary_schema = response.temporary_schema;
        }
        self.node_view = response.node_view;
        Ok(response.reply)
    }

    fn take(&mut self, kind: &Kind, reply: Arc<Reply>) -> Result<Answer, Failure> {
        let answer = self.client.executed(kind, reply);
        if let Some(view) = self.node_view.take()
            && matches!(answer, Ok(_) | Err(Failure::Report(_)))
        {
            view.check(self.status(), &self.reported, answer.is_err());
        }
        if matches!(kind, Kind::Commit | Kind::Rollback) {
            self.outcome = Some(matches!(answer.as_deref(), Ok(Output::Commit)));
        }
        answer
    }

    /// Ends a query that still runs, so that the node can take another statement. With `keeps`, its rows can still be
    /// fetched. Fails if the query has failed the transaction.
    async fn settle(&mut self, keeps: bool) -> Result<(), Failure> {
        let Some(stream) = &self.unanswered else { return Ok(()) };
        let mut whole = None;
        if let Some(stream) = stream.upgrade() {
            if keeps && stream.keep_rest().await? { whole = Some(stream) } else { stream.close() }
        }
        match (self.answer().await, whole) {
            (Ok(answer), Some(stream)) => stream.keep_last(answer),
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
            self.port.emit(Effect::Cancel);
        }
        let settled = self.settle(!matches!(statement.kind, Kind::Commit | Kind::Rollback)).await;
        match (settled, &statement.kind) {
            (Ok(()), _) | (Err(Failure::Report(_)), Kind::Rollback | Kind::RollbackTo(_)) => {
                self.ask_whole(statement, params).await
            }
            // The transaction ends, and the client learns why it has not committed.
            (Err(failure @ Failure::Report(_)), Kind::Commit) => {
                self.ask_whole(statement, params).await.and(Err(failure))
            }
            (Err(failure), _) => Err(failure),
        }
    }

    /// Whether a statement may add to memory that the session already holds much of. It can always give memory back.
    fn may_grow(&self, statement: &Statement) -> bool {
        /// Any session may have collected this many bytes.
        const LITTLE: usize = 64 << 10;
        match &statement.kind {
            Kind::Commit | Kind::Rollback | Kind::RollbackTo(_) | Kind::Release(_) => false,
            Kind::Set(setting) if setting.value.is_none() => false,
            _ if statement.category == Category::Write && self.status() != Status::Idle => true,
            _ => self.port.mailbox().collected_bytes > LITTLE,
        }
    }

    /// Sends a statement to the node. With `takes_parts`, returns as soon as it has its first rows.
    async fn ask(&mut self, statement: &Statement, params: &[Value], takes_parts: bool) -> Result<Part, Failure> {
        if self.may_grow(statement) {
            self.port.mailbox().held_by_node.require_room()?;
        }
        let _tree = self.port.reserve_tree(&statement.sql)?;
        let mut parsed = statement.parsed.clone();
        if parsed.is_none() && self.port.parses_apart(&statement.sql) && statement.mark_sent() {
            // This spares the node the parsing. If the text has an error, the node reports it.
            let sql = Arc::clone(&statement.sql);
            let finished = Box::pin(self.port.apart(move || Parsed::new(sql, LIMITS).ok())).await?;
            // The node has had nothing to cancel in the meantime.
            if statement.kind == Kind::Query || finished.is_none() {
                self.canceller.check()?;
            }
            parsed = finished.flatten();
        }
        self.writes += u64::from(statement.writes);
        loop {
            let request = self.client.execute(statement, params.to_vec());
            let (description, parsed) = (statement.description.clone(), parsed.take());
            self.port.call(Call { takes_parts, description, parsed, ..request.into() })?;
            if takes_parts && let Some(first) = self.port.part().await? {
                return Ok(Part::Early(first));
            }
            let reply = self.reply().await?;
            if !self.client.is_redirected(&reply) {
                return self.take(&statement.kind, reply).map(Part::Last);
            }
            // The node has cancelled the request that it has redirected, and would not cancel the next one.
            self.canceller.check_cancelled()?;
        }
    }

    async fn ask_whole(&mut self, statement: &Statement, params: &[Value]) -> Result<Answer, Failure> {
        match self.ask(statement, params, false).await? {
            Part::Last(answer) => Ok(answer),
            Part::Early(_) => unreachable!("the statement takes no parts"),
        }
    }

    async fn control(&mut self, sql: &str) -> Result<Answer, Failure> {
        Box::pin(self.try_out(&Statement::parse(sql)?, &[])).await
    }

    /// The settings that have changed since the last call, except for [`Session::encoding`].
    pub fn take_changes(&mut self) -> Vec<(&'static str, String)> {
        if !self.has_news {
            return Vec::new();
        }
        self.has_news = false;
        let known = std::mem::replace(&mut self.known, self.reported.settings.clone());
        self.known.iter().filter(|setting| setting.0 != ENCODING && !known.contains(setting)).cloned().collect()
    }

    /// A step check, for the end of the statements that the client has sent at once.
    pub fn check_ready(&self) {
        assert!(self.implicit.is_none(), "an implicit transaction stays open");
        assert_eq!(self.outcome, None, "the portals have missed the end of a transaction");
        assert_eq!(self.known, self.reported.settings, "the client was not told of a setting");
        let mailbox = self.port.mailbox();
        let has_call = mailbox.asked.is_some() || mailbox.response.is_some();
        assert_eq!(has_call, self.unanswered.is_some(), "a call is open exactly while its rows are streamed");
    }

    pub fn style(&self) -> Style {
        self.reported.style
    }

    /// How long the open transaction may wait for the client, if there are both a transaction and a limit.
    pub fn idle_timeout(&self) -> Option<Duration> {
        self.reported.idle_timeout.filter(|_| self.status() != Status::Idle)
    }

    pub fn wants_warnings(&self) -> bool {
        self.reported.least_severity <= Severity::Warning
    }

    /// Gives up the session's roles, settings, channels, advisory locks, temporary tables and values of `currval`.
    pub async fn reset(&mut self) -> Result<(), Failure> {
        self.control("RESET SESSION AUTHORIZATION").await?;
        self.control("RESET ALL").await?;
        // A LISTEN of the open batch takes effect only with its commit below.
        if self.inbox.is_listening() || self.status() != Status::Idle {
            self.control("UNLISTEN *").await?;
        }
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
        self.control(r#"SELECT pg_catalog.pg_advisory_unlock_all(), pg_catalog."forget sequences"()"#).await?;
        Ok(())
    }

    /// Removes what would outlive the session.
    pub async fn close(&mut self) -> Result<(), Failure> {
        if !self.may_have_temporary_tables {
            return Ok(());
        }
        self.control("ROLLBACK").await?;
        self.reset().await?;
        self.port.mailbox().temporary_schema = None;
        Ok(())
    }

    /// Makes the open transaction fail after an error that the node does not know of.
    pub async fn fail(&mut self) -> Result<(), Failure> {
        if self.status() != Status::Open {
            return Ok(());
        }
        let failed = async {
            self.settle(true).await?;
            self.port.call(self.client.fail().into())?;
            let reply = self.reply().await?;
            self.take(&Kind::Query, reply)
        };
        match failed.await {
            Ok(answer) => unreachable!("{answer:?} is the answer to a request to fail"),
            Err(Failure::Report(_)) => Ok(()),
            Err(failure) => Err(failure),
        }
    }

    /// See [`Connection::dropping_orphans`](crate::Connection::dropping_orphans).
    pub async fn drop_orphans(&mut self, orphans: Orphans) -> Result<(), Failure> {
        let of = match orphans {
            Orphans::All => String::new(),
            Orphans::OfNode(node) => format!(" OF NODE {node}"),
            Orphans::OfSession(schema) => format!(" OF SESSION '{schema}'"),
        };
        self.control(&format!("DISCARD ORPHANED TEMP{of}")).await.map(drop)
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
        self.port.emit(Effect::Leave(self.client.disconnect()));
    }
}
