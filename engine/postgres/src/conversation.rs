//! The messages of one connection, after its start.
//!
//! After an error, the messages up to the next Sync are skipped, because they were sent before the client knew of it.
//! `extended` has the messages for prepared statements, and `copy` has COPY.
//!
//! The future of each message is copied, and is as large as its largest branch. So the rare branches are in boxes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use engine::sql::client::statements as statements_of;
use engine::sql::types::Value;
use engine::sql::{Kind, Notice, Severity, SqlState};

use crate::client::{MAX_PARSED_BYTES, Statement};
use crate::command::Command;
use crate::cursor::Cursor;
use crate::extended::{Life, Portal, Prepared};
use crate::failure::Failure;
use crate::guard::Patience;
use crate::message::{Backend, Frontend, Status};
use crate::monitor::Watch;
use crate::repeated::{Repeated, SentIn};
use crate::report::{Report, tag};
use crate::rows::Results;
use crate::session::Session;
use crate::value::Formats;
use crate::wire::Wire;

pub struct Conversation<'w> {
    pub wire: &'w mut Wire,
    pub session: Session,
    /// By name. The unnamed one has an empty name, as has the unnamed portal.
    pub statements: BTreeMap<String, Prepared>,
    pub portals: BTreeMap<String, Box<Portal>>,
    /// The savepoints of the open transaction, the oldest first.
    pub savepoints: Vec<String>,
    pub repeated: Repeated,
}

impl<'w> Conversation<'w> {
    pub fn new(wire: &'w mut Wire, session: Session) -> Self {
        Self {
            wire,
            session,
            statements: BTreeMap::new(),
            portals: BTreeMap::new(),
            savepoints: Vec::new(),
            repeated: Repeated::new(),
        }
    }

    /// Serves the client until it leaves.
    pub async fn run(&mut self) -> Result<(), Failure> {
        self.session.start_watch()?;
        let result = self.converse().await;
        let result = self.watch_close(result);
        self.portals.clear();
        if let Err(Failure::Report(report)) = self.session.close().await {
            tracing::debug!(?report, "a session leaves its temporary tables to its host");
        }
        result
    }

    async fn converse(&mut self) -> Result<(), Failure> {
        self.ready()?;
        let (mut skipping, mut idle) = (false, true);
        while let Some(message) = self.receive(idle).await? {
            // The rest of a COPY that has failed. No Sync need follow it, so an idle session stays idle.
            if matches!(message, Frontend::CopyData(_) | Frontend::CopyDone | Frontend::CopyFail(_)) {
                continue;
            }
            if std::mem::take(&mut idle) {
                self.session.canceller.set_busy(true);
            }
            match message {
                Frontend::Terminate => break,
                Frontend::Sync => {
                    (skipping, idle) = (false, true);
                    self.finish().await?;
                }
                _ if skipping => probe!("a session skipped a message after an error"),
                Frontend::Query(query) => {
                    let result = self.query(&query).await;
                    self.report(result).await?;
                    self.finish().await?;
                    idle = true;
                }
                Frontend::Flush => self.wire.flush().await?,
                message => {
                    let result = self.extended(message).await;
                    skipping = self.report(result).await?;
                }
            }
        }
        Ok(())
    }

    /// The next message, for which an open transaction may not wait for ever.
    async fn receive(&mut self, is_idle: bool) -> Result<Option<Frontend>, Failure> {
        if is_idle {
            self.listen().await?;
        }
        let Some(limit) = self.session.idle_timeout() else { return self.wire.receive().await };
        self.wire.set_patience(Patience::InTransaction(limit));
        let message = self.wire.receive().await;
        self.wire.set_patience(Patience::Unlimited);
        message
    }

    /// Reports an error to the client, and makes its transaction fail. Returns whether there was one.
    async fn report(&mut self, result: Result<(), Failure>) -> Result<bool, Failure> {
        if self.session.canceller.is_terminated() {
            return Err(Failure::Closed);
        }
        self.notify()?;
        match result {
            Ok(()) => Ok(false),
            Err(Failure::Report(report)) => {
                self.watch(|watch, _| watch.fail(&report));
                self.wire.put(&Backend::Error(report.into_fields("ERROR")))?;
                Box::pin(self.session.fail()).await?;
                Ok(true)
            }
            Err(failure) => Err(failure),
        }
    }

    /// Sends the notices of the statements so far.
    fn notify(&mut self) -> Result<(), Failure> {
        for Notice { severity, text, .. } in self.session.notices.drain(..) {
            let state = if severity == Severity::Warning { SqlState::WARNING } else { SqlState::SUCCESSFUL_COMPLETION };
            self.wire.put(&Report::error(state, text).into_notice(severity))?;
        }
        Ok(())
    }

    /// Tells the client that a statement has succeeded.
    pub fn complete(&mut self, tag: String) -> Result<(), Failure> {
        self.watch_complete(&tag);
        self.notify()?;
        self.report_encoding()?;
        self.wire.put(&Backend::CommandComplete(tag))
    }

    fn report_encoding(&mut self) -> Result<(), Failure> {
        if self.wire.encoding != self.session.encoding {
            self.wire.encoding = self.session.encoding;
            self.wire.put(&Backend::ParameterStatus {
                name: "client_encoding".into(),
                value: self.wire.encoding.name().into(),
            })?;
        }
        Ok(())
    }

    /// Ends the statements that the client has sent at once.
    async fn finish(&mut self) -> Result<(), Failure> {
        let result = self.session.finish().await;
        self.report(result).await?;
        self.pass_notifications().await?;
        self.ready()
    }

