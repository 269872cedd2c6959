//! The commands, and the options that they share.

mod crash;
mod exec;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use serde::Serialize;

use crate::cluster;
use crate::error::{Context, Error};
use crate::recording::Boot;
use crate::run::{Data, Run, Surroundings};
use crate::tree::Tree;

/// The virtual time after which a program or a check counts as hanging.
const LIMIT: Duration = Duration::from_mins(10);

#[derive(Subcommand)]
#[non_exhaustive]
pub enum Command {
    /// Run any Linux program deterministically: one thread at a time, in virtual time, with seeded randomness
    Exec(exec::Arguments),
    /// Check what a power loss can leave of the files of any Linux program
    Crash(crash::Arguments),
}

impl Command {
    /// Returns the exit code.
    ///
    /// # Panics
    /// If the process has several threads, because each run forks it.
    pub fn run(&self) -> Result<u8, Error> {
        match self {
            Self::Exec(arguments) => arguments.run(),
            Self::Crash(arguments) => arguments.run(),
        }
        .map(|verdict| verdict as u8)
    }
}

/// Runs unmodified Linux programs deterministically, and tests their files under power loss. `sim` has the same commands.
#[derive(Parser)]
#[command(name = "sim-supervisor", version)]
enum Alone {
    #[command(flatten)]
    Shared(Box<Command>),
    /// Find the first call in which two films of `exec --film` differ
    Diff { left: PathBuf, right: PathBuf },
    /// Play plans of one cluster, given as JSON on standard input, and print each outcome. Tests need this, because they have threads
    #[command(hide = true)]
    Play,
}

/// The program `sim-supervisor`.
pub fn main() -> ExitCode {
    let result = match Alone::parse() {
        Alone::Shared(command) => command.run(),
        Alone::Play => play_plans().map(|()| 0),
        Alone::Diff { left, right } => crate::diff(&left, &right).and_then(|(text, same)| {
            print(&text).map(|()| if same { Verdict::Pass } else { Verdict::Determinism } as u8)
        }),
    };
    ExitCode::from(result.unwrap_or_else(|error| {
        eprintln!("error: {error}");
        2
    }))
}

fn play_plans() -> Result<(), Error> {
    let mut prepared = None;
    for plan in serde_json::Deserializer::from_reader(std::io::stdin().lock()).into_iter() {
        let plan = plan.doing("read a plan")?;
        let disks = prepared.take().map_or_else(|| cluster::prepare(&plan), Ok)?;
        let outcome = cluster::play(&plan, prepared.insert(disks))?;
        print(&(serde_json::to_string(&outcome).doing("write an outcome")? + "\n"))?;
    }
    Ok(())
}

/// With the exit codes that all commands of `sim` have.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Verdict {
    Pass = 0,
    Fail = 1,
    Liveness = 3,
    Determinism = 4,
    Vacuous = 5,
    GaveUp = 6,
}

impl Verdict {
    fn heading(self) -> &'static str {
        match self {
            Self::Pass => "PASS",
            Self::Fail => "FAIL",
            Self::Liveness => "FAIL liveness",
            Self::Determinism => "UNDECIDED determinism",
            Self::Vacuous => "UNDECIDED vacuous",
            Self::GaveUp => "UNDECIDED gave-up",
        }
    }
}

#[derive(Args)]
struct Program {
    /// The seed, which decides the order of threads and all random numbers
    #[arg(long, value_name = "N", default_value_t = 0)]
    seed: u64,
    /// End the program after so much virtual time, like 30s. Without this, one that runs for ten minutes fails
    #[arg(long, value_name = "TIME", value_parser = duration)]
    duration: Option<Duration>,
    /// The standard input of the program; - reads a pipe to its end [default: the file behind <, or nothing]
    #[arg(long, value_name = "FILE")]
    stdin: Option<PathBuf>,
    /// Set a variable, or pass one on. The program gets only PATH, HOME, LANG and TZ besides
    #[arg(long = "env", value_name = "NAME[=VALUE]")]
    environment: Vec<String>,
    /// Keep a file or directory visible that is below /tmp, /var/tmp or /run, which each run gets new
    #[arg(long, value_name = "PATH")]
    read: Vec<PathBuf>,
    /// Give up if a thread takes so much CPU time without a system call
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "10s")]
    spin_limit: Duration,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// The program and its arguments
    #[arg(last = true, required = true, value_name = "PROGRAM")]
    command: Vec<OsString>,
}

