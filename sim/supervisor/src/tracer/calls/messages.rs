//! `sendmmsg` and `recvmmsg`. Each of their messages is treated as one `sendmsg` or `recvmsg`.

use std::mem::offset_of;

use nix::libc::{self, MSG_DONTWAIT, MSG_WAITFORONE};
use syscalls::Sysno;

use super::clock::Unit;
use super::transfer::Buffers;
use crate::tracer::{Call, Halt, Result, Step, Tracer, failure};

impl Tracer {
    pub(super) fn transfer_messages(&mut self, call: &mut Call) -> Result<Step> {
        let (number, args, flags) = (call.number, call.args, call.int(3));
        let sends = number == Sysno::sendmmsg;
        let count = (args[2] as u32).min(libc::UIO_MAXIOV as u32);
        let deadline = if sends { None } else { call.timespec(4)?.map(|timeout| call.began + timeout) };
        self.first_descriptor(call)?;
        while call.messages < count {
            let header = args[1].wrapping_add(u64::from(call.messages) * size_of::<libc::mmsghdr>() as u64);
            let hurry = if call.messages > 0 && flags & MSG_WAITFORONE != 0 { MSG_DONTWAIT } else { 0 };
            call.number = if sends { Sysno::sendmsg } else { Sysno::recvmsg };
            call.args = [args[0], header, ((flags & !MSG_WAITFORONE) | hurry) as u64, 0, 0, 0];
            let (buffers, step) = (Buffers::of(call), self.attempt(call));
            (call.number, call.args) = (number, args);
            let len = match step {
                Ok(Step::Answer(result)) => result,
                Err(Halt::Errno(errno)) => failure(errno),
                step => return step,
            };
            match len {
                ..0 if call.messages == 0 => return Ok(Step::Answer(len)),
                ..0 => break,
                _ => {}
            }
            call.tracee.write(header + offset_of!(libc::mmsghdr, msg_len) as u64, &(len as u32).to_ne_bytes())?;
            call.messages += 1;
            call.moved = 0;
            // As in Linux, the timeout counts only after a message.
            if sends && (len as u64) < buffers?.len() || deadline.is_some_and(|deadline| deadline <= self.now()) {
                break;
            }
        }
        if let Some(deadline) = deadline {
            call.tracee.write_words(args[4], Unit::Nanos.encode(deadline.saturating_sub(self.now())))?;
        }
        Ok(Step::Answer(call.messages.into()))
    }
}
