//! Futexes, on which all locks and condition variables of threads rest. The tracer keeps their queues itself.

use nix::errno::Errno;
use nix::libc::{self, FUTEX_CLOCK_REALTIME, FUTEX_PRIVATE_FLAG};
use nix::unistd::Pid;

use super::clock::UPTIME;
use crate::tracer::maps::{SharedPlace, shared_place};
use crate::tracer::schedule::{Until, Wait};
use crate::tracer::signals::{ALWAYS_RESTART, Interruption};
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

impl Futex {
    fn at(call: &Call, address: u64, bits: u32) -> Result<Self> {
        if bits == 0 || !address.is_multiple_of(4) {
            return Err(Errno::EINVAL.into());
        }
        let shared = if call.int(1) & FUTEX_PRIVATE_FLAG == 0 { shared_place(call.tracee, address)? } else { None };
        Ok(Self { place: shared.map_or(Place::Private(call.process, address), Place::Shared), bits })
    }
}

/// Changes the second word of `FUTEX_WAKE_OP` as the last argument says. Returns whether its old value passes the comparison.
fn change_and_compare(call: &Call) -> Result<bool> {
    let (address, code) = (call.args[4], call.int(5));
    // From the highest bit: 4 bits for the change, 4 for the comparison, and a signed operand of 12 bits for each.
    let (change, comparison) = ((code >> 28) & 15, (code >> 24) & 15);
    let (operand, bound) = ((code << 8) >> 20, (code << 20) >> 20);
    let operand = if change & libc::FUTEX_OP_OPARG_SHIFT == 0 { operand } else { 1 << (operand & 31) };
    let old = call.tracee.read_u32(address)? as i32;
    let new = match change & !libc::FUTEX_OP_OPARG_SHIFT {
        libc::FUTEX_OP_SET => operand,
        libc::FUTEX_OP_ADD => old.wrapping_add(operand),
        libc::FUTEX_OP_OR => old | operand,
        libc::FUTEX_OP_ANDN => old & !operand,
        libc::FUTEX_OP_XOR => old ^ operand,
        _ => return Err(Errno::ENOSYS.into()),
    };
    call.tracee.write(address, &new.to_ne_bytes())?;
    Ok(match comparison {
        libc::FUTEX_OP_CMP_EQ => old == bound,
        libc::FUTEX_OP_CMP_NE => old != bound,
        libc::FUTEX_OP_CMP_LT => old < bound,
        libc::FUTEX_OP_CMP_LE => old <= bound,
        libc::FUTEX_OP_CMP_GT => old > bound,
        libc::FUTEX_OP_CMP_GE => old >= bound,
        _ => return Err(Errno::ENOSYS.into()),
    })
}

/// Attempts a lock with priority inheritance, whose word names its owner. If it is taken, marks it as contended.
fn try_lock(call: &Call) -> Result<bool> {
    let (word, caller) = (call.tracee.read_u32(call.args[0])?, call.tracee.0.as_raw() as u32);
    let owner = word & libc::FUTEX_TID_MASK;
    if owner == caller {
        return Err(Errno::EDEADLK.into());
    }
    let new = word | if owner == 0 { caller } else { libc::FUTEX_WAITERS };
    call.tracee.write(call.args[0], &new.to_ne_bytes())?;
    Ok(owner == 0)
}

impl Thread {
    fn wake_from_futex(&mut self) {
        self.wait = None;
        self.call.as_mut().expect("it waits in a call").is_woken = true;
    }
}

impl Tracer {
    pub(super) fn futex(&mut self, call: &mut Call) -> Result<Step> {
        let (address, flags) = (call.args[0], call.int(1));
        let operation = flags & !(FUTEX_PRIVATE_FLAG | FUTEX_CLOCK_REALTIME);
        if call.is_woken && matches!(operation, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET) {
            return Ok(Step::Answer(0));
        }
        if !self.hides_housekeeping(call.tracee) {
            call.detail = format!("{address:#x}, {operation}");
        }
        let has_bits = matches!(operation, libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET);
        let bits = if has_bits { call.args[5] as u32 } else { u32::MAX };
        let futex = Futex::at(call, address, bits)?;
        let has_date = flags & FUTEX_CLOCK_REALTIME != 0 || operation == libc::FUTEX_LOCK_PI;
        let origin = if has_date { self.origin(libc::CLOCK_REALTIME)? } else { UPTIME };
        match operation {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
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
            libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => Ok(Step::Answer(self.wake_futex(&futex, call.int(2).max(1)))),
            libc::FUTEX_WAKE_OP => {
                let second = Futex::at(call, call.args[4], bits)?;
                let most = if change_and_compare(call)? { call.int(3).max(1) } else { 0 };
                Ok(Step::Answer(self.wake_futex(&futex, call.int(2).max(1)) + self.wake_futex(&second, most)))
            }
            libc::FUTEX_CMP_REQUEUE if call.tracee.read_u32(address)? != call.args[5] as u32 => {
                Err(Errno::EAGAIN.into())
            }
            // A thread must expect to wake without a reason, so it can wake instead of moving to the other queue.
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                Ok(Step::Answer(self.wake_futex(&futex, call.int(2).saturating_add(call.int(3)))))
            }
            libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2 | libc::FUTEX_TRYLOCK_PI if try_lock(call)? => {
                Ok(Step::Answer(0))
            }
            libc::FUTEX_TRYLOCK_PI => Err(Errno::EAGAIN.into()),
            libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2 => {
                let deadline = call.timespec(3)?.map(|time| time.saturating_sub(origin));
                let wait = Wait { until: Until::Woken(futex), deadline };
                self.park(call, wait, Interruption::Returns(ALWAYS_RESTART), failure(Errno::ETIMEDOUT))
            }
            libc::FUTEX_UNLOCK_PI => {
                if call.tracee.read_u32(address)? & libc::FUTEX_TID_MASK != call.tracee.0.as_raw() as u32 {
                    return Err(Errno::EPERM.into());
                }
                // All attempt the lock again, and those that lose mark it anew.
                call.tracee.write(address, &[0; 4])?;
                self.wake_futex(&futex, i32::MAX);
                Ok(Step::Answer(0))
            }
            _ => unsupported(format!("the operation {operation} of futex")),
        }
    }

    /// Wakes those that have waited longest, and returns their number.
    fn wake_futex(&mut self, futex: &Futex, most: i32) -> i64 {
        let is_meant = |own: &Futex| own.place == futex.place && own.bits & futex.bits != 0;
        let waits =
            |thread: &&mut Thread| matches!(&thread.wait, Some(Wait { until: Until::Woken(own), .. }) if is_meant(own));
        let mut waiting: Vec<_> = self.threads.values_mut().filter(waits).collect();
        waiting.sort_by_key(|thread| thread.call.as_ref().map(|call| call.began));
        waiting.truncate(most as usize);
        let woken = waiting.len() as i64;
        waiting.into_iter().for_each(Thread::wake_from_futex);
        woken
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