    fn ready(&mut self) -> Result<(), Failure> {
        self.session.canceller.set_busy(false);
        self.watch(Watch::rest);
        self.report_encoding()?;
        for (name, value) in self.session.take_changes() {
            self.wire.put(&Backend::ParameterStatus { name: name.into(), value })?;
        }
        self.end_portals();
        let status = self.session.status();
        if status == Status::Idle {
            self.portals.retain(|_, portal| portal.life == Life::Session);
        }
        if should_check!("nothing of an ended transaction is left at ReadyForQuery", self.portals.len()) {
            self.check_ready();
        }
        self.wire.put(&Backend::ReadyForQuery(status))
    }

    /// Runs the statements of a text, up to the first one that fails.
    async fn query(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        // PostgreSQL runs the text as the unnamed statement and portal.
        self.statements.remove("");
        self.portals.remove("");
        let text = &self.wire.sql(bytes)?;
        // Parse all of them first, so that none runs if there is a syntax error.
        let commands = if let Some(known) = self.repeated.get(SentIn::Query, text) {
            vec![known]
        } else {
            let commands = self.session.port.parse(text, commands_of).await?;
            let commands = commands.inspect_err(|_| self.watch(|watch, status| watch.reject(text, status)))?;
            if let [(command, place)] = &commands[..] {
                self.repeated.offer(SentIn::Query, text, command, place.clone());
            }
            commands
        };
        let is_solitary =
            |(command, _): &(Command, _)| matches!(command, Command::Statement(one) if one.refuses_transaction);
        if commands.len() > 1 && commands.iter().any(is_solitary) {
            let message = "ALTER SYSTEM cannot run inside a transaction, and the statements of one query are one";
            return Err(Report::error(SqlState::ACTIVE_TRANSACTION, message).with_hint("send it alone").into());
        }
        if commands.is_empty() {
            self.wire.put(&Backend::EmptyQuery)?;
        }
        for (position, (command, place)) in commands.iter().enumerate() {
            let statement = &text[place.clone()];
            let last = position + 1 == commands.len();
            self.watch_begin(
                || if let Command::Statement(own) = command { Arc::clone(&own.sql) } else { statement.into() },
                command,
            )?;
            self.simple(statement, command, last).await.map_err(|failure| failure.within(text, statement))?;
        }
        Ok(())
    }

    async fn simple(&mut self, text: &str, command: &Command, last: bool) -> Result<(), Failure> {
        let mut results = match command {
            Command::Empty => return Ok(()),
            Command::Copy(copy) => return Box::pin(self.copy(copy, last)).await,
            // The statements that follow share its implicit transaction, so they can use the cursor.
            Command::Cursor(cursor @ Cursor::Declare(declare, query))
                if !last && !declare.holds && self.session.status() == Status::Idle =>
            {
                Box::pin(self.session.enter(query, last)).await?;
                return Box::pin(self.cursor(cursor, &[], None)).await;
            }
            Command::Cursor(cursor) => return Box::pin(self.cursor(cursor, &[], None)).await,
            Command::Preparation(preparation) => return Box::pin(self.preparation(preparation)).await,
            Command::Execute(call) => Box::pin(self.call(call, last)).await?,
            // The statements of one query are one transaction, which has no room for steps.
            Command::Statement(statement) if statement.takes_steps && !last => {
                self.execute(&Statement { runs_alone: false, ..statement.clone() }, &[], last).await?
            }
            Command::Statement(statement) => self.execute(statement, &[], last).await?,
        };
        if let Some(columns) = results.columns() {
            self.wire.put(&Formats::default().describe(&columns))?;
        }
        let (rows, _) = results.send(&mut self.session, self.wire, Some(&Formats::default()), usize::MAX).await?;
        if last {
            // The client learns that the statement is complete only if the transaction commits.
            self.session.finish().await?;
        }
        self.complete(tag(text, results.output(), rows))
    }

    /// Runs a statement, and warns if it begins or ends a transaction to no effect.
    pub async fn execute(&mut self, statement: &Statement, params: &[Value], last: bool) -> Result<Results, Failure> {
        let begun = self.session.has_begun();
        let results = self.session.start(statement, params, last).await?;
        self.follow_savepoints(&statement.kind);
        self.end_portals();
        self.notify()?;
        let warning = match statement.kind {
            Kind::Begin { .. } if begun => {
                Some((SqlState::ACTIVE_TRANSACTION, "there is already a transaction in progress"))
            }
            Kind::Commit | Kind::Rollback if !begun => {
                Some((SqlState::NO_ACTIVE_TRANSACTION, "there is no transaction in progress"))
            }
            _ if statement.is_local && self.session.status() == Status::Idle => {
                Some((SqlState::NO_ACTIVE_TRANSACTION, "the statement has no effect outside of a transaction"))
            }
            _ => None,
        };
        if let Some((state, message)) = warning.filter(|_| self.session.wants_warnings()) {
            self.wire.put(&Report::error(state, message).into_notice(Severity::Warning))?;
        }
        Ok(results)
    }
}

/// The commands of a text, each with its place there.
fn commands_of(text: &str) -> Result<Vec<(Command, Range<usize>)>, Report> {
    let parse = |statement: &str| {
        let command = Command::parse(statement).map_err(|error| Report::from(error).within(text, statement))?;
        let command = if text.len() > MAX_PARSED_BYTES { command.without_tree() } else { command };
        let start = statement.as_ptr().addr() - text.as_ptr().addr();
        Ok((command, start..start + statement.len()))
    };
    statements_of(text).into_iter().map(parse).collect()
}
