//! The treatment of each system call. A call that is on no list ends the run, because it might not repeat.

mod aio;
mod clock;
mod closing;
mod copies;
mod cpu_time;
mod datagrams;
mod file_io;
mod file_times;
mod files;
mod futex;
mod identity;
mod limits;
mod listing;
mod locks;
mod machine;
mod mappings;
mod messages;
mod paths;
mod policy;
mod ports;
mod procfs;
mod socket_options;
mod sockets;
mod stamps;
mod status;
mod syncs;
mod system_v;
mod timer_files;
mod timers;
mod transfer;
mod waiting;

use nix::errno::Errno;
use syscalls::Sysno;
#[cfg_attr(not(test), expect(clippy::enum_glob_use, reason = "this file is a table of these names"))]
use syscalls::Sysno::*;

pub(super) use self::aio::Aio;
pub(super) use self::clock::{BEGINNING, UPTIME};
pub(super) use self::cpu_time::{CpuTime, SIGINFO};
pub(super) use self::datagrams::Datagrams;
pub(super) use self::futex::Futex;
pub use self::limits::Limits;
pub(super) use self::policy::Policy;
pub(super) use self::ports::Sockets;
pub(super) use self::status::Inodes;
pub(super) use self::syncs::RunningSync;
pub(super) use self::system_v::ObjectTimes;
pub(super) use self::timers::Timers;
pub(super) use self::transfer::Buffers;
use super::call::Call;
use super::descriptors::Descriptor;
use super::{Result, Step, Tracer, unsupported};
use crate::error::Context;

/// These concern only the caller, and repeat by themselves. They make no stop, and are not in the film.
#[rustfmt::skip]
pub(super) const UNSEEN: &[Sysno] = &[
    brk, madvise, mremap, arch_prctl, set_robust_list, set_tid_address,
    rt_sigaction, rt_sigprocmask, rt_sigreturn, sigaltstack, getpid, gettid, getuid, geteuid, getgid, getegid,
];

/// With a timeout of zero, these are unseen too. Go makes such a call before each one that waits. Programs that spin on
/// `epoll_wait` must keep their stops.
pub(super) const UNSEEN_WITHOUT_TIMEOUT: &[Sysno] = &[epoll_pwait];

enum Treatment {
    Unseen,
    /// The kernel runs it. The argument at this position is a path.
    Real(Option<usize>),
    Imitated(fn(&mut Tracer, &mut Call) -> Result<Step>),
    /// It fails with ENOSYS, as on an older kernel. Programs have another way.
    Refused,
}

