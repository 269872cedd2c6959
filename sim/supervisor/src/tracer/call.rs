//! One system call of a stopped thread.
//!
//! The tracer can answer a call without the kernel, which takes one stop. Or it lets the kernel run the call, or another call
//! in its place, which takes a second stop. For a further attempt it moves the thread back to its `syscall` instruction.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc::{self, user_regs_struct as Registers};
use nix::sys::ptrace;
use nix::unistd::Pid;
use syscalls::Sysno;

use super::calls::RunningSync;
use super::descriptors::Descriptor;
use super::watchdog::Watchdog;
use super::{Result, unsupported};
use crate::error::Context;
use crate::kernel::{Status, Tracee};

/// The code segment of programs with 64 bits.
pub const LONG_MODE: u64 = 0x33;

pub struct Call {
    pub tracee: Tracee,
    pub process: Pid,
    pub number: Sysno,
    pub args: [u64; 6],
    /// Timeouts count from here, in the steady time of its host.
    pub began: Duration,
    /// The arguments for the film.
    pub detail: String,
    pub has_waited: bool,
    pub has_hit_breakpoint: bool,
    /// If it has begun one, it only waits for its end.
    pub sync: Option<RunningSync>,
    /// Whether a futex has woken it.
    pub is_woken: bool,
    /// The result of an operation of System V that another thread's call has completed.
    pub served: Option<i64>,
    /// The open file for which it has waited.
    pub awaited: Option<Descriptor>,
    /// Whether its descriptor was closed during that wait, so that the kernel can run it no more.
    pub is_orphan: bool,
    /// The pending signals when the tracer last looked for those that it cannot foresee.
    pub seen_signals: u64,
    /// The process for whose lock of a file it waits.
    pub lock_holder: Option<Pid>,
    pub may_have_signal: bool,
    /// How many bytes, requests or events the earlier attempts have moved.
    pub moved: u64,
    /// How many messages of a batch they have finished.
    pub messages: u32,
    /// As the thread made the call.
    registers: Registers,
    /// `None` until the kernel has run something.
    last_result: Option<i64>,
    is_altered: bool,
    watchdog: Watchdog,
}

impl Call {
    pub fn of(tracee: Tracee, process: Pid, began: Duration, watchdog: Watchdog) -> Result<Self> {
        let registers = ptrace::getregs(tracee.0).doing("read the registers of a thread")?;
        let Registers { rdi, rsi, rdx, r10, r8, r9, orig_rax, cs, .. } = registers;
        if cs != LONG_MODE {
            return unsupported("programs for 32 bits");
        }
        let Some(number) = Sysno::new(orig_rax as usize) else {
            return unsupported(format!("the system call {orig_rax}"));
        };
        Ok(Self {
            tracee,
            process,
            number,
            args: [rdi, rsi, rdx, r10, r8, r9],
            began,
            detail: String::new(),
            has_waited: false,
            has_hit_breakpoint: false,
            sync: None,
            is_woken: false,
            served: None,
            awaited: None,
            is_orphan: false,
            seen_signals: 0,
            lock_holder: None,
            may_have_signal: false,
            moved: 0,
            messages: 0,
            registers,
            last_result: None,
            is_altered: false,
            watchdog,
        })
    }

    /// An argument of the type `int`.
    pub fn int(&self, position: usize) -> i32 {
        self.args[position] as i32
    }

    /// An argument that is a path. The film gets it too.
    pub fn path(&mut self, position: usize) -> Result<PathBuf> {
        let path = self.tracee.read_path(self.args[position])?;
        let separator = if self.detail.is_empty() { "" } else { ", " };
        self.detail = format!("{}{separator}{:?}", self.detail, path.to_string_lossy());
        Ok(path)
    }

    /// Lets the kernel run the call. It must be one that does not wait.
    pub fn run(&mut self) -> Result<i64> {
        self.run_as(self.number, self.args)
    }

    /// Like [`Call::run`], with one other argument.
    pub fn run_with(&mut self, position: usize, value: u64) -> Result<i64> {
        let mut args = self.args;
        args[position] = value;
        self.run_as(self.number, args)
    }

    /// Like [`Call::run`], with a pointer to a time of zero as one argument.
    pub fn run_with_zero_time(&mut self, position: usize) -> Result<i64> {
        self.with_scratch([0; 16], |call, address| call.run_with(position, address))
    }

