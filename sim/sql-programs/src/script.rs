//! A program as steps, and as the text of a script.
//!
//! A script has one step in each line. `-- session b` says who sends the lines below it, and other comments are ignored. So a script of
//! one session without backslashes runs in psql as it is.
//!
//! ```text
//! BEGIN;
//! UPDATE a SET v = 1;
//! -- session b
//! \parse - DELETE FROM a WHERE id = $1 \bind - - 2 \execute - 0
//! \cancel
//! ```

use std::fmt;

use crate::Error;
use crate::grammar::{Generator, Grammar, Statement, statements};

pub const SESSIONS: usize = 3;

#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    pub session: usize,
    /// SQL without its last semicolon, or commands with backslashes.
    pub text: String,
}

/// What a step does.
#[derive(Debug, PartialEq)]
pub enum Action<'a> {
    /// Sends a simple query.
    Query(&'a str),
    /// Sends a query that ends with `AS past \gset`. As in psql, later queries can name its result as `:past`.
    KeepPast(&'a str),
    /// Sends messages of the extended protocol, and then Sync.
    Messages(Vec<Message<'a>>),
    /// Cancels the statement of the session, if it waits.
    Cancel,
    /// Ends the session, also while it waits, and begins a new one.
    Quit,
}

#[derive(Debug, PartialEq)]
pub enum Message<'a> {
    Parse { statement: &'a str, sql: &'a str },
    Bind { portal: &'a str, statement: &'a str, values: Vec<&'a str> },
    Describe(Target, &'a str),
    Close(Target, &'a str),
    Execute { portal: &'a str, rows: i32 },
}

/// The values are those of the protocol.
#[derive(Clone, Copy, Debug, PartialEq)]
#[repr(u8)]
pub enum Target {
    Statement = b'S',
    Portal = b'P',
}

impl Step {
    pub fn action(&self) -> Result<Action<'_>, Error> {
        Ok(match self.text.strip_prefix('\\') {
            None => self.text.strip_suffix(" AS past \\gset").map_or(Action::Query(&self.text), Action::KeepPast),
            Some("cancel") => Action::Cancel,
            Some("quit") => Action::Quit,
            Some(messages) => Action::Messages(messages.split(" \\").map(message).collect::<Result<_, _>>()?),
        })
    }
}

fn message(text: &str) -> Result<Message<'_>, Error> {
    let name = |word| if word == "-" { "" } else { word };
    let words: Vec<&str> = text.split(' ').collect();
    Ok(match words[..] {
        ["parse", statement, ..] => {
            Message::Parse { statement: name(statement), sql: text.splitn(3, ' ').nth(2).unwrap_or_default() }
        }
        ["bind", portal, statement, ref values @ ..] => {
            Message::Bind { portal: name(portal), statement: name(statement), values: values.to_vec() }
        }
        ["describe", statement] => Message::Describe(Target::Statement, name(statement)),
        ["describe-portal", portal] => Message::Describe(Target::Portal, name(portal)),
        ["close", statement] => Message::Close(Target::Statement, name(statement)),
        ["close-portal", portal] => Message::Close(Target::Portal, name(portal)),
        ["execute", portal, rows] if let Ok(rows) = rows.parse() => Message::Execute { portal: name(portal), rows },
        _ => return Err(Error::UnknownMessage(text.to_owned())),
    })
}

pub fn letter(session: usize) -> char {
    char::from(b'a' + session as u8)
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Program(pub Vec<Step>);

impl Program {
    /// Draws the rule `program` of a grammar. Also returns what each rule has given.
    pub fn draw(grammar: &Grammar, seed: u64, number: u64) -> (Self, Statement<'_>) {
        let drawn = Generator::new(grammar, seed, number).with_habits().statement("program");
        let program = Self::of_statements(statements(&drawn.whole.sql).iter().map(String::as_str));
        (program.expect("the templates have only valid steps"), drawn)
    }

    /// Takes generated statements, among which `session b` changes the session.
    pub(crate) fn of_statements<'a>(statements: impl IntoIterator<Item = &'a str>) -> Result<Self, Error> {
        let (mut steps, mut session) = (Vec::new(), 0);
        for text in statements {
            if let Some(name) = text.strip_prefix("session ") {
                session = (0..SESSIONS)
                    .find(|&session| name.chars().eq([letter(session)]))
                    .ok_or_else(|| Error::UnknownSession(name.to_owned()))?;
            } else {
                let step = Step { session, text: text.trim().to_owned() };
                step.action()?;
                steps.push(step);
            }
        }
        Ok(Self(steps))
    }

    pub fn parse(script: &str) -> Result<Self, Error> {
        Self::of_statements(script.lines().map(str::trim).filter_map(|line| match line.strip_prefix("--") {
            Some(comment) => Some(comment.trim_start()).filter(|comment| comment.starts_with("session ")),
            None => Some(line.strip_suffix(';').unwrap_or(line)).filter(|line| !line.is_empty()),
        }))
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut session = 0;
        for step in &self.0 {
            if std::mem::replace(&mut session, step.session) != step.session {
                writeln!(f, "-- session {}", letter(session))?;
            }
            writeln!(f, "{}{}", step.text, if step.text.contains('\\') { "" } else { ";" })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_read_as_it_was_written() {
        let script =
            "BEGIN;\n-- session c\n\\parse - SELECT $1 \\bind p - 2 \\execute p 1\n\\cancel\n-- session a\nEND;\n";
        let program = Program::parse(&format!("-- a comment\n\n{script}")).unwrap();
        assert_eq!(program.0.iter().map(|step| step.session).collect::<Vec<_>>(), [0, 2, 2, 0]);
        assert_eq!(program.to_string(), script);
        let messages = vec![
            Message::Parse { statement: "", sql: "SELECT $1" },
            Message::Bind { portal: "p", statement: "", values: vec!["2"] },
            Message::Execute { portal: "p", rows: 1 },
        ];
        assert_eq!(program.0[1].action().unwrap(), Action::Messages(messages));
    }

    #[test]
    fn a_wrong_line_is_named() {
        for (script, message) in
            [("-- session d", "no session d"), ("\\execute p all", "\\execute p all is no message")]
        {
            assert!(Program::parse(script).unwrap_err().to_string().contains(message), "{script}");
        }
    }
}
