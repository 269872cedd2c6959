//! Prepared statements and portals: the messages Parse, Bind, Describe, Execute and Close.
//!
//! The node gets a statement only when a portal runs. Clients can ask earlier for the types of parameters and columns,
//! which EXPLAIN (TYPES) tells.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use engine::sql::client::{Fetch, statements};
use engine::sql::memory::Reservation;
use engine::sql::types::{Column, DataType, Value};
use engine::sql::{Description, Kind, Output, SqlState};

use crate::client::{MAX_PARSED_BYTES, Statement};
use crate::command::Command;
use crate::conversation::Conversation;
use crate::cursor::Cursor;
use crate::failure::Failure;
use crate::message::{Backend, Bind, Frontend, Status, Target};
use crate::repeated::SentIn;
use crate::report::{Report, tag};
use crate::rows::Results;
use crate::stream::{size_of_output, size_of_rows};
use crate::value::{self, Formats, Parameter};
use engine::sql::memory::size_of_tree;

/// The first columns that a client has seen of a prepared statement. The statement shares them with its portals.
pub type Known = Arc<OnceLock<Arc<Description>>>;

/// The memory of a prepared statement or a portal without its text and its rows.
const OVERHEAD: usize = 1 << 10;

/// A prepared statement.
pub struct Prepared {
    text: Arc<str>,
    pub command: Command,
    pub params: Vec<Parameter>,
    /// The types of the columns, once the client has asked for them.
    described: Vec<Option<DataType>>,
    pub known: Known,
    _memory: Reservation,
}

/// A statement with its parameters, which may have run.
pub struct Portal {
    text: Arc<str>,
    command: Command,
    params: Vec<Value>,
    known: Known,
    pub formats: Formats,
    /// The output, once the statement has run.
    pub results: Option<Results>,
    /// Whether it has failed, or has run a statement other than a query. A query that has ended can run on, without rows.
    done: bool,
    pub life: Life,
    /// The number of rows, if it is a cursor that can move backward.
    pub length: Option<usize>,
    /// Whether FETCH gives binary rows, because it is a BINARY cursor.
    pub is_binary: bool,
    /// How many of the present savepoints were set before it. ROLLBACK TO one of these closes it.
    pub savepoints: usize,
    memory: Reservation,
}

/// What a portal ends with.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Life {
    Transaction,
    /// A cursor WITH HOLD whose transaction is still open.
    SessionIfCommitted,
    Session,
}

impl Portal {
    pub fn new(text: Arc<str>, command: Command, params: Vec<Value>, formats: Formats) -> Self {
        Self {
            text,
            command,
            params,
            known: Known::default(),
            formats,
            results: None,
            done: false,
            life: Life::Transaction,
            length: None,
            is_binary: false,
            savepoints: 0,
            memory: Reservation::default(),
        }
    }

    /// The bytes of its parameters, and of the rows that it has now.
    fn size(&self) -> usize {
        let rows = self.results.as_ref().map_or(0, |results| size_of_output(results.output()));
        size_of_rows(std::slice::from_ref(&self.params)) + rows
    }

    /// Its command, unless that has begun to run.
    pub fn unstarted(&self) -> Option<&Command> {
        (self.results.is_none() && !self.done).then_some(&self.command)
    }
}

/// The types of a statement.
#[derive(Default)]
pub struct Types {
    params: Vec<u32>,
    /// `None` if the statement returns no rows.
    columns: Option<Vec<Column>>,
}