    /// Does something while the thread's memory has these bytes, which are at most 128. `run` gets their address.
    pub fn with_scratch(
        &mut self,
        bytes: impl AsRef<[u8]>,
        run: impl FnOnce(&mut Self, u64) -> Result<i64>,
    ) -> Result<i64> {
        // The top of the stack exists for certain, but may hold what another argument points to. Below it is free memory.
        let address = self.registers.rsp.wrapping_sub(256);
        let mut before = Vec::new();
        for offset in (0..bytes.as_ref().len() as u64).step_by(8) {
            let word = ptrace::read(self.tracee.0, address.wrapping_add(offset) as _).doing("use the stack")?;
            before.extend(word.to_ne_bytes());
        }
        self.tracee.write(address, bytes.as_ref())?;
        let result = run(self, address)?;
        self.tracee.write(address, &before)?;
        Ok(result)
    }

    pub fn run_as(&mut self, number: Sysno, args: [u64; 6]) -> Result<i64> {
        match self.start(number, args)? {
            Status::AfterCall => self.result(),
            status => unsupported(format!("a thread that was stopped from outside: {status:?}")),
        }
    }

    /// Runs a call up to the thread's next stop.
    pub fn start(&mut self, number: Sysno, args: [u64; 6]) -> Result<Status> {
        if self.is_orphan && !matches!(number, Sysno::getpid | Sysno::rt_sigsuspend) {
            return unsupported(format!("{} that goes on after another thread has closed its descriptor", self.number));
        }
        self.rewind()?;
        let Registers { orig_rax, rdi, rsi, rdx, r10, r8, r9, .. } = self.registers;
        self.is_altered = number.id() as u64 != orig_rax || args != [rdi, rsi, rdx, r10, r8, r9];
        if self.is_altered {
            let [rdi, rsi, rdx, r10, r8, r9] = args;
            self.set(&Registers { orig_rax: number.id() as u64, rdi, rsi, rdx, r10, r8, r9, ..self.registers })?;
        }
        ptrace::syscall(self.tracee.0, None).doing("run a call")?;
        self.watchdog.wait(self.tracee, Some(self.number))
    }

    /// The result of a call that has stopped with [`Status::AfterCall`].
    pub fn result(&mut self) -> Result<i64> {
        let result = ptrace::read_user(self.tracee.0, (libc::RAX as usize * 8) as _).doing("read a result")?;
        Ok(*self.last_result.insert(result))
    }

    /// Lets the thread stand before its call again.
    pub fn rewind(&mut self) -> Result<()> {
        if self.last_result.take().is_some() { self.go_back() } else { Ok(()) }
    }

    /// No handler may run on the way, because the program must see the call fail if a signal comes while it waits.
    fn go_back(&mut self) -> Result<()> {
        let mask = self.tracee.replace_mask(u64::MAX).doing("block signals")?;
        self.set(&Registers { rip: self.registers.rip - 2, rax: self.registers.orig_rax, ..self.registers })?;
        self.tracee.resume(0).doing("repeat a call")?;
        match self.watchdog.wait(self.tracee, Some(self.number))? {
            Status::BeforeCall => Ok(self.tracee.replace_mask(mask).map(drop).doing("unblock signals")?),
            status => unsupported(format!("a thread that was stopped from outside: {status:?}")),
        }
    }

    pub fn answer(&mut self, result: i64) -> Result<()> {
        match self.last_result {
            Some(last) if last == result && !self.is_altered => Ok(()),
            Some(_) => self.set(&Registers { rax: result as u64, ..self.registers }),
            // The kernel skips the call with the number -1.
            None => self.set(&Registers { rax: result as u64, orig_rax: u64::MAX, ..self.registers }),
        }
    }

    fn set(&self, registers: &Registers) -> Result<()> {
        Ok(ptrace::setregs(self.tracee.0, *registers).doing("set the registers of a thread")?)
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "thread {} {}({})", self.tracee.0, self.number, self.detail)
    }
}

/// The result of a call, with the name of an error.
pub struct Shown(pub Sysno, pub i64);

impl fmt::Display for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.1 {
            -516..=-512 => f.write_str("interrupted"),
            error @ -511..0 => write!(f, "{:?}", Errno::from_raw(-error as i32)),
            // Another kernel, or a further file beside a script, changes these. That counts only if the program then acts otherwise.
            _ if matches!(self.0, Sysno::mmap | Sysno::shmat) => f.write_str("an address"),
            len if len > 0 && self.0 == Sysno::getdents64 => f.write_str("some names"),
            result => write!(f, "{result}"),
        }
    }
}
