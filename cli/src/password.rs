//! `orrery password`. No flag takes the password, because other users of the machine can see a command line.

use std::io::{self, IsTerminal, Read, Write};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use clap::Args;
use server::Operator;

/// Standard input may be a device that never ends.
const MAX_BYTES: usize = 4_096;

#[derive(Args)]
#[command(
    after_help = "It asks for the new password, or reads one line from standard input. A cluster needs a quorum."
)]
pub struct Arguments {
    /// The directory of a node that runs on this machine
    directory: String,
}

pub fn run(Arguments { directory }: &Arguments) -> anyhow::Result<ExitCode> {
    ensure!(
        Path::new(directory).is_dir(),
        "{directory} is no directory: run this on the machine of a node, with its directory"
    );
    let operator = Operator::connect(directory, None)?;
    // So that nobody types a password in vain.
    operator.status()?;
    operator.reset_password(&if io::stdin().is_terminal() { ask()? } else { read()? })?;
    writeln!(io::stdout(), "the superuser orrery has the new password")?;
    Ok(ExitCode::SUCCESS)
}

fn ask() -> anyhow::Result<String> {
    let terminal = console::Term::stderr();
    let ask = |prompt| terminal.write_str(prompt).and_then(|()| terminal.read_secure_line());
    let password = ask("New password for orrery: ")?;
    ensure!(ask("Once more: ")? == password, "the two passwords differ, so nothing has changed");
    Ok(password)
}

fn read() -> anyhow::Result<String> {
    let text = io::read_to_string(io::stdin().take(MAX_BYTES as u64)).context("cannot read the password")?;
    match text.lines().collect::<Vec<_>>()[..] {
        [password] if text.len() < MAX_BYTES => Ok(password.into()),
        _ => bail!("standard input must have one line of less than {MAX_BYTES} bytes, with the password"),
    }
}
