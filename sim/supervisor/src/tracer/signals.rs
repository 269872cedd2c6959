//! Signals. The kernel queues and delivers them, but a parked thread does not sleep there, so the tracer has to end its wait.

use nix::errno::Errno;
use nix::libc::{self, SIGCHLD, SIGCONT, SIGILL, SIGKILL, SIGSEGV, SIGSTOP, SIGTRAP, SIGTTOU, SIGURG, SIGWINCH};
use nix::sys::ptrace;
use nix::sys::signal::Signal;
use nix::unistd::{Pid, getpgid};
use sim_hardware::draw::below;
use syscalls::Sysno;

use super::call::Call;
use super::calls::SIGINFO;
use super::frames::pad_frame;
use super::schedule::{Until, Wait};
use super::{Result, Step, Topic, Tracer, failure, unsupported};
use crate::error::Context;
use crate::kernel::{Status, Tracee};

/// The kernel's `ERESTARTSYS`: it repeats the call after a handler with `SA_RESTART`, and otherwise lets it fail with EINTR.
const RESTART: i64 = -512;
/// The kernel's `ERESTARTNOINTR`: it repeats the call after any handler.
pub const ALWAYS_RESTART: i64 = -513;

/// A program causes these itself.
const CRASHES: [Signal; 7] =
    [Signal::SIGABRT, Signal::SIGBUS, Signal::SIGFPE, Signal::SIGILL, Signal::SIGSEGV, Signal::SIGSYS, Signal::SIGTRAP];

/// What a handler does to a call that waits.
#[derive(Clone, Copy)]
pub enum Interruption {
    MayRestart,
    Fails,
    /// It fails, and has a pointer to the signals that it blocks meanwhile.
    FailsUnder(u64),
    /// It has done a part of its work.
    Returns(i64),
}

pub const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// Sets of the signals of a thread.
struct Sets {
    pending: u64,
    blocked: u64,
    caught: u64,
    ignored: u64,
}

impl Sets {
    fn of(tracee: Tracee) -> Result<Self> {
        let status = std::fs::read(tracee.proc("status")).doing("read the signals of a thread")?;
        let status = String::from_utf8_lossy(&status);
        let set = |name| {
            let (_, rest) = status.split_once(name).expect("the status has all sets");
            u64::from_str_radix(&rest[..16], 16).expect("a set has 16 digits")
        };
        let caught = set("\nSigCgt:\t");
        let ignored = set("\nSigIgn:\t") | (bit(SIGCHLD) | bit(SIGCONT) | bit(SIGURG) | bit(SIGWINCH)) & !caught;
        Ok(Self { pending: set("\nSigPnd:\t") | set("\nShdPnd:\t"), blocked: set("\nSigBlk:\t"), caught, ignored })
    }
}

impl Tracer {
    /// For a call that cannot end yet. It ends all the same if a signal has come, or with `late` if its time is over.
    pub(super) fn park(&self, call: &mut Call, wait: Wait, interruption: Interruption, late: i64) -> Result<Step> {
        if wait.deadline.is_some_and(|deadline| deadline <= self.now()) {
            return Ok(Step::Answer(late));
        }
        let mask = if let Interruption::FailsUnder(address @ 1..) = interruption { Some(address) } else { None };
        if !call.may_have_signal && mask.is_none() {
            return Ok(Step::Park(wait));
        }
        let Sets { pending, blocked, ignored, .. } = Sets::of(call.tracee)?;
        let [blocked] = mask.map_or(Ok([blocked]), |address| call.tracee.read_words(address))?;
        if pending & !blocked & !ignored == 0 {
            return Ok(Step::Park(wait));
        }
        // The kernel acts on the result only behind a real call. `sigsuspend` also keeps the mask until the handler runs.
        match mask {
            Some(address) => call.run_as(Sysno::rt_sigsuspend, [address, 8, 0, 0, 0, 0])?,
            None => call.run_as(Sysno::getpid, call.args)?,
        };
        // A signal that has come while the thread stood before the call may also be handled first, and then ends no wait.
        let is_early =
            !call.has_waited && mask.is_none() && below(&mut self.dice(Topic::EarlySignal, call.tracee), 2) == 0;
        Ok(Step::Answer(match interruption {
            Interruption::MayRestart if wait.deadline.is_none() => RESTART,
            Interruption::Returns(result) => result,
            _ if is_early => ALWAYS_RESTART,
            _ => failure(Errno::EINTR),
        }))
    }

    /// The kernel sends SIGIO and its like when something happens to a file. So the tracer looks at the parked threads of the few jobs
    /// that have asked for them.
    pub(super) fn announce_unforeseen_signals(&mut self) -> Result<()> {
        if self.jobs.values().all(|job| !job.has_signalling_files) {
            return Ok(());
        }
        let mut signalled = Vec::new();
        for thread in
            self.threads.values_mut().filter(|it| it.wait.is_some() && self.jobs[&it.job].has_signalling_files)
        {
            let Some(call) = &mut thread.call else { continue };
            let pending = Sets::of(call.tracee)?.pending;
            if pending & !std::mem::replace(&mut call.seen_signals, pending) != 0 {
                signalled.push(thread.key);
            }
        }
        self.announce_signal(|thread| signalled.contains(&thread.key));
        Ok(())
    }

