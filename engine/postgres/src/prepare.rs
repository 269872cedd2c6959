//! PREPARE, EXECUTE, DEALLOCATE and DISCARD.
//!
//! These statements share their names with the message Parse. A declared type becomes a cast around each use of its
//! parameter. EXECUTE computes its arguments in a query of their own.

use std::fmt::Write as _;

use engine::sql::client::{Execute, ParameterUse, Prepare};
use engine::sql::types::{DataType, Value};
use engine::sql::{self, Output, SqlState};

use crate::client::Statement;
use crate::command::Command;
use crate::conversation::Conversation;
use crate::failure::Failure;
use crate::report::Report;
use crate::rows::Results;
use crate::value::Parameter;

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
}

impl Preparation {
    pub fn new(prepare: Prepare) -> Result<Self, sql::Error> {
        let statement = Statement::parse_part(&with_casts(&prepare))?;
        Ok(Self::Prepare { name: prepare.name, declared: prepare.types.len(), statement })
    }
}

fn with_casts(Prepare { types, statement, uses, .. }: &Prepare) -> String {
    let (mut text, mut copied) = (String::new(), 0);
    for ParameterUse { index, place, .. } in uses {
        if let Some(Some(datatype)) = types.get(*index) {
            let (before, parameter) = (&statement[copied..place.start], &statement[place.clone()]);
            write!(text, "{before} (CAST({parameter} AS {datatype}))").expect("the text grows");
            copied = place.end;
        }
    }
    text + &statement[copied..]
}

impl Conversation<'_> {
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
            Preparation::DiscardAll if self.session.has_begun() => {
                return Err(
                    Report::error(SqlState::ACTIVE_TRANSACTION, "DISCARD ALL cannot run inside a transaction").into()
                );
            }
            Preparation::DiscardAll => {
                self.portals.clear();
                self.statements.clear();
                self.session.reset().await?;
                // Its commit must not count for the portals of the next transaction in the batch.
                self.end_portals();
                "DISCARD ALL"
            }
        };
        self.complete(tag.into())
    }

    /// Runs EXECUTE.
    pub async fn call(&mut self, call: &Execute, last: bool) -> Result<Results, Failure> {
        self.session.check_failed()?;
        let Command::Statement(statement) = self.prepared(&call.name)?.command.clone() else {
            return Err(sql::Error::unsupported("EXECUTE of this kind of statement").into());
        };
        let params = self.arguments(call, last).await.map_err(Failure::without_position)?;
        let known = self.prepared(&call.name)?.known.clone();
        self.execute_prepared(&statement, &known, &params, last).await.map_err(Failure::without_position)
    }

    async fn arguments(
        &mut self,
        Execute { name, arguments, .. }: &Execute,
        last: bool,
    ) -> Result<Vec<Value>, Failure> {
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
            value.clone().checked_cast(to)?
        }
        _ => value.clone(),
    };
    param.decode(false, value.to_string().as_bytes())
}
