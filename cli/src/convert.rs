//! `orrery convert`

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::Args;
use engine::disk::OsDisk;
use engine::plugin::Plugins;
use engine::storage::{Engine, Storage};
use server::directory;

use crate::copy;
use crate::key::CopyKeyFlags;
use crate::store::StoreFlags;

#[derive(Args)]
#[command(after_help = "No server may use the database meanwhile. It stays as it was.")]
pub struct Arguments {
    /// The directory of a database: of a node, or of a program that embeds one
    from: PathBuf,
    /// The directory of the copy. It must be empty or missing
    to: PathBuf,
    /// The storage engine of the copy: btree, lsm, bitcask, or that of a plugin [default: that of the original]
    #[arg(long, value_parser = server::settings::parse_engine)]
    engine: Option<Engine>,
    /// The size of the pages of a B+ tree, such as 16kB [default: that of the original, or 4kB]
    #[arg(long, value_name = "SIZE", value_parser = server::settings::parse_page_size)]
    page_size: Option<usize>,
    #[command(flatten)]
    flags: StoreFlags,
    #[command(flatten)]
    keys: CopyKeyFlags,
}

pub fn run(
    Arguments { from, to, engine, page_size, flags, keys }: &Arguments,
    plugins: &Plugins,
) -> anyhow::Result<ExitCode> {
    let content = directory::content(from)?;
    let Some(store) = content.store() else { bail!("{} has no database", from.display()) };
    let engine = match engine {
        Some(engine) => *engine,
        None => Engine::of(&OsDisk::new(from.clone()), store)?
            .with_context(|| format!("{} has no data yet", from.display()))?,
    };
    if engine != Engine::BTree && page_size.is_some() {
        bail!("--page-size is for the engine btree: {engine} has no pages");
    }
    let mut settings = flags.settings_of_copy(engine, plugins)?;
    settings.page_size = *page_size;
    let copied = copy::store(from, to, store, settings, &keys.read()?, plugins)?;
    for name in content.others() {
        copied.also(name)?;
    }
    writeln!(io::stdout(), "{} has {} keys", to.display(), copied.new.status().keys)?;
    Ok(ExitCode::SUCCESS)
}
