//! How a thread wishes to be scheduled. It reads back what it has set, but the seed alone chooses the next thread.

use nix::errno::Errno;
use nix::libc::{self, SCHED_RESET_ON_FORK};
use nix::unistd::Pid;
use syscalls::Sysno;

use crate::kernel::Tracee;
use crate::tracer::{Call, Result, Step, Tracer};

/// The sizes of `struct sched_attr` in its first and its present version.
const ATTRIBUTES: [u32; 2] = [48, 56];
const IOPRIO_WHO_PROCESS: i32 = 1;
const IOPRIO_CLASS_SHIFT: i32 = 13;
const TIME_SLICE_NANOS: u64 = 4_000_000;

/// A child inherits it.
#[derive(Clone, Copy, Default)]
pub struct Policy {
    /// One of the constants `SCHED_…`.
    class: i32,
    niceness: i32,
    io_priority: i32,
}

impl Policy {
    /// The user of a run has no right to the classes for real time.
    fn set_class(&mut self, class: i32, priority: u32) -> Result<()> {
        match (class & !SCHED_RESET_ON_FORK, priority) {
            (libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE, 0) => self.class = class,
            (libc::SCHED_FIFO | libc::SCHED_RR, 1..100) | (libc::SCHED_DEADLINE, 0) => return Err(Errno::EPERM.into()),
            _ => return Err(Errno::EINVAL.into()),
        }
        Ok(())
    }

    fn set_niceness(&mut self, niceness: i32) {
        self.niceness = niceness.clamp(-20, 19);
    }

    fn write_attributes(self, call: &Call) -> Result<()> {
        let size = (call.args[2] as u32).min(ATTRIBUTES[1]);
        if size < ATTRIBUTES[0] || call.args[1] == 0 || call.int(3) != 0 {
            return Err(Errno::EINVAL.into());
        }
        let flags = (self.class & SCHED_RESET_ON_FORK != 0).into();
        let fields = [size as i32, self.class & !SCHED_RESET_ON_FORK, flags, 0, self.niceness];
        let mut bytes = fields.map(i32::to_ne_bytes).concat();
        bytes.resize(size as usize, 0);
        Ok(call.tracee.write(call.args[1], &bytes)?)
    }
}

/// The thread that a call is about. The caller stands for a whole group or user.
fn target(call: &Call) -> Tracee {
    let number = match call.number {
        Sysno::getpriority | Sysno::setpriority if call.args[0] as u32 == libc::PRIO_PROCESS => call.int(1),
        Sysno::ioprio_get | Sysno::ioprio_set if call.int(0) == IOPRIO_WHO_PROCESS => call.int(1),
        Sysno::getpriority | Sysno::setpriority | Sysno::ioprio_get | Sysno::ioprio_set => 0,
        _ => call.int(0),
    };
    if number == 0 { call.tracee } else { Tracee(Pid::from_raw(number)) }
}

impl Tracer {
    pub(super) fn policy(&mut self, call: &mut Call) -> Result<Step> {
        let (tracee, [_, second, third, ..]) = (call.tracee, call.args);
        let policy = &mut self.threads.get_mut(&target(call)).ok_or(Errno::ESRCH)?.policy;
        let mut result = 0;
        match call.number {
            Sysno::getpriority => result = 20 - policy.niceness,
            Sysno::setpriority => policy.set_niceness(call.int(2)),
            Sysno::ioprio_get => result = policy.io_priority,
            // The classes are none, real time, best effort and idle.
            Sysno::ioprio_set => match call.int(2) >> IOPRIO_CLASS_SHIFT {
                0 | 2 | 3 => policy.io_priority = call.int(2),
                1 => return Err(Errno::EPERM.into()),
                _ => return Err(Errno::EINVAL.into()),
            },
            Sysno::sched_getscheduler => result = policy.class,
            Sysno::sched_setscheduler => policy.set_class(call.int(1), tracee.read_u32(third)?)?,
            Sysno::sched_getparam => tracee.write(second, &[0; size_of::<libc::sched_param>()])?,
            Sysno::sched_setparam => policy.set_class(policy.class, tracee.read_u32(second)?)?,
            Sysno::sched_getattr => policy.write_attributes(call)?,
            Sysno::sched_setattr => {
                let [size_and_class, _, niceness_and_priority] = tracee.read_words(second)?;
                policy.set_class((size_and_class >> 32) as i32, (niceness_and_priority >> 32) as u32)?;
                policy.set_niceness(niceness_and_priority as i32);
            }
            _ => tracee.write_words(second, [0, TIME_SLICE_NANOS])?,
        }
        Ok(Step::Answer(result.into()))
    }
}
