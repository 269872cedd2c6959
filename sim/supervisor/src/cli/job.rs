//! A command with its options as plain data, which workers and traces get, and the inputs that these options name.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use commands::files;
use serde::{Deserialize, Serialize};
use sim_core::account::{Account, Expectation};

use super::{LIMIT, crash, resolve};
use crate::assertions::{self, Assertions};
use crate::dependencies::Opened;
use crate::error::{Context, Error};
use crate::recording::Boot;
use crate::run::{Data, Run, Surroundings};
use crate::tree::Tree;
use crate::view;

const STANDARD_INPUT: &str = "/proc/self/fd/0";

/// An argument. Serde writes a path as text, but an `OsString` as a list of numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Word(pub PathBuf);

impl From<OsString> for Word {
    fn from(word: OsString) -> Self {
        Self(word.into())
    }
}

#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Program {
    /// End the program after so much virtual time, like 30s. Without this, one that runs for ten minutes fails
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub duration: Option<Duration>,
    /// The standard input of the program; - reads a pipe to its end [default: the file behind <, or nothing]
    #[arg(long, value_name = "FILE")]
    #[serde(skip)]
    stdin: Option<PathBuf>,
    /// Set a variable, or pass one on, whose value stays out of traces. The program gets only PATH, HOME, LANG and TZ besides
    #[arg(long = "env", value_name = "NAME[=VALUE]")]
    environment: Vec<String>,
    /// Keep a file or directory visible that is below /tmp, /var/tmp or /run, which each run gets new, or one that it replaces in /etc
    #[arg(long, value_name = "PATH")]
    read: Vec<PathBuf>,
    /// Give up if a thread takes so much CPU time without a system call
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "10s")]
    spin_limit: Duration,
    /// A probe of the program that a sweep must pass, although the program does not declare it
    #[arg(long, value_name = "MESSAGE", value_parser = NonEmptyStringValueParser::new())]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    reach: Vec<String>,
    /// An assertion or a probe of the program that a sweep may miss
    #[arg(long, value_name = "MESSAGE", value_parser = NonEmptyStringValueParser::new())]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    rare: Vec<String>,
    /// The program and its arguments
    #[arg(last = true, required = true, value_name = "PROGRAM")]
    command: Vec<Word>,
}

fn duration(text: &str) -> Result<Duration, String> {
    within_bounds(humantime::parse_duration(text).map_err(|error| error.to_string())?)
}

fn within_bounds(time: Duration) -> Result<Duration, String> {
    if time.is_zero() || time > Duration::from_hours(24 * 365) {
        return Err("it must be above 0, and at most a year".into());
    }
    Ok(time)
}

/// The directories of the user's `PATH`.
fn search() -> Vec<PathBuf> {
    let folders = std::env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    std::env::split_paths(&folders).filter_map(|folder| Path::new(".").join(folder).canonicalize().ok()).collect()
}

impl Program {
    /// Finds the program as a shell does.
    pub fn file(&self) -> Option<PathBuf> {
        let Word(name) = &self.command[0];
        if self.has_path() {
            return Some(name.clone());
        }
        search().iter().map(|folder| folder.join(name)).find(|path| path.is_file())
    }

    pub fn account(&self, assertions: &Assertions) -> Account {
        let mut account = Account::default();
        assertions.count_in(&mut account, &self.reach);
        for item in
            account.items().map(|(item, _)| item.clone()).filter(|it| self.rare.contains(&it.name)).collect::<Vec<_>>()
        {
            account.count(item).expected = Expectation::Rare;
        }
        account
    }

    fn has_path(&self) -> bool {
        self.command[0].0.as_os_str().as_encoded_bytes().contains(&b'/')
    }

    /// The environment decides the addresses of the stack, so the user's own would make each shell give other runs.
    fn variables(&self) -> Result<Vec<OsString>, Error> {
        let mut all: BTreeMap<&str, OsString> =
            [("HOME", "/tmp".into()), ("LANG", "C.UTF-8".into()), ("PATH", view::PATH.into()), ("TZ", "UTC".into())]
                .into();
        for text in &self.environment {
            let given = text.split_once('=').map(|(name, value)| (name, value.into()));
            let missing = || Error::Usage(format!("--env {text}: this variable is not set; write {text}=VALUE"));
            all.extend([given.or_else(|| Some((text, std::env::var_os(text)?))).ok_or_else(missing)?]);
        }
        if all.contains_key(assertions::VARIABLE) {
            let why = "the supervisor sets it, to read the program's assertions";
            return Err(Error::Usage(format!("--env {}: leave it out, because {why}", assertions::VARIABLE)));
        }
        Ok(all.into_iter().map(|(name, value)| [name.into(), value].join("=".as_ref())).collect())
    }

    fn input(&self) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        match &self.stdin {
            Some(path) if path != "-" => std::fs::read(path).doing(format_args!("read {}", path.display())),
            // A pipe or a terminal may never end.
            None if !Path::new(STANDARD_INPUT).is_file() => Ok(bytes),
            _ => std::io::stdin().read_to_end(&mut bytes).doing("read standard input").map(|_| bytes),
        }
    }
}

