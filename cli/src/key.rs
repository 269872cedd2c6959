//! `orrery key`, and the flags with which the other commands take keys.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand};
use engine::disk::{EncryptionKey, Entropy};
use server::{directory, keys};

use crate::owners;

#[derive(Subcommand)]
pub enum Command {
    /// Write a random key to a new file, which only its owner can read
    New {
        /// Keep it apart from the database and its backups
        file: PathBuf,
    },
    /// Replace the key of an encrypted database, also while it runs
    #[command(after_help = "Earlier backups and copies still need the old key. No data is encrypted again: \
                            `orrery convert --new-key-file` does that.")]
    Rotate {
        /// The directory of a database: of a node, or of a program that embeds one
        directory: PathBuf,
        /// The present key
        #[arg(long, value_name = "FILE")]
        key_file: PathBuf,
        /// The key that replaces it
        #[arg(long, value_name = "FILE")]
        new_key_file: PathBuf,
    },
}

pub fn run(command: &Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::New { file } => {
            create(file).with_context(|| format!("cannot write {}", file.display()))?;
            writeln!(io::stdout(), "made {}; keep a copy, because nothing opens the data without it", file.display())?;
        }
        Command::Rotate { directory, key_file, new_key_file } => {
            let (old, new) = (keys::read(key_file)?, keys::read(new_key_file)?);
            ensure!(old.to_hex() != new.to_hex(), "both files have the same key: `orrery key new FILE` makes another");
            ensure!(directory.is_dir(), "{} has no database", directory.display());
            directory::rotate_key(directory, &old, &new)?;
            writeln!(io::stdout(), "{} now opens with {}", directory.display(), new_key_file.display())?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes a key durably: data that is encrypted with it must not outlive it.
fn create(file: &Path) -> anyhow::Result<()> {
    let file = std::path::absolute(file)?;
    let folder = file.parent().context("it is no file")?;
    let mut new = owners::unfinished_file(&file, ".orrery-key-")?;
    writeln!(new, "{}", EncryptionKey::generate(&Entropy::from_os()?).to_hex())?;
    new.as_file().sync_all()?;
    match new.persist_noclobber(&file).map_err(|error| error.error) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            bail!("it exists, and may be the only key of some data: choose another name")
        }
        persisted => persisted?,
    };
    Ok(File::open(folder)?.sync_all()?)
}

#[derive(Args)]
pub struct KeyFlag {
    /// A file with the key, if the data is encrypted or is to be
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<PathBuf>,
}

impl KeyFlag {
    pub fn read(&self) -> anyhow::Result<Option<EncryptionKey>> {
        Ok(keys::read_if_given(self.key_file.as_deref())?)
    }
}

/// For a command that makes a copy.
#[derive(Args)]
pub struct CopyKeyFlags {
    /// A file with the key of the original, if that is encrypted
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Encrypt the copy with this key [default: that of the original]
    #[arg(long, value_name = "FILE")]
    new_key_file: Option<PathBuf>,
    /// Do not encrypt the copy
    #[arg(long, requires = "key_file", conflicts_with = "new_key_file")]
    decrypt: bool,
}

/// The keys of an original and of its copy.
pub struct Keys {
    pub old: Option<EncryptionKey>,
    pub new: Option<EncryptionKey>,
}

impl CopyKeyFlags {
    pub fn read(&self) -> anyhow::Result<Keys> {
        let old = keys::read_if_given(self.key_file.as_deref())?;
        let new = keys::read_if_given(self.new_key_file.as_deref())?;
        Ok(Keys { new: new.or_else(|| old.clone().filter(|_| !self.decrypt)), old })
    }
}
