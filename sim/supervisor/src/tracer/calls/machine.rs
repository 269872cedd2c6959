//! Fixed answers about the machine, and seeded randomness.
//!
//! The machine has one processor. With more, runtimes such as Go's wait for each other in loops without a call.

use nix::errno::Errno;
use syscalls::Sysno;

use super::clock::UPTIME;
use crate::tracer::{Call, Result, Step, Tracer};

/// The bytes of memory of the machine, of which half are free, and those that each process seems to use.
pub const MEMORY: u64 = 8 << 30;
pub const RESIDENT: u64 = 16 << 20;

impl Tracer {
    pub(super) fn random(&mut self, call: &mut Call) -> Result<Step> {
        let len = call.args[1].min(32 << 20);
        call.tracee.write(call.args[0], &self.random_bytes(call.tracee, len as usize))?;
        Ok(Step::Answer(len as i64))
    }

    pub(super) fn machine(&mut self, call: &mut Call) -> Result<Step> {
        let (tracee, [first, second, third, ..], uptime) = (call.tracee, call.args, UPTIME + self.now());
        let (written, result) = match call.number {
            Sysno::getcpu => {
                ([first, second].iter().filter(|to| **to != 0).try_for_each(|to| tracee.write(*to, &[0; 4])), 0)
            }
            Sysno::sched_getaffinity if second < 8 => return Err(Errno::EINVAL.into()),
            Sysno::sched_getaffinity => (tracee.write_words(third, [1]), 8),
            Sysno::sysinfo => {
                (tracee.write_words(first, [uptime.as_secs(), 0, 0, 0, MEMORY, MEMORY / 2, 0, 0, 0, 0, 1, 0, 0, 1]), 0)
            }
            // The seed alone schedules.
            _ => (Ok(()), 0),
        };
        Ok(written.map(|()| Step::Answer(result))?)
    }
}
