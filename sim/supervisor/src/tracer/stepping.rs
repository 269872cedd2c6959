//! Moves a thread between its calls, in ways that the program does not notice.

use iced_x86::{Decoder, DecoderOptions, FlowControl, Instruction, Mnemonic};
use nix::errno::Errno;
use nix::libc::{SIGSTOP, SIGTRAP};
use nix::sys::ptrace;
use syscalls::Sysno;

use super::signals::bit;
use super::watchdog::Watchdog;
use super::{Result, unsupported};
use crate::error::Context;
use crate::kernel::{Registers, Status, Tracee};

const TRAP_FLAG: u64 = 1 << 8;
const SYSCALL: i64 = 0x050f;

/// Runs a thread one instruction at a time.
pub struct Stepper {
    tracee: Tracee,
    watchdog: Watchdog,
    /// The signals that the program has blocked.
    mask: u64,
}

/// A [`Stepper`] cannot run such an instruction.
pub fn enters_kernel(instruction: &Instruction) -> bool {
    instruction.flow_control() == FlowControl::Interrupt
        || matches!(instruction.mnemonic(), Mnemonic::Syscall | Mnemonic::Sysenter)
}

impl Stepper {
    /// Each step raises SIGTRAP. If that were blocked, the kernel would remove its handler.
    pub fn new(tracee: Tracee, watchdog: Watchdog) -> Result<Self> {
        let mask = tracee.replace_mask(u64::MAX).doing("block signals")?;
        tracee.replace_mask(mask & !bit(SIGTRAP)).doing("unblock signals")?;
        Ok(Self { tracee, watchdog, mask })
    }

    /// The registers, and the next instruction.
    pub fn position(&self) -> Result<(Registers, Instruction)> {
        let registers = self.tracee.registers().doing("read the registers of a thread")?;
        let code = self.tracee.read_code(registers.rip);
        Ok((registers, Decoder::with_ip(64, &code, registers.rip, DecoderOptions::NONE).decode()))
    }

    /// Returns a stop that the thread would have had without the stepper too.
    pub fn step(&self) -> Result<Option<Status>> {
        self.tracee.step(0).doing("run an instruction")?;
        let status = self.watchdog.wait(self.tracee, None)?;
        // After `popf`, the kernel takes its own flag for the program's, and would leave it set.
        let mut registers = self.tracee.registers().doing("read the registers of a thread")?;
        if registers.eflags & TRAP_FLAG != 0 {
            registers.eflags &= !TRAP_FLAG;
            self.tracee.set_registers(&registers).doing("set the registers of a thread")?;
        }
        Ok((status != Status::Signal(SIGTRAP)).then_some(status))
    }
}

impl Drop for Stepper {
    fn drop(&mut self) {
        // This fails only if the thread has died.
        self.tracee.replace_mask(self.mask).ok();
    }
}

/// Stops a thread that runs its own code. If it has just stopped for a signal or ended, returns that.
pub fn interrupt(tracee: Tracee, watchdog: Watchdog) -> Result<Option<Status>> {
    tracee.send(SIGSTOP).doing("interrupt a thread")?;
    // After any other stop, SIGSTOP is still pending, and would disturb a later call.
    let take_interruption = || -> Result<()> {
        let mask = tracee.replace_mask(u64::MAX).doing("block signals")?;
        tracee.resume(0).doing("interrupt a thread")?;
        watchdog.wait(tracee, None)?;
        Ok(tracee.replace_mask(mask).map(drop).doing("unblock signals")?)
    };
    match watchdog.wait(tracee, None)? {
        Status::Signal(SIGSTOP) => Ok(None),
        Status::BeforeCall => {
            let call = tracee.registers().doing("read the registers of a thread")?;
            let before = Registers { rip: call.rip - 2, rax: call.orig_rax, orig_rax: u64::MAX, ..call };
            tracee.set_registers(&before).doing("put off a call")?;
            take_interruption().map(|()| None)
        }
        status @ Status::Signal(_) => {
            let signal = ptrace::getsiginfo(tracee.0).doing("look at a signal")?;
            take_interruption()?;
            ptrace::setsiginfo(tracee.0, &signal).doing("restore a signal")?;
            Ok(Some(status))
        }
        status => Ok(Some(status)),
    }
}

/// Lets a thread that has stopped for a signal make a call instead.
pub fn inject(tracee: Tracee, watchdog: Watchdog, call: Sysno, [rdi, rsi, rdx]: [u64; 3]) -> Result<()> {
    let action = format!("let a thread call {call}");
    // The header of the vDSO is executable in each process, so the instruction can stand there for a moment.
    let mappings = super::mappings::mappings(tracee)?;
    let Some(vdso) = mappings.iter().find(|mapping| mapping.name.as_os_str() == "[vdso]") else {
        return unsupported("generated code in a process without a vDSO");
    };
    let rip = vdso.addresses.start;
    let header = ptrace::read(tracee.0, rip as _).doing(&action)?;
    let registers = tracee.registers().doing(&action)?;
    let mask = tracee.replace_mask(u64::MAX).doing(&action)?;
    ptrace::write(tracee.0, rip as _, SYSCALL).doing(&action)?;
    tracee.set_registers(&Registers { rax: call.id() as u64, rdx, rsi, rdi, rip, ..registers }).doing(&action)?;
    // The beginning of the call has the same status as its end, and the filter may stop the thread in between.
    let mut stops = 0;
    while stops < 2 {
        ptrace::syscall(tracee.0, None).doing(&action)?;
        match watchdog.wait(tracee, Some(call))? {
            Status::AfterCall => stops += 1,
            Status::BeforeCall => {}
            status => return unsupported(format!("a thread that was stopped from outside: {status:?}")),
        }
    }
    if let error @ ..0 = tracee.registers().doing(&action)?.rax as i64 {
        return Ok(Err(Errno::from_raw(-error as i32)).doing(&action)?);
    }
    ptrace::write(tracee.0, rip as _, header).doing(&action)?;
    tracee.replace_mask(mask).doing(&action)?;
    Ok(tracee.set_registers(&registers).doing(&action)?)
}
