//! Resource limits. Servers size their tables by them, so each job begins with the same ones.
//!
//! Nobody can raise a hard limit of the machine. The tracer therefore keeps the limits that a process sees, and gives the kernel
//! as much of them as it allows. A lower limit then matters only to a program that really reaches it.

use std::fmt;

use nix::errno::Errno;
use nix::sys::resource::{RLIM_INFINITY as UNLIMITED, Resource, getrlimit, setrlimit};
use nix::unistd::Pid;
use syscalls::Sysno;

use crate::kernel::Tracee;
use crate::tracer::{Call, Result, Step, Tracer};

/// In the order of their numbers: the name and the unit in `/proc`, and the soft and the hard limit.
const RESOURCES: [(Resource, &str, &str, [u64; 2]); 16] = [
    (Resource::RLIMIT_CPU, "cpu time", "seconds", [UNLIMITED; 2]),
    (Resource::RLIMIT_FSIZE, "file size", "bytes", [UNLIMITED; 2]),
    (Resource::RLIMIT_DATA, "data size", "bytes", [UNLIMITED; 2]),
    (Resource::RLIMIT_STACK, "stack size", "bytes", [8 << 20, UNLIMITED]),
    // A limit of 1 also keeps a core from the machine's collector.
    (Resource::RLIMIT_CORE, "core file size", "bytes", [1; 2]),
    (Resource::RLIMIT_RSS, "resident set", "bytes", [UNLIMITED; 2]),
    (Resource::RLIMIT_NPROC, "processes", "processes", [32_768; 2]),
    (Resource::RLIMIT_NOFILE, "open files", "files", [4096; 2]),
    (Resource::RLIMIT_MEMLOCK, "locked memory", "bytes", [8 << 20; 2]),
    (Resource::RLIMIT_AS, "address space", "bytes", [UNLIMITED; 2]),
    (Resource::RLIMIT_LOCKS, "file locks", "locks", [UNLIMITED; 2]),
    (Resource::RLIMIT_SIGPENDING, "pending signals", "signals", [32_768; 2]),
    (Resource::RLIMIT_MSGQUEUE, "msgqueue size", "bytes", [819_200; 2]),
    (Resource::RLIMIT_NICE, "nice priority", "", [0; 2]),
    (Resource::RLIMIT_RTPRIO, "realtime priority", "", [0; 2]),
    (Resource::RLIMIT_RTTIME, "realtime timeout", "us", [UNLIMITED; 2]),
];

/// The soft and the hard limit of each resource.
#[derive(Clone, Copy)]
pub struct Limits([[u64; 2]; RESOURCES.len()]);

impl Default for Limits {
    fn default() -> Self {
        Self(RESOURCES.map(|(.., limits)| limits))
    }
}

fn allowed(resource: Resource, limits: [u64; 2]) -> nix::Result<[u64; 2]> {
    getrlimit(resource).map(|(_, most)| limits.map(|limit| limit.min(most)))
}

impl Limits {
    /// Gives this process the limits of a new job.
    pub fn impose() -> nix::Result<()> {
        RESOURCES.into_iter().try_for_each(|(resource, .., limits)| {
            allowed(resource, limits).and_then(|[soft, hard]| setrlimit(resource, soft, hard))
        })
    }

    /// The limits of the machine that are below those of a job, with their values.
    pub fn shortfalls() -> impl Iterator<Item = (String, String)> {
        RESOURCES.into_iter().filter_map(|(resource, name, _, [_, hard])| {
            let (_, most) = getrlimit(resource).ok()?;
            (most < hard).then(|| (format!("the limit of {name}"), most.to_string()))
        })
    }
}

/// As in `/proc/self/limits`.
impl fmt::Display for Limits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<25} {:<20} {:<20} {:<10}", "Limit", "Soft Limit", "Hard Limit", "Units")?;
        RESOURCES.iter().zip(self.0).try_for_each(|((_, name, unit, _), limits)| {
            let [soft, hard] =
                limits.map(|limit| if limit == UNLIMITED { "unlimited".into() } else { limit.to_string() });
            writeln!(f, "Max {name:<21} {soft:<20} {hard:<20} {unit:<10}")
        })
    }
}

impl Tracer {
    pub(super) fn process_of(&self, thread: i32) -> Result<Pid> {
        Ok(self.threads.get(&Tracee(Pid::from_raw(thread))).ok_or(Errno::ESRCH)?.process)
    }

    pub(super) fn resource_limit(&mut self, call: &mut Call) -> Result<Step> {
        let (thread, number, new, old) = match call.number {
            Sysno::prlimit64 => (call.int(0), call.int(1), call.args[2], call.args[3]),
            _ if call.args[1] == 0 => return Err(Errno::EFAULT.into()),
            Sysno::getrlimit => (0, call.int(0), 0, call.args[1]),
            _ => (0, call.int(0), call.args[1], 0),
        };
        let process = if thread == 0 { call.process } else { self.process_of(thread)? };
        let (resource, ..) = *RESOURCES.get(number as usize).ok_or(Errno::EINVAL)?;
        let limits = &mut self.process(process).limits.0[number as usize];
        let before = *limits;
        if new != 0 {
            let wanted @ [soft, hard] = call.tracee.read_words(new)?;
            if soft > hard {
                return Err(Errno::EINVAL.into());
            }
            if hard > before[1] {
                return Err(Errno::EPERM.into());
            }
            let mut bytes = [0; 16];
            bytes.copy_from_slice(allowed(resource, wanted)?.map(u64::to_ne_bytes).as_flattened());
            let set = |call: &mut Call, at| call.run_as(Sysno::prlimit64, [thread as u64, number as u64, at, 0, 0, 0]);
            match call.with_scratch(bytes, set)? {
                0 => *limits = wanted,
                error => return Ok(Step::Answer(error)),
            }
        }
        call.tracee.write_words(old, before)?;
        Ok(Step::Answer(0))
    }
}
