//! Notices a thread that does not reach its next stop. This is the only place where real time counts.
//!
//! A busy machine must not change a verdict. So the watchdog counts the CPU time of the thread, and the seconds for which it
//! sleeps in the kernel, but not the time for which it waits for a processor or a disk.

use std::time::Duration;

use nix::errno::Errno;
use syscalls::Sysno;

use super::{Halt, Result, unsupported};
use crate::error::{Context, Error};
use crate::kernel::{self, Status, Tracee};
use crate::run::Ending;

/// A thread that sleeps at so many looks in a row waits for another one, which cannot run.
const LOOKS: u32 = 3;

#[derive(Clone, Copy)]
pub struct Watchdog {
    spin_limit: Duration,
}

impl Watchdog {
    pub fn start(spin_limit: Duration) -> std::result::Result<Self, Error> {
        kernel::interrupt_each_second().doing("start a timer").map(|()| Self { spin_limit })
    }

    /// Waits for the next stop of a thread, which runs `call` or its own code.
    pub fn wait(self, tracee: Tracee, call: Option<Sysno>) -> Result<Status> {
        let (mut first_time, mut sleeps) = (None, 0);
        loop {
            match tracee.wait() {
                Err(Errno::EINTR) => {}
                status => return Ok(status.doing("wait for a thread")?),
            }
            let stat = std::fs::read(tracee.proc("stat")).doing("look at a thread")?;
            let stat = String::from_utf8_lossy(&stat);
            let (name, fields) = stat.rsplit_once(") ").expect("the name stands in parentheses");
            let ticks =
                fields.split(' ').skip(11).take(2).map(|ticks| ticks.parse::<u64>().expect("a time is a number"));
            let time = Duration::from_millis(10 * ticks.sum::<u64>());
            if time.saturating_sub(*first_time.get_or_insert(time)) > self.spin_limit {
                return Err(Halt::End(Ending::Spins(format!("thread {name})"))));
            }
            sleeps = if fields.starts_with(['R', 'D']) { 0 } else { sleeps + 1 };
            if sleeps == LOOKS {
                let call = call.map_or("a call", |call| call.name());
                return unsupported(format!("{call} where it waits in the kernel, as in thread {name})"));
            }
        }
    }
}
