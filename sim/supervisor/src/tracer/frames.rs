//! Gives the frames of signals one size on all machines.
//!
//! Before a handler runs, the kernel pushes the vector registers, whose size depends on the processor, and then a header that
//! points to them. The tracer moves that header further down, so the variables of the handler have the same addresses everywhere.

use std::mem::offset_of;

use nix::libc::{self, ucontext_t};
use nix::sys::ptrace;

use crate::kernel::{Registers, Tracee};
use crate::processor::model::SIGNAL_FRAME_SIZE;

/// The kernel's `rt_sigframe`: a return address, the context, and the description of the signal.
const HEADER_SIZE: usize = 440;

/// A function may use so many bytes below its stack pointer.
const RED_ZONE: u64 = 128;

/// For a thread at the first instruction of a handler. On a stack without enough room, the frame stays as it is.
pub fn pad_frame(tracee: Tracee) -> nix::Result<()> {
    let registers = tracee.registers()?;
    let Registers { rsp: header, rsi: description, rdx: context, .. } = registers;
    let [base, _, size] = tracee.read_words(context + offset_of!(ucontext_t, uc_stack) as u64)?;
    let [interrupted] =
        tracee.read_words(context + offset_of!(ucontext_t, uc_mcontext) as u64 + 8 * libc::REG_RSP as u64)?;
    let alternate = base..base.saturating_add(size);
    let has_switched = alternate.contains(&header) && !alternate.contains(&interrupted);
    let top = if has_switched { alternate.end } else { interrupted.saturating_sub(RED_ZONE) };
    // At the start of a function, the stack is aligned but for the return address.
    let rsp = top.saturating_sub(SIGNAL_FRAME_SIZE).next_multiple_of(16) + 8;
    // Unlike other ways into its memory, `ptrace` lets the stack of a process grow.
    let has_room = alternate.contains(&header) == alternate.contains(&rsp) && ptrace::read(tracee.0, rsp as _).is_ok();
    if rsp < header && has_room && tracee.write(rsp, &tracee.read(header, HEADER_SIZE)?).is_ok() {
        let distance = header - rsp;
        tracee.set_registers(&Registers { rsp, rsi: description - distance, rdx: context - distance, ..registers })?;
    }
    Ok(())
}
