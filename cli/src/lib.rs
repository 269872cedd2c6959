//! The command line of the database Orrery. A program with [plugins](engine::plugin) passes them to [`main`], and has all
//! commands of `orrery`.

mod backup;
mod bench;
mod certs;
mod convert;
mod copy;
mod demo;
mod init;
mod inspect;
mod key;
mod logging;
mod operate;
mod owners;
mod password;
mod pipe;
mod rescue;
mod restore;
mod serve;
mod sql;
mod store;

use std::io::Write;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use engine::plugin::{Plugin, Plugins};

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
    /// For the nodes of `orrery demo`
    #[arg(long, global = true, hide = true)]
    end_with_stdin: bool,
}

#[derive(Subcommand)]
enum Command {
    /// Serve a database to PostgreSQL clients, until Ctrl-C
    Serve(serve::Arguments),
    /// Found a cluster, with a directory as its first node
    Init(init::Arguments),
    /// Run a cluster of three nodes on this machine, until Ctrl-C
    Demo(demo::Arguments),
    /// Run SQL on the files of a database, or on a server
    Sql(sql::Arguments),
    /// Measure simple reads and writes, on the files of a database or on a server
    Bench(bench::Arguments),
    /// Show the state of a running node, and the members of its cluster
    Status(operate::StatusArguments),
    /// Remove a node from its cluster, for good
    Remove(operate::RemoveArguments),
    /// Move the lead of a cluster to another node
    Transfer(operate::TransferArguments),
    /// Reset the password of the superuser, on a running node or cluster
    Password(password::Arguments),
    /// Write a consistent copy of a database to a file, also while it runs
    Backup(backup::Arguments),
    /// Verify a backup, and make a new node of it
    Restore(restore::Arguments),
    /// Make a certificate authority, and a certificate for TLS between clients and nodes
    Certs(certs::Arguments),
    /// Make a key for encryption at rest, or rotate that of a database
    #[command(subcommand)]
    Key(key::Command),
    /// Show what the files of a database consist of, and check them
    Inspect(inspect::Arguments),
    /// Copy a database to another storage engine, or encrypt or decrypt it
    Convert(convert::Arguments),
    /// Copy the data of a node whose Raft log or node.json is damaged to a new directory
    Rescue(rescue::Arguments),
}

/// Runs the command that the arguments of the process name. The plugins run during a command that may open a database.
pub fn main(plugins: Vec<Box<dyn Plugin>>) -> ExitCode {
    let Cli { command, verbose, end_with_stdin } = Cli::parse();
    let run = move || {
        // The settings of a server say how it logs.
        if !matches!(command, Command::Serve(_)) {
            logging::init(verbose)?;
        }
        if end_with_stdin {
            demo::end_with_stdin()?;
        }
        match command {
            Command::Serve(arguments) => serve::run(&arguments, verbose, plugins),
            Command::Init(arguments) => init::run(&arguments),
            Command::Demo(arguments) => demo::run(&arguments),
            Command::Sql(arguments) => sql::run(&arguments, &Plugins::start(plugins)?),
            Command::Bench(arguments) => bench::run(&arguments, &Plugins::start(plugins)?),
            Command::Status(arguments) => operate::status(&arguments),
            Command::Remove(arguments) => operate::remove(&arguments),
            Command::Transfer(arguments) => operate::transfer(&arguments),
            Command::Password(arguments) => password::run(&arguments),
            Command::Backup(arguments) => backup::run(&arguments, &Plugins::start(plugins)?),
            Command::Restore(arguments) => restore::run(&arguments, &Plugins::start(plugins)?),
            Command::Certs(arguments) => certs::run(&arguments),
            Command::Key(command) => key::run(&command),
            Command::Inspect(arguments) => inspect::run(&arguments, &Plugins::start(plugins)?),
            Command::Convert(arguments) => convert::run(&arguments, &Plugins::start(plugins)?),
            Command::Rescue(arguments) => rescue::run(&arguments, &Plugins::start(plugins)?),
        }
    };
    // The deepest statements need more stack than the main thread may have.
    let thread = std::thread::Builder::new().stack_size(server::STACK).spawn(run);
    let result = thread.map_err(anyhow::Error::from).map(std::thread::JoinHandle::join);
    let code = match result {
        Ok(Ok(Ok(code))) => code,
        Ok(Ok(Err(error))) | Err(error) => {
            complain(&format!("error: {error:#}"));
            ExitCode::FAILURE
        }
        // The panic has printed its message.
        Ok(Err(_)) => ExitCode::FAILURE,
    };
    server::hosting::LOG.flush();
    code
}

/// Prints a line to standard error.
fn complain(line: &str) {
    // If standard error is closed, nobody wants to know.
    let _ = logging::output().write_all(format!("{line}\n").as_bytes());
}
