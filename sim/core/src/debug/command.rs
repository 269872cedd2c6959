//! The commands of the debugger, and how they are written.

use super::Part;
use crate::file::parse_duration;
use crate::hardware::spelling::suggest;

pub(super) const HELP: &str = "\
Move:
  goto 2.5s | event N | start | end | failure
  next [COUNT], back [COUNT]   to an event that is no message and no change of a log
  step [COUNT], step -COUNT    to any event
  [back] until WORDS           to an event with all these words, like: until n2 leader
  [back] until SELECT ...      to a commit from which the query returns rows
Look:
  where, events [COUNT]        the present event, and those around it
  nodes                        the role, the term and the log of each node
  verdict, help, quit
Look inside a node, for the system `cluster`:
  node N                       chooses the node for the commands below, which also take one: log n2
  log, locks, sessions, files  only a leader has locks
  SELECT ..., sql [N] QUERY    runs a query on a copy of the node's replica
  serve [PORT]                 serves that copy to psql";

const WORDS: [&str; 18] = [
    "goto", "next", "back", "step", "until", "where", "events", "nodes", "node", "log", "locks", "sessions", "files",
    "sql", "serve", "verdict", "help", "quit",
];

/// The first words of queries.
const QUERIES: [&str; 6] = ["select", "with", "table", "values", "show", "explain"];

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Command<'a> {
    Goto(Goal),
    /// Over so many events. Negative is back.
    Move {
        by: i64,
        is_notable: bool,
    },
    Until {
        is_back: bool,
        condition: Condition<'a>,
    },
    /// The events around the present one, so many on either side.
    Events(usize),
    Nodes,
    Choose(u8),
    Show(Part, Option<u8>),
    Sql(&'a str, Option<u8>),
    Serve(u16),
    Verdict,
    Help,
    Quit,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// In nanoseconds.
    Time(u64),
    Event(u64),
    Failure,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Condition<'a> {
    Words(&'a str),
    Query(&'a str),
}

impl<'a> Command<'a> {
    /// An error says what to write instead.
    pub fn parse(line: &'a str) -> Result<Self, String> {
        let (word, rest) = split(line);
        let show = |part| Ok(Self::Show(part, (!rest.is_empty()).then(|| node(rest)).transpose()?));
        match word.to_lowercase().as_str() {
            "goto" | "go" => goal(rest).map(Self::Goto),
            "back" if split(rest).0 == "until" => {
                Ok(Self::Until { is_back: true, condition: condition(split(rest).1)? })
            }
            "until" => Ok(Self::Until { is_back: false, condition: condition(rest)? }),
            "next" => Ok(Self::Move { by: number::<i32>(rest, 1)?.into(), is_notable: true }),
            "back" => Ok(Self::Move { by: -i64::from(number::<i32>(rest, 1)?), is_notable: true }),
            "step" => Ok(Self::Move { by: number::<i32>(rest, 1)?.into(), is_notable: false }),
            "events" => number(rest, 5).map(Self::Events),
            "node" => node(rest).map(Self::Choose),
            "log" => show(Part::Log),
            "locks" => show(Part::Locks),
            "sessions" => show(Part::Sessions),
            "files" => show(Part::Files),
            "sql" => Ok(node(split(rest).0).map_or(Self::Sql(rest, None), |id| Self::Sql(split(rest).1, Some(id)))),
            "serve" => number(rest, 0).map(Self::Serve),
            _ if is_query(line) => Ok(Self::Sql(line, None)),
            "where" | "nodes" | "verdict" | "help" | "quit" if !rest.is_empty() => {
                Err(format!("`{word}` takes nothing"))
            }
            "where" => Ok(Self::Events(0)),
            "nodes" => Ok(Self::Nodes),
            "verdict" => Ok(Self::Verdict),
            "help" | "?" => Ok(Self::Help),
            "quit" | "exit" => Ok(Self::Quit),
            _ => Err(format!("there is no command `{word}`; {}", suggest(word, WORDS))),
        }
    }
}

fn split(text: &str) -> (&str, &str) {
    text.split_once(char::is_whitespace).map_or((text, ""), |(word, rest)| (word, rest.trim_start()))
}

fn is_query(text: &str) -> bool {
    let first = text.split(|c: char| !c.is_alphabetic()).next().unwrap_or(text);
    QUERIES.iter().any(|word| first.eq_ignore_ascii_case(word))
}

fn number<T: std::str::FromStr>(text: &str, default: T) -> Result<T, String> {
    if text.is_empty() {
        Ok(default)
    } else {
        text.parse().map_err(|_| format!("`{text}` is no number that fits here"))
    }
}

fn node(text: &str) -> Result<u8, String> {
    text.trim_start_matches('n').parse().map_err(|_| format!("`{text}` is no node: write it like 2 or n2"))
}

fn condition(text: &str) -> Result<Condition<'_>, String> {
    match text {
        "" => Err("write some words of an event, or a query".to_owned()),
        _ if is_query(text) => Ok(Condition::Query(text)),
        _ => Ok(Condition::Words(text)),
    }
}

fn goal(text: &str) -> Result<Goal, String> {
    match split(text) {
        ("start", "") => Ok(Goal::Event(0)),
        ("end", "") => Ok(Goal::Time(u64::MAX)),
        ("failure", "") => Ok(Goal::Failure),
        ("event", count) if !count.is_empty() => number(&count.replace(',', ""), 0).map(Goal::Event),
        // Times are shown in microseconds, and the last nanosecond of one belongs to it.
        _ => parse_duration(text, 0..=1 << 40)
            .map(|us| Goal::Time(us * 1_000 + 999))
            .map_err(|_| "write a time like 2.5s, `event N`, `start`, `end` or `failure`".to_owned()),
    }
}
