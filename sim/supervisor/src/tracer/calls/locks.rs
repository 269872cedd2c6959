//! Locks of files. The kernel runs each call without waiting. One that would have to wait is attempted again whenever a process may
//! have released something.

use std::collections::BTreeSet;
use std::mem::offset_of;

use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;
use syscalls::Sysno;

use crate::tracer::schedule::{Until, Wait};
use crate::tracer::signals::Interruption;
use crate::tracer::{Call, Result, Step, Tracer, failure};

const AGAIN: i64 = failure(Errno::EAGAIN);

const F_SETOWN_EX: i32 = 15;
/// After these commands, the kernel may send a signal when something happens to a file.
const SIGNALLING: [i32; 4] = [libc::F_SETOWN, F_SETOWN_EX, libc::F_NOTIFY, libc::F_SETLEASE];

/// The process whose lock is in the way of an `F_SETLKW`. `None` if that lock belongs to an open file.
fn lock_holder(call: &mut Call) -> Result<Option<Pid>> {
    let wanted = call.tracee.read(call.args[2], size_of::<libc::flock>())?;
    let holder = call.with_scratch(wanted, |call, lock| {
        call.run_as(Sysno::fcntl, [call.args[0], libc::F_GETLK as u64, lock, 0, 0, 0])?;
        Ok(call.tracee.read_u32(lock + offset_of!(libc::flock, l_pid) as u64)?.into())
    })? as i32;
    Ok((holder > 0).then_some(Pid::from_raw(holder)))
}

impl Tracer {
    pub(super) fn lock(&mut self, call: &mut Call) -> Result<Step> {
        let command = call.int(1);
        call.detail = format!("{}, {command}", call.int(0));
        if call.number == Sysno::fcntl && SIGNALLING.contains(&command) {
            self.job(call.tracee).has_signalling_files = true;
        }
        let at_once = match command {
            _ if call.number == Sysno::flock => command | libc::LOCK_NB,
            libc::F_SETLKW => libc::F_SETLK,
            libc::F_OFD_SETLKW => libc::F_OFD_SETLK,
            _ => command,
        };
        let result = call.run_with(1, at_once as u64)?;
        if at_once == command || result != AGAIN {
            self.wake(|until| matches!(until, Until::Released));
            return Ok(Step::Answer(result));
        }
        // Linux looks for deadlocks only among the locks that belong to processes.
        if command == libc::F_SETLKW {
            call.lock_holder = lock_holder(call)?;
            if call.lock_holder.is_some_and(|holder| self.waits_for(holder, call.process)) {
                return Err(Errno::EDEADLK.into());
            }
        }
        self.park(call, Wait { until: Until::Released, deadline: None }, Interruption::MayRestart, 0)
    }

    /// Whether a chain of waits for locks leads from one process to another. A thread that was woken does not count, because
    /// its lock may be free. If not, that thread finds the deadlock itself.
    fn waits_for(&self, first: Pid, last: Pid) -> bool {
        let (mut seen, mut open) = (BTreeSet::new(), vec![first]);
        while let Some(process) = open.pop() {
            let parked = self.threads.values().filter(|thread| thread.process == process && thread.wait.is_some());
            open.extend(
                parked.filter_map(|thread| thread.call.as_ref()?.lock_holder).filter(|next| seen.insert(*next)),
            );
        }
        seen.contains(&last)
    }
}
