//! Prepared statements and portals: the messages Parse, Bind, Describe, Execute and Close.
//!
//! The node gets a statement only when a portal runs. Clients can ask earlier for the types of parameters and columns,
//! which EXPLAIN (TYPES) tells.

use std::borrow::Cow;
use std::sync::Arc;

use engine::sql::types::{Column, DataType, Value};
use engine::sql::{Kind, Output};
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, CloseComplete, Execute, Parse, ParseComplete, PortalSuspended, TARGET_TYPE_BYTE_STATEMENT,
};
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};

use crate::client::Statement;
use crate::command::Command;
use crate::connection::Connection;
use crate::cursor::Cursor;
use crate::failure::Failure;
use crate::report::{Report, tag};
use crate::rows::Results;
use crate::value::{self, Formats, Parameter};

/// A prepared statement.
pub struct Prepared {
    text: Arc<str>,
    command: Command,
    params: Vec<Parameter>,
    /// The types of the columns, once the client has asked for them.
    described: Vec<Option<DataType>>,
}

/// A statement with its parameters, which may have run.
pub struct Portal {
    text: Arc<str>,
    command: Command,
    params: Vec<Value>,
    formats: Formats,
    /// The output, once the statement has run.
    pub results: Option<Results>,
    /// Whether the client has everything.
    done: bool,
}

impl Portal {
    /// The portal of a cursor, whose query has run.
    pub fn of_cursor(command: Command, results: Results) -> Self {
        Self {
            text: "".into(),
            command,
            params: Vec::new(),
            formats: Formats::default(),
            results: Some(results),
            done: false,
        }
    }
}

/// The types of a statement.
#[derive(Default)]
struct Types {
    params: Vec<u32>,
    /// `None` if the statement returns no rows.
    columns: Option<Vec<Column>>,
}

