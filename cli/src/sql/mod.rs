//! `orrery sql`

mod input;
mod shell;
mod table;

use std::fs::File;
use std::io::{self, BufReader, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;
use server::Local;

use input::Input;
use shell::Shell;
use table::Style;

#[derive(Args)]
#[command(after_help = "Exit codes: 0 success, 1 a command has failed, 2 usage, 3 a statement of a script has failed.")]
pub struct Arguments {
    /// The directory of a database: of a node, or of a program that embeds one. It is created if it is missing
    directory: PathBuf,
    /// Run the statements of a file
    #[arg(short, long, value_name = "FILE", conflicts_with = "command")]
    file: Option<PathBuf>,
    /// Run these statements, in one transaction unless they say otherwise
    #[arg(short, long, value_name = "SQL")]
    command: Option<String>,
    /// End a script at the first statement that fails
    #[arg(long)]
    stop_on_error: bool,
    #[command(flatten)]
    layout: Layout,
}

#[derive(Args)]
struct Layout {
    /// Print aligned tables with the names of columns. This is the default on a terminal, and -A -t is elsewhere
    #[arg(long, conflicts_with_all = ["no_align", "tuples_only"])]
    table: bool,
    /// Separate values by | instead of aligning them
    #[arg(short = 'A', long)]
    no_align: bool,
    /// Print rows only, without the names of columns and the number of rows
    #[arg(short, long)]
    tuples_only: bool,
}

impl Layout {
    fn style(&self) -> Style {
        let is_plain = !(self.table || self.no_align || self.tuples_only || io::stdout().is_terminal());
        Style { aligned: !self.no_align && !is_plain, rows_only: self.tuples_only || is_plain }
    }
}

/// A command has failed, as in psql.
const COMMAND_FAILED: u8 = 1;
/// A script has failed, as in psql.
const SCRIPT_FAILED: u8 = 3;

pub fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let mut input = match &arguments.file {
        Some(path) if path.as_os_str() != "-" => {
            let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
            Input::new(BufReader::new(file), Some(path.display().to_string()))
        }
        _ if arguments.command.is_some() => Input::new(io::stdin().lock(), None),
        None if io::stdin().is_terminal() => Input::terminal()?,
        _ => Input::new(io::stdin().lock(), Some("<stdin>".into())),
    };
    let database = Local::open(&arguments.directory)?;
    let output = io::BufWriter::new(io::stdout().lock());
    let mut shell =
        Shell { database, style: arguments.layout.style(), stops_on_error: arguments.stop_on_error, output };
    let result = match &arguments.command {
        Some(command) => {
            shell.query(command.as_bytes(), &mut input).map(|succeeded| if succeeded { 0 } else { COMMAND_FAILED })
        }
        None => shell.script(&mut input).map(|succeeded| if succeeded { 0 } else { SCRIPT_FAILED }),
    };
    let result = result.and_then(|code| Ok(shell.output.flush().map(|()| code)?));
    match result {
        // The reader has closed the pipe, as `head` does. That is no error.
        Err(error) if is_broken_pipe(&error) => Ok(ExitCode::SUCCESS),
        result => result.map(ExitCode::from),
    }
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}
