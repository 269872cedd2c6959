//! Watches whether a program finds another way after a call that the supervisor has refused.
//!
//! Many programs probe a call like `io_uring_setup`, and fall back to another. Their failures are their own. Others print the
//! error and stop, which is the supervisor's doing. So a refusal is *fatal* until its job goes on with real work, such as a write
//! to a file or a socket. A complaint about the error on standard error makes it fatal again, until further work follows.

use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;
use syscalls::Sysno;

use super::{Call, HostId, JobId, Tracer, failure};
use crate::refusal::{Refusal, Refusals};

/// Libraries probe these by themselves, and have another way. For `socket` that is IPv6.
const ROUTINE: [Sysno; 6] =
    [Sysno::clone3, Sysno::fchmodat2, Sysno::mseal, Sysno::get_mempolicy, Sysno::pkey_alloc, Sysno::socket];

/// How many bytes of a message are searched for a complaint.
const SEARCHED: usize = 1024;

#[derive(Default)]
pub struct Fallbacks(Vec<Refused>);

/// One kind of call in one job.
struct Refused {
    number: Sysno,
    errno: Errno,
    host: HostId,
    job: JobId,
    process: Pid,
    reached: Stage,
    /// The last stage after which the job has worked on.
    survived: Option<Stage>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Refusal,
    Complaint,
}

impl Refused {
    fn is_routine(&self) -> bool {
        ROUTINE.contains(&self.number)
    }

    fn is_quoted_in(&self, message: &str) -> bool {
        message.contains(&format!("{:?}", self.errno))
            || message.to_ascii_lowercase().contains(&self.errno.desc().to_ascii_lowercase())
    }
}

impl Fallbacks {
    pub fn refusals(&self) -> Refusals {
        // What a server has survived once does not explain why it fails after a restart.
        let is_survived = |own: &Refused| {
            self.0.iter().any(|other| other.number == own.number && other.survived >= Some(own.reached))
        };
        let notable = self.0.iter().filter(|refused| !(refused.is_routine() && is_survived(refused)));
        let refusal = |refused: &Refused| Refusal {
            call: format!("{} with {:?}", refused.number, refused.errno),
            host: refused.host,
            is_fatal: !is_survived(refused),
        };
        Refusals(notable.map(refusal).collect())
    }

    /// The process has started a child, or exited with 0. That says nothing about other processes: a script cleans up in this way.
    pub(super) fn process_went_on(&mut self, process: Pid) {
        self.survive(|refused| refused.process == process);
    }

    fn survive(&mut self, is_concerned: impl Fn(&Refused) -> bool) {
        for refused in self.0.iter_mut().filter(|refused| is_concerned(refused)) {
            refused.survived = Some(refused.reached);
        }
    }

    fn add(&mut self, call: &Call, errno: Errno, host: HostId, job: JobId) {
        let Call { number, process, .. } = *call;
        if let Some(known) = self.0.iter_mut().find(|known| (known.job, known.number) == (job, number)) {
            known.process = process;
        } else {
            let survived = ROUTINE.contains(&number).then_some(Stage::Refusal);
            self.0.push(Refused { number, errno, host, job, process, reached: Stage::Refusal, survived });
        }
    }

    /// Notes a `write` that quotes the error of a refused call, and returns whether it does.
    fn note_complaint(&mut self, job: JobId, call: &Call, len: usize) -> bool {
        let mut own = self.0.iter_mut().filter(|refused| refused.job == job).peekable();
        let Some(bytes) = own.peek().and_then(|_| call.tracee.read(call.args[1], len.min(SEARCHED)).ok()) else {
            return false;
        };
        let message = String::from_utf8_lossy(&bytes);
        let quoted = own.filter(|refused| refused.is_quoted_in(&message)).max_by_key(|refused| !refused.is_routine());
        let Some(refused) = quoted else { return false };
        refused.reached = Stage::Complaint;
        true
    }
}

impl Tracer {
    /// For each call that has got its result.
    pub(super) fn watch_fallbacks(&mut self, call: &Call, result: i64) {
        let job = self.threads[&call.tracee].job;
        let refusal = if call.number == Sysno::socket { Errno::EAFNOSUPPORT } else { Errno::ENOSYS };
        let is_in_doubt = self.fallbacks.0.iter().any(|it| it.job == job && it.survived < Some(it.reached));
        let may_complain = is_in_doubt || call.int(0) == libc::STDERR_FILENO;
        match call.number {
            // glibc makes this call in every thread, and tells nobody of its result.
            Sysno::rseq => {}
            _ if result == failure(refusal) => self.fallbacks.add(call, refusal, self.host, job),
            _ if result < 0 => {}
            Sysno::write if may_complain && self.fallbacks.note_complaint(job, call, result as usize) => {}
            Sysno::clone | Sysno::fork | Sysno::vfork => self.fallbacks.process_went_on(call.process),
            _ if is_in_doubt && self.is_work(call) => {
                self.fallbacks.survive(|refused| refused.job == job);
            }
            _ => {}
        }
    }

    /// Plain reads are no work, because a program reads its sources or its translations to report an error.
    fn is_work(&self, call: &Call) -> bool {
        use Sysno::{
            accept, accept4, epoll_create, epoll_create1, fdatasync, fsync, io_setup, listen, msync, pwrite64, pwritev,
            sendmsg, sendto, write, writev,
        };
        match call.number {
            listen | accept | accept4 | epoll_create | epoll_create1 | io_setup | fsync | fdatasync | msync => true,
            write | writev | pwrite64 | pwritev | sendto | sendmsg => {
                let file = self.processes[&call.process].descriptors.get(call.int(0));
                file.is_ok_and(|file| file.is(libc::S_IFREG) || file.is(libc::S_IFSOCK))
            }
            _ => false,
        }
    }
}
