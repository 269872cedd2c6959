//! PREPARE, EXECUTE, DEALLOCATE, DISCARD and UNLISTEN.
//!
//! These statements share their names with the message Parse. A declared type becomes a cast around each use of its
//! parameter. EXECUTE computes its arguments in a query of their own.

use std::fmt::Write as _;

use engine::sql::types::{DataType, Value};
use engine::sql::{self, Output, SqlState};

use crate::client::Statement;
use crate::command::Command;
use crate::connection::Connection;
use crate::failure::Failure;
use crate::report::Report;
use crate::rows::Results;
use crate::value::Parameter;
use crate::words::Words;

#[derive(Clone, Debug)]
pub enum Preparation {
    Prepare {
        name: String,
        /// The number of declared parameters.
        declared: usize,
        statement: Statement,
    },
    /// `None` removes all prepared statements.
    Deallocate(Option<String>),
    DiscardPlans,
    DiscardAll,
    Unlisten,
}

/// EXECUTE
#[derive(Clone, Debug)]
pub struct Call {
    pub name: String,
    arguments: Vec<String>,
}

impl Preparation {
    /// Parses what follows PREPARE.
    pub fn parse(words: &mut Words<'_>) -> Result<Self, sql::Error> {
        let name = words.name()?;
        if name == "transaction" && words.peek().starts_with('\'') {
            return Err(sql::Error::unsupported("PREPARE TRANSACTION"));
        }
        let types = words.list()?.into_iter().map(without_limit).collect::<Result<Vec<_>, _>>()?;
        words.expect("AS")?;
        let starts = ["select", "insert", "update", "delete", "merge", "values", "with", "table", "("];
        if !starts.iter().any(|start| words.peek().eq_ignore_ascii_case(start)) {
            return Err(words.expected("a query, INSERT, UPDATE, DELETE or MERGE"));
        }
        let statement = Statement::parse_part(&with_casts(words, &types))?;
        Ok(Self::Prepare { name, declared: types.len(), statement })
    }
}

/// The type of a parameter has no length or precision, so its cast must not cut values.
fn without_limit(datatype: &str) -> Result<String, sql::Error> {
    let (mut words, mut tokens) = (Words(datatype), Vec::new());
    while let Some(token) = words.next() {
        tokens.push(token);
        words.list()?;
    }
    let name = tokens.join(" ");
    Ok(if matches!(&name.to_ascii_lowercase()[..], "char" | "character") { "bpchar".into() } else { name })
}

fn with_casts(words: &mut Words<'_>, types: &[String]) -> String {
    let mut text = String::new();
    loop {
        let before = words.0;
        let Some(token) = words.next() else { return text };
        let number = (token == "$").then(|| words.next()?.parse::<usize>().ok()).flatten();
        let read = &before[..before.len() - words.0.len()];
        match number.and_then(|number| types.get(number.checked_sub(1)?)) {
            Some(datatype) if !datatype.eq_ignore_ascii_case("unknown") => {
                write!(text, " (CAST({read} AS {datatype}))").expect("the text grows");
            }
            _ => text += read,
        }
    }
}

impl Call {
    /// Parses what follows EXECUTE.
    pub fn parse(words: &mut Words<'_>) -> Result<Self, sql::Error> {
        Ok(Self { name: words.name()?, arguments: words.list()?.into_iter().map(str::to_owned).collect() })
    }
}

impl Connection<'_> {
    pub async fn preparation(&mut self, preparation: &Preparation) -> Result<(), Failure> {
        self.session.check_failed()?;
        let tag = match preparation {
            Preparation::Prepare { name, declared, statement } => {
                let (text, command) = (statement.sql.clone(), Command::Statement(statement.clone()));
                self.add_prepared(name.clone(), text, command, &vec![0; *declared])?;
                if let Err(failure) = self.types_of_statement(name).await {
                    self.statements.remove(name);
                    return Err(failure.without_position());
                }
                "PREPARE"
            }
            Preparation::Deallocate(Some(name)) => {
                self.prepared(name)?;
                self.statements.remove(name);
                "DEALLOCATE"
            }
            Preparation::Deallocate(None) => {
                self.statements.clear();
                "DEALLOCATE ALL"
            }
            // A session has no plans of its own.
            Preparation::DiscardPlans => "DISCARD PLANS",
            // There is no LISTEN, so the session listens to nothing. Pools send it all the same.
            Preparation::Unlisten => "UNLISTEN",
            Preparation::DiscardAll if self.session.has_begun() => {
                return Err(
                    Report::error(SqlState::ACTIVE_TRANSACTION, "DISCARD ALL cannot run inside a transaction").into()
                );
            }
            Preparation::DiscardAll => {
                self.portals.clear();
                self.statements.clear();
                self.session.reset().await?;
                "DISCARD ALL"
            }
        };
        self.complete(tag.into())
    }

    /// Runs EXECUTE.
    pub async fn call(&mut self, call: &Call, last: bool) -> Result<Results, Failure> {
        self.session.check_failed()?;
        let Command::Statement(statement) = self.prepared(&call.name)?.command.clone() else {
            return Err(sql::Error::unsupported("EXECUTE of this kind of statement").into());
        };
        let params = self.arguments(call, last).await.map_err(Failure::without_position)?;
        let known = self.prepared(&call.name)?.known.clone();
        self.execute_prepared(&statement, &known, &params, last).await.map_err(Failure::without_position)
    }

    async fn arguments(&mut self, Call { name, arguments }: &Call, last: bool) -> Result<Vec<Value>, Failure> {
        if self.prepared(name)?.params.len() != arguments.len() {
            // The message Parse need not declare all parameters.
            self.types_of_statement(name).await?;
        }
        let params = self.prepared(name)?.params.clone();
        if params.is_empty() {
            return Ok(Vec::new());
        }
        if params.len() != arguments.len() {
            let message = format!("the statement {name:?} takes {} arguments, not {}", params.len(), arguments.len());
            return Err(Report::error(SqlState::SYNTAX_ERROR, message).into());
        }
        let query = Statement::parse(&format!("SELECT ({})", arguments.join("), (")))?;
        match &*self.session.run(&query, &[], last).await? {
            Output::Select { rows, .. } if rows.len() == 1 => rows[0].iter().zip(params).map(assigned).collect(),
            _ => Err(sql::Error::unsupported("an argument of EXECUTE that returns a set").into()),
        }
    }
}

/// Passes a value on as if the client had sent it for this parameter.
fn assigned((value, param): (&Value, Parameter)) -> Result<Value, Failure> {
    let value = match (value.datatype(), DataType::of_oid(param.oid)) {
        _ if *value == Value::Null => return Ok(Value::Null),
        (Some(from), Some(to)) if to == DataType::Text || from.is_number() && to.is_number() => {
            value.clone().cast(to)?
        }
        _ => value.clone(),
    };
    param.decode(false, value.to_string().as_bytes())
}
