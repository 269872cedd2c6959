//! Collects the [stacks](crate::stack) of a replay, and writes its core file. None of this changes the run.
//!
//! | module | what it does |
//! |---|---|
//! | `code` | unwinds a thread, and finds the functions and lines of its addresses |
//! | `python` | asks Python for its own frames |
//! | `core_file` | writes the memory and the registers of a process as Linux would |

mod code;
mod core_file;
mod python;

use std::fs::File;
use std::ops::Range;
use std::time::Duration;

use nix::libc;
use nix::unistd::Pid;
use syscalls::Sysno;

use self::code::Code;
use super::calls::Buffers;
use super::schedule::{Until, Wait};
use super::watchdog::name;
use super::{Call, Result, Thread, Tracer};
use crate::contents::Contents;
use crate::error::{Context, Error};
use crate::kernel::Tracee;
use crate::stack::{ChangeId, CoreFile, Inspection, Moment, Sent, Sighting, Sightings, Stack};

/// A program can crash, or send, without end.
const MAX_CRASHES: usize = 64;
const MAX_SENDS: usize = 5_000;
const MAX_THREADS: usize = 256;

/// How many bytes of a write are looked at.
const SEEN_BYTES: u64 = 512;

/// The core file is written to a file without a name first, because the tracer cannot change the files of the machine.
pub struct Inspector<'a> {
    inspection: &'a Inspection,
    core: Option<File>,
}

impl<'a> Inspector<'a> {
    pub fn new(inspection: &'a Inspection) -> std::result::Result<Self, Error> {
        let core = inspection.core.as_ref().map(|_| tempfile::tempfile()).transpose();
        Ok(Self { inspection, core: core.doing("create a core file in $TMPDIR")? })
    }

    /// After the run, outside of its namespaces.
    pub fn save_core(&self, sightings: &Sightings) -> std::result::Result<(), Error> {
        let (Some(request), Some(core), Some(_)) = (&self.inspection.core, &self.core, &sightings.core) else {
            return Ok(());
        };
        let save = || {
            // It holds all secrets of the program, so only its owner may read it.
            let saved = tempfile::NamedTempFile::new_in(request.path.with_file_name("."))?;
            Contents::read(core)?.save(saved.as_file())?;
            saved.persist(&request.path).map(drop).map_err(std::io::Error::from)
        };
        save().doing(format_args!("write {}", request.path.display()))
    }
}

/// What the tracer has collected so far.
#[derive(Default)]
pub struct Notebook {
    inspection: Option<Inspection>,
    core: Option<File>,
    /// Why the core file was written last.
    core_cause: Option<Cause>,
    code: Code,
    sightings: Sightings,
}

/// A failure takes the place of an earlier one in the core file if it tells more.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Exit,
    Crash,
    Moment,
}

impl Thread {
    fn deed(&self) -> String {
        match (&self.call, &self.wait) {
            (Some(call), Some(_)) => format!("waits in {}", call.number),
            (Some(call), None) => format!("is about to call {}", call.number),
            (None, _) => "runs".into(),
        }
    }

    /// A shell does so for the program that matters.
    fn waits_for_child(&self) -> bool {
        self.call.as_ref().is_some_and(|call| matches!(call.number, Sysno::wait4 | Sysno::waitid))
    }

    pub(super) fn has_retired(&self) -> bool {
        matches!(self.wait, Some(Wait { until: Until::Alone, .. }))
    }
}

impl Tracer {
    pub fn inspect(&mut self, inspector: &Inspector<'_>) -> std::result::Result<(), Error> {
        self.notebook.inspection = Some(inspector.inspection.clone());
        self.notebook.core = inspector.core.as_ref().map(File::try_clone).transpose().doing("keep the core file")?;
        Ok(())
    }

