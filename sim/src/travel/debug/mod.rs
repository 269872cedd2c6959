//! The command `debug`: a debugger that also goes back in time.
//!
//! The trace is played once and filmed. The debugger's position is an event of that film, so to move costs nothing. That works for
//! each system. The cluster also answers questions about the inside of a node, for which it plays the run again up to that event.

mod command;
mod serve;
mod session;

use std::io::{self, BufRead, IsTerminal as _};
use std::path::PathBuf;

use anyhow::{Context, bail};
use clap::Args;
use commands::files;
use sim_core::command::print;

use self::command::Command;
use self::session::{Reply, Session};
use crate::table;
use sim_core::host::stacks;

#[derive(Args)]
#[command(after_help = command::HELP)]
pub(crate) struct Arguments {
    /// The trace
    path: PathBuf,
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

pub(super) fn run(arguments: &Arguments) -> anyhow::Result<u8> {
    // The user's queries run on this thread.
    std::thread::scope(|scope| stacks::spawn(scope, "debugger", stacks::ANY_STATEMENT, || debug(arguments)).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn debug(Arguments { path, command, script, json }: &Arguments) -> anyhow::Result<u8> {
    let is_person = command.is_empty() && script.is_none() && io::stdin().is_terminal();
    let (origin, input): (String, Box<dyn BufRead>) = match script {
        Some(script) => (script.display().to_string(), Box::new(io::Cursor::new(files::read_text(script)?))),
        None if command.is_empty() => ("the input".to_owned(), Box::new(io::stdin().lock())),
        None => {
            let lines: Vec<String> = command.iter().map(|command| command.replace('\n', " ")).collect();
            ("--command".to_owned(), Box::new(io::Cursor::new(lines.join("\n"))))
        }
    };
    let mut session = Session::new(super::load(path)?);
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
