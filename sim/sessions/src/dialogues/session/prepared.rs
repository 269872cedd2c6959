//! Prepared statements. They outlive rollbacks, and resolve their names anew each time.
//!
//! A driver decodes rows by the first description that it has got. So a statement must fail while it has other columns.

use engine_postgres::message::{Bind, Frontend, Target};

use super::features::Mix;
use super::model::{Model, Outcome, Session, Stop, require};
use super::request::{Command, Request};
use super::tables::Query;
use super::transactions::Access;
use crate::client::{Client, bind, execute, parse};
use crate::said::{Said, Wrong};
use crate::scene::Scene;

/// The OID of the type.
pub const INTEGER: u32 = 23;
const NAMES: [&str; 2] = ["p", "q"];
pub const CHANGED_COLUMNS: &str = "0A000";

#[derive(Clone, Copy)]
pub struct Prepared {
    pub query: Query,
    /// Tells it from other statements that have had its name.
    pub number: usize,
    /// How many columns the client knows.
    pub columns: Option<usize>,
}

#[derive(Clone, Copy)]
pub enum PreparedCommand {
    Prepare(usize, Query),
    Execute { name: usize, argument: usize },
    Deallocate(Option<usize>),
}

#[derive(Clone, Copy)]
pub enum PreparedMessage {
    Parse(usize, Query),
    Describe(usize),
    /// Runs it in the unnamed portal.
    Run(Binding),
    Close(usize),
}

#[derive(Clone, Copy)]
pub struct Binding {
    pub name: usize,
    pub argument: usize,
    is_binary: bool,
}

pub fn draw(scene: &mut Scene, mix: &Mix, session: &Session) -> Request {
    let binding @ Binding { name, argument, .. } = Binding::draw(scene, session);
    let command = match scene.below(14) {
        0 | 1 => return Request::Prepared(PreparedMessage::Parse(name, Query::draw(scene, mix, session))),
        2 => return Request::Prepared(PreparedMessage::Describe(name)),
        3 => return Request::Prepared(PreparedMessage::Close(name)),
        4..8 => return Request::Prepared(PreparedMessage::Run(binding)),
        8 | 9 => PreparedCommand::Prepare(name, Query::draw(scene, mix, session)),
        10 => PreparedCommand::Deallocate((!scene.one_in(4)).then_some(name)),
        _ => PreparedCommand::Execute { name, argument },
    };
    Command::Prepared(command).unnamed(scene)
}

impl Binding {
    pub fn draw(scene: &mut Scene, session: &Session) -> Self {
        Self { name: scene.below(NAMES.len()), argument: session.draw_key(scene), is_binary: scene.one_in(2) }
    }

    pub fn message(self, portal: &str) -> Bind {
        let value = if self.is_binary {
            (self.argument as u32).to_be_bytes().to_vec()
        } else {
            self.argument.to_string().into_bytes()
        };
        Bind {
            params: vec![Some(value.into())],
            param_formats: vec![self.is_binary.into()],
            ..bind(portal, NAMES[self.name])
        }
    }
}

impl PreparedCommand {
    pub fn sql(self) -> String {
        match self {
            Self::Prepare(name, query) => format!("PREPARE {} (int) AS {}", NAMES[name], query.sql_with("$1")),
            Self::Execute { name, argument } => format!("EXECUTE {} (0 + {argument})", NAMES[name]),
            Self::Deallocate(name) => format!("DEALLOCATE {}", name.map_or("ALL", |name| NAMES[name])),
        }
    }
}

impl PreparedMessage {
    pub fn messages(self) -> Vec<Frontend> {
        match self {
            Self::Parse(name, query) => vec![parse(NAMES[name], &query.sql_with("$1::int"), &[INTEGER])],
            Self::Describe(name) => vec![Frontend::Describe(Target::Statement(NAMES[name].into()))],
            Self::Run(binding) => vec![Frontend::Bind(binding.message("")), execute("", 0)],
            Self::Close(name) => vec![Frontend::Close(Target::Statement(NAMES[name].into()))],
        }
    }
}

