//! `orrery convert`

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, ValueEnum};
use engine::storage::{Engine, Storage};
use server::directory;

use crate::copy;

#[derive(Args)]
#[command(after_help = "No server may use the database meanwhile. It stays as it was.")]
pub struct Arguments {
    /// The directory of a database: of a node, or of a program that embeds one
    from: PathBuf,
    /// The directory of the copy. It must be empty or missing
    to: PathBuf,
    /// The storage engine of the copy
    #[arg(long, value_enum)]
    engine: Choice,
}

#[derive(Clone, Copy, ValueEnum)]
enum Choice {
    /// All keys are in memory. Writes are fast
    Bitcask,
    /// Data can be larger than memory
    Btree,
}

pub fn run(Arguments { from, to, engine }: &Arguments) -> anyhow::Result<ExitCode> {
    let content = directory::content(from)?;
    let Some(store) = content.store() else { bail!("{} has no database", from.display()) };
    let engine = match engine {
        Choice::Bitcask => Engine::BitCask,
        Choice::Btree => Engine::BTree,
    };
    let copied = copy::store(from, to, store, Some(engine))?;
    for name in content.others() {
        copy::files(from, to, name)?;
    }
    writeln!(io::stdout(), "{} has {} keys", to.display(), copied.new.status().keys)?;
    Ok(ExitCode::SUCCESS)
}
