//! The vDSO is a library that the kernel maps into each process, and that reads the real clock without a system call.
//!
//! To hide it is not enough, because some programs find it in other ways. So the tracer replaces the start of each function with
//! a real call. All processes have the same library, so the supervisor looks the functions up in its own.

use nix::libc;
use syscalls::Sysno;

/// For each function, its offset in the library and the eight bytes of its new code.
pub fn patches() -> Vec<(u64, [u8; 8])> {
    let call = |number: Sysno| {
        let [a, b, c, d] = number.id().to_le_bytes();
        // mov eax, number; syscall; ret
        [0xb8, a, b, c, d, 0x0f, 0x05, 0xc3]
    };
    let functions = [
        (c"__vdso_clock_gettime", call(Sysno::clock_gettime)),
        (c"__vdso_clock_getres", call(Sysno::clock_getres)),
        (c"__vdso_gettimeofday", call(Sysno::gettimeofday)),
        (c"__vdso_time", call(Sysno::time)),
        (c"__vdso_getcpu", call(Sysno::getcpu)),
        // mov rax, -ENOSYS; ret
        (c"__vdso_getrandom", [0x48, 0xc7, 0xc0, 0xda, 0xff, 0xff, 0xff, 0xc3]),
    ];
    // SAFETY: Nothing is loaded, and the addresses are not followed.
    let (start, library) = unsafe {
        (
            libc::getauxval(libc::AT_SYSINFO_EHDR),
            libc::dlopen(c"linux-vdso.so.1".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD),
        )
    };
    let found = functions.into_iter().map(|(name, code)| (unsafe { libc::dlsym(library, name.as_ptr()) } as u64, code));
    found.filter(|(address, _)| *address != 0).map(|(address, code)| (address - start, code)).collect()
}
