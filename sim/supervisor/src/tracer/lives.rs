//! The starts and ends of threads and processes.
//!
//! The kernel does all of it. But a death takes real time, in which files are closed and the parent gets a signal. So the
//! tracer foresees each death, and waits for it before anything else runs.

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use sim_hardware::draw::{Dice, Draw as _};
use syscalls::Sysno;

use super::addresses::Addresses;
use super::call::Call;
use super::calls::Policy;
use super::descriptors::DescriptorCache;
use super::schedule::{Until, Wait};
use super::{HostId, JobId, Limits, Notice, Process, Result, Step, Thread, Tracer, unsupported};
use crate::error::Context;
use crate::kernel::{Status, Tracee};
use crate::run::{Exit, Printed};

impl Thread {
    pub(super) fn new(process: Pid, job: JobId, host: HostId, key: u64) -> Self {
        Self {
            process,
            job,
            host,
            key,
            children: 0,
            hardware_draws: 0,
            cpu_time: Default::default(),
            spins: Default::default(),
            policy: Policy::default(),
            priority: super::Priority::default(),
            held_until: None,
            call: None,
            wait: None,
            turns: 0,
            may_have_signal: false,
        }
    }

    fn child(&mut self, process: Pid) -> Self {
        self.children += 1;
        let key = Dice::of([self.key, self.children, 0, 0]).draw();
        Self { policy: self.policy, ..Self::new(process, self.job, self.host, key) }
    }
}

impl Tracer {
    pub(super) fn add_thread(&mut self, tracee: Tracee, thread: Thread, slow_vdso: Option<u64>) -> Result<()> {
        if tracee.0 == thread.process {
            let descriptors = DescriptorCache::of(tracee.0).doing("reach the files of a process")?;
            self.processes.insert(
                tracee.0,
                Process {
                    limits: Limits::default(),
                    cpu_time: Default::default(),
                    addresses: Addresses::default(),
                    descriptors,
                    slow_vdso,
                    generated_code: Default::default(),
                },
            );
        }
        self.threads.insert(tracee, thread);
        Ok(())
    }

    /// Kills what is left of a job. That gives no notice.
    pub fn kill_job(&mut self, job: JobId) -> Result<()> {
        while let Some(&Thread { process, .. }) = self.threads.values().find(|thread| thread.job == job) {
            kill(process, Signal::SIGKILL).doing("kill a process")?;
            self.reap(process)?;
        }
        self.notices.retain(|notice| !matches!(notice, Notice::Exited { job: own, .. } if *own == job));
        Ok(())
    }

    /// Lets no thread of a job run for so long.
    pub fn hold_job(&mut self, job: JobId, duration: std::time::Duration) {
        for thread in self.threads.values_mut().filter(|thread| thread.job == job) {
            thread.held_until = Some(self.time + duration);
        }
    }

    /// Asks the processes of a job to end, as a service manager does.
    pub fn terminate_job(&mut self, job: JobId) -> Result<()> {
        for (tracee, _) in
            self.threads.iter().filter(|(tracee, thread)| thread.job == job && thread.process == tracee.0)
        {
            kill(tracee.0, Signal::SIGTERM).doing("ask a process to end")?;
        }
        self.announce_signal(|thread| thread.job == job);
        Ok(())
    }

    /// Returns the lines of a job that will not run again.
    pub fn remove_job(&mut self, job: JobId) -> Printed {
        self.jobs.remove(&job).expect("a job is removed once").output.into_lines(self.time)
    }

    /// The threads of a process besides its first one.
    fn further_threads(&self, process: Pid) -> Vec<Tracee> {
        let further = self.threads.iter().filter(|(tracee, thread)| thread.process == process && tracee.0 != process);
        further.map(|(tracee, _)| *tracee).collect()
    }

    pub(super) fn spawn(&mut self, call: &mut Call) -> Result<Step> {
        let flags = if call.number == Sysno::clone { call.int(0) } else { 0 };
        if flags & libc::CLONE_UNTRACED != 0 {
            return unsupported(
                "a child that is not traced. A sanitizer starts one to search for leaks: set the variable ASAN_OPTIONS=detect_leaks=0",
            );
        }
        if flags & libc::CLONE_NEWUSER != 0 {
            return unsupported("a child that has namespaces of its own");
        }
        if (flags & libc::CLONE_FILES == 0) != (flags & libc::CLONE_THREAD == 0) {
            return unsupported("processes that share their descriptors, or threads that do not");
        }
        let Status::Cloned { is_vfork } = call.start(call.number, call.args)? else {
            return call.result().map(Step::Answer);
        };
        let child = Tracee(Pid::from_raw(ptrace::getevent(call.tracee.0).doing("find a new thread")? as i32));
        self.watchdog.wait(child, Some(call.number))?;
        let thread =
            self.thread(call.tracee).child(if flags & libc::CLONE_THREAD == 0 { child.0 } else { call.process });
        self.add_thread(child, thread, self.processes[&call.process].slow_vdso)?;
        if flags & libc::CLONE_THREAD == 0 {
            self.process(child.0).addresses = self.processes[&call.process].addresses;
            self.process(child.0).limits = self.processes[&call.process].limits;
            self.process(child.0).generated_code = self.processes[&call.process].generated_code.clone();
        }
        self.thread(call.tracee).wait = is_vfork.then_some(Wait { until: Until::Detached(child), deadline: None });
        Ok(Step::Continued(child.0.as_raw().into()))
    }

