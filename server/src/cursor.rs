//! Statements about the session's own cursors and prepared statements, which the node does not know.
//!
//! A cursor is a portal that has run. As the rows are complete, it costs nothing to fetch them in portions.

use engine::sql::{self, Output, SqlState};
use pgwire::messages::response::CommandComplete;
use sqlparser::ast::{CloseCursor, DiscardObject, FetchDirection, Ident, Statement as Parsed, ValueWithSpan};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::Parser;

use crate::client::{Statement, Status};
use crate::command::{Command, syntax};
use crate::connection::Connection;
use crate::extended::Portal;
use crate::failure::Failure;
use crate::report::Report;
use crate::script;
use crate::value::Formats;

#[derive(Clone, Debug)]
pub enum Cursor {
    Declare {
        name: String,
        query: Statement,
    },
    Fetch {
        name: String,
        most: usize,
    },
    /// `None` closes all.
    Close(Option<String>),
    /// `None` removes all prepared statements.
    Deallocate(Option<String>),
    /// DISCARD ALL
    Discard,
}

impl Cursor {
    /// Parses a statement that begins with one of these words; `None` if it is another one.
    pub fn parse(text: &str) -> Option<Result<Self, sql::Error>> {
        let word = script::first_word(text).to_ascii_lowercase();
        matches!(&word[..], "declare" | "fetch" | "close" | "deallocate" | "discard").then(|| parse(text))
    }
}

fn parse(text: &str) -> Result<Cursor, sql::Error> {
    // The node parses the query itself.
    let (head, query) = match script::split_behind(text, "for") {
        Some((head, query)) => (format!("{head} SELECT 1"), query),
        None => (text.trim_end().trim_end_matches(';').to_owned(), ""),
    };
    let parser = Parser::new(&PostgreSqlDialect {}).try_with_sql(&head);
    let parsed = parser.and_then(|mut parser| parser.parse_statement());
    let parsed = parsed.map_err(syntax)?;
    Ok(match parsed {
        Parsed::Declare { stmts } => {
            let [declare] = &stmts[..] else { return Err(sql::Error::unsupported("DECLARE of several cursors")) };
            for (is_set, what) in [(declare.binary, "BINARY"), (declare.scroll, "SCROLL"), (declare.hold, "WITH HOLD")]
            {
                if is_set == Some(true) {
                    return Err(sql::Error::unsupported(format!("a cursor with {what}")));
                }
            }
            let name = declare.names.first().map(name).unwrap_or_default();
            Cursor::Declare { name, query: Statement::parse(query)? }
        }
        Parsed::Fetch { name: cursor, direction, into: None, .. } => {
            let most = match direction {
                FetchDirection::Next | FetchDirection::Forward { limit: None } => 1,
                FetchDirection::Count { limit } | FetchDirection::Forward { limit: Some(limit) } => count(&limit)?,
                FetchDirection::All | FetchDirection::ForwardAll => usize::MAX,
                other => return Err(sql::Error::unsupported(format!("FETCH {other}"))),
            };
            Cursor::Fetch { name: name(&cursor), most }
        }
        Parsed::Close { cursor: CloseCursor::All } => Cursor::Close(None),
        Parsed::Close { cursor: CloseCursor::Specific { name: cursor } } => Cursor::Close(Some(name(&cursor))),
        Parsed::Deallocate { name: statement, .. } => {
            let all = statement.quote_style.is_none() && statement.value.eq_ignore_ascii_case("all");
            Cursor::Deallocate((!all).then(|| name(&statement)))
        }
        Parsed::Discard { object_type: DiscardObject::ALL } => Cursor::Discard,
        other => return Err(sql::Error::unsupported(other)),
    })
}

/// The value of a name. Without quotes, it is in lower case.
fn name(name: &Ident) -> String {
    if name.quote_style.is_some() { name.value.clone() } else { name.value.to_lowercase() }
}

fn count(limit: &ValueWithSpan) -> Result<usize, sql::Error> {
    let wrong = || sql::Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("FETCH cannot count to {limit}"));
    limit.to_string().parse().map_err(|_| wrong())
}

impl Connection<'_> {
    /// `described` says that the client has asked for the columns before.
    pub async fn cursor(&mut self, cursor: &Cursor, formats: &Formats, described: bool) -> Result<(), Failure> {
        let tag = match cursor {
            Cursor::Declare { name, query } => {
                self.declare(name, query).await?;
                "DECLARE CURSOR".into()
            }
            Cursor::Fetch { name, most } => {
                let mut portal = self.take_portal(name)?;
                let sent = self.fetch(&mut portal, *most, formats, described).await;
                self.portals.insert(name.clone(), portal);
                format!("FETCH {}", sent?)
            }
            Cursor::Close(Some(name)) => {
                self.take_portal(name)?;
                "CLOSE CURSOR".into()
            }
            Cursor::Close(None) => {
                self.portals.clear();
                "CLOSE CURSOR ALL".into()
            }
            Cursor::Deallocate(Some(name)) => {
                self.prepared(name)?;
                self.statements.remove(name);
                "DEALLOCATE".into()
            }
            Cursor::Deallocate(None) => {
                self.statements.clear();
                "DEALLOCATE ALL".into()
            }
            Cursor::Discard => {
                self.session.run(&Statement::parse("RESET ALL")?, &[], true).await?;
                self.portals.clear();
                self.statements.clear();
                "DISCARD ALL".into()
            }
        };
        self.wire.put(&CommandComplete::new(tag))
    }

    async fn declare(&mut self, name: &str, query: &Statement) -> Result<(), Failure> {
        if self.session.status() == Status::Idle {
            let error = Report::error("25P01", "a cursor ends with its transaction, and none is open");
            return Err(error.with_hint("begin a transaction first").into());
        }
        if self.portals.contains_key(name) {
            return Err(Report::error("42P03", format!("the cursor {name:?} exists already")).into());
        }
        let results = self.session.start(query, &[], true).await.map_err(Failure::without_position)?;
        if !matches!(results.output(), Output::Select { .. }) {
            return Err(Report::error("42601", "a cursor needs a query").into());
        }
        let portal = Portal::of_cursor(Command::Statement(query.clone()), results);
        self.portals.insert(name.to_owned(), portal);
        Ok(())
    }

    /// Sends the next rows of a cursor, and returns how many there were.
    async fn fetch(
        &mut self,
        portal: &mut Portal,
        most: usize,
        formats: &Formats,
        described: bool,
    ) -> Result<usize, Failure> {
        let Some(results) = &mut portal.results else { return Ok(0) };
        if let (false, Some(columns)) = (described, results.columns()) {
            self.wire.put(&formats.describe(&columns))?;
        }
        Ok(results.send(&mut self.session, self.wire, formats, most).await?.0)
    }
}