/// It names files and passed-on variables without their contents. So it keeps their secrets, and is the same on the machines of
/// all shards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Job {
    pub program: Program,
    /// Standard input, which may be a pipe that can be read only once. Each character stands for one byte.
    input: String,
    data: Option<PathBuf>,
    /// `None` for `exec`.
    pub crash: Option<crash::Options>,
}

/// What the options lead to.
pub struct Inputs {
    command: Vec<OsString>,
    surroundings: Surroundings,
    input: Vec<u8>,
    data: Option<(PathBuf, Tree)>,
}

impl Inputs {
    /// The files that the runs with these inputs have depended on.
    pub fn opened(self) -> Opened {
        let mut opened = self.surroundings.opened.into_inner();
        if let Some((data, contents)) = &self.data {
            let name = data.strip_prefix(&self.surroundings.working_directory).unwrap_or(data);
            for file in contents.0.keys() {
                opened.insert(&Path::new(".").join(name).join(file), &data.join(file));
            }
        }
        opened
    }
}

impl Job {
    pub fn new(program: &Program, data: Option<PathBuf>, crash: Option<crash::Options>) -> Result<Self, Error> {
        let input = program.input()?.into_iter().map(char::from).collect();
        Ok(Self { program: program.clone(), input, data, crash })
    }

    /// Checks in a trace what the parser checks on the command line.
    pub fn validate(&self, is_crash: bool) -> Result<(), Error> {
        let Program { duration, spin_limit, command, .. } = &self.program;
        for time in duration.iter().chain([spin_limit]) {
            within_bounds(*time).doing(format_args!("use the time {time:?}"))?;
        }
        let problem = match &self.crash {
            _ if command.is_empty() => "`command` is empty",
            crash if crash.is_some() != is_crash => "`crash` does not fit `system`",
            Some(_) if self.data.is_none() => "`data` is missing",
            Some(crash) if crash.images == 0 => "`images` is 0",
            _ => return Ok(()),
        };
        Err(Error::Usage(problem.into()))
    }

    pub fn inputs(&self) -> Result<Inputs, Error> {
        let program = &self.program;
        let working_directory = std::env::current_dir().doing("find the working directory")?;
        let real = |path: &PathBuf| path.canonicalize().doing(format_args!("find {}", path.display()));
        let mut shown = program.read.iter().map(real).collect::<Result<Vec<_>, _>>()?;
        if program.has_path() {
            shown.push(real(&program.command[0].0)?);
        }
        let data = self.data.as_ref().map(|path| {
            let real = resolve(path)?;
            let contents = if real.exists() { Tree::read(&real) } else { Ok(Tree::default()) };
            Ok((real, contents.doing(format_args!("read the data directory {}", path.display()))?))
        });
        let environment = program.variables()?;
        Ok(Inputs {
            command: program.command.iter().map(|Word(word)| word.into()).collect(),
            surroundings: Surroundings {
                environment,
                working_directory,
                shown,
                search: search(),
                opened: RefCell::default(),
                spin_limit: program.spin_limit,
            },
            input: self.input.chars().map(u8::try_from).collect::<Result<_, _>>().doing("read `input` as bytes")?,
            data: data.transpose()?,
        })
    }

    pub fn run<'a>(&self, seed: u64, Inputs { command, surroundings, input, data }: &'a Inputs) -> Run<'a> {
        Run {
            seed,
            boot: Boot::default(),
            command,
            surroundings,
            input,
            data: data.as_ref().map(|(path, contents)| Data { path, contents, is_recorded: false, injection: None }),
            limit: self.program.duration.unwrap_or(LIMIT),
            is_filmed: false,
            is_heard: false,
            inspection: None,
        }
    }

    /// The existing files that the command line names.
    pub fn named_files(&self) -> Vec<PathBuf> {
        let Program { stdin, read, command, .. } = &self.program;
        let mut paths = read.clone();
        paths.push(stdin.clone().filter(|path| path != "-").unwrap_or_else(|| STANDARD_INPUT.into()));
        paths.extend(self.program.file());
        // An argument can be a line for a shell, or an option like `--config=FILE`.
        let is_separator = |sign: char| sign.is_whitespace() || "=;&|<()'\"".contains(sign);
        for Word(word) in command[1..].iter().chain(self.crash.as_ref().map(|crash| &crash.check)) {
            paths.push(word.clone());
            paths.extend(word.to_string_lossy().split(is_separator).map(PathBuf::from));
        }
        paths.iter().filter_map(|path| path.canonicalize().ok()).filter(|path| path.is_file()).collect()
    }

    /// Refuses an output that would change an input.
    pub fn spare_inputs(&self, option: &str, output: &Path) -> Result<(), Error> {
        let refuse = |what| Err(Error::Usage(format!("{option} {} is {what}: write elsewhere", output.display())));
        if self.named_files().iter().any(|input| files::are_same(input, output)) {
            return refuse("an input of this command");
        }
        // A pipe, as behind /dev/stdout, has no path to resolve.
        if let (Some(data), Ok(output)) = (&self.data, resolve(output))
            && output.starts_with(resolve(data)?)
        {
            return refuse("within --data");
        }
        Ok(())
    }
}

/// The program and its arguments, each after a space.
impl fmt::Display for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.program.command.iter().try_for_each(|Word(word)| write!(f, " {}", word.display()))
    }
}
