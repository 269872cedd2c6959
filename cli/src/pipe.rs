//! Standard input and output, named pipes and devices, in the place of the file of a backup.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use anyhow::ensure;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{ioctl_fionread, retry_on_intr};

/// The pause between two looks at a pipe that still has bytes.
const PAUSE: Timespec = Timespec { tv_sec: 0, tv_nsec: 5_000_000 };

pub fn is_standard(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Opens a file, a pipe, or standard input.
pub fn input(path: &Path) -> anyhow::Result<File> {
    let file = if is_standard(path) { duplicate(io::stdin())? } else { File::open(path)? };
    ensure!(!file.is_terminal(), "it is a terminal: pipe a backup into this command, or name a file");
    Ok(file)
}

/// An output that is written directly, because it cannot be replaced as a file can.
pub struct Output {
    pub file: File,
    /// Then nothing else may be printed to standard output.
    pub is_standard: bool,
}

impl Output {
    /// `None` if the path names no such output. For a named pipe, this waits for the reader.
    pub fn open(path: &Path) -> anyhow::Result<Option<Self>> {
        let standard = duplicate(io::stdout())?;
        let (own, named) = (standard.metadata()?, path.metadata().ok());
        let is_standard = is_standard(path)
            || named.as_ref().is_some_and(|named| (named.dev(), named.ino()) == (own.dev(), own.ino()));
        let file = match named.map(|named| named.file_type()) {
            _ if is_standard => standard,
            Some(kind) if kind.is_fifo() || kind.is_char_device() => File::options().write(true).open(path)?,
            _ => return Ok(None),
        };
        ensure!(!file.is_terminal(), "it is a terminal: pipe the backup into a command, or name a file");
        Ok(Some(Self { file, is_standard }))
    }

    /// Waits until all bytes have arrived. The last writes to a pipe succeed even if its reader never takes them.
    pub fn finish(&self) -> io::Result<()> {
        let kind = self.file.metadata()?.file_type();
        if kind.is_file() {
            return self.file.sync_all();
        }
        let mut pipe = [PollFd::new(&self.file, PollFlags::empty())];
        while kind.is_fifo() && ioctl_fionread(&self.file)? > 0 {
            // The only event is that the reader has left.
            if !pipe[0].revents().is_empty() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            retry_on_intr(|| poll(&mut pipe, Some(&PAUSE)))?;
        }
        Ok(())
    }
}

fn duplicate(stream: impl AsFd) -> io::Result<File> {
    stream.as_fd().try_clone_to_owned().map(File::from)
}
