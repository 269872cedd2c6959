//! The signal of a POSIX timer, which carries the timer's number and a value of the program.

use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;

use super::{Tracee, done};

/// A `siginfo_t` in words of 32 bits.
type Info = [i32; 32];

#[derive(Clone, Copy)]
pub struct TimerSignal {
    pub process: Pid,
    /// `None` if any thread of the process may take it.
    pub thread: Option<Tracee>,
    pub signal: i32,
    pub timer: i32,
    pub value: u64,
}

impl TimerSignal {
    fn info(&self) -> Info {
        let fields = [self.signal, 0, libc::SI_TIMER, 0, self.timer, 0, self.value as i32, (self.value >> 32) as i32];
        std::array::from_fn(|position| fields.get(position).copied().unwrap_or(0))
    }

    pub fn send(&self) -> nix::Result<()> {
        let (process, info) = (self.process.as_raw(), self.info());
        done(match self.thread {
            Some(Tracee(thread)) => unsafe {
                libc::syscall(libc::SYS_rt_tgsigqueueinfo, process, thread.as_raw(), self.signal, &raw const info)
            },
            None => unsafe { libc::syscall(libc::SYS_rt_sigqueueinfo, process, self.signal, &raw const info) },
        })
    }

    /// Several timers can share a signal, so this looks through the queue of the stopped receiver.
    pub fn is_pending(&self) -> nix::Result<bool> {
        const PTRACE_PEEKSIGINFO_SHARED: u32 = 1;
        let (receiver, flags) = self.thread.map_or((self.process, PTRACE_PEEKSIGINFO_SHARED), |thread| (thread.0, 0));
        let (mut range, mut info) = (libc::ptrace_peeksiginfo_args { off: 0, flags, nr: 1 }, Info::default());
        while info != self.info() {
            let count =
                unsafe { libc::ptrace(libc::PTRACE_PEEKSIGINFO, receiver.as_raw(), &raw const range, &raw mut info) };
            if Errno::result(count)? == 0 {
                return Ok(false);
            }
            range.off += 1;
        }
        Ok(true)
    }
}
