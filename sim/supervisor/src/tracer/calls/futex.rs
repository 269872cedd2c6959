//! Futexes, on which all locks and condition variables of threads rest. The tracer keeps their queues itself.

use nix::errno::Errno;
use nix::libc::{self, FUTEX_CLOCK_REALTIME, FUTEX_PRIVATE_FLAG};
use nix::unistd::Pid;

use super::clock::UPTIME;
use crate::tracer::maps::{SharedPlace, shared_place};
use crate::tracer::schedule::{Until, Wait};
use crate::tracer::signals::Interruption;
use crate::tracer::{Call, Result, Step, Thread, Tracer, failure, unsupported};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Private(Pid, u64),
    Shared(SharedPlace),
}

pub struct Futex {
    place: Place,
    /// A wake must have one of these bits.
    bits: u32,
}

impl Thread {
    fn wake_from_futex(&mut self) {
        self.wait = None;
        self.call.as_mut().expect("it waits in a call").is_woken = true;
    }
}

impl Tracer {
    pub(super) fn futex(&mut self, call: &mut Call) -> Result<Step> {
        if call.is_woken {
            return Ok(Step::Answer(0));
        }
        let (address, flags) = (call.args[0], call.int(1));
        let operation = flags & !(FUTEX_PRIVATE_FLAG | FUTEX_CLOCK_REALTIME);
        if !self.hides_housekeeping(call.tracee) {
            call.detail = format!("{address:#x}, {operation}");
        }
        let has_bits = matches!(operation, libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET);
        let bits = if has_bits { call.args[5] as u32 } else { u32::MAX };
        if bits == 0 || !address.is_multiple_of(4) {
            return Err(Errno::EINVAL.into());
        }
        let shared = if flags & FUTEX_PRIVATE_FLAG == 0 { shared_place(call.tracee, address)? } else { None };
        let futex = Futex { place: shared.map_or(Place::Private(call.process, address), Place::Shared), bits };
        match operation {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
                let origin =
                    if flags & FUTEX_CLOCK_REALTIME == 0 { UPTIME } else { self.origin(libc::CLOCK_REALTIME)? };
                let deadline = call
                    .timespec(3)?
                    .map(|time| if has_bits { time.saturating_sub(origin) } else { call.began + time });
                if !call.has_waited && call.tracee.read_u32(address)? != call.args[2] as u32 {
                    return Err(Errno::EAGAIN.into());
                }
                self.park(
                    call,
                    Wait { until: Until::Woken(futex), deadline },
                    Interruption::MayRestart,
                    failure(Errno::ETIMEDOUT),
                )
            }
            libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => Ok(self.wake_futex(&futex, call.int(2).max(1))),
            libc::FUTEX_CMP_REQUEUE if call.tracee.read_u32(address)? != call.args[5] as u32 => {
                Err(Errno::EAGAIN.into())
            }
            // A thread must expect to wake without a reason, so it can wake instead of moving to the other queue.
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                Ok(self.wake_futex(&futex, call.int(2).saturating_add(call.int(3))))
            }
            // Libraries find out in this way whether the kernel has priority inheritance.
            libc::FUTEX_UNLOCK_PI => Err(Errno::ENOSYS.into()),
            _ => unsupported(format!("the operation {operation} of futex")),
        }
    }

    /// Wakes those that have waited longest.
    fn wake_futex(&mut self, futex: &Futex, most: i32) -> Step {
        let is_meant = |own: &Futex| own.place == futex.place && own.bits & futex.bits != 0;
        let waits =
            |thread: &&mut Thread| matches!(&thread.wait, Some(Wait { until: Until::Woken(own), .. }) if is_meant(own));
        let mut waiting: Vec<_> = self.threads.values_mut().filter(waits).collect();
        waiting.sort_by_key(|thread| thread.call.as_ref().map(|call| call.began));
        waiting.truncate(most as usize);
        let woken = waiting.len() as i64;
        waiting.into_iter().for_each(Thread::wake_from_futex);
        Step::Answer(woken)
    }

    /// At the end of a thread, the kernel changes the futexes of its joiner and its robust locks, but wakes only its own queues.
    pub(in crate::tracer) fn wake_changed_futexes(&mut self) {
        for thread in self.threads.values_mut() {
            if let (Some(Wait { until: Until::Woken(_), .. }), Some(call)) = (&thread.wait, &thread.call)
                && call.tracee.read_u32(call.args[0]) != Ok(call.args[2] as u32)
            {
                thread.wake_from_futex();
            }
        }
    }
}
