//! Reads the [assertions](crate::assertions) that programs write to their file.

use std::collections::BTreeMap;
use std::fs::File;

use nix::sys::stat::{FileStat, fstat};
use nix::unistd::Pid;

use super::{Activity, Call, Halt, Notice, Result, Tracer, unsupported};
use crate::assertions::{Assertions, FILE, News, VARIABLE};
use crate::error::{Context, Error};
use crate::run::Ending;

pub struct AssertionFile {
    pub assertions: Assertions,
    status: FileStat,
    /// The beginning of a line of each process.
    unfinished: BTreeMap<Pid, Vec<u8>>,
}

impl AssertionFile {
    pub fn create() -> std::result::Result<Self, Error> {
        let file = File::create(FILE).doing("create the file for assertions")?;
        let status = fstat(file).doing("create the file for assertions")?;
        Ok(Self { assertions: Assertions::default(), status, unfinished: BTreeMap::new() })
    }

    pub(super) fn is(&self, file: &FileStat) -> bool {
        (file.st_dev, file.st_ino) == (self.status.st_dev, self.status.st_ino)
    }
}

impl Tracer {
    pub(super) fn read_assertions(&mut self, call: &Call, bytes: &[u8]) -> Result<()> {
        let mut text = self.assertion_file.unfinished.remove(&call.process).unwrap_or_default();
        text.extend(bytes);
        for line in text.split_inclusive(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty()) {
            // The last line of a script may have no end.
            match self.assertion_file.assertions.read(line) {
                Ok(News::Nothing) => {}
                Ok(News::Passed(probe)) if self.reports_activity => {
                    self.notices.push_back(Notice::Activity(Activity::Passed { host: self.host, probe }));
                }
                Ok(News::Passed(_)) => {}
                Ok(News::Broken(broken)) => {
                    self.sight_crash(call.tracee, "breaks the assertion", None)?;
                    return Err(Halt::End(Ending::Broken(broken)));
                }
                Err(_) if !line.ends_with(b"\n") => {
                    self.assertion_file.unfinished.insert(call.process, line.into());
                }
                Err(why) => return unreadable(line, &why),
            }
        }
        Ok(())
    }

    /// For a process that exits by itself.
    pub(super) fn finish_assertions(&mut self, process: Pid) -> Result<()> {
        let Some(line) = self.assertion_file.unfinished.remove(&process) else { return Ok(()) };
        self.assertion_file.assertions.read(&line).map(drop).or_else(|why| unreadable(&line, &why))
    }

    /// The host of the thread whose turn it was last.
    pub fn last_host(&self) -> usize {
        self.host
    }
}

fn unreadable(line: &[u8], why: &str) -> Result<()> {
    unsupported(format!("this line in ${VARIABLE} ({why}): {:.300}", String::from_utf8_lossy(line).trim_end()))
}
