//! `orrery restore`

use std::fs;
use std::io::{self, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::Args;
use commands::Progress;
use engine::disk::{DecryptingReader, EncryptionKey, Owner, is_encrypted_stream};
use engine::node::BackupReader;
use engine::plugin::Plugins;
use engine::storage::Engine;
use server::Settings;
use server::directory::{self, STORE};

use crate::key::CopyKeyFlags;
use crate::store::StoreFlags;
use crate::{backup, complain, copy, owners, pipe};

#[derive(Args)]
#[command(after_help = "The new node is the only member of a new cluster. Other nodes can join it.")]
pub struct Arguments {
    /// A file that `orrery backup` has written, a pipe, or - for standard input
    file: PathBuf,
    /// The directory of the new node. It must be empty or missing
    #[arg(value_name = "NEW-DIRECTORY", required_unless_present = "check")]
    to: Option<PathBuf>,
    /// Only verify the file
    #[arg(long, conflicts_with_all = ["to", "engine", "compression", "heap", "new_key_file", "decrypt"])]
    check: bool,
    /// The storage engine of the new node: btree, lsm, bitcask, or that of a plugin
    #[arg(long, value_parser = server::settings::parse_engine, default_value = "btree")]
    engine: Engine,
    #[command(flatten)]
    flags: StoreFlags,
    #[command(flatten)]
    keys: CopyKeyFlags,
}

pub fn run(Arguments { file, to, engine, flags, keys, .. }: &Arguments, plugins: &Plugins) -> anyhow::Result<ExitCode> {
    let settings = flags.settings_of_copy(*engine, plugins)?;
    let name = if pipe::is_standard(file) { Path::new("standard input") } else { file };
    let unusable = || format!("cannot restore {}", name.display());
    let keys = keys.read()?;
    let reader = BackupReader::new(open(file, keys.old.as_ref()).with_context(unusable)?).with_context(unusable)?;
    let header = reader.header();
    let progress = Progress::new(header.keys, "keys", None);
    match to {
        None => reader.verify(|keys| progress.advance(keys)).with_context(unusable)?,
        Some(to) => {
            copy::require_empty(to)?;
            let existed = to.exists();
            let of_backup = || Owner::of(file).filter(|_| file.is_file());
            owners::prepare_directory(to, Owner::of_place(to).or_else(of_backup))?;
            let restored = restore(reader, to, &settings, keys.new.as_ref(), plugins, &progress);
            if restored.is_err()
                && let Err(error) = clear(to, existed)
            {
                complain(&format!("warning: cannot remove what is in {}: {error}", to.display()));
            }
            restored.with_context(unusable)?;
        }
    }
    drop(progress);
    backup::report(io::stdout(), to.as_deref().unwrap_or(name), header)
}

/// The plain bytes of a backup.
fn open(file: &Path, key: Option<&EncryptionKey>) -> anyhow::Result<Box<dyn Read>> {
    let mut input = BufReader::new(pipe::input(file)?);
    let beginning = backup::beginning(&mut input)?;
    let is_encrypted = is_encrypted_stream(&beginning);
    let input = Cursor::new(beginning).chain(input);
    Ok(match (is_encrypted, key) {
        (true, Some(key)) => Box::new(DecryptingReader::new(input, key)?),
        (false, None) => Box::new(input),
        (true, None) => bail!("it is encrypted, and no key was given; use --key-file FILE"),
        (false, Some(_)) => bail!("a key was given, but it is not encrypted; --new-key-file encrypts the new node"),
    })
}

fn restore(
    reader: BackupReader<impl Read>,
    to: &Path,
    settings: &Settings,
    key: Option<&EncryptionKey>,
    plugins: &Plugins,
    progress: &Progress,
) -> anyhow::Result<()> {
    let (files, store) =
        copy::create(
            to,
            STORE,
            settings,
            key,
            plugins,
            |store| Ok(reader.load(store, |keys| progress.advance(keys))?),
        )?;
    // There is no log, so the node has just what its store has.
    directory::rescue_on(&files, files.clone(), to, store, server::hosting::time())?;
    Ok(())
}

/// Leaves the directory as it was: empty, or missing.
fn clear(directory: &Path, existed: bool) -> io::Result<()> {
    if !existed {
        return if directory.exists() { fs::remove_dir_all(directory) } else { Ok(()) };
    }
    for path in copy::entries(directory)? {
        if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }?;
    }
    Ok(())
}