fn treatment(number: Sysno) -> Option<Treatment> {
    Some(Treatment::Imitated(match number {
        clock_gettime | clock_getres | gettimeofday | time => Tracer::read_clock,
        nanosleep | clock_nanosleep => Tracer::sleep,
        alarm | setitimer | getitimer => Tracer::alarm,
        timerfd_create => Tracer::create_timer_file,
        timerfd_settime | timerfd_gettime => Tracer::timer_file,
        timer_create => Tracer::create_posix_timer,
        timer_settime | timer_gettime | timer_getoverrun | timer_delete => Tracer::posix_timer,
        adjtimex | clock_adjtime => Tracer::clock_status,
        semop | semtimedop | msgsnd | msgrcv => Tracer::use_object,
        semctl | msgctl | shmctl => Tracer::control_object,
        shmdt => Tracer::detach_memory,
        futex => Tracer::futex,

        clone | fork | vfork => Tracer::spawn,
        execve | execveat => Tracer::execute,
        exit | exit_group => Tracer::exit,
        wait4 | waitid => Tracer::await_child,
        kill | tkill | tgkill | rt_sigqueueinfo | rt_tgsigqueueinfo => Tracer::kill,
        pause | rt_sigsuspend => Tracer::pause,
        rt_sigtimedwait => Tracer::await_signal,

        read | readv | pread64 | preadv | preadv2 | recvfrom | recvmsg => Tracer::read,
        write | writev | pwrite64 | pwritev | pwritev2 | sendto | sendmsg => Tracer::write,
        poll | ppoll => Tracer::poll,
        select | pselect6 => Tracer::select,
        epoll_wait | epoll_pwait | epoll_pwait2 => Tracer::epoll,
        flock | fcntl => Tracer::lock,
        ioctl => Tracer::control_device,
        close | close_range | dup2 | dup3 => Tracer::close,

        socket => Tracer::socket,
        bind => Tracer::bind,
        listen => Tracer::listen,
        connect => Tracer::connect,
        accept | accept4 => Tracer::accept,
        shutdown => Tracer::shutdown,
        sendmmsg | recvmmsg => Tracer::transfer_messages,
        getsockname | getpeername => Tracer::socket_name,
        getsockopt | setsockopt => Tracer::socket_option,

        open | openat | openat2 | creat => Tracer::open,
        mkdir | mkdirat | rmdir | unlink | unlinkat | link | linkat | symlink | symlinkat | rename | renameat
        | renameat2 | mknod | mknodat => Tracer::change_names,
        truncate | ftruncate => Tracer::resize,
        fallocate => Tracer::allocate,
        fsync | fdatasync | msync | sync | syncfs | sync_file_range => Tracer::sync,
        sendfile | splice | copy_file_range => Tracer::copy,
        io_setup => Tracer::aio_setup,
        io_submit => Tracer::aio_submit,
        io_getevents | io_pgetevents => Tracer::aio_reap,
        // Linux cancels no request for a file.
        io_cancel => |_, _| Err(Errno::EINVAL.into()),
        io_destroy => Tracer::aio_destroy,
        mmap => Tracer::map,
        mprotect => Tracer::protect,
        mincore => Tracer::residency,
        setxattr | lsetxattr | fsetxattr | removexattr | lremovexattr | fremovexattr => Tracer::change_attributes,
        utime | utimes | futimesat | utimensat => Tracer::set_times,
        chmod | fchmod | fchmodat | chown | lchown | fchown | fchownat => Tracer::change_rights,
        stat | lstat | fstat | newfstatat => Tracer::stat,
        statx => Tracer::statx,
        statfs | fstatfs => Tracer::statfs,
        getdents64 => Tracer::list,

        getrlimit | setrlimit | prlimit64 => Tracer::resource_limit,
        uname | getgroups => Tracer::identity,
        getrandom => Tracer::random,
        getpriority
        | setpriority
        | ioprio_get
        | ioprio_set
        | sched_getscheduler
        | sched_setscheduler
        | sched_getparam
        | sched_setparam
        | sched_getattr
        | sched_setattr
        | sched_rr_get_interval => Tracer::policy,
        getcpu | sched_getaffinity | sched_setaffinity | sched_yield | sysinfo => Tracer::machine,
        getrusage | times => Tracer::tell_usage,

        access | chdir | readlink | getxattr | lgetxattr | listxattr | llistxattr => {
            return Some(Treatment::Real(Some(0)));
        }
        faccessat | faccessat2 | readlinkat | inotify_add_watch => {
            return Some(Treatment::Real(Some(1)));
        }
        dup
        | lseek
        | pipe
        | pipe2
        | socketpair
        | getcwd
        | fchdir
        | umask
        | fgetxattr
        | flistxattr
        | fadvise64
        | readahead
        | memfd_create
        | epoll_create
        | epoll_create1
        | epoll_ctl
        | eventfd
        | eventfd2
        | signalfd
        | signalfd4
        | inotify_init
        | inotify_init1
        | inotify_rm_watch
        | rt_sigpending
        | semget
        | msgget
        | shmget
        | shmat
        | munmap
        | mlock
        | mlock2
        | munlock
        | mlockall
        | munlockall
        | membarrier
        | prctl
        | capget
        | capset
        | get_robust_list
        | process_vm_readv
        | getppid
        | getpgid
        | getpgrp
        | setpgid
        | getsid
        | setsid
        | getresuid
        | getresgid
        | setuid
        | setgid
        | setreuid
        | setregid
        | setfsuid
        | setfsgid
        | setresuid
        | setresgid
        | setgroups
        | sched_get_priority_min
        | sched_get_priority_max => {
            return Some(Treatment::Real(None));
        }

        rseq | clone3 | fchmodat2 | tee | vmsplice | cachestat | name_to_handle_at | io_uring_setup | pidfd_open
        | get_mempolicy | set_mempolicy | mbind | pkey_alloc | perf_event_open | userfaultfd => {
            return Some(Treatment::Refused);
        }
        // Many kernels are older than these calls, or built without them, so programs probe for them.
        io_uring_enter
        | io_uring_register
        | pidfd_send_signal
        | pidfd_getfd
        | process_madvise
        | futex_waitv
        | futex_wait
        | futex_wake
        | futex_requeue
        | move_pages
        | migrate_pages
        | pkey_mprotect
        | pkey_free
        | mseal
        | memfd_secret
        | map_shadow_stack
        | kcmp
        | bpf
        | seccomp
        | landlock_create_ruleset
        | add_key
        | request_key
        | keyctl
        | statmount
        | listmount => return Some(Treatment::Refused),
        _ => return UNSEEN.contains(&number).then_some(Treatment::Unseen),
    }))
}

/// The name of each known call, and a word for its treatment.
pub fn treatments() -> impl Iterator<Item = (&'static str, &'static str)> {
    Sysno::iter().filter_map(|number| {
        let word = match treatment(number)? {
            Treatment::Unseen => "unseen",
            Treatment::Real(_) => "real",
            Treatment::Imitated(_) => "imitated",
            Treatment::Refused => "refused",
        };
        Some((number.name(), word))
    })
}

impl Tracer {
    pub(super) fn attempt(&mut self, call: &mut Call) -> Result<Step> {
        if let Some(mirror) = &mut self.hosts[self.host].mirror {
            mirror.call = self.film.calls + 1;
        }
        if let Some(running) = call.sync.take() {
            return self.resume_sync(call, running);
        }
        if matches!(call.number, signalfd | signalfd4) {
            self.job(call.tracee).has_signalfd = true;
        }
        if call.number == mmap {
            self.process(call.process).addresses.choose(call);
        }
        match treatment(call.number) {
            _ if call.number == mmap && call.maps_private_code() => self.map_code(call),
            Some(Treatment::Imitated(imitate)) => imitate(self, call),
            Some(Treatment::Real(Some(path))) => call.path(path).and_then(|_| call.run()).map(Step::Answer),
            Some(Treatment::Real(None) | Treatment::Unseen) => {
                let result = call.run()?;
                if result >= 0 {
                    self.follow_object(call, result);
                }
                Ok(Step::Answer(result))
            }
            Some(Treatment::Refused) => Err(Errno::ENOSYS.into()),
            None => unsupported(format!("the system call {}", call.number)),
        }
    }

    fn descriptor(&self, call: &Call, fd: i32) -> Result<Descriptor> {
        match self.processes[&call.process].descriptors.get(fd) {
            Err(Errno::EBADF) => Err(Errno::EBADF.into()),
            copy => Ok(copy.doing("copy a descriptor of the program")?),
        }
    }

    /// The descriptor that is the first argument. The film gets its number.
    fn first_descriptor(&self, call: &mut Call) -> Result<Descriptor> {
        call.detail = call.int(0).to_string();
        call.awaited.clone().filter(|_| call.is_orphan).map_or_else(|| self.descriptor(call, call.int(0)), Ok)
    }
}
