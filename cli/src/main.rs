//! The command line of the database Orrery.

mod convert;
mod copy;
mod inspect;
mod logging;
mod rescue;
mod serve;
mod sql;

use std::io::{self, Write};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use mimalloc::MiMalloc;

/// Statements allocate a lot of short-lived memory, which takes less time with this allocator.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The database Orrery: serves a database to PostgreSQL clients, and runs SQL on its files.
#[derive(Parser)]
#[command(
    name = "orrery",
    version,
    after_help = "Examples:\n  orrery serve --data d\n  psql -h 127.0.0.1 -p 5433\n  orrery sql d -c 'SELECT 1'"
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// Log what happens to standard error; repeat it for more detail. `RUST_LOG` overrides it
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    verbose: u8,
}

#[derive(Subcommand)]
enum Command {
    /// Serve a database to PostgreSQL clients, until Ctrl-C
    Serve(serve::Arguments),
    /// Run SQL on the files of a database, without a server
    Sql(sql::Arguments),
    /// Show what the files of a database consist of, and check them
    Inspect(inspect::Arguments),
    /// Copy a database to another storage engine
    Convert(convert::Arguments),
    /// Copy the data of a node whose Raft log or node.json is damaged to a new directory
    Rescue(rescue::Arguments),
}

fn main() -> ExitCode {
    let Cli { command, verbose } = Cli::parse();
    let run = move || {
        logging::init(verbose)?;
        match command {
            Command::Serve(arguments) => serve::run(arguments),
            Command::Sql(arguments) => sql::run(&arguments),
            Command::Inspect(arguments) => inspect::run(&arguments),
            Command::Convert(arguments) => convert::run(&arguments),
            Command::Rescue(arguments) => rescue::run(&arguments),
        }
    };
    // The deepest statements need more stack than the main thread may have.
    let thread = std::thread::Builder::new().stack_size(server::STACK).spawn(run);
    let result = thread.map_err(anyhow::Error::from).map(std::thread::JoinHandle::join);
    match result {
        Ok(Ok(Ok(code))) => code,
        Ok(Ok(Err(error))) | Err(error) => {
            complain(&format!("error: {error:#}"));
            ExitCode::FAILURE
        }
        // The panic has printed its message.
        Ok(Err(_)) => ExitCode::FAILURE,
    }
}

/// Prints a line to standard error.
fn complain(line: &str) {
    // If standard error is closed, nobody wants to know.
    let _ = writeln!(io::stderr(), "{line}");
}
