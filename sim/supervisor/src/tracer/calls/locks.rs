//! Locks of files, and the semaphores and message queues of System V. The kernel runs each call without waiting. One that would
//! have to wait is attempted again whenever a process may have released something.

use std::collections::BTreeSet;
use std::mem::offset_of;

use nix::errno::Errno;
use nix::libc::{self, IPC_NOWAIT};
use nix::unistd::Pid;
use syscalls::Sysno;

use crate::tracer::schedule::{Until, Wait};
use crate::tracer::signals::Interruption;
use crate::tracer::{Call, Result, Step, Tracer, failure};

const AGAIN: i64 = failure(Errno::EAGAIN);

/// The process whose lock is in the way of an `F_SETLKW`. `None` if that lock belongs to an open file.
fn lock_holder(call: &mut Call) -> Result<Option<Pid>> {
    let wanted = call.tracee.read(call.args[2], size_of::<libc::flock>())?;
    let holder = call.with_scratch(wanted, |call, lock| {
        call.run_as(Sysno::fcntl, [call.args[0], libc::F_GETLK as u64, lock, 0, 0, 0])?;
        Ok(call.tracee.read_u32(lock + offset_of!(libc::flock, l_pid) as u64)?.into())
    })? as i32;
    Ok((holder > 0).then_some(Pid::from_raw(holder)))
}

/// For a `semop` that cannot proceed: whether the first operation that is stuck may wait.
fn may_wait(call: &mut Call) -> Result<bool> {
    let bytes = call.tracee.read(call.args[1], size_of::<libc::sembuf>() * call.int(2) as usize)?;
    let fields: Vec<i64> = bytes.as_chunks().0.iter().map(|field| i16::from_ne_bytes(*field).into()).collect();
    let operations = fields.as_chunks().0;
    for (position, &[semaphore, change, flags]) in operations.iter().enumerate() {
        let earlier = operations[..position].iter().filter(|[other, ..]| *other == semaphore);
        let stored = call.run_as(Sysno::semctl, [call.args[0], semaphore as u64, libc::GETVAL as u64, 0, 0, 0])?;
        let value = stored + earlier.map(|[_, change, _]| change).sum::<i64>();
        if value + change < 0 || change == 0 && value != 0 {
            return Ok(flags as i32 & IPC_NOWAIT == 0);
        }
    }
    Ok(true)
}

impl Tracer {
    pub(super) fn lock(&mut self, call: &mut Call) -> Result<Step> {
        let command = call.int(1);
        call.detail = format!("{}, {command}", call.int(0));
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

    pub(super) fn system_v(&mut self, call: &mut Call) -> Result<Step> {
        let [id, operations, count, ..] = call.args;
        call.detail = call.int(0).to_string();
        let timeout = if call.number == Sysno::semtimedop { call.timespec(3)? } else { None };
        let (result, waits) = match call.number {
            Sysno::semop | Sysno::semtimedop => {
                let attempt =
                    |call: &mut Call, zero| call.run_as(Sysno::semtimedop, [id, operations, count, zero, 0, 0]);
                let result = call.with_scratch([0; size_of::<libc::timespec>()], attempt)?;
                (result, result == AGAIN && may_wait(call)?)
            }
            Sysno::msgsnd | Sysno::msgrcv => {
                let flags = if call.number == Sysno::msgsnd { 3 } else { 4 };
                let result = call.run_with(flags, call.args[flags] | IPC_NOWAIT as u64)?;
                (result, [AGAIN, failure(Errno::ENOMSG)].contains(&result) && call.int(flags) & IPC_NOWAIT == 0)
            }
            _ => (call.run()?, false),
        };
        if waits {
            let deadline = timeout.map(|timeout| call.began + timeout);
            return self.park(call, Wait { until: Until::Released, deadline }, Interruption::Fails, AGAIN);
        }
        self.wake(|until| matches!(until, Until::Released));
        let was_removed = call.has_waited && result == failure(Errno::EINVAL);
        Ok(Step::Answer(if was_removed { failure(Errno::EIDRM) } else { result }))
    }
}
