//! The end of a descriptor, which can be that of a timer, a lock or a connection.
//!
//! A call that waits in Linux keeps its open file, whatever becomes of the descriptor. A parked call would be attempted again by
//! its number, which may name another file by then. So such a call becomes an *orphan*, and goes on with the tracer's copy.

use nix::libc;
use syscalls::Sysno;

use crate::tracer::schedule::Until;
use crate::tracer::{Call, Result, Step, Tracer};

impl Tracer {
    pub(super) fn close(&mut self, call: &mut Call) -> Result<Step> {
        call.detail = call.int(0).to_string();
        self.process(call.process).descriptors.clear();
        let (result, [first, second, flags, ..]) = (call.run()?, call.args.map(|argument| argument as u32));
        let closed = match call.number {
            Sysno::close => Some(first..=first),
            _ if result < 0 => None,
            Sysno::close_range => (flags & libc::CLOSE_RANGE_CLOEXEC == 0).then_some(first..=second),
            _ => (first != second).then_some(second..=second),
        };
        if let Some(closed) = closed {
            let own = self.threads.values_mut().filter(|thread| thread.process == call.process);
            for other in own.filter_map(|thread| thread.call.as_mut()) {
                other.is_orphan |= other.awaited.is_some() && closed.contains(&(other.int(0) as u32));
            }
            self.follow_timer_files(call.process, |fd| closed.contains(&(fd as u32)))?;
        }
        self.wake(|until| matches!(until, Until::Released));
        self.notice_hangups(call)?;
        Ok(Step::Answer(result))
    }
}
