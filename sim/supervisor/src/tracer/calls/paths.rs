//! Tells the [view](crate::view) which paths a program looks for, and which files it has opened.

use std::path::PathBuf;

use syscalls::Sysno;

use super::identity;
use crate::kernel::Tracee;
use crate::tracer::{Call, Result, Tracer};

impl Tracer {
    /// These are the calls with which programs search their `PATH`.
    pub(in crate::tracer) fn offer_program(&mut self, call: &Call) -> Result<()> {
        let position = match call.number {
            Sysno::execve | Sysno::access | Sysno::stat | Sysno::lstat | Sysno::open => 0,
            Sysno::faccessat | Sysno::faccessat2 | Sysno::newfstatat | Sysno::statx | Sysno::openat => 1,
            _ => return Ok(()),
        };
        // The call itself reports a wrong pointer.
        Ok(call.tracee.read_path(call.args[position]).map_or(Ok(()), |path| self.view.offer(&path))?)
    }

    pub(in crate::tracer) fn note_program(&mut self, tracee: Tracee, path: PathBuf) {
        self.programs.insert(self.view.real_path(&path));
        if !self.hides_housekeeping(tracee) {
            self.view.opened.insert(path);
        }
    }

    /// A directory counts only if it is listed.
    pub(in crate::tracer) fn note_opened(&mut self, call: &Call, result: i64) {
        let fd = match call.number {
            Sysno::open | Sysno::openat | Sysno::openat2 if result >= 0 => result,
            Sysno::getdents64 if result > 0 => call.int(0).into(),
            _ => return,
        };
        let link = call.tracee.proc(format_args!("fd/{fd}"));
        let Ok(path) = link.read_link() else { return };
        let is_fixed = match path.strip_prefix("/proc/sys") {
            Ok(name) => name.starts_with("kernel/random") || name.to_str().and_then(identity::setting).is_some(),
            Err(_) => path.starts_with("/proc"),
        };
        if !is_fixed && !self.view.opened.contains(&path) && (call.number == Sysno::getdents64 || link.is_file()) {
            self.view.opened.insert(path);
        }
    }
}
