//! The vDSO is a library that the kernel maps into each process, and that reads the real clock without a system call.
//!
//! To hide it is not enough, because some programs find it in other ways. So the tracer replaces the start of each function with
//! a real call. All processes have the same library, so the supervisor looks the functions up in its own.
//! When a program first reads the clock, the functions for that become jumps to the [clock page](super::clock_page).

use std::ffi::CString;

use nix::libc;
use syscalls::Sysno;

use super::clock_page::FUNCTIONS;

/// How far behind the vDSO a program gets the clock page. That is in the gap below the stack, where Linux maps nothing.
pub const CLOCK_PAGE_OFFSET: u64 = 16 << 20;

/// The offset of a function in the library, and the eight bytes of its new code.
pub type Patch = (u64, [u8; 8]);

fn offset(function: Sysno) -> Option<u64> {
    let name = CString::new(format!("__vdso_{function}")).expect("a name has no zero");
    // SAFETY: Nothing is loaded, and the addresses are not followed.
    let (start, address) = unsafe {
        let library = libc::dlopen(c"linux-vdso.so.1".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD);
        (libc::getauxval(libc::AT_SYSINFO_EHDR), libc::dlsym(library, name.as_ptr()) as u64)
    };
    (address != 0).then(|| address - start)
}

pub fn real_calls() -> Vec<Patch> {
    let calls = [Sysno::clock_gettime, Sysno::clock_getres, Sysno::gettimeofday, Sysno::time, Sysno::getcpu];
    let calls = calls.map(|function| {
        let [a, b, c, d] = function.id().to_le_bytes();
        // mov eax, number; syscall; ret
        (function, [0xb8, a, b, c, d, 0x0f, 0x05, 0xc3])
    });
    // mov rax, -ENOSYS; ret
    let refusal = (Sysno::getrandom, [0x48, 0xc7, 0xc0, 0xda, 0xff, 0xff, 0xff, 0xc3]);
    calls.into_iter().chain([refusal]).filter_map(|(function, code)| Some((offset(function)?, code))).collect()
}

pub fn jumps() -> Vec<Patch> {
    let jump = |(function, target)| {
        let offset = offset(function)?;
        let [a, b, c, d] = ((CLOCK_PAGE_OFFSET + target - (offset + 5)) as u32).to_le_bytes();
        // jmp target. The `syscall; ret` of the real call remains, because threads may stand there.
        Some((offset, [0xe9, a, b, c, d, 0x0f, 0x05, 0xc3]))
    };
    FUNCTIONS.into_iter().filter_map(jump).collect()
}
