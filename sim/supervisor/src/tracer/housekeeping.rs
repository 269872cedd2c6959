//! Keeps the housekeeping of a client out of the run, so that a trace outlives the build of that client.
//!
//! Two builds of a program load other libraries, and ask for memory at other moments. Each such call would take virtual time and
//! a random choice, and so change all that follows. A job can therefore *hide its housekeeping*: only the calls that send,
//! receive, print, wait, or start and end threads get a turn. All others run at once, take no time, and are not in the film.

use nix::libc;
use syscalls::Sysno;

use super::{Call, Halt, Result, Step, Tracer, failure, unsupported};
use crate::kernel::Tracee;

impl Call {
    pub(super) fn is_housekeeping(&self) -> bool {
        use Sysno::{
            accept4, clock_nanosleep, clone, connect, exit, exit_group, futex, nanosleep, poll, recvfrom, sched_yield,
            sendto, write,
        };
        match self.number {
            accept4 | connect | sendto | recvfrom | write | poll | nanosleep | clock_nanosleep | sched_yield
            | clone | exit | exit_group => false,
            futex => self.int(1) & !libc::FUTEX_PRIVATE_FLAG == libc::FUTEX_WAKE,
            _ => true,
        }
    }
}

impl Tracer {
    pub(super) fn hides_housekeeping(&self, tracee: Tracee) -> bool {
        self.jobs[&self.threads[&tracee].job].hides_housekeeping
    }

    pub(super) fn do_housekeeping(&mut self, mut call: Call) -> Result<()> {
        self.schedule.is_quiet = false;
        // The files that the client sees must not use up the inode numbers of the servers.
        std::mem::swap(&mut self.inodes, &mut self.hidden_inodes);
        let step = self.attempt(&mut call);
        std::mem::swap(&mut self.inodes, &mut self.hidden_inodes);
        match step {
            Ok(Step::Answer(result)) => call.answer(result),
            Err(Halt::Errno(errno)) => call.answer(failure(errno)),
            Ok(_) | Err(Halt::Park(_)) => {
                unsupported(format!("{} in a client that hides its housekeeping", call.number))
            }
            Err(halt) => Err(halt),
        }
    }
}
