//! The command `debug`: a debugger that also goes back in time.
//!
//! The trace is played once and filmed. The debugger's position is an event of that film, so to move costs nothing. That works for
//! each system. One that implements [`Inside`] also answers questions about a node, for which it plays the run again up to that event.

mod command;
mod session;
mod table;

use std::io::{self, BufRead, IsTerminal as _};
use std::path::PathBuf;

use anyhow::{Context, bail};
use clap::Args;
use commands::files;

use self::command::Command;
use self::session::{Reply, Session};
pub use self::table::Table;
use crate::command::print;
use crate::event::{Event, What};
use crate::host::stacks;
use crate::report::Report;
use crate::{Played, Purpose, System};

/// A run for the debugger. A *place* is an index into its events.
pub struct Film {
    /// There is at least one.
    pub events: Vec<Event>,
    pub report: Report,
    /// The place at which the failure was found.
    pub failure: Option<usize>,
    pub inside: Option<Box<dyn Inside>>,
}

/// What a system can tell about its nodes at a place. An error says why it has no answer.
pub trait Inside {
    /// The number of nodes.
    fn size(&self) -> u8;

    /// The event with the names that the story uses.
    fn named(&self, event: &Event) -> Event;

    /// The node that has applied the most.
    fn furthest(&self, place: usize) -> Result<Option<u8>, String>;

    fn leader(&self, place: usize) -> Result<Option<u8>, String>;

    /// A row for each node.
    fn nodes(&self, place: usize) -> Result<Table, String>;

    fn part(&self, place: usize, node: u8, part: Part) -> Result<Table, String>;

    fn query(&mut self, place: usize, node: u8, sql: &str) -> Result<Table, String>;

    /// Finds the nearest commit after which a query returns rows, though it returned none before.
    fn watch(&self, place: usize, is_back: bool, sql: &str) -> Result<usize, String>;

    /// Serves a copy of the node's data on a port, or on any free one for 0. Returns the port.
    fn serve(&mut self, place: usize, node: u8, port: u16) -> Result<u16, String>;

    /// If it has begun to serve, goes on with that until the process is ended.
    fn keep_serving(&mut self);
}

/// The part of a node that is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Log,
    Locks,
    Sessions,
    Files,
}

impl Film {
    pub(crate) fn of<S: System>(scenario: &S::Scenario) -> Self {
        let Played { story, report, .. } = S::play(scenario, Purpose::Story);
        Self::with_ending(story, report.without_remarks())
    }

    fn with_ending(mut events: Vec<Event>, report: Report) -> Self {
        let (n, at_ns) = events.last().map_or((0, 0), |last| (last.n, last.at_ns));
        let finding = report.outcome.finding();
        let what = finding.map_or(What::note("the run ends"), |it| What::Violation { text: it.message.clone() });
        events.push(Event { n, at_ns, node: None, what });
        Self { failure: finding.map(|_| events.len() - 1), events, report, inside: None }
    }
}

#[derive(Args)]
#[command(after_help = command::HELP)]
pub(crate) struct Arguments {
    /// The trace
    pub path: PathBuf,
    /// Run this command instead of reading commands from standard input. It can be given several times
    #[arg(long, short, value_name = "COMMAND")]
    command: Vec<String>,
    /// Run the commands in this file, one in each line
    #[arg(long, value_name = "FILE", conflicts_with = "command")]
    script: Option<PathBuf>,
    /// Print each answer as one line of JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(arguments: &Arguments, film: &(dyn Fn() -> Film + Sync)) -> anyhow::Result<u8> {
    // The user's queries run on this thread.
    std::thread::scope(|scope| {
        stacks::spawn(scope, "debugger", stacks::ANY_STATEMENT, || debug(arguments, film)).join()
    })
    .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn debug(Arguments { command, script, json, .. }: &Arguments, film: &dyn Fn() -> Film) -> anyhow::Result<u8> {
    let is_person = command.is_empty() && script.is_none() && io::stdin().is_terminal();
    let (origin, input): (String, Box<dyn BufRead>) = match script {
        Some(script) => (script.display().to_string(), Box::new(io::Cursor::new(files::read_text(script)?))),
        None if command.is_empty() => ("the input".to_owned(), Box::new(io::stdin().lock())),
        None => {
            let lines: Vec<String> = command.iter().map(|command| command.replace('\n', " ")).collect();
            ("--command".to_owned(), Box::new(io::Cursor::new(lines.join("\n"))))
        }
    };
    let mut session = Session::new(film());
    if is_person {
        print(&format!("{}\n`help` lists the commands.\n", session.verdict()))?;
    }
    let prompt = |session: &Session| if is_person { print(&session.prompt()) } else { Ok(()) };
    prompt(&session)?;
    for (number, line) in (1..).zip(input.split(b'\n')) {
        let line = line.with_context(|| format!("cannot read {origin}"))?;
        let line = match commands::text::decode(&line) {
            Ok(line) => line,
            Err(error) if is_person => {
                commands::note!("{}: type the command again", error.problem());
                "".into()
            }
            Err(error) => bail!("{origin}, line {number}: {}: write the commands in UTF-8", error.problem()),
        };
        let line = line.trim();
        if !line.is_empty() && !line.starts_with('#') {
            match Command::parse(line).and_then(|command| session.obey(command)) {
                Ok(None) => return Ok(0),
                Ok(Some(reply)) if *json => print(&(serde_json::to_string(&reply)? + "\n"))?,
                Ok(Some(Reply::Table(rows))) => print(&table::text(&rows))?,
                Ok(Some(Reply::Text(text))) => print(&(text + "\n"))?,
                Ok(Some(Reply::Events(events))) => events.iter().try_for_each(|event| print(&format!("{event}\n")))?,
                Err(why) if is_person => commands::note!("{why}"),
                Err(why) => bail!("{origin}, line {number}: {line}: {why}"),
            }
        }
        prompt(&session)?;
    }
    if !is_person {
        session.keep_serving();
    }
    Ok(0)
}
