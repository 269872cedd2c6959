//! The system calls for which `nix` has no safe function. All `unsafe` of the crate is in this folder.
//!
//! Unless a comment says more, a call is sound because it gets only numbers, and pointers to locals of the type that its manual
//! page names.

#![expect(unsafe_code, reason = "system calls")]

pub mod attributes;
pub mod clock_page;
pub mod files;
mod registers;
mod timer_signal;
mod tracee;
pub mod vdso;

use std::mem::offset_of;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sched::CloneFlags;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
use nix::unistd::Pid;
use syscalls::Sysno;

pub use registers::{Registers, general_register};
pub use timer_signal::TimerSignal;
pub use tracee::{Status, Tracee};

fn done(result: impl Into<i64>) -> nix::Result<()> {
    Errno::result(result.into()).map(drop)
}

/// Runs `child` in a copy of this process, which has these new namespaces.
pub fn fork(namespaces: CloneFlags, child: impl FnOnce()) -> nix::Result<Pid> {
    // A directory has two links, and one more for each directory within.
    assert_eq!(nix::sys::stat::stat("/proc/self/task")?.st_nlink, 3, "only a process with one thread can fork");
    // SAFETY: No other thread can hold a lock. Without a stack, the call copies the memory as `fork` does.
    let pid = unsafe { libc::syscall(libc::SYS_clone, namespaces.bits() | libc::SIGCHLD, 0_u64, 0_u64, 0_u64, 0_u64) };
    if pid == 0 {
        // The copy must never return into the code of its parent.
        let has_panicked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(child)).is_err();
        unsafe { libc::_exit(has_panicked.into()) }
    }
    Errno::result(pid).map(|pid| Pid::from_raw(pid as i32))
}

pub fn make_all_mounts_read_only() -> nix::Result<()> {
    let attributes = libc::mount_attr {
        attr_set: libc::MOUNT_ATTR_RDONLY,
        attr_clr: 0,
        propagation: libc::MS_PRIVATE,
        userns_fd: 0,
    };
    let (root, size) = (c"/".as_ptr(), size_of_val(&attributes));
    done(unsafe { libc::syscall(libc::SYS_mount_setattr, -1, root, libc::AT_RECURSIVE, &raw const attributes, size) })
}

pub fn start_loopback() -> nix::Result<()> {
    let socket = socket(AddressFamily::Inet, SockType::Datagram, SockFlag::empty(), None)?;
    // An `ifreq` has 16 bytes for the name, and then the flags.
    let mut request = [0; size_of::<libc::ifreq>()];
    request[..2].copy_from_slice(b"lo");
    request[libc::IFNAMSIZ] = libc::IFF_UP as u8;
    done(unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS as _, request.as_mut_ptr()) })
}

/// From now on, a call that waits fails with EINTR once in each period.
pub fn interrupt_each(period: Duration) -> nix::Result<()> {
    extern "C" fn nothing(_: i32) {}
    // SAFETY: The handler does nothing.
    unsafe {
        sigaction(Signal::SIGALRM, &SigAction::new(SigHandler::Handler(nothing), SaFlags::empty(), SigSet::empty()))
    }?;
    SigSet::empty().thread_set_mask()?;
    let period = libc::timeval { tv_sec: period.as_secs() as i64, tv_usec: period.subsec_micros().into() };
    let timer = libc::itimerval { it_interval: period, it_value: period };
    done(unsafe { libc::syscall(libc::SYS_setitimer, libc::ITIMER_REAL, &raw const timer, 0_u64) })
}

pub fn cpu_time(process: Pid) -> nix::Result<Duration> {
    let (mut clock, mut time) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    match unsafe { libc::clock_getcpuclockid(process.as_raw(), &raw mut clock) } {
        0 => done(unsafe { libc::clock_gettime(clock, &raw mut time) })?,
        error => return Err(Errno::from_raw(error)),
    }
    Ok(Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}

/// Lets the next program inherit no ignored signal, and no descriptor but the first three.
pub fn inherit_nothing() -> nix::Result<()> {
    for signal in Signal::iterator().filter(|signal| !matches!(signal, Signal::SIGKILL | Signal::SIGSTOP)) {
        unsafe { nix::sys::signal::signal(signal, SigHandler::SigDfl) }?;
    }
    SigSet::empty().thread_set_mask()?;
    done(unsafe { libc::syscall(libc::SYS_close_range, 3, u32::MAX, libc::CLOSE_RANGE_CLOEXEC) })
}

/// Lets the instruction `rdtsc` raise SIGSEGV.
pub fn trap_time_stamps() -> nix::Result<()> {
    done(unsafe { libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV as u64) })
}

/// Installs a seccomp filter that stops this process and its children for the tracer at all calls but these. The calls of `polls`
/// pass only if their fourth argument, a timeout, is zero.
pub fn stop_at_calls_except(unseen: &[Sysno], polls: &[Sysno]) -> nix::Result<()> {
    use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, seccomp_data};
    let instruction = |code: u32, k, jf| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let load = |offset: usize| instruction(BPF_LD | BPF_ABS, offset as u32, 0);
    let unless_equal_skip = |value: i32, count| instruction(BPF_JMP | BPF_JEQ, value as u32, count);
    let [stop, pass] = [libc::SECCOMP_RET_TRACE, libc::SECCOMP_RET_ALLOW].map(|action| instruction(BPF_RET, action, 0));
    let mut filter = vec![load(offset_of!(seccomp_data, nr))];
    for call in polls {
        let timeout = load(offset_of!(seccomp_data, args) + 3 * size_of::<u64>());
        filter.extend([unless_equal_skip(call.id(), 4), timeout, unless_equal_skip(0, 1), pass, stop]);
    }
    filter.extend(unseen.iter().flat_map(|call| [unless_equal_skip(call.id(), 1), pass]));
    filter.push(stop);
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    nix::sys::prctl::set_no_new_privs()?;
    done(unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, 0, &raw const program) })
}

/// `epoll_wait` without waiting. The events stay bytes, because the tracer only passes them on.
pub fn take_epoll_events(epoll: &OwnedFd, events: &mut [[u8; size_of::<libc::epoll_event>()]]) -> nix::Result<usize> {
    // SAFETY: The kernel writes at most so many events, which need no alignment on x86-64.
    let count = unsafe { libc::epoll_wait(epoll.as_raw_fd(), events.as_mut_ptr().cast(), events.len() as i32, 0) };
    Errno::result(count).map(|count| count as usize)
}

/// The way to the open files of another process.
pub struct Descriptors(OwnedFd);

impl Descriptors {
    pub fn of(process: Pid) -> nix::Result<Self> {
        let fd = Errno::result(unsafe { libc::syscall(libc::SYS_pidfd_open, process.as_raw(), 0) })?;
        // SAFETY: The descriptor is new, here and in `copy`.
        Ok(Self(unsafe { OwnedFd::from_raw_fd(fd as i32) }))
    }

    /// The copy shares its position and its flags with the original.
    pub fn copy(&self, fd: i32) -> nix::Result<OwnedFd> {
        let fd = Errno::result(unsafe { libc::syscall(libc::SYS_pidfd_getfd, self.0.as_raw_fd(), fd, 0) })?;
        Ok(unsafe { OwnedFd::from_raw_fd(fd as i32) })
    }
}
