//! What a client can ask for: an SQL statement, or something that the session itself does.

use std::fmt::Debug;

use engine::sql::client::{self as syntax, Direction, Execute};
use engine::sql::{self, Category, Kind};

use crate::client::{LIMITS, Statement};
use crate::copy::Copy;
use crate::cursor::Cursor;
use crate::prepare::Preparation;

#[derive(Clone, Debug)]
pub enum Command {
    /// A text without a statement.
    Empty,
    Statement(Statement),
    Copy(Box<Copy>),
    Cursor(Cursor),
    Preparation(Preparation),
    Execute(Execute),
}

impl Command {
    pub fn parse(text: &str) -> Result<Self, sql::Error> {
        if syntax::is_empty(text) {
            return Ok(Self::Empty);
        }
        let Some(command) = syntax::parse(text, LIMITS)? else {
            return Ok(Self::Statement(Statement { id: Some(sql::query_id(text)), ..Statement::parse(text)? }));
        };
        Ok(match command {
            syntax::Command::Copy(copy) => Self::Copy(Box::new(Copy::new(*copy)?)),
            syntax::Command::Declare(declare) => {
                let query = Statement::parse_part(&declare.query)?;
                Self::Cursor(Cursor::Declare(declare, query))
            }
            syntax::Command::Fetch(fetch) => Self::Cursor(Cursor::Fetch(fetch)),
            syntax::Command::Close(name) => Self::Cursor(Cursor::Close(name)),
            syntax::Command::Prepare(prepare) => Self::Preparation(Preparation::new(prepare)?),
            syntax::Command::Execute(execute) => Self::Execute(execute),
            syntax::Command::Deallocate(name) => Self::Preparation(Preparation::Deallocate(name)),
            syntax::Command::DiscardAll => Self::Preparation(Preparation::DiscardAll),
            syntax::Command::DiscardPlans => Self::Preparation(Preparation::DiscardPlans),
            other => return Err(unknown(&other)),
        })
    }

    /// Whether a failed transaction accepts it.
    pub fn ends_failure(&self) -> bool {
        matches!(self, Self::Statement(Statement { kind: Kind::Commit | Kind::Rollback | Kind::RollbackTo(_), .. }))
    }

    /// Frees its syntax tree. The node then parses the text itself.
    pub fn without_tree(self) -> Self {
        match self {
            Self::Statement(statement) => Self::Statement(Statement { parsed: None, ..statement }),
            other => other,
        }
    }

    /// The id of its normal form, if that is known without another look at the text.
    pub fn query_id(&self) -> Option<i64> {
        if let Self::Statement(statement) = self { statement.id } else { None }
    }

    /// EXECUTE and FETCH can run another statement, which the caller must look up.
    pub fn category(&self) -> Category {
        match self {
            Self::Statement(statement) | Self::Cursor(Cursor::Declare(_, statement)) => statement.category,
            Self::Copy(copy) => match &copy.direction {
                Direction::Out(_) => Category::Read,
                Direction::Query(query) => Statement::parse(query).map_or(Category::Read, |query| query.category),
                _ => Category::Write,
            },
            Self::Cursor(Cursor::Fetch(_)) => Category::Read,
            _ => Category::Control,
        }
    }
}

/// The error for syntax that the grammar has, and that a session cannot run yet.
pub fn unknown(syntax: &impl Debug) -> sql::Error {
    sql::Error::unsupported(format!("{syntax:?}"))
}