impl Session {
    pub fn find_prepared(&self, name: usize) -> Outcome<Prepared> {
        self.prepared[name].ok_or(Stop::Error("26000"))
    }

    pub fn new_prepared(&mut self, query: Query) -> Prepared {
        self.preparations += 1;
        Prepared { query, number: self.preparations, columns: None }
    }

    fn prepare(&mut self, name: usize, query: Query) -> Outcome {
        require(self.prepared[name].is_none(), "42P05")?;
        self.prepared[name] = Some(self.new_prepared(query));
        Ok(())
    }

    /// Notes the columns of a statement, unless it had other ones. Its portals share them, and can outlive it.
    pub fn keep_columns(&mut self, number: usize, columns: usize) -> Outcome {
        let of_portals = self.portals.iter_mut().flatten().map(|portal| &mut portal.statement);
        let mut copies = self.prepared.iter_mut().flatten().chain(of_portals).filter(|it| it.number == number);
        copies.try_for_each(|copy| require(*copy.columns.get_or_insert(columns) == columns, CHANGED_COLUMNS))
    }
}

impl Model {
    pub fn prepared_command(&mut self, command: PreparedCommand, is_last: bool) -> Outcome<String> {
        self.check_not_failed()?;
        match command {
            PreparedCommand::Prepare(name, query) => {
                self.session.prepare(name, query)?;
                self.describe(name).inspect_err(|_| self.session.prepared[name] = None)?;
                Ok("PREPARE".into())
            }
            PreparedCommand::Execute { name, argument } => self.run_prepared(name, argument, is_last),
            PreparedCommand::Deallocate(Some(name)) => {
                self.session.find_prepared(name)?;
                self.session.prepared[name] = None;
                Ok("DEALLOCATE".into())
            }
            PreparedCommand::Deallocate(None) => {
                self.session.prepared = [None; 2];
                Ok("DEALLOCATE ALL".into())
            }
        }
    }

    pub fn prepared_message(&mut self, message: PreparedMessage, is_last: bool) -> Outcome {
        match message {
            PreparedMessage::Parse(name, query) => {
                self.check_not_failed()?;
                self.session.prepare(name, query)?;
            }
            PreparedMessage::Describe(name) => {
                self.described_columns = Some(self.describe(name)?);
                self.answer.push(Said::Parameters(vec![INTEGER]));
            }
            PreparedMessage::Run(Binding { name, argument, .. }) => {
                self.session.find_prepared(name)?;
                self.check_not_failed()?;
                let tag = self.run_prepared(name, argument, is_last)?;
                self.answer.push(Said::Tag(tag));
            }
            PreparedMessage::Close(name) => self.session.prepared[name] = None,
        }
        Ok(())
    }

    fn run_prepared(&mut self, name: usize, argument: usize, is_last: bool) -> Outcome<String> {
        let Prepared { query, number, .. } = self.session.find_prepared(name)?;
        self.run_query(Query { argument, ..query }, Some(number), is_last)
    }

    fn describe(&mut self, name: usize) -> Outcome<usize> {
        let Prepared { query, number, .. } = self.session.find_prepared(name)?;
        let columns = self.transact(Access::Session, true, |model| model.plan(query))?;
        self.session.keep_columns(number, columns).map(|()| columns)
    }

    /// Compares the details of an answer that drivers rely on.
    pub fn check_descriptions(&self, client: &Client, answer: &[Said]) -> Result<(), Wrong> {
        if let Some(count) = self.described_columns {
            let oids: Vec<u32> = client.columns.iter().map(|column| column.oid).collect();
            client.check(oids == vec![INTEGER; count], || format!("{count} columns of integers, not {oids:?}"))?;
        }
        let (letter, expected) = match answer.iter().find(|said| matches!(said, Said::Error(_))) {
            Some(Said::Error(state)) if state == CHANGED_COLUMNS && !self.is_past_refused => {
                (b'R', "RevalidateCachedQuery")
            }
            Some(Said::Error(state)) if state == "23505" => (b'n', "t_pkey"),
            _ => return Ok(()),
        };
        client.check_field(letter, |field| field == expected, expected)
    }
}
