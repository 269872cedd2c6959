//! The frames of a Python script.
//!
//! Their layout in memory changes with each release. But the module `faulthandler` has a function that prints them, and that is
//! made to run at any moment: it takes no lock and allocates nothing. The tracer lets a stopped thread call that function, takes the
//! text from its writes, and puts the thread back as it was.

use std::path::Path;

use nix::libc::{self, SIGSEGV};
use nix::sys::ptrace::{self, regset::NT_PRFPREG};

use super::code::{is_of_library, short_path};
use crate::error::Context;
use crate::kernel::{Registers, Status, Tracee};
use crate::stack::{Frame, Stack};
use crate::tracer::signals::bit;
use crate::tracer::watchdog::Watchdog;
use crate::tracer::{Result, unsupported};
use crate::view::View;

pub const FUNCTIONS: [&str; 2] = ["PyGILState_GetThisThreadState", "_Py_DumpTraceback"];

/// It is empty for a thread without a script.
pub fn stack(tracee: Tracee, watchdog: Watchdog, [this_thread, dump]: [u64; 2], view: &View) -> Result<Stack> {
    let action = "ask Python for its frames";
    let Ok(saved) = tracee.registers() else { return Ok(Stack::default()) };
    let stands_before_call = saved.orig_rax != u64::MAX && saved.rax as i64 == -i64::from(libc::ENOSYS);
    let vectors = ptrace::getregset::<NT_PRFPREG>(tracee.0).doing(action)?;
    // A function returns to the address 0, and so ends with SIGSEGV.
    let rsp = (saved.rsp.wrapping_sub(1024) & !15).wrapping_sub(8);
    if ptrace::write(tracee.0, rsp as _, 0).is_err() {
        return Ok(Stack::default());
    }
    let mask = tracee.replace_mask(!bit(SIGSEGV)).doing(action)?;
    let mut text = Vec::new();
    let mut call = |rip, [rdi, rsi]: [u64; 2]| -> Result<Option<u64>> {
        let mut registers = Registers { rip, rsp, rdi, rsi, orig_rax: u64::MAX, ..saved };
        loop {
            tracee.set_registers(&registers).and_then(|()| tracee.resume(0)).doing(action)?;
            let status = watchdog.wait(tracee, None)?;
            registers = tracee.registers().doing(action)?;
            if status != Status::BeforeCall || registers.orig_rax as i64 != libc::SYS_write {
                return Ok((registers.rip == 0).then_some(registers.rax));
            }
            text.extend(tracee.read(registers.rsi, registers.rdx as usize).doing(action)?);
            (registers.rax, registers.orig_rax) = (registers.rdx, u64::MAX);
        }
    };
    if let Some(thread @ 1..) = call(this_thread, [0, 0])? {
        call(dump, [libc::STDERR_FILENO as u64, thread])?;
    }
    if stands_before_call {
        let before = Registers { rip: saved.rip - 2, rax: saved.orig_rax, orig_rax: u64::MAX, ..saved };
        tracee.set_registers(&before).and_then(|()| tracee.resume(0)).doing(action)?;
        if watchdog.wait(tracee, None)? != Status::BeforeCall {
            return unsupported("a thread that was stopped from outside");
        }
    }
    ptrace::setregset::<NT_PRFPREG>(tracee.0, vectors).and_then(|()| tracee.set_registers(&saved)).doing(action)?;
    tracee.replace_mask(mask).doing(action)?;
    Ok(Stack(String::from_utf8_lossy(&text).lines().filter_map(|line| frame(line, view)).collect()))
}

/// Reads a line like `File "/shop/shop.py", line 12 in buy`.
fn frame(line: &str, view: &View) -> Option<Frame> {
    let (path, rest) = line.trim_start().strip_prefix("File \"")?.rsplit_once("\", line ")?;
    let (number, function) = rest.split_once(" in ")?;
    let is_own = !is_of_library(Path::new(path)) && !path.starts_with("<frozen");
    Some(Frame {
        function: function.into(),
        place: format!("{}:{number}", short_path(path.as_ref(), view).display()),
        is_own,
    })
}
