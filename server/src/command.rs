//! What a client can ask for: an SQL statement, or something that the server itself does.

use engine::sql;

use crate::client::Statement;
use crate::copy::Copy;
use crate::cursor::Cursor;
use crate::prepare::{Call, Preparation};
use crate::script;
use crate::words::Words;

#[derive(Clone, Debug)]
pub enum Command {
    /// A text without a statement.
    Empty,
    Statement(Statement),
    Copy(Box<Copy>),
    Cursor(Cursor),
    Preparation(Preparation),
    Execute(Call),
}

impl Command {
    pub fn parse(text: &str) -> Result<Self, sql::Error> {
        if script::is_empty(text) {
            return Ok(Self::Empty);
        }
        let words = &mut Words(text);
        let command = match words.next().unwrap_or_default().to_ascii_lowercase().as_str() {
            "copy" => Self::Copy(Box::new(Copy::parse(words)?)),
            "declare" => Self::Cursor(Cursor::parse_declare(words)?),
            word @ ("fetch" | "move") => Self::Cursor(Cursor::parse_fetch(words, word == "fetch")?),
            "close" => Self::Cursor(Cursor::Close(name_or_all(words)?)),
            "prepare" => Self::Preparation(Preparation::parse(words)?),
            "execute" => Self::Execute(Call::parse(words)?),
            "deallocate" => {
                words.eat("PREPARE");
                Self::Preparation(Preparation::Deallocate(name_or_all(words)?))
            }
            "unlisten" => {
                if !words.eat("*") {
                    words.name()?;
                }
                Self::Preparation(Preparation::Unlisten)
            }
            "discard" if words.eat("ALL") => Self::Preparation(Preparation::DiscardAll),
            "discard" if words.eat("PLANS") => Self::Preparation(Preparation::DiscardPlans),
            // DISCARD ORPHANED TEMP would drop the tables of other clients.
            "discard" if !["TEMP", "TEMPORARY", "SEQUENCES"].iter().any(|what| words.eat(what)) => {
                return Err(words.expected("ALL, PLANS, SEQUENCES or TEMP"));
            }
            _ => return Statement::parse(text).map(Self::Statement),
        };
        words.end().map(|()| command)
    }
}

fn name_or_all(words: &mut Words<'_>) -> Result<Option<String>, sql::Error> {
    if words.eat("ALL") { Ok(None) } else { words.name().map(Some) }
}
