//! The semaphores, message queues and shared memory of System V.
//!
//! The kernel runs each call without waiting. In Linux, the call that changes an object also does the work of those that have waited
//! for that change, so a waiter cannot miss a value that lasts only for a moment. The tracer does the same for parked calls. It also
//! keeps the times of the objects, because those of the kernel are real.

use std::collections::BTreeMap;

use nix::errno::Errno;
use nix::libc::{self, IPC_NOWAIT};
use syscalls::Sysno;

use crate::tracer::maps::shared_place;
use crate::tracer::schedule::{Until, Wait};
use crate::tracer::signals::Interruption;
use crate::tracer::{Call, Halt, HostId, Result, Step, Tracer, failure};

const AGAIN: i64 = failure(Errno::EAGAIN);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Semaphores,
    Queue,
    Memory,
}

/// The three times of an object, in the order of its status.
#[derive(Clone, Copy)]
enum Time {
    /// Of the last `semop`, `msgsnd` or `shmat`.
    Used,
    /// Of the last `msgrcv` or `shmdt`.
    Left,
    Changed,
}

/// In seconds of the wall clock, by the host, the kind and the number of the object.
#[derive(Default)]
pub struct ObjectTimes(BTreeMap<(HostId, Kind, i32), [u64; 3]>);

impl Kind {
    /// Where its status has the times.
    fn offset_of_times(self) -> u64 {
        (size_of::<libc::ipc_perm>() + if self == Self::Memory { size_of::<usize>() } else { 0 }) as u64
    }

    /// The commands that ask for a status by its position in the kernel's table, and return the number of the object.
    fn listing_commands(self) -> [i32; 2] {
        match self {
            Self::Semaphores => [libc::SEM_STAT, libc::SEM_STAT_ANY],
            Self::Queue => [11, 13],
            Self::Memory => [13, 15],
        }
    }
}

/// The semaphore, the change and the flags of each operation of a `semop`.
fn operations(call: &Call) -> Result<Vec<[i64; 3]>> {
    let bytes = call.tracee.read(call.args[1], size_of::<libc::sembuf>() * call.int(2) as usize)?;
    let fields: Vec<i64> = bytes.as_chunks().0.iter().map(|field| i16::from_ne_bytes(*field).into()).collect();
    Ok(fields.as_chunks().0.to_vec())
}

/// For a `semop` that cannot proceed: the first operation that is stuck.
fn stuck_operation(call: &mut Call) -> Result<Option<[i64; 3]>> {
    let operations = operations(call)?;
    for (position, &[semaphore, change, _]) in operations.iter().enumerate() {
        let earlier = operations[..position].iter().filter(|[other, ..]| *other == semaphore);
        let stored = call.run_as(Sysno::semctl, [call.args[0], semaphore as u64, libc::GETVAL as u64, 0, 0, 0])?;
        let value = stored + earlier.map(|[_, change, _]| change).sum::<i64>();
        if value + change < 0 || change == 0 && value != 0 {
            return Ok(Some(operations[position]));
        }
    }
    Ok(None)
}

impl Call {
    fn is_on_semaphores(&self) -> bool {
        matches!(self.number, Sysno::semop | Sysno::semtimedop)
    }
}

impl Tracer {
    fn note_time(&mut self, kind: Kind, id: i32, time: Time) {
        self.object_times.0.entry((self.host, kind, id)).or_default()[time as usize] = self.date().as_secs();
    }

    /// `None` if the call has to wait.
    fn try_operation(&mut self, call: &mut Call) -> Result<Option<i64>> {
        let [id, operations, count, ..] = call.args;
        let (result, kind) = if call.is_on_semaphores() {
            let attempt = |call: &mut Call, zero| call.run_as(Sysno::semtimedop, [id, operations, count, zero, 0, 0]);
            let result = call.with_scratch([0; size_of::<libc::timespec>()], attempt)?;
            if result == AGAIN && stuck_operation(call)?.is_none_or(|[.., flags]| flags as i32 & IPC_NOWAIT == 0) {
                return Ok(None);
            }
            (result, Kind::Semaphores)
        } else {
            let flags = if call.number == Sysno::msgsnd { 3 } else { 4 };
            let result = call.run_with(flags, call.args[flags] | IPC_NOWAIT as u64)?;
            if [AGAIN, failure(Errno::ENOMSG)].contains(&result) && call.int(flags) & IPC_NOWAIT == 0 {
                return Ok(None);
            }
            (result, Kind::Queue)
        };
        if result >= 0 {
            self.note_time(kind, call.int(0), if call.number == Sysno::msgrcv { Time::Left } else { Time::Used });
        }
        let was_removed = call.has_waited && result == failure(Errno::EINVAL);
        Ok(Some(if was_removed { failure(Errno::EIDRM) } else { result }))
    }

    /// `semop`, `semtimedop`, `msgsnd` and `msgrcv`.
    pub(super) fn use_object(&mut self, call: &mut Call) -> Result<Step> {
        call.detail = call.int(0).to_string();
        if let Some(result) = call.served {
            return Ok(Step::Answer(result));
        }
        let timeout = if call.number == Sysno::semtimedop { call.timespec(3)? } else { None };
        if let Some(result) = self.try_operation(call)? {
            return self.serve_waiters().map(|()| Step::Answer(result));
        }
        let deadline = timeout.map(|timeout| call.began + timeout);
        self.park(call, Wait { until: Until::Released, deadline }, Interruption::Fails, AGAIN)
    }

