//! `orrery rescue`

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use engine::node::Rescued;
use engine::plugin::Plugins;
use server::Settings;
use server::directory::{self, STORE};

use crate::copy;
use crate::key::CopyKeyFlags;

#[derive(Args)]
#[command(after_help = "No server may use the database meanwhile. It stays as it was.")]
pub struct Arguments {
    /// The directory of a node whose store is intact
    from: PathBuf,
    /// The directory of the new node. It must be empty or missing
    to: PathBuf,
    #[command(flatten)]
    keys: CopyKeyFlags,
}

pub fn run(Arguments { from, to, keys }: &Arguments, plugins: &Plugins) -> anyhow::Result<ExitCode> {
    if !from.join(STORE).is_dir() {
        bail!("{} has no store of a node", from.display());
    }
    let copied = copy::store(from, to, STORE, Settings::default(), &keys.read()?, plugins)?;
    let Rescued { stored, applied, logged, time, .. } =
        directory::rescue_on(&copied.source, copied.target, to, copied.new, server::hosting::time())?;
    let out = &mut io::stdout();
    writeln!(
        out,
        "{} has the log's entries up to {applied}: {stored} from the store, {} from the log",
        to.display(),
        applied - stored
    )?;
    if let Ok(time @ 1..) = i64::try_from(time)
        && let Ok(time) = jiff::Timestamp::from_millisecond(time)
    {
        writeln!(out, "its last commit is of {time}")?;
    }
    if logged > applied {
        writeln!(out, "the entries {} to {logged} are missing, with their commits", applied + 1)?;
    }
    writeln!(out, "if the end of the log was lost, later commits may be missing")?;
    Ok(ExitCode::SUCCESS)
}