    pub(super) fn pause(&mut self, call: &mut Call) -> Result<Step> {
        let mask = if call.number == Sysno::pause { 0 } else { call.args[0] };
        self.park(call, Wait { until: Until::Signal, deadline: None }, Interruption::FailsUnder(mask), 0)
    }

    pub(super) fn await_signal(&mut self, call: &mut Call) -> Result<Step> {
        let deadline = call.timespec(2)?.map(|timeout| call.began + timeout);
        match call.run_with_zero_time(2)? {
            nothing if nothing == failure(Errno::EAGAIN) => {
                self.park(call, Wait { until: Until::Signal, deadline }, Interruption::Fails, nothing)
            }
            result => {
                if result == i64::from(SIGCHLD) && call.args[1] != 0 {
                    self.disguise_signal_at(call.tracee, call.args[1], &SIGINFO)?;
                }
                Ok(Step::Answer(result))
            }
        }
    }

    pub(super) fn kill(&mut self, call: &mut Call) -> Result<Step> {
        let names_thread = matches!(call.number, Sysno::tgkill | Sysno::rt_tgsigqueueinfo);
        let (target, signal) = (call.int(0), call.int(if names_thread { 2 } else { 1 }));
        call.detail = format!("{target}, {signal}");
        if signal == SIGSTOP {
            return unsupported("signals that stop a process");
        }
        let process = self.threads.get(&Tracee(Pid::from_raw(target))).map(|thread| thread.process);
        if signal == SIGKILL
            && (process == Some(call.process) || target == 0 || target == -getpgid(Some(call.process))?.as_raw())
        {
            call.tracee.resume(0).doing("end a process")?;
            return self.reap(call.process).map(|()| Step::Ended);
        }
        let result = call.run()?;
        match signal {
            0 => {}
            SIGKILL => self.reap_killed()?,
            _ if names_thread && result == 0 => {
                let key = self.threads.get(&Tracee(Pid::from_raw(call.int(1)))).map(|thread| thread.key);
                self.announce_signal(|thread| Some(thread.key) == key);
            }
            _ if let Some(process) = process => self.announce_signal(|thread| thread.process == process),
            _ => {
                let host = self.host;
                self.announce_signal(|thread| thread.host == host);
            }
        }
        // The end of a parent can take the caller along.
        Ok(if self.threads.contains_key(&call.tracee) { Step::Answer(result) } else { Step::Ended })
    }

    /// Returns whether the signal came from an instruction whose work the tracer has now done.
    fn imitate_fault(&mut self, tracee: Tracee, signal: i32) -> Result<bool> {
        let code = || ptrace::getsiginfo(tracee.0).map(|signal| signal.si_code).doing("look at a signal");
        match signal {
            SIGILL if code()? > libc::SI_USER => self.imitate_instruction(tracee),
            SIGSEGV if code()? == libc::SI_KERNEL && self.imitate_time_stamp(tracee)? => {
                self.note_hint(tracee);
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    fn enter_handler(&mut self, tracee: Tracee, signal: i32) -> Result<Option<i32>> {
        tracee.step(signal).doing("deliver a signal")?;
        match self.watchdog.wait(tracee, None)? {
            Status::Signal(SIGTRAP) => pad_frame(tracee).doing("deliver a signal")?,
            // The stack had no room for the frame.
            Status::Signal(fault) => return self.before_signal(tracee, fault),
            status => return unsupported(format!("a thread that was stopped from outside: {status:?}")),
        }
        if signal == SIGCHLD {
            self.disguise_handled_signal(tracee)?;
        }
        self.leave_generated_code(tracee).map(|()| Some(0))
    }

    /// Returns the signal with which the thread goes on, which is 0 for none. `None` if it is parked, or its process has ended.
    pub(super) fn before_signal(&mut self, tracee: Tracee, signal: i32) -> Result<Option<i32>> {
        let signal = if signal == SIGSEGV { self.enter_generated_code(tracee)? } else { signal };
        if signal == 0 || self.imitate_fault(tracee, signal)? {
            self.leave_generated_code(tracee)?;
            return Ok(self.thread(tracee).wait.is_none().then_some(0));
        }
        self.film.add(self.time, format_args!("thread {} gets signal {signal}", tracee.0));
        let Sets { caught, ignored, .. } = Sets::of(tracee)?;
        if caught & bit(signal) != 0 {
            return self.enter_handler(tracee, signal);
        }
        if ignored & bit(signal) != 0 {
            return Ok(Some(signal));
        }
        if (SIGSTOP..=SIGTTOU).contains(&signal) {
            return unsupported("signals that stop a process");
        }
        if let Some(fault) = CRASHES.into_iter().find(|fault| *fault as i32 == signal) {
            self.sight_crash(tracee, &format!("gets {fault}"), Some(signal))?;
        }
        tracee.resume(signal).doing("end a process")?;
        let process = self.thread(tracee).process;
        self.reap(process).map(|()| None)
    }
}