impl Conversation<'_> {
    pub async fn extended(&mut self, message: Frontend) -> Result<(), Failure> {
        match message {
            Frontend::Parse { name, sql, oids } => self.parse(name, &sql, &oids).await,
            Frontend::Bind(bind) => self.bind(bind).await,
            Frontend::Describe(Target::Statement(name)) => Box::pin(self.describe_statement(&name)).await,
            Frontend::Describe(Target::Portal(name)) => self.describe_portal(&name).await,
            Frontend::Execute { portal, max_rows } => self.execute_portal(portal, max_rows).await,
            Frontend::Close(target) => {
                match target {
                    Target::Statement(name) => drop(self.statements.remove(&name)),
                    Target::Portal(name) => drop(self.portals.remove(&name)),
                }
                self.wire.put(&Backend::CloseComplete)
            }
            other => unreachable!("{other:?} is not about prepared statements"),
        }
    }

    async fn parse(&mut self, name: String, sql: &[u8], oids: &[u32]) -> Result<(), Failure> {
        if name.is_empty() {
            self.statements.remove("");
        }
        let mut query = self.wire.sql(sql)?;
        let command = if let Some((known, _)) = self.repeated.get(SentIn::Parse, &query) {
            known
        } else {
            let mut command = self.session.port.parse(&query, Command::parse).await?;
            if command.is_err()
                && let Some(only) = Box::pin(self.session.port.parse(&query, without_empty_statements)).await?
            {
                query = only;
                command = Box::pin(self.session.port.parse(&query, Command::parse)).await?;
            }
            let command = command.map_err(|error| Report::from(error).within(&query, &query));
            let command = command.inspect_err(|_| self.watch(|watch, status| watch.reject(&query, status)))?;
            self.repeated.offer(SentIn::Parse, &query, &command, 0..query.len());
            command
        };
        if !matches!(command, Command::Empty) && !command.ends_failure() {
            self.session.check_failed()?;
        }
        self.add_prepared(name, query.into(), command, oids)?;
        self.wire.put(&Backend::ParseComplete)
    }

    /// `oids` are the types of the first parameters, with 0 where the statement decides.
    pub fn add_prepared(
        &mut self,
        name: String,
        text: Arc<str>,
        mut command: Command,
        oids: &[u32],
    ) -> Result<(), Failure> {
        if !name.is_empty() && self.statements.contains_key(&name) {
            return Err(Report::error(
                SqlState::DUPLICATE_PREPARED_STATEMENT,
                format!("the prepared statement {name:?} exists already"),
            )
            .into());
        }
        let params: Vec<_> = oids.iter().map(|&oid| Parameter { oid, is_declared: oid != 0 }).collect();
        if let Command::Statement(statement) | Command::Cursor(Cursor::Declare(_, statement)) = &mut command
            && params.iter().any(|param| param.datatype().is_some())
        {
            let declared = params.iter().map(|param| param.datatype());
            statement.description = Some(Arc::new(Description::of_declared(declared.collect())));
        }
        let tree = if name.is_empty() || text.len() > MAX_PARSED_BYTES { 0 } else { size_of_tree(&text) };
        let memory = self.reserve(&name, text.len() + tree)?;
        self.statements.insert(
            name,
            Prepared { text, command, params, described: Vec::new(), known: Known::default(), _memory: memory },
        );
        Ok(())
    }

    async fn bind(&mut self, bind: Bind) -> Result<(), Failure> {
        let (name, portal) = (bind.statement, bind.portal);
        let formats = Formats { codes: bind.param_formats, described: Vec::new() };
        let param = |params: &[Parameter], position: usize| params.get(position).copied().unwrap_or_default();
        let Prepared { params, command, .. } = self.prepared(&name)?;
        if !command.ends_failure() {
            self.session.check_failed()?;
        }
        if !portal.is_empty() && self.portals.contains_key(&portal) {
            let report = Report::error(SqlState::DUPLICATE_CURSOR, format!("the portal {portal:?} exists already"));
            return Err(report.with_hint("close it first").into());
        }
        // A binary value says nothing without its type.
        if (0..bind.params.len()).any(|position| formats.is_binary(position) && param(params, position).oid == 0) {
            Box::pin(self.types_of_statement(&name)).await?;
        }
        let Prepared { text, command, params, described, known, .. } = self.prepared(&name)?;
        let mut values = Vec::with_capacity(bind.params.len());
        for (position, bytes) in bind.params.iter().enumerate() {
            values.push(match bytes {
                None => Value::Null,
                Some(bytes) => {
                    self.wire.encoding.decode_value(param(params, position), formats.is_binary(position), bytes)?
                }
            });
        }
        let command = command.clone();
        let formats = Formats { codes: bind.result_formats, described: described.clone() };
        let new = Portal { known: Arc::clone(known), ..Portal::new(Arc::clone(text), command, values, formats) };
        self.add_portal(portal, new)?;
        self.wire.put(&Backend::BindComplete)
    }

    pub fn add_portal(&mut self, name: String, mut portal: Portal) -> Result<(), Report> {
        portal.memory = self.reserve(&name, portal.size())?;
        self.portals.insert(name, Box::new(Portal { savepoints: self.savepoints.len(), ..portal }));
        Ok(())
    }

    /// The memory for a prepared statement or a portal. A session has only one of each without a name.
    fn reserve(&self, name: &str, bytes: usize) -> Result<Reservation, Report> {
        if !name.is_empty() {
            return Ok(self.session.port.mailbox().memory.keep(OVERHEAD + name.len() + bytes)?);
        }
        let mut memory = self.session.port.reservation();
        memory.add(bytes)?;
        Ok(memory)
    }

    pub fn prepared(&self, name: &str) -> Result<&Prepared, Report> {
        let missing =
            || Report::error(SqlState::INVALID_STATEMENT_NAME, format!("there is no prepared statement {name:?}"));
        self.statements.get(name).ok_or_else(missing)
    }

    fn portal(&mut self, name: &str) -> Result<&mut Portal, Report> {
        self.portals.get_mut(name).map(Box::as_mut).ok_or_else(|| no_portal(name))
    }

    async fn describe_statement(&mut self, name: &str) -> Result<(), Failure> {
        let Types { params, columns } = self.types_of_statement(name).await?;
        self.wire.put(&Backend::ParameterDescription(params))?;
        self.describe(columns.as_deref(), &Formats::default())
    }

    async fn describe_portal(&mut self, name: &str) -> Result<(), Failure> {
        let Portal { text, command, params, formats, results, known, .. } = self.portal(name)?;
        // libpq describes each portal. To ask the node would take longer than most statements do.
        if let Command::Statement(Statement { only_counts_rows: true, .. }) = command {
            self.session.check_failed()?;
            return self.wire.put(&Backend::NoData);
        }
        let known = Arc::clone(known);
        let (text, command, params, formats) = (Arc::clone(text), command.clone(), params.clone(), formats.clone());
        if let Some(results) = results {
            let columns = results.columns().map(Cow::into_owned);
            return self.describe(columns.as_deref(), &formats);
        }
        // A query runs now, which saves planning it twice. Nobody notices, as it changes nothing.
        if let Command::Statement(statement @ Statement { kind: Kind::Query, writes: false, .. }) = &command {
            self.watch_begin(|| Arc::clone(&text), &command)?;
            // As for Execute, the portal outlives the implicit transaction that a read of the past ends.
            let portal = self.take_portal(name)?;
            let started = self.execute_prepared(statement, &known, &params, self.wire.last_execute_follows()).await;
            self.portals.insert(name.into(), portal);
            let results = started.map_err(|failure| failure.within(&text, &text))?;
            let columns = results.columns().map(Cow::into_owned);
            self.portal(name)?.results = Some(results);
            return self.describe(columns.as_deref(), &formats);
        }
        let Types { columns, .. } = Box::pin(self.types(&command, &params)).await?;
        self.describe(columns.as_deref(), &formats)
    }

    fn describe(&mut self, columns: Option<&[Column]>, formats: &Formats) -> Result<(), Failure> {
        match columns {
            Some(columns) => self.wire.put(&formats.describe(columns)),
            None => self.wire.put(&Backend::NoData),
        }
    }

    /// Finds out the types of a prepared statement, and remembers those of its parameters.
    pub async fn types_of_statement(&mut self, name: &str) -> Result<Types, Failure> {
        let Prepared { command, params, .. } = self.prepared(name)?;
        let command = command.clone();
        let samples: Vec<Value> = params.iter().map(|param| param.sample()).collect();
        let mut types = self.types(&command, &samples).await?;
        types.params.resize(types.params.len().max(samples.len()), value::oid_of(None));
        if let Some(Prepared { params, described, known, .. }) = self.statements.get_mut(name) {
            if let Some(columns) = &types.columns {
                let bound_as =
                    |at| params.get(at).and_then(|param: &Parameter| param.datatype()).or(Some(DataType::Text));
                let new = Description::new((0..types.params.len()).map(bound_as).collect(), columns.clone());
                known.get_or_init(|| Arc::new(new.clone())).check(&new)?;
            }
            params.resize(types.params.len(), Parameter::default());
            for (oid, param) in types.params.iter_mut().zip(params) {
                if param.oid == 0 {
                    param.oid = *oid;
                } else {
                    *oid = param.oid;
                }
            }
            *described = types.columns.iter().flatten().map(|column| column.datatype).collect();
        }
        Ok(types)
    }

    async fn types(&mut self, command: &Command, params: &[Value]) -> Result<Types, Failure> {
        let columns = match command {
            Command::Statement(statement) => return self.explain(statement, params).await,
            Command::Cursor(Cursor::Declare(_, query)) => {
                let types = self.explain(query, params).await.map_err(Failure::without_position)?;
                return Ok(Types { columns: None, ..types });
            }
            Command::Cursor(Cursor::Fetch(Fetch { name, sends: true, .. })) => match self.portal(name)? {
                Portal { results: Some(results), .. } => results.columns().map(Cow::into_owned),
                Portal { command: Command::Statement(statement), params, .. } => {
                    let (statement, params) = (statement.clone(), params.clone());
                    self.explain(&statement, &params).await.map_err(Failure::without_position)?.columns
                }
                Portal { .. } => None,
            },
            Command::Execute(call) => {
                let Prepared { command, params, .. } = self.prepared(&call.name)?;
                let Command::Statement(statement) = command.clone() else { return Ok(Types::default()) };
                let samples: Vec<Value> = params.iter().map(|param| param.sample()).collect();
                self.explain(&statement, &samples).await.map_err(Failure::without_position)?.columns
            }
            _ => None,
        };
        Ok(Types { params: Vec::new(), columns })
    }

    /// Asks the node for the types of a statement.
    async fn explain(&mut self, statement: &Statement, params: &[Value]) -> Result<Types, Failure> {
        let Statement { sql: text, kind: Kind::Query, .. } = statement else { return Ok(Types::default()) };
        // On a line of its own, so that the columns in errors stay right.
        let sql = format!("EXPLAIN (TYPES)\n{text}").into();
        let description = statement.description.clone();
        let explain = Statement { is_in_the_past: statement.is_in_the_past, description, ..Statement::unparsed(sql) };
        let answer =
            self.session.run(&explain, params, true).await.map_err(|failure| failure.moved(1).within(text, text))?;
        let Output::Select { rows, .. } = &*answer else { return Ok(Types::default()) };
        let mut types = Types::default();
        for row in rows {
            let [Value::Text(kind), Value::Text(name), _, Value::Integer(oid)] = &row[..] else { continue };
            let datatype = DataType::of_oid(*oid as u32);
            if kind == "parameter" {
                types.params.push(value::oid_of(datatype));
            } else {
                types.columns.get_or_insert_default().push(Column { name: name.to_string(), datatype });
            }
        }
        Ok(types)
    }

    /// Runs a prepared statement. It fails without an effect if its columns are no longer those that the client knows.
    pub async fn execute_prepared(
        &mut self,
        statement: &Statement,
        known: &Known,
        params: &[Value],
        last: bool,
    ) -> Result<Results, Failure> {
        let description = match (known.get(), statement.description.as_ref()) {
            (Some(known), Some(declared)) => Some(Arc::new(known.with_declared_of(declared))),
            (known, declared) => known.or(declared).cloned(),
        };
        let statement = Statement { description, ..statement.clone() };
        let results = self.execute(&statement, params, last).await?;
        if let Some(columns) = results.columns() {
            let types = || Description::types_of(statement.description.as_deref(), params);
            known.get_or_init(|| Arc::new(Description::new(types(), columns.into_owned())));
        }
        Ok(results)
    }

    async fn execute_portal(&mut self, name: String, max_rows: i32) -> Result<(), Failure> {
        let most = usize::try_from(max_rows).ok().filter(|&most| most > 0).unwrap_or(usize::MAX);
        let mut portal = self.take_portal(&name)?;
        let will_keep_rows = !name.is_empty() && portal.results.is_none();
        let result = self.run_portal(&mut portal, most).await;
        if will_keep_rows {
            let size = portal.size();
            portal.memory.force(size);
        }
        // The portal of a COMMIT or ROLLBACK ends with its transaction, like all others.
        if !matches!(portal.command, Command::Statement(Statement { kind: Kind::Commit | Kind::Rollback, .. })) {
            self.portals.insert(name, portal);
        }
        result
    }

    pub fn take_portal(&mut self, name: &str) -> Result<Box<Portal>, Report> {
        self.portals.remove(name).ok_or_else(|| no_portal(name))
    }

    /// Starts the query of a portal that Bind has made, for FETCH or MOVE.
    pub async fn start_portal(&mut self, portal: &mut Portal) -> Result<(), Failure> {
        if let (None, false, Command::Statement(statement @ Statement { kind: Kind::Query, .. })) =
            (&portal.results, portal.done, &portal.command)
        {
            let started = self.execute_prepared(statement, &portal.known, &portal.params, false).await;
            portal.done = started.is_err();
            portal.results = Some(started.map_err(Failure::without_position)?);
        }
        Ok(())
    }

    /// Runs a portal, or continues to send its rows.
    async fn run_portal(&mut self, portal: &mut Portal, most: usize) -> Result<(), Failure> {
        let Portal { text, command, params, known, formats, results, done, .. } = portal;
        if std::mem::replace(done, !matches!(command, Command::Empty)) {
            return Err(Report::error(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the portal has run already").into());
        }
        if results.is_some() {
            self.watch(|watch, status| watch.resume(text, command, status));
        } else {
            self.watch_begin(|| Arc::clone(text), command)?;
        }
        // Alone in its transaction, such a statement warns or fails. That must not depend on how TCP has split the bytes.
        if matches!(command, Command::Statement(Statement { is_local: true, .. }))
            && self.session.status() == Status::Idle
        {
            Box::pin(self.wire.await_next_header()).await?;
        }
        let last = self.wire.sync_follows();
        let results = match (command, results) {
            (_, Some(results)) => {
                self.session.check_failed()?;
                results
            }
            (Command::Empty, _) => return self.wire.put(&Backend::EmptyQuery),
            (Command::Copy(copy), _) => return Box::pin(self.copy(copy, false)).await,
            (Command::Cursor(cursor), _) => return Box::pin(self.cursor(cursor, params, Some(formats))).await,
            (Command::Preparation(preparation), _) => return Box::pin(self.preparation(preparation)).await,
            (Command::Execute(call), results) => results.insert(Box::pin(self.call(call, last)).await?),
            (Command::Statement(statement), results) => {
                let started = self.execute_prepared(statement, known, params, last).await;
                results.insert(started.map_err(|failure| failure.within(text, text))?)
            }
        };
        let (rows, more) = results.send(&mut self.session, self.wire, Some(formats), most).await?;
        *done = !more && !matches!(results.output(), Output::Select { .. });
        if more {
            self.watch(|watch, _| watch.end(rows as u64));
            return self.wire.put(&Backend::PortalSuspended);
        }
        self.complete(tag(text, results.output(), rows))
    }
}

fn no_portal(name: &str) -> Report {
    Report::error(SqlState::INVALID_CURSOR_NAME, format!("there is no portal {name:?}"))
}

/// For a text like `;SELECT 1;;`, its only statement. Spaces keep it in its place, for the positions of errors.
fn without_empty_statements(text: &str) -> Option<String> {
    let [only] = statements(text)[..] else { return None };
    let before = &text[..only.as_ptr().addr() - text.as_ptr().addr()];
    (only.len() < text.len())
        .then(|| before.chars().map(|c| if c == '\n' { c } else { ' ' }).chain(only.chars()).collect())
}
