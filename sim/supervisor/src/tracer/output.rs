//! Standard output and standard error of a job. Both are pipes, which the tracer empties after each write.
//!
//! So the program behaves alike whether the supervisor writes to a terminal, a file or a slow reader.

use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read as _, Write as _};
use std::time::Duration;

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::stat::{FileStat, fstat};

use crate::run::{Line, Printed};

/// How many of the last bytes are kept.
const KEPT: usize = 4096;

#[derive(Clone, Copy)]
pub enum Keep {
    /// Only the last bytes. If it `is_heard`, everything goes to the output of the supervisor.
    End {
        is_heard: bool,
    },
    Lines,
}

#[derive(Default)]
struct Lines {
    whole: Vec<Line>,
    /// How many of these are no longer new.
    taken: usize,
    unfinished: Vec<u8>,
}

impl Lines {
    fn add(&mut self, bytes: &[u8], time: Duration) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.unfinished.extend_from_slice(part);
            if let Some(text) = self.unfinished.strip_suffix(b"\n") {
                self.whole.push(Line { time, text: String::from_utf8_lossy(text).into_owned() });
                self.unfinished.clear();
            }
        }
    }

    fn finish(mut self, time: Duration) -> Vec<Line> {
        if !self.unfinished.is_empty() {
            self.add(b"\n", time);
        }
        self.whole
    }
}

pub struct Output {
    pipes: [(PipeReader, FileStat); 2],
    keep: Keep,
    lines: [Lines; 2],
    last: Vec<u8>,
}

impl Output {
    /// Also returns the ends for the program.
    pub fn new(keep: Keep) -> io::Result<(Self, [PipeWriter; 2])> {
        let pipe = || {
            let (reader, writer) = io::pipe()?;
            fcntl(&reader, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
            io::Result::Ok(((reader, fstat(&writer)?), writer))
        };
        let (output, errors) = (pipe()?, pipe()?);
        Ok((
            Self { pipes: [output.0, errors.0], keep, lines: Default::default(), last: Vec::new() },
            [output.1, errors.1],
        ))
    }

    /// Empties a file if it is one of the pipes. Returns the bytes if it is standard output, and they are not kept.
    pub fn drain(&mut self, written: &FileStat, time: Duration) -> io::Result<Option<Vec<u8>>> {
        let is_it = |(_, pipe): &(_, FileStat)| (pipe.st_dev, pipe.st_ino) == (written.st_dev, written.st_ino);
        let Some(number) = self.pipes.iter().position(is_it) else { return Ok(None) };
        let mut bytes = Vec::new();
        match self.pipes[number].0.read_to_end(&mut bytes) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
            _ => {}
        }
        let Keep::End { is_heard } = self.keep else {
            self.lines[number].add(&bytes, time);
            return Ok(None);
        };
        self.last.extend(&bytes);
        self.last.drain(..self.last.len().saturating_sub(KEPT));
        // A closed pipe or a full disk under our own output must not change the run.
        _ = match number {
            _ if !is_heard => Ok(()),
            0 => io::stdout().write_all(&bytes).and_then(|()| io::stdout().flush()),
            _ => io::stderr().write_all(&bytes),
        };
        Ok((number == 0).then_some(bytes))
    }

    /// Those that were finished since the last call.
    pub fn take_new_lines(&mut self) -> Vec<String> {
        let mut new = Vec::new();
        for lines in &mut self.lines {
            new.extend(lines.whole[lines.taken..].iter().map(|line| line.text.clone()));
            lines.taken = lines.whole.len();
        }
        new
    }

    pub fn into_lines(self, time: Duration) -> Printed {
        let [output, errors] = self.lines.map(|lines| lines.finish(time));
        Printed { output, errors }
    }

    pub fn last(&self) -> String {
        String::from_utf8_lossy(&self.last).into_owned()
    }
}