    fn stack(&mut self, tracee: Tracee) -> Result<Stack> {
        let native = self.notebook.code.stack(tracee, &self.view)?;
        let functions = self.notebook.code.find_functions(tracee, python::FUNCTIONS)?;
        let Some(functions) = functions else { return Ok(native) };
        let script = python::stack(tracee, self.watchdog, functions, &self.view)?;
        // The frames of an extension in C come before those of the script that has called it.
        Ok(if script.0.is_empty() {
            native
        } else {
            Stack(
                native
                    .0
                    .into_iter()
                    .take_while(|it| !it.function.contains("Py"))
                    .filter(|it| it.is_own)
                    .chain(script.0)
                    .collect(),
            )
        })
    }

    fn sighting(&mut self, tracee: Tracee, deed: String) -> Result<Sighting> {
        let (host, thread) = (self.threads[&tracee].host, name(tracee));
        Ok(Sighting { time: self.time, host, thread, deed, signal: None, stack: self.stack(tracee)? })
    }

    fn moment(&self) -> Option<Moment> {
        Some(self.notebook.inspection.as_ref()?.core.as_ref()?.moment)
    }

    fn fits_request(&self, thread: &Thread) -> bool {
        let Some(request) = self.notebook.inspection.as_ref().and_then(|it| it.core.as_ref()) else { return false };
        request.host.is_none_or(|host| host == thread.host)
            && request.process.is_none_or(|process| process == thread.process.as_raw())
    }

    /// Writes the core file of a thread's process, or of the one that the user has asked for.
    fn dump(&mut self, meant: Option<Tracee>, deed: Option<&str>, cause: Cause) -> Result<()> {
        let candidates = self.threads.iter().filter(|(_, it)| self.fits_request(it) && !it.has_retired());
        let chosen =
            candidates.min_by_key(|(tracee, it)| (Some(**tracee) != meant, it.waits_for_child(), it.call.is_some()));
        // The run has survived the earlier crashes, so its verdict is about the last one.
        let tells_more = Some(cause) > self.notebook.core_cause || cause == Cause::Crash;
        let Some((&tracee, &Thread { process, host, .. })) = chosen.filter(|_| tells_more) else {
            return Ok(());
        };
        let mut threads = vec![tracee];
        threads.extend(
            self.threads.iter().filter(|(other, it)| it.process == process && **other != tracee).map(|it| it.0),
        );
        let file = self.notebook.core.as_ref().expect("a request has its file");
        core_file::write(file, process, &threads, &self.view)?;
        let is_neighbour = |other: &&Pid| **other != process && self.threads[&Tracee(**other)].host == host;
        let others =
            self.processes.keys().filter(is_neighbour).map(|other| name(Tracee(*other)).replace("thread ", ""));
        let others = others.collect();
        let program = self.view.real_path(&tracee.proc("exe").read_link().doing("find a program")?);
        let deed = deed.filter(|_| meant == Some(tracee)).map_or_else(|| self.threads[&tracee].deed(), String::from);
        let sighting = self.sighting(tracee, deed)?;
        self.notebook.sightings.core =
            Some(CoreFile { program, process: process.as_raw(), threads: threads.len(), sighting, others });
        self.notebook.core_cause = Some(cause);
        Ok(())
    }

    fn dump_failure(&mut self, tracee: Tracee, deed: &str, cause: Cause) -> Result<()> {
        let is_wanted = matches!(self.moment(), Some(Moment::Failure(until)) if self.time <= until);
        if is_wanted && self.fits_request(&self.threads[&tracee]) {
            self.dump(Some(tracee), Some(deed), cause)
        } else {
            Ok(())
        }
    }

    pub(super) fn sight_crash(&mut self, tracee: Tracee, deed: &str, signal: Option<i32>) -> Result<()> {
        if self.notebook.inspection.is_some() && self.notebook.sightings.crashes.len() < MAX_CRASHES {
            self.dump_failure(tracee, deed, Cause::Crash)?;
            let sighting = self.sighting(tracee, deed.into())?;
            self.notebook.sightings.crashes.push(Sighting { signal, ..sighting });
        }
        Ok(())
    }

    /// Before each turn.
    pub(super) fn inspect_turn(&mut self) -> Result<()> {
        match self.moment() {
            Some(Moment::Time(time)) if self.time >= time => self.dump(None, None, Cause::Moment)?,
            Some(Moment::Failure(until)) if self.time > until => self.dump(None, None, Cause::Exit)?,
            // That line of the film was no call.
            Some(Moment::Call(number)) if self.film.calls >= number => self.dump(None, None, Cause::Moment)?,
            _ => {}
        }
        Ok(())
    }

