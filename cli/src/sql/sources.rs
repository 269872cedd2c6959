//! The flags `-c` and `-f`. As in psql, they can be repeated and mixed, and run in their order.

use std::fs::File;
use std::io::{self, BufReader, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};

use super::input::Input;

const COMMAND: &str = "command";
const FILE: &str = "file";

/// Where statements come from. A script is first a path, and then an [`Input`].
pub enum Source<S> {
    Command(String),
    Script(S),
}

pub struct Sources(Vec<Source<PathBuf>>);

impl Sources {
    /// Opens all files, so that a wrong name is found before any statement runs. Without a flag, standard input is the script.
    pub fn open(&self) -> anyhow::Result<Vec<Source<Input>>> {
        if self.0.is_empty() {
            let input = if io::stdin().is_terminal() { Input::terminal()? } else { script("-".as_ref())? };
            return Ok(vec![Source::Script(input)]);
        }
        let open = |source: &Source<PathBuf>| match source {
            Source::Command(text) => Ok(Source::Command(text.clone())),
            Source::Script(path) => script(path).map(Source::Script),
        };
        self.0.iter().map(open).collect()
    }
}

fn script(path: &Path) -> anyhow::Result<Input> {
    if path.as_os_str() == "-" {
        // Not locked, because the prompt for a password reads it too.
        return Ok(Input::new(BufReader::new(io::stdin()), Some("<stdin>".into())));
    }
    let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(Input::new(BufReader::new(file), Some(path.display().to_string())))
}

impl Args for Sources {
    fn augment_args(command: Command) -> Command {
        let flag = |name: &'static str, letter: char| Arg::new(name).long(name).short(letter).action(ArgAction::Append);
        let file = flag(FILE, 'f').value_name("FILE").value_parser(value_parser!(PathBuf));
        let help =
            "Run these statements, in one transaction unless they say otherwise. Several -c and -f run in their order";
        command.arg(file.help("Run the statements of a file")).arg(flag(COMMAND, 'c').value_name("SQL").help(help))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Sources {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let positions = |name| matches.indices_of(name).into_iter().flatten();
        let commands = matches.get_many(COMMAND).into_iter().flatten().cloned().map(Source::Command);
        let files = matches.get_many(FILE).into_iter().flatten().cloned().map(Source::Script);
        let mut all: Vec<_> = positions(COMMAND).zip(commands).chain(positions(FILE).zip(files)).collect();
        all.sort_by_key(|(position, _)| *position);
        Ok(Self(all.into_iter().map(|(_, source)| source).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|sources| *self = sources)
    }
}