    /// Does something with each call of this host that waits for an object, until that returns true. Those that wait only for zeros
    /// come first, and then the oldest.
    fn find_waiter(&mut self, mut visit: impl FnMut(&mut Self, &mut Call) -> Result<bool>) -> Result<bool> {
        let calls = self.threads.values().filter(|thread| thread.host == self.host).filter_map(|it| it.call.as_ref());
        let is_waiter = |call: &Call| {
            let uses_object = call.is_on_semaphores() || matches!(call.number, Sysno::msgsnd | Sysno::msgrcv);
            uses_object && call.has_waited && call.served.is_none()
        };
        let alters = |call: &Call| {
            !call.is_on_semaphores() || !operations(call).is_ok_and(|all| all.iter().all(|[_, change, _]| *change == 0))
        };
        let mut waiters: Vec<_> =
            calls.filter(|it| is_waiter(it)).map(|it| (alters(it), it.began, it.tracee)).collect();
        waiters.sort();
        for (.., tracee) in waiters {
            let mut call = self.thread(tracee).call.take().expect("it waits in a call");
            let is_found = visit(self, &mut call);
            self.thread(tracee).call = Some(call);
            if is_found? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn serve_waiters(&mut self) -> Result<()> {
        let serve = |tracer: &mut Self, call: &mut Call| {
            call.served = match tracer.try_operation(call) {
                Err(Halt::Errno(errno)) => Some(failure(errno)),
                result => result?,
            };
            tracer.thread(call.tracee).wait.take_if(|_| call.served.is_some());
            Ok(call.served.is_some())
        };
        while self.find_waiter(serve)? {}
        Ok(())
    }

    /// Answers `GETZCNT` or `GETNCNT`, of which the kernel knows nothing.
    fn count_waiters(&mut self, query: &Call) -> Result<i64> {
        let mut count = 0;
        self.find_waiter(|_, call| {
            if call.is_on_semaphores()
                && call.int(0) == query.int(0)
                && let Some([semaphore, change, _]) = stuck_operation(call)?
            {
                count +=
                    i64::from(semaphore == i64::from(query.int(1)) && (change == 0) == (query.int(2) == libc::GETZCNT));
            }
            Ok(false)
        })?;
        Ok(count)
    }

    /// `semctl`, `msgctl` and `shmctl`.
    pub(super) fn control_object(&mut self, call: &mut Call) -> Result<Step> {
        call.detail = call.int(0).to_string();
        let (kind, command, status) = match call.number {
            Sysno::semctl => (Kind::Semaphores, call.int(2), call.args[3]),
            Sysno::msgctl => (Kind::Queue, call.int(1), call.args[2]),
            _ => (Kind::Memory, call.int(1), call.args[2]),
        };
        let result = call.run()?;
        match (kind, command) {
            _ if result < 0 => {}
            (_, libc::IPC_STAT) => self.tell_times(call, kind, call.int(0), status)?,
            _ if kind.listing_commands().contains(&command) => self.tell_times(call, kind, result as i32, status)?,
            (Kind::Semaphores, libc::GETZCNT | libc::GETNCNT) => return self.count_waiters(call).map(Step::Answer),
            (_, libc::IPC_SET | libc::IPC_RMID) | (Kind::Semaphores, libc::SETVAL | libc::SETALL) => {
                self.note_time(kind, call.int(0), Time::Changed);
                self.serve_waiters()?;
            }
            _ => {}
        }
        Ok(Step::Answer(result))
    }

    /// A time that the kernel has set without a call, as when a process ends, is the last one that the tracer knows.
    fn tell_times(&self, call: &Call, kind: Kind, id: i32, status: u64) -> Result<()> {
        let address = status + kind.offset_of_times();
        let known = self.object_times.0.get(&(self.host, kind, id)).copied().unwrap_or_default();
        let (real, last) = (call.tracee.read_words::<3>(address)?, known.into_iter().max().unwrap_or(0));
        let time = |place: usize| match (real[place], known[place]) {
            (0, _) => 0,
            (_, 0) => last,
            (_, time) => time,
        };
        Ok(call.tracee.write_words(address, [0, 1, 2].map(time))?)
    }

    /// For a real call that has succeeded.
    pub(super) fn follow_object(&mut self, call: &Call, result: i64) {
        let kind = match call.number {
            Sysno::semget => Kind::Semaphores,
            Sysno::msgget => Kind::Queue,
            Sysno::shmget => Kind::Memory,
            Sysno::shmat => return self.note_time(Kind::Memory, call.int(0), Time::Used),
            _ => return,
        };
        if !self.object_times.0.contains_key(&(self.host, kind, result as i32)) {
            self.note_time(kind, result as i32, Time::Changed);
        }
    }

    pub(super) fn detach_memory(&mut self, call: &mut Call) -> Result<Step> {
        let (place, result) = (shared_place(call.tracee, call.args[0])?, call.run()?);
        // The inode of a segment is its number.
        if let (Some(place), 0) = (place, result) {
            self.note_time(Kind::Memory, place.inode as i32, Time::Left);
        }
        Ok(Step::Answer(result))
    }
}
