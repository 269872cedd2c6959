//! The syntax of what a server does for its client: COPY, cursors, prepared statements, and the splitting of scripts.
//!
//! These statements need the connection, so a node does not run them. The queries within them stay text, because a node takes text.
//! The crate `server` is the only user of this module, which is no part of the documented API.

mod copy;
mod cursor;
mod prepare;

pub use copy::{Copy, CopyFormat, CopyHeader, CopyOptions, CopyTable, Direction, takes_data};
pub use cursor::{Declare, Fetch, Motion};
pub use prepare::{Execute, ParameterUse, Prepare};

pub use super::script::{Scanner, begins_with, is_empty, statements};
use super::{Lexer, Limits, Parser, Result};

/// A statement that the server runs itself.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Command {
    Copy(Box<Copy>),
    Declare(Declare),
    /// FETCH or MOVE.
    Fetch(Fetch),
    /// `None` closes all cursors.
    Close(Option<String>),
    Prepare(Prepare),
    Execute(Execute),
    /// `None` removes all prepared statements.
    Deallocate(Option<String>),
    DiscardAll,
    DiscardPlans,
}

/// The grammar of a statement behind its first word. It returns `None` for a statement that the node runs.
type Rule = fn(&mut Parser<'_>) -> Result<Option<Command>>;

const RULES: [(&str, Rule); 9] = [
    ("CLOSE", |parser| Ok(Some(Command::Close(name_or_all(parser)?)))),
    ("COPY", |parser| Ok(Some(Command::Copy(Box::new(copy::copy(parser)?))))),
    ("DEALLOCATE", |parser| deallocate(parser).map(Some)),
    ("DECLARE", |parser| Ok(Some(Command::Declare(cursor::declare(parser)?)))),
    ("DISCARD", discard),
    ("EXECUTE", |parser| Ok(Some(Command::Execute(prepare::execute(parser)?)))),
    ("FETCH", |parser| Ok(Some(Command::Fetch(cursor::fetch(parser, true)?)))),
    ("MOVE", |parser| Ok(Some(Command::Fetch(cursor::fetch(parser, false)?)))),
    ("PREPARE", |parser| Ok(Some(Command::Prepare(prepare::prepare(parser)?)))),
];

/// Parses one statement, if the server runs it. Of any other statement, it reads only the first token.
pub fn parse(text: &str, limits: Limits) -> Result<Option<Command>> {
    let Some(first) = Lexer::new(text).next() else { return Ok(None) };
    let Some((_, rule)) = RULES.iter().find(|(word, _)| first.is(word)) else { return Ok(None) };
    let parser = &mut Parser::new(text, limits)?;
    parser.advance();
    let Some(command) = rule(parser)? else { return Ok(None) };
    while parser.eat(";") {}
    parser.finish().map(|()| Some(command))
}

/// The name of a cursor or of a prepared statement. The protocol gives such names too, so they can have any length.
fn name(parser: &mut Parser<'_>) -> Result<String> {
    let name = parser.peek().name().filter(|name| !name.is_empty()).ok_or_else(|| parser.expected("a name"))?;
    parser.advance();
    Ok(name)
}

fn name_or_all(parser: &mut Parser<'_>) -> Result<Option<String>> {
    if parser.eat("ALL") { Ok(None) } else { name(parser).map(Some) }
}

fn deallocate(parser: &mut Parser<'_>) -> Result<Command> {
    parser.eat("PREPARE");
    name_or_all(parser).map(Command::Deallocate)
}

fn discard(parser: &mut Parser<'_>) -> Result<Option<Command>> {
    match parser.eat_any(&["ALL", "PLANS", "SEQUENCES", "TEMP", "TEMPORARY"]) {
        Some("ALL") => Ok(Some(Command::DiscardAll)),
        Some("PLANS") => Ok(Some(Command::DiscardPlans)),
        Some(_) => Ok(None),
        // The node also knows DISCARD ORPHANED TEMP, which would drop the tables of other clients.
        None => Err(parser.expected("ALL, PLANS, SEQUENCES or TEMP")),
    }
}

/// Takes the tokens of an item in a list, up to the comma or the closing parenthesis behind it, and returns their text.
fn item<'t>(parser: &mut Parser<'t>) -> Result<&'t str> {
    balanced(parser, &[",", ")"])
}

/// Takes the tokens before the first of `ends` that stands in no parentheses or brackets, and returns their text.
fn balanced<'t>(parser: &mut Parser<'t>, ends: &[&str]) -> Result<&'t str> {
    let (start, mut depth) = (parser.mark(), 0_usize);
    while depth > 0 || !parser.at_any(ends) {
        if parser.at_end() {
            return Err(parser.expected("\")\""));
        }
        match parser.advance().text {
            "(" | "[" => depth += 1,
            ")" | "]" => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    if parser.mark() == start { Err(parser.unexpected()) } else { Ok(parser.text_since(start)) }
}