impl Connection<'_> {
    pub async fn extended(&mut self, message: Message) -> Result<(), Failure> {
        match message {
            Message::Parse(parse) => self.parse(parse),
            Message::Bind(bind) => self.bind(bind).await,
            Message::Describe(describe) => {
                let name = describe.name.unwrap_or_default();
                if describe.target_type == TARGET_TYPE_BYTE_STATEMENT {
                    self.describe_statement(&name).await
                } else {
                    self.describe_portal(&name).await
                }
            }
            Message::Execute(execute) => self.execute_portal(execute).await,
            Message::Close(close) => {
                let name = close.name.unwrap_or_default();
                if close.target_type == TARGET_TYPE_BYTE_STATEMENT {
                    self.statements.remove(&name);
                } else {
                    self.portals.remove(&name);
                }
                self.wire.put(&CloseComplete::new())
            }
            _ => Err(Failure::End(Report::error("08P01", "the message does not fit the state of the connection"))),
        }
    }

    fn parse(&mut self, Parse { name, query, type_oids, .. }: Parse) -> Result<(), Failure> {
        self.check_text()?;
        let name = name.unwrap_or_default();
        if !name.is_empty() && self.statements.contains_key(&name) {
            return Err(Report::error("42P05", format!("the prepared statement {name:?} exists already")).into());
        }
        let command = Command::parse(&query).map_err(|error| Report::from(error).within(&query, &query))?;
        let params = type_oids.into_iter().map(|oid| Parameter { oid, is_declared: oid != 0 }).collect();
        self.statements.insert(name, Prepared { text: query.into(), command, params, described: Vec::new() });
        self.wire.put(&ParseComplete::new())
    }

    async fn bind(&mut self, bind: Bind) -> Result<(), Failure> {
        let name = bind.statement_name.unwrap_or_default();
        let portal = bind.portal_name.unwrap_or_default();
        let formats = Formats { codes: bind.parameter_format_codes, described: Vec::new() };
        let param = |params: &[Parameter], position: usize| params.get(position).copied().unwrap_or_default();
        let params = &self.prepared(&name)?.params;
        // A binary value says nothing without its type.
        if (0..bind.parameters.len()).any(|position| formats.is_binary(position) && param(params, position).oid == 0) {
            self.types_of_statement(&name).await?;
        }
        let Prepared { text, command, params, described } = self.prepared(&name)?;
        let mut values = Vec::with_capacity(bind.parameters.len());
        for (position, bytes) in bind.parameters.iter().enumerate() {
            values.push(match bytes {
                None => Value::Null,
                Some(bytes) => param(params, position).decode(formats.is_binary(position), bytes)?,
            });
        }
        let formats = Formats { codes: bind.result_column_format_codes, described: described.clone() };
        let (text, command) = (Arc::clone(text), command.clone());
        self.portals.insert(portal, Portal { text, command, params: values, formats, results: None, done: false });
        self.wire.put(&BindComplete::new())
    }

    pub fn prepared(&self, name: &str) -> Result<&Prepared, Report> {
        let missing = || Report::error("26000", format!("there is no prepared statement {name:?}"));
        self.statements.get(name).ok_or_else(missing)
    }

    fn portal(&mut self, name: &str) -> Result<&mut Portal, Report> {
        self.portals.get_mut(name).ok_or_else(|| no_portal(name))
    }

    async fn describe_statement(&mut self, name: &str) -> Result<(), Failure> {
        let Types { params, columns } = self.types_of_statement(name).await?;
        self.wire.put(&ParameterDescription::new(params))?;
        self.describe(columns.as_deref(), &Formats::default())
    }

    async fn describe_portal(&mut self, name: &str) -> Result<(), Failure> {
        let Portal { text, command, params, formats, results, .. } = self.portal(name)?;
        let (text, command, params, formats) = (Arc::clone(text), command.clone(), params.clone(), formats.clone());
        if let Some(results) = results {
            let columns = results.columns().map(Cow::into_owned);
            return self.describe(columns.as_deref(), &formats);
        }
        // A query runs now, which saves planning it twice. Nobody notices, as it changes nothing.
        if let Command::Statement(statement @ Statement { kind: Kind::Query, writes: false, .. }) = &command {
            let results =
                self.execute(statement, &params, true).await.map_err(|failure| failure.within(&text, &text))?;
            let columns = results.columns().map(Cow::into_owned);
            self.portal(name)?.results = Some(results);
            return self.describe(columns.as_deref(), &formats);
        }
        let Types { columns, .. } = self.types(&text, &command, &params).await?;
        self.describe(columns.as_deref(), &formats)
    }

    fn describe(&mut self, columns: Option<&[Column]>, formats: &Formats) -> Result<(), Failure> {
        match columns {
            Some(columns) => self.wire.put(&formats.describe(columns)),
            None => self.wire.put(&NoData::new()),
        }
    }

    /// Finds out the types of a prepared statement, and remembers those of its parameters.
    async fn types_of_statement(&mut self, name: &str) -> Result<Types, Failure> {
        let Prepared { text, command, params, .. } = self.prepared(name)?;
        let (text, command) = (Arc::clone(text), command.clone());
        let samples: Vec<Value> = params.iter().map(|param| param.sample()).collect();
        let mut types = self.types(&text, &command, &samples).await?;
        types.params.resize(types.params.len().max(samples.len()), value::oid_of(None));
        if let Some(Prepared { params, described, .. }) = self.statements.get_mut(name) {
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

    /// Asks the node for the types of a statement.
    async fn types(&mut self, text: &str, command: &Command, params: &[Value]) -> Result<Types, Failure> {
        if let Command::Cursor(Cursor::Fetch { name, .. }) = command {
            let columns = self.portal(name)?.results.as_ref().and_then(Results::columns).map(Cow::into_owned);
            return Ok(Types { params: Vec::new(), columns });
        }
        let Command::Statement(Statement { kind: Kind::Query, .. }) = command else { return Ok(Types::default()) };
        // On a line of its own, so that the columns in errors stay right.
        let sql = format!("EXPLAIN (TYPES)\n{text}").into();
        let explain = Statement { sql, kind: Kind::Query, writes: false };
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

    async fn execute_portal(&mut self, execute: Execute) -> Result<(), Failure> {
        let name = execute.name.unwrap_or_default();
        let most = usize::try_from(execute.max_rows).ok().filter(|&most| most > 0).unwrap_or(usize::MAX);
        let mut portal = self.take_portal(&name)?;
        let result = self.run_portal(&mut portal, most).await;
        self.portals.insert(name, portal);
        result
    }

    pub fn take_portal(&mut self, name: &str) -> Result<Portal, Report> {
        self.portals.remove(name).ok_or_else(|| no_portal(name))
    }

    /// Runs a portal, or continues to send its rows.
    async fn run_portal(&mut self, portal: &mut Portal, most: usize) -> Result<(), Failure> {
        let Portal { text, command, params, formats, results, done } = portal;
        if std::mem::replace(done, true) {
            return Err(Report::error("55000", "the portal has run already").into());
        }
        let statement = match command {
            Command::Empty => return self.wire.put(&EmptyQueryResponse::new()),
            Command::Copy(copy) => return self.copy(copy, false).await,
            Command::Cursor(cursor) => return self.cursor(cursor, formats, true).await,
            Command::Statement(statement) => statement,
        };
        let results = if let Some(results) = results {
            results
        } else {
            let last = self.wire.sync_follows();
            let started = self.execute(statement, params, last).await;
            results.insert(started.map_err(|failure| failure.within(text, text))?)
        };
        let (rows, more) = results.send(&mut self.session, self.wire, formats, most).await?;
        *done = !more;
        if more {
            self.wire.put(&PortalSuspended::new())
        } else {
            self.wire.put(&CommandComplete::new(tag(results.output(), rows)))
        }
    }
}

fn no_portal(name: &str) -> Report {
    Report::error("34000", format!("there is no portal {name:?}"))
}
