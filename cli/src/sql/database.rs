//! A database of either kind: the directory of a node, or that of a program that embeds the engine.

use std::ops::Deref;
use std::path::Path;

use engine::database::DatabaseOptions;
use engine::disk::OsDisk;
use engine::sql::{self, Failure, Output};
use engine::storage::{AnyStorage, Engine};
use server::directory::{self, Content};
use server::{Local, Statement, Status};

pub enum Database {
    Node(Box<Local>),
    Embedded(Box<engine::database::Session<AnyStorage<OsDisk>>>),
}

/// The output of a statement, which a node shares with its client.
pub type Shared = Box<dyn Deref<Target = Output>>;

impl Database {
    /// Opens the database in a directory. Creates that of a node if there is nothing yet, since a server can use it
    /// later.
    pub fn open(path: &Path) -> anyhow::Result<Self> {
        Ok(match directory::content(path)? {
            Content::Embedded => {
                let options = DatabaseOptions { time: Some(server::now), ..DatabaseOptions::default() };
                let mut session = engine::Database::open_any(path, Engine::BitCask, options)?.session();
                session.execute("SET dialect = postgresql")?;
                Self::Embedded(Box::new(session))
            }
            Content::Nothing | Content::Node => Self::Node(Box::new(Local::open(path)?)),
        })
    }

    pub fn in_transaction(&self) -> bool {
        match self {
            Self::Node(node) => node.status() != Status::Idle,
            Self::Embedded(session) => session.in_transaction(),
        }
    }

    /// # Errors
    /// The outer one if the database has failed, and the inner one if the statement has.
    pub fn execute(&mut self, sql: &str) -> anyhow::Result<Result<Shared, sql::Error>> {
        let result = match self {
            Self::Node(node) => match Statement::parse(sql) {
                Ok(statement) => node.execute(&statement, Vec::new())?.map(|answer| Box::new(answer) as Shared),
                Err(error) => Err(error),
            },
            Self::Embedded(session) => match session.prepare(sql).and_then(|prepared| session.run(&prepared, &[])) {
                Ok(output) => Ok(Box::new(Box::new(output)) as Shared),
                Err(Failure::Sql(error)) => Err(error),
                Err(Failure::Storage(error)) => return Err(error.into()),
            },
        };
        Ok(result)
    }
}
