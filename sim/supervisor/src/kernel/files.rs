//! Questions to open files, and the timers behind `timerfd`.

use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};

use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::unistd::Pid;

use super::done;

/// Whether a descriptor of a process is the same open file as one of ours. A closed descriptor is not.
pub fn is_same_file(process: Pid, fd: i32, own: &OwnedFd) -> nix::Result<bool> {
    const KCMP_FILE: i32 = 0;
    let order = unsafe {
        libc::syscall(libc::SYS_kcmp, process.as_raw(), Pid::this().as_raw(), KCMP_FILE, fd, own.as_raw_fd())
    };
    match Errno::result(order) {
        Err(Errno::EBADF | Errno::ESRCH) => Ok(false),
        order => Ok(order? == 0),
    }
}

/// Whether a file has one of these events, an error or a hangup.
pub fn is_ready(file: &OwnedFd, events: PollFlags) -> nix::Result<bool> {
    match poll(&mut [PollFd::new(file.as_fd(), events)], PollTimeout::ZERO) {
        // A signal interrupts only a poll that has found nothing.
        Err(Errno::EINTR) => Ok(false),
        count => Ok(count? > 0),
    }
}

pub fn unread_bytes(socket: &OwnedFd) -> nix::Result<u64> {
    let mut count = 0_i32;
    done(unsafe { libc::ioctl(socket.as_raw_fd(), libc::FIONREAD, &raw mut count) }).map(|()| count as u64)
}

/// Takes the expirations of a `timerfd` that nobody has read.
pub fn take_ticks(timer: &OwnedFd) -> nix::Result<u64> {
    let mut ticks = [0; 8];
    if is_ready(timer, PollFlags::POLLIN)? {
        nix::unistd::read(timer, &mut ticks)?;
    }
    Ok(u64::from_ne_bytes(ticks))
}

/// Lets a `timerfd` that is not armed report further expirations.
pub fn add_ticks(timer: &OwnedFd, ticks: u64) -> nix::Result<()> {
    const TFD_IOC_SET_TICKS: libc::Ioctl = 0x4008_5400;
    let ticks = take_ticks(timer)?.saturating_add(ticks);
    done(unsafe { libc::ioctl(timer.as_raw_fd(), TFD_IOC_SET_TICKS, &raw const ticks) })
}
