//! `orrery init`

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use server::Settings;

use crate::key::KeyFlag;

#[derive(Args)]
#[command(after_help = "Run it once, for one node. Then start all nodes with --join, also this one. \
                        A directory that has a cluster keeps it.")]
pub struct Arguments {
    /// The directory of the first node: a new one, or that of a single node with its data
    directory: PathBuf,
    #[command(flatten)]
    key: KeyFlag,
}

pub fn run(Arguments { directory, key }: &Arguments) -> anyhow::Result<ExitCode> {
    let mut settings = Settings::default();
    settings.data.clone_from(directory);
    settings.key_file.clone_from(&key.key_file);
    let cluster = server::found(&settings)?;
    writeln!(io::stdout(), "{} belongs to cluster {cluster}", directory.display())?;
    Ok(ExitCode::SUCCESS)
}