fn duration(text: &str) -> Result<Duration, String> {
    match humantime::parse_duration(text) {
        Ok(time) if time.is_zero() || time > Duration::from_hours(24 * 365) => {
            Err("it must be above 0, and at most a year".into())
        }
        result => result.map_err(|error| error.to_string()),
    }
}

/// What the options lead to, read once for all runs.
struct Inputs {
    surroundings: Surroundings,
    input: Vec<u8>,
    data: Option<(PathBuf, Tree)>,
}

impl Program {
    fn inputs(&self, data: Option<&Path>) -> Result<Inputs, Error> {
        let working_directory = std::env::current_dir().doing("find the working directory")?;
        let real = |path: &PathBuf| path.canonicalize().doing(format_args!("find {}", path.display()));
        let mut shown = self.read.iter().map(real).collect::<Result<Vec<_>, _>>()?;
        if self.command[0].as_encoded_bytes().contains(&b'/') {
            shown.push(real(&PathBuf::from(&self.command[0]))?);
        }
        let data = data.map(|path| {
            let real = resolve(path)?;
            let contents = if real.exists() { Tree::read(&real) } else { Ok(Tree::default()) };
            Ok((real, contents.doing(format_args!("read the data directory {}", path.display()))?))
        });
        let surroundings =
            Surroundings { environment: self.variables()?, working_directory, shown, spin_limit: self.spin_limit };
        Ok(Inputs { surroundings, input: self.input()?, data: data.transpose()? })
    }

    /// The environment decides the addresses of the stack, so the user's own would make each shell give other runs.
    fn variables(&self) -> Result<Vec<OsString>, Error> {
        let mut all: BTreeMap<&str, OsString> =
            [("HOME", "/tmp".into()), ("LANG", "C.UTF-8".into()), ("TZ", "UTC".into())].into();
        all.extend(std::env::var_os("PATH").map(|path| ("PATH", path)));
        for text in &self.environment {
            let given = text.split_once('=').map(|(name, value)| (name, value.into()));
            let missing = || Error::Usage(format!("--env {text}: this variable is not set; write {text}=VALUE"));
            all.extend([given.or_else(|| Some((text, std::env::var_os(text)?))).ok_or_else(missing)?]);
        }
        Ok(all.into_iter().map(|(name, value)| [name.into(), value].join("=".as_ref())).collect())
    }

    fn input(&self) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        match &self.stdin {
            Some(path) if path != "-" => std::fs::read(path).doing(format_args!("read {}", path.display())),
            // A pipe or a terminal may never end.
            None if !Path::new("/proc/self/fd/0").is_file() => Ok(bytes),
            _ => std::io::stdin().read_to_end(&mut bytes).doing("read standard input").map(|_| bytes),
        }
    }

    fn run<'a>(&'a self, Inputs { surroundings, input, data }: &'a Inputs) -> Run<'a> {
        Run {
            seed: self.seed,
            boot: Boot::default(),
            command: &self.command,
            surroundings,
            input,
            data: data.as_ref().map(|(path, contents)| Data { path, contents, is_recorded: false, injection: None }),
            limit: self.duration.unwrap_or(LIMIT),
            is_filmed: false,
            is_heard: false,
        }
    }
}

/// The absolute path without symbolic links. Its last parts need not exist.
fn resolve(path: &Path) -> Result<PathBuf, Error> {
    let resolved = std::path::absolute(path).and_then(|path| {
        let existing = path.ancestors().find(|path| path.exists()).expect("the root exists");
        Ok(existing.canonicalize()?.components().chain(path.components().skip(existing.components().count())).collect())
    });
    resolved.doing(format_args!("find {}", path.display()))
}

fn print(text: &str) -> Result<(), Error> {
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        result => result.doing("write to standard output"),
    }
}

fn indented(text: &str) -> String {
    text.lines().flat_map(|line| ["    ", line, "\n"]).collect()
}
