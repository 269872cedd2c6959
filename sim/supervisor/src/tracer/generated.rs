//! Imitates instructions in code that no file holds. The JVM, for example, writes its `cpuid` into memory and calls it at once.
//!
//! A program has to know the processor before it compiles anything, so it asks in the first code that it generates. Memory that
//! it maps as both writable and executable therefore begins without the second right. When a thread jumps there, the tracer
//! grants that right, follows the thread step by step, and takes the right back when the thread leaves. After [`STEPS`]
//! instructions in a process, the right stays, and generated code runs at full speed.

use std::ops::Range;

use nix::libc::{self, PROT_EXEC, PROT_READ, PROT_WRITE};
use syscalls::Sysno;

use super::mappings::mappings;
use super::stepping::{Stepper, enters_kernel, inject};
use super::{Call, Result, Tracer};
use crate::error::Context;
use crate::kernel::{Status, Tracee};

const STEPS: u32 = 1000;

const DATA: i32 = PROT_READ | PROT_WRITE;
const CODE: i32 = DATA | PROT_EXEC;

#[derive(Clone, Default)]
pub struct GeneratedCode {
    /// Whether the process has ever got less than the rights that it asked for.
    is_guarded: bool,
    steps: u32,
    /// The memory that is executable until the thread leaves it.
    entered: Option<Range<u64>>,
}

impl Tracer {
    fn generated_code(&mut self, tracee: Tracee) -> &mut GeneratedCode {
        let process = self.thread(tracee).process;
        &mut self.process(process).generated_code
    }

    pub(super) fn map_generated_code(&mut self, call: &mut Call) -> Result<i64> {
        let code = self.generated_code(call.tracee);
        if call.int(2) != CODE || code.steps >= STEPS {
            return call.run();
        }
        code.is_guarded = true;
        call.run_with(2, DATA as u64)
    }

    /// For a thread with SIGSEGV. If it has jumped into generated code, runs that. Returns the next signal, which is 0 for none.
    pub(super) fn enter_generated_code(&mut self, tracee: Tracee) -> Result<i32> {
        if !self.generated_code(tracee).is_guarded {
            return Ok(libc::SIGSEGV);
        }
        let Some(address) = tracee.refused_fetch().doing("look at a signal")? else { return Ok(libc::SIGSEGV) };
        let mapping = mappings(tracee)?.into_iter().find(|mapping| mapping.addresses.contains(&address));
        let Some(mapping) = mapping.filter(|mapping| mapping.rights == "rw-p" && mapping.inode == 0) else {
            return Ok(libc::SIGSEGV);
        };
        self.set_rights(tracee, &mapping.addresses, CODE)?;
        let stepper = Stepper::new(tracee, self.watchdog)?;
        while self.generated_code(tracee).steps < STEPS {
            self.generated_code(tracee).steps += 1;
            let (registers, instruction) = stepper.position()?;
            if !mapping.addresses.contains(&registers.rip) || self.thread(tracee).wait.is_some() {
                return self.set_rights(tracee, &mapping.addresses, DATA).map(|()| 0);
            }
            if enters_kernel(&instruction) {
                break;
            }
            if !self.imitate_instruction(tracee)?
                && let Some(Status::Signal(signal)) = stepper.step()?
            {
                self.generated_code(tracee).entered = Some(mapping.addresses);
                return Ok(signal);
            }
        }
        Ok(0)
    }

    /// For a thread that a fault may have taken from generated code to a handler.
    pub(super) fn leave_generated_code(&mut self, tracee: Tracee) -> Result<()> {
        let entered = self.generated_code(tracee).entered.take();
        entered.map_or(Ok(()), |addresses| self.set_rights(tracee, &addresses, DATA))
    }

    fn set_rights(&self, tracee: Tracee, addresses: &Range<u64>, rights: i32) -> Result<()> {
        inject(
            tracee,
            self.watchdog,
            Sysno::mprotect,
            [addresses.start, addresses.end - addresses.start, rights as u64],
        )
    }
}
