//! `orrery sql`

mod describe;
mod input;
mod remote;
mod shell;
mod sources;
mod table;

use std::io::{self, BufReader, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use clap::Args;
use engine::disk::{OsDisk, Owner};
use engine::plugin::Plugins;
use engine::storage::Engine;
use server::directory::{self, Content};
use server::{Event, Local};

use input::Input;
use remote::Remote;
use remote::url::{self, Url};
use shell::Shell;
use sources::{Source, Sources};
use table::Style;

use crate::key::KeyFlag;
use crate::owners;
use crate::store::StoreFlags;

#[derive(Args)]
#[command(after_help = "Exit codes: 0 success, 1 a command has failed, 2 usage, 3 a statement of a script has failed.")]
pub struct Arguments {
    /// The directory of a database: of a node, or of a program that embeds one. It is created if it is missing.
    /// Or the URL of a server, such as `postgres://ann@127.0.0.1:5433`
    #[arg(value_name = "DIRECTORY|URL")]
    target: PathBuf,
    #[command(flatten)]
    sources: Sources,
    /// End at the first statement that fails
    #[arg(long)]
    stop_on_error: bool,
    /// The storage engine of a new directory: btree (the default), lsm, bitcask, or that of a plugin. An existing one must
    /// have it
    #[arg(long, value_parser = server::settings::parse_engine)]
    engine: Option<Engine>,
    #[command(flatten)]
    flags: StoreFlags,
    #[command(flatten)]
    key: KeyFlag,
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

pub fn run(arguments: &Arguments, plugins: &Plugins) -> anyhow::Result<ExitCode> {
    let sources = arguments.sources.open()?;
    let database = open(&arguments.target, arguments.engine, &arguments.flags, &arguments.key, plugins)?;
    let output = io::BufWriter::new(io::stdout().lock());
    let mut shell = Shell {
        database,
        style: arguments.layout.style(),
        stops_on_error: arguments.stop_on_error,
        shows_time: false,
        output,
    };
    let result = run_all(&mut shell, sources).and_then(|code| Ok(shell.output.flush().map(|()| code)?));
    match result {
        // The reader has closed the pipe, as `head` does. That is no error.
        Err(error) if is_broken_pipe(&error) => Ok(ExitCode::SUCCESS),
        result => result.map(ExitCode::from),
    }
}

/// Returns the exit code of the last source that has failed, or 0.
fn run_all(shell: &mut Shell<impl Write>, sources: Vec<Source<Input>>) -> anyhow::Result<u8> {
    let mut copy_data = Input::new(BufReader::new(io::stdin()), None);
    let mut code = 0;
    for source in sources {
        let (succeeded, code_of_failure) = match source {
            Source::Command(text) => (shell.command(&text, &mut copy_data)?, COMMAND_FAILED),
            Source::Script(mut input) => (shell.script(&mut input)?, SCRIPT_FAILED),
        };
        if !succeeded {
            code = code_of_failure;
            if shell.stops_on_error {
                break;
            }
        }
    }
    Ok(code)
}

pub fn is_url(target: &Path) -> bool {
    url::after_scheme(&target.to_string_lossy()).is_some()
}

pub fn open(
    target: &Path,
    engine: Option<Engine>,
    flags: &StoreFlags,
    key: &KeyFlag,
    plugins: &Plugins,
) -> anyhow::Result<Box<dyn Database>> {
    let text = target.to_string_lossy();
    if let Some(rest) = url::after_scheme(&text) {
        ensure!(engine.is_none(), "--engine is for a directory: a server has chosen its engine already");
        ensure!(!flags.are_given(), "--compression and --heap are for a directory: a server has its own settings");
        ensure!(key.key_file.is_none(), "--key-file is for a directory: a server has its key already");
        let url = Url::parse(rest, |name| std::env::var(name).ok()).context("cannot use the URL")?;
        return Ok(Box::new(Remote::connect(url)?));
    }
    // A mistyped URL must not become a new directory, with the password in its name.
    if let Some((scheme, _)) = text.split_once("://").filter(|_| !target.exists()) {
        bail!("a URL begins with postgres:// or postgresql://, and not with {scheme}://");
    }
    let content = directory::content(target)?;
    ensure!(
        content != Content::Embedded || !flags.are_given(),
        "{} holds a database that a program embeds: give --compression and --heap to `orrery convert` instead",
        target.display()
    );
    if let (Some(wanted), Some(store)) = (engine, content.store()) {
        ensure!(
            Engine::of(&OsDisk::new(target.into()), store)?.is_none_or(|found| found == wanted),
            "{} has another engine: leave --engine out, or copy the database with `orrery convert`",
            target.display()
        );
    }
    let mut settings = flags.settings(engine)?;
    settings.key_file.clone_from(&key.key_file);
    owners::prepare_directory(target, Owner::of_place(target))?;
    Ok(Box::new(Local::open_with(target, settings, plugins.clone())?))
}

/// A session on the files of a database, or on a server. [`Local`] explains the methods.
pub trait Database: Send {
    fn in_transaction(&self) -> bool;
    fn query(&mut self, sql: &[u8]) -> anyhow::Result<()>;
    fn copy(&mut self, data: &[u8]) -> anyhow::Result<()>;
    fn end_copy(&mut self) -> anyhow::Result<()>;
    fn event(&mut self) -> anyhow::Result<Option<Event>>;
}

impl Database for Local {
    fn in_transaction(&self) -> bool {
        self.in_transaction()
    }

    fn query(&mut self, sql: &[u8]) -> anyhow::Result<()> {
        Ok(self.query(sql)?)
    }

    fn copy(&mut self, data: &[u8]) -> anyhow::Result<()> {
        Ok(self.copy(data)?)
    }

    fn end_copy(&mut self) -> anyhow::Result<()> {
        Ok(self.end_copy()?)
    }

    fn event(&mut self) -> anyhow::Result<Option<Event>> {
        Ok(self.event()?)
    }
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}
