//! Timers that a program reads as files.
//!
//! The program gets a real `timerfd` that is never armed, and the tracer adds the expirations of a [virtual timer](super::timers).
//! As in Linux, that timer belongs to the open file, and so to all descriptors that are copied or inherited from it. The tracer needs
//! a copy too, which must not keep the file in an `epoll` after the program has closed it. So the tracer knows one *holder* of each
//! file. When that descriptor goes, it looks for another one, and ends the timer if there is none.

use std::os::fd::{AsRawFd as _, OwnedFd};
use std::rc::Rc;

use nix::errno::Errno;
use nix::unistd::Pid;
use syscalls::Sysno;

use super::Descriptor;
use super::timers::{Key, Name};
use crate::error::Context;
use crate::kernel::Tracee;
use crate::kernel::files::{is_same_file, take_ticks};
use crate::tracer::{Call, Result, Step, Tracer, unsupported};

pub struct TimerFile {
    pub copy: Rc<OwnedFd>,
    /// A process and its descriptor. `None` if only a waiting call has the file.
    holder: Option<(Pid, i32)>,
}

fn holds((process, fd): (Pid, i32), file: &OwnedFd) -> Result<bool> {
    Ok(is_same_file(process, fd, file).needing("kcmp", "The kernel needs CONFIG_CHECKPOINT_RESTORE")?)
}

impl Tracer {
    pub(super) fn create_timer_file(&mut self, call: &mut Call) -> Result<Step> {
        self.origin(call.int(0))?;
        let fd = call.run()?;
        if fd >= 0 {
            let file =
                TimerFile { copy: self.descriptor(call, fd as i32)?.fd, holder: Some((call.process, fd as i32)) };
            self.timers.add_file(self.host, call.int(0), file);
        }
        Ok(Step::Answer(fd))
    }

    pub(super) fn timer_file(&mut self, call: &mut Call) -> Result<Step> {
        let file = self.first_descriptor(call)?;
        let key = self.timer_of(call, &file)?;
        if call.number == Sysno::timerfd_gettime {
            self.tell_timer(call, key)?;
        } else {
            self.set_timer(call, key)?;
            take_ticks(&file.fd).doing("reset a timer")?;
        }
        Ok(Step::Answer(0))
    }

    fn timer_of(&self, call: &Call, file: &Descriptor) -> Result<Key> {
        let own = (call.process, call.int(0));
        if let Some((key, _)) = self.timers.files().find(|(_, timer)| timer.holder == Some(own)) {
            return Ok(key);
        }
        for (key, timer) in self.timers.files() {
            if holds(own, &timer.copy)? {
                return Ok(key);
            }
        }
        if file.is_anonymous("timerfd") {
            return unsupported("a timerfd that was closed while it travelled through a socket");
        }
        Err(Errno::EINVAL.into())
    }

    /// For a process that has ended, or may have closed those of its descriptors for which `is_concerned` holds.
    pub(in crate::tracer) fn follow_timer_files(
        &mut self,
        process: Pid,
        is_concerned: impl Fn(i32) -> bool,
    ) -> Result<()> {
        let concerned = self.timers.files().filter_map(|(key, timer)| {
            let holder = timer.holder.filter(|(owner, fd)| *owner == process && is_concerned(*fd))?;
            Some((key, holder, Rc::clone(&timer.copy)))
        });
        for (key, holder, copy) in concerned.collect::<Vec<_>>() {
            if self.processes.contains_key(&process) && holds(holder, &copy)? {
                continue;
            }
            let holder = self.find_holder(&copy)?;
            if holder.is_some() || self.is_awaited(&copy)? {
                self.timers.file(key).holder = holder;
            } else {
                self.timers.remove(key);
            }
        }
        Ok(())
    }

    fn find_holder(&self, file: &OwnedFd) -> Result<Option<(Pid, i32)>> {
        for process in self.processes.keys() {
            // A process that is dying has no descriptors.
            for entry in std::fs::read_dir(Tracee(*process).proc("fd")).into_iter().flatten().flatten() {
                let fd = entry.file_name().to_string_lossy().parse().expect("a descriptor is a number");
                if holds((*process, fd), file)? {
                    return Ok(Some((*process, fd)));
                }
            }
        }
        Ok(None)
    }

    fn is_awaited(&self, file: &OwnedFd) -> Result<bool> {
        for awaited in self.threads.values().filter_map(|thread| thread.call.as_ref()?.awaited.as_ref()) {
            if holds((Pid::this(), awaited.fd.as_raw_fd()), file)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl Name {
    /// The timers of files belong to no process.
    pub(super) fn of_file(serial: u64) -> Key {
        (Pid::from_raw(0), Self::File(serial))
    }
}