    /// Before an attempt at a call.
    pub(super) fn inspect_attempt(&mut self, call: &Call) -> Result<()> {
        let (tracee, Some(inspection)) = (call.tracee, &self.notebook.inspection) else { return Ok(()) };
        let wants_sends = inspection.sends && self.notebook.sightings.sends.len() < MAX_SENDS;
        if call.has_waited || self.hides_housekeeping(tracee) {
            return Ok(());
        }
        match call.number {
            Sysno::exit_group if call.int(0) != 0 => {
                self.dump_failure(tracee, &format!("exits with code {}", call.int(0)), Cause::Exit)
            }
            Sysno::write | Sysno::writev | Sysno::sendto | Sysno::sendmsg => {
                // The call itself reports a wrong pointer.
                let bytes = Buffers::of(call).and_then(|all| all.read(tracee, all.len().min(SEEN_BYTES) as usize));
                let text = String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned();
                if call.int(0) == libc::STDERR_FILENO && text.contains(" panicked at ") {
                    return self.sight_crash(tracee, "panics", None);
                }
                if wants_sends
                    && self.hosts[self.host].mirror.is_none()
                    && let Some(port) = self.peer_port(call)
                    && let Some(frame) = self.stack(tracee)?.own_frame().cloned()
                {
                    self.notebook.sightings.sends.push(Sent { time: self.time, port, text, frame });
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// How many changes the data directory of the running host has had.
    pub(super) fn changes_so_far(&self) -> usize {
        self.hosts[self.host].mirror.as_ref().map_or(0, super::Mirror::next_serial)
    }

    /// After an attempt at a call, which has made the changes with these serials.
    pub(super) fn inspect_changes(&mut self, call: &Call, serials: Range<usize>) -> Result<()> {
        let (Some(inspection), Some(mirror)) = (&self.notebook.inspection, &self.hosts[self.host].mirror) else {
            return Ok(());
        };
        let changes =
            serials.filter(|serial| mirror.is_of_call(*serial)).map(|serial| ChangeId { host: self.host, serial });
        for change in changes.filter(|change| inspection.changes.contains(change)).collect::<Vec<_>>() {
            if self.moment() == Some(Moment::Change(change)) {
                self.dump(Some(call.tracee), Some(&format!("calls {}", call.number)), Cause::Moment)?;
            }
            let stack = self.stack(call.tracee)?;
            self.notebook.sightings.changes.insert(change, stack);
        }
        Ok(())
    }

    /// For a call that has just got its line in the film.
    pub(super) fn inspect_call(&mut self, call: &Call) -> Result<()> {
        if self.moment() == Some(Moment::Call(self.film.calls)) {
            self.dump(Some(call.tracee), Some(&format!("calls {}", call.number)), Cause::Moment)?;
        }
        Ok(())
    }

    /// Ends the inspection. With `is_hanging`, it takes the stacks of all threads, also in a run that was not inspected.
    pub fn take_sightings(&mut self, is_hanging: bool) -> Result<Sightings> {
        if is_hanging {
            let threads = self.threads.iter().filter(|(_, thread)| !thread.has_retired() && !thread.waits_for_child());
            let threads = threads.filter(|(tracee, _)| !self.hides_housekeeping(**tracee));
            for (tracee, deed) in threads.take(MAX_THREADS).map(|(it, thread)| (*it, thread.deed())).collect::<Vec<_>>()
            {
                let sighting = self.sighting(tracee, deed)?;
                self.notebook.sightings.at_end.push(sighting);
            }
        }
        let is_due = |time: Duration| time == Duration::MAX || time <= self.time + Duration::from_micros(1);
        if matches!(self.moment(), Some(Moment::Failure(time) | Moment::Time(time)) if is_due(time)) {
            self.dump(None, None, Cause::Exit)?;
        }
        Ok(std::mem::take(&mut self.notebook.sightings))
    }
}
