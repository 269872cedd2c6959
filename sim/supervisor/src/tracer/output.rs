//! Standard output and standard error of a run. Both are pipes, which the tracer empties after each write.
//!
//! So the program behaves alike whether the supervisor writes to a terminal, a file or a slow reader.

use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read as _, Write as _};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::stat::{FileStat, fstat};

/// How many of the last bytes are kept.
const KEPT: usize = 4096;

pub struct Output {
    pipes: [(PipeReader, FileStat); 2],
    is_heard: bool,
    last: Vec<u8>,
}

impl Output {
    /// Also returns the ends for the program.
    pub fn new(is_heard: bool) -> io::Result<(Self, [PipeWriter; 2])> {
        let pipe = || {
            let (reader, writer) = io::pipe()?;
            fcntl(&reader, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
            io::Result::Ok(((reader, fstat(&writer)?), writer))
        };
        let (output, errors) = (pipe()?, pipe()?);
        Ok((Self { pipes: [output.0, errors.0], is_heard, last: Vec::new() }, [output.1, errors.1]))
    }

    /// Empties a file if it is one of the pipes. Returns the bytes if it is standard output.
    pub fn drain(&mut self, written: &FileStat) -> io::Result<Option<Vec<u8>>> {
        let is_it = |(_, pipe): &(_, FileStat)| (pipe.st_dev, pipe.st_ino) == (written.st_dev, written.st_ino);
        let Some(number) = self.pipes.iter().position(is_it) else { return Ok(None) };
        let mut bytes = Vec::new();
        match self.pipes[number].0.read_to_end(&mut bytes) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
            _ => self.last.extend(&bytes),
        }
        self.last.drain(..self.last.len().saturating_sub(KEPT));
        let passed_on = match number {
            _ if !self.is_heard => Ok(()),
            0 => io::stdout().write_all(&bytes).and_then(|()| io::stdout().flush()),
            _ => io::stderr().write_all(&bytes),
        };
        match passed_on {
            // A reader such as `head` has had enough, which must not change the run.
            Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error),
            _ => Ok((number == 0).then_some(bytes)),
        }
    }

    pub fn last(&self) -> String {
        String::from_utf8_lossy(&self.last).into_owned()
    }
}
