//! `orrery backup`

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use clap::Args;
use commands::Progress;
use engine::disk::{EncryptingWriter, EncryptionKey, Entropy, is_encrypted_stream, is_file_of_keyring};
use engine::node::{BackupHeader, BackupReader, RestoreError};
use engine::plugin::Plugins;
use server::directory::{self, Content};

use crate::key::KeyFlag;
use crate::operate::Target;
use crate::{complain, owners, pipe};

#[derive(Args)]
#[command(after_help = "The node may be running or stopped. `orrery restore` makes a new node of the file.")]
pub struct Arguments {
    #[command(flatten)]
    target: Target,
    /// The file or pipe to write, or - for standard output. An older backup there is replaced once the new one is complete
    file: PathBuf,
    /// If the node reaches no quorum, take what it has, although acknowledged commits may be missing
    #[arg(long)]
    allow_stale: bool,
    #[command(flatten)]
    key: KeyFlag,
}

pub fn run(Arguments { target, file, allow_stale, key }: &Arguments, plugins: &Plugins) -> anyhow::Result<ExitCode> {
    let key = key.read()?;
    let name = if pipe::is_standard(file) { Path::new("standard output") } else { file };
    let unwritable = || format!("cannot write {}", name.display());
    let write = |output: &File| -> anyhow::Result<BackupHeader> {
        let mut output = BufWriter::new(output);
        let source = source(target, key.as_ref(), *allow_stale, plugins)?;
        let header = if let Some(key) = &key {
            let mut encrypted =
                EncryptingWriter::new(&mut output, key, &Entropy::from_os()?).with_context(unwritable)?;
            let header = copy(source, &mut encrypted)?;
            encrypted.finish().with_context(unwritable)?;
            header
        } else {
            copy(source, &mut output)?
        };
        output.flush().with_context(unwritable)?;
        Ok(header)
    };
    if let Some(output) = pipe::Output::open(file).with_context(unwritable)? {
        let header = write(&output.file)?;
        output.finish().with_context(unwritable)?;
        return if output.is_standard {
            report(io::stderr(), name, header)
        } else {
            report(io::stdout(), name, header)
        };
    }
    let place = place(file).with_context(unwritable)?;
    let folder = place.parent().context("it is no file").with_context(unwritable)?;
    let new = owners::unfinished_file(&place, ".orrery-backup-").with_context(unwritable)?;
    let header = write(new.as_file())?;
    new.as_file().sync_all().with_context(unwritable)?;
    new.persist(&place).with_context(unwritable)?;
    File::open(folder).and_then(|folder| folder.sync_all()).with_context(unwritable)?;
    report(io::stdout(), name, header)
}

/// The path of the file after all symbolic links. A file that is there already must be a backup.
fn place(file: &Path) -> anyhow::Result<PathBuf> {
    if !file.exists() {
        return Ok(std::path::absolute(file)?);
    }
    let metadata = file.metadata()?;
    ensure!(metadata.is_file(), "it is no regular file");
    // The sealed data key of a database begins as an encrypted backup does.
    let is_keyring = file.canonicalize()?.file_name().and_then(|name| name.to_str()).is_some_and(is_file_of_keyring);
    let is_encrypted = !is_keyring && is_encrypted_stream(&beginning(File::open(file)?)?);
    if metadata.len() > 0 && !is_encrypted && matches!(BackupReader::new(File::open(file)?), Err(RestoreError::Foreign))
    {
        bail!("it exists, and is no backup: remove it, or choose another name");
    }
    Ok(file.canonicalize()?)
}

/// The first bytes of a file, which tell what it is.
pub fn beginning(file: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(8).read_to_end(&mut bytes).map(|_| bytes)
}

fn source(
    target: &Target,
    key: Option<&EncryptionKey>,
    allows_stale: bool,
    plugins: &Plugins,
) -> anyhow::Result<Box<dyn Read>> {
    if let Some(path) = target.directory() {
        match directory::content(path)? {
            Content::Node => {}
            Content::Nothing => bail!("{} has no database", path.display()),
            Content::Embedded => {
                bail!("{} holds a database that a program embeds: stop that, and copy it", path.display())
            }
        }
        match server::backup_of_stopped(path, key, allows_stale, plugins) {
            Err(server::Error::Directory(directory::Error::InUse(_))) => {}
            stopped => return Ok(Box::new(stopped?)),
        }
    }
    let operator = target.connect()?;
    Ok(if key.is_some() {
        Box::new(operator.backup_to_encrypt(allows_stale)?)
    } else {
        Box::new(operator.backup(allows_stale)?)
    })
}

/// Copies a backup, and verifies it on the way.
fn copy(input: impl Read, output: impl Write) -> anyhow::Result<BackupHeader> {
    let copy = || {
        let reader = BackupReader::new(Tee { input: BufReader::new(input), output })?;
        let header = reader.header();
        let progress = Progress::new(header.keys, "keys", None);
        reader.verify(|keys| progress.advance(keys)).map(|()| header)
    };
    copy().context("the backup has failed")
}

/// Says what the backup in a file or directory has.
pub fn report(mut output: impl Write, path: &Path, header: BackupHeader) -> anyhow::Result<ExitCode> {
    let time = i64::try_from(header.time).ok().filter(|&time| time > 0);
    let time = time.and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
    let last = time.map(|time| format!("; its last commit is of {time}")).unwrap_or_default();
    writeln!(output, "{} has the database at position {}{last}", path.display(), header.position)?;
    if !header.is_current {
        complain("warning: no quorum has confirmed this backup, so commits from before it may be missing");
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes all that is read from it.
struct Tee<R, W> {
    input: R,
    output: W,
}

impl<R: Read, W: Write> Read for Tee<R, W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        let written = self.output.write_all(&buffer[..length]);
        written.map(|()| length).map_err(|error| io::Error::other(format!("cannot write the file: {error}")))
    }
}