    pub(super) fn execute(&mut self, call: &mut Call) -> Result<Step> {
        call.path(usize::from(call.number == Sysno::execveat))?;
        if !self.further_threads(call.process).is_empty() {
            return unsupported("execve in a process with several threads");
        }
        if call.start(call.number, call.args)? != Status::Executed {
            return call.result().map(Step::Answer);
        }
        self.prepare_program(call.tracee)?;
        self.process(call.process).addresses = Addresses::default();
        self.process(call.process).descriptors.clear();
        self.follow_timer_files(call.process, |_| true)?;
        self.timers.forget_posix(call.process);
        self.forget_aio(call.process);
        self.release(call.tracee);
        Ok(Step::Continued(0))
    }

    pub(super) fn exit(&mut self, call: &mut Call) -> Result<Step> {
        let is_all = call.number == Sysno::exit_group || self.further_threads(call.process).is_empty();
        if !is_all && call.tracee.0 == call.process {
            return self.retire(call);
        }
        if is_all {
            self.finish_assertions(call.process)?;
        }
        call.rewind()?;
        call.tracee.resume(0).doing("end a thread")?;
        if is_all {
            self.reap(call.process)?;
        } else {
            self.reap_thread(call.tracee)?;
            self.wake_changed_futexes();
            self.thread(Tracee(call.process)).wait.take_if(|wait| matches!(wait.until, Until::Alone));
            self.reap_killed()?;
        }
        Ok(Step::Ended)
    }

    /// For a first thread that ends before the others. As a zombie, it would cut the tracer off from the files of its process. So it
    /// only tells its joiner that it has ended, takes no more signals, and really ends when it is alone.
    fn retire(&mut self, call: &mut Call) -> Result<Step> {
        if !call.has_waited {
            let joiner = call.with_scratch([0; 8], |call, address| {
                call.run_as(Sysno::prctl, [libc::PR_GET_TID_ADDRESS as u64, address, 0, 0, 0, 0])?;
                Ok(call.tracee.read_words::<1>(address)?[0] as i64)
            })?;
            if joiner != 0 {
                call.tracee.write(joiner as u64, &[0; 4])?;
            }
            call.tracee.replace_mask(u64::MAX).doing("block signals")?;
            self.wake_changed_futexes();
        }
        Ok(Step::Park(Wait { until: Until::Alone, deadline: None }))
    }

    fn release(&mut self, tracee: Tracee) {
        self.wake(|until| {
            matches!(until, Until::Released) || matches!(until, Until::Detached(child) if *child == tracee)
        });
    }

    fn reap_thread(&mut self, tracee: Tracee) -> Result<Exit> {
        let exit = match self.watchdog.wait(tracee, None)? {
            Status::Exited(code) => Exit::Code(code),
            Status::Killed(signal) => Exit::Signal(signal),
            status => return unsupported(format!("a thread that outlives its end: {status:?}")),
        };
        if let Some(Thread { host, call: Some(call), .. }) = self.threads.remove(&tracee)
            && let Some(sync) = call.sync
        {
            self.abandon_sync(host, sync);
        }
        self.schedule.is_quiet = false;
        self.film.add(self.time, format_args!("thread {} ends: it {exit}", tracee.0));
        Ok(exit)
    }

    /// Waits for a process that is dying.
    pub(super) fn reap(&mut self, process: Pid) -> Result<()> {
        let Thread { job, host, .. } = *self.thread(Tracee(process));
        // The kernel reports the first thread last.
        for tracee in self.further_threads(process) {
            self.reap_thread(tracee)?;
        }
        let exit = self.reap_thread(Tracee(process))?;
        if exit == Exit::Code(0) {
            self.fallbacks.process_went_on(process);
        }
        if process == job.0 {
            self.notices.push_back(Notice::Exited { job, exit });
        }
        self.ended.extend(self.processes.remove(&process).map(|ended| (process, ended.cpu_time)));
        self.follow_timer_files(process, |_| true)?;
        self.forget_aio(process);
        self.timers.forget(process);
        self.reap_killed()?;
        // As process 1, the tracer inherits the zombies of a parent that has ended.
        while !matches!(waitpid(None, Some(WaitPidFlag::WNOHANG)), Ok(WaitStatus::StillAlive) | Err(Errno::ECHILD)) {}
        self.wake_changed_futexes();
        self.release(Tracee(process));
        self.announce_signal(|thread| thread.host == host);
        Ok(())
    }

    /// SIGKILL ends even a stopped thread. From the moment it is sent, `ptrace` no longer reaches that thread.
    pub(super) fn reap_killed(&mut self) -> Result<()> {
        let killed = self.processes.keys().find(|process| ptrace::getevent(**process) == Err(Errno::ESRCH));
        killed.copied().map_or(Ok(()), |process| self.reap(process))
    }
}
