//! Memory that the tracer shares with all programs: the time, and code that reads it without a stop.
//!
//! Only one thread runs at a time, so one copy serves all hosts. The tracer sets it before a thread runs, and learns afterwards
//! how often it was read. After [`READS`] reads the code makes the real call, so a loop that waits for the clock lets others run.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use nix::libc;
use syscalls::Sysno;

/// The file has a page of code, and then a page of data. They are apart, because a write beside running code is slow.
pub const PATH: &str = "/dev/.clock";
pub const LEN: usize = 2 * PAGE;
const PAGE: usize = 4096;

/// The offset of each function in the file.
pub const FUNCTIONS: [(Sysno, u64); 3] = [(Sysno::clock_gettime, 0), (Sysno::gettimeofday, 256), (Sysno::time, 512)];

const READS: u64 = 64;

/// A read takes a true microsecond, in which even the slowest clock advances so much. So no clock goes back at the next stop.
const STEP_NANOS: u64 = 500;

const WALL_CLOCKS: u32 = 1 << libc::CLOCK_REALTIME | 1 << libc::CLOCK_REALTIME_COARSE;
const STEADY_CLOCKS: u32 = 1 << libc::CLOCK_MONOTONIC
    | 1 << libc::CLOCK_MONOTONIC_RAW
    | 1 << libc::CLOCK_MONOTONIC_COARSE
    | 1 << libc::CLOCK_BOOTTIME;

// The supervisor only copies this code. It uses no stack, and only registers that a C function may change.
std::arch::global_asm!(
    r"
    .pushsection .rodata.orrery_clock_code
    .globl ORRERY_CLOCK_CODE
    ORRERY_CLOCK_CODE:
    .Lclock_code:

    // Reads the clock at the offset rcx of the data: seconds into rax, nanoseconds into rdx. Keeps rax if it traps.
    .macro orrery_read_clock
        lea r8, [rip + .Lclock_code + {page}]
        cmp qword ptr [r8], 0
        je .Lclock_trap
        dec qword ptr [r8]
        mov rdx, [r8 + 24]
        add [r8 + 8], rdx
        add [r8 + 16], rdx
        mov rax, [r8 + rcx]
        xor edx, edx
        mov ecx, 1000000000
        div rcx
    .endm

        mov eax, {clock_gettime}
        cmp edi, 32
        jae .Lclock_trap
        mov ecx, 8
        mov edx, {steady}
        bt edx, edi
        jc 2f
        mov ecx, 16
        mov edx, {wall}
        bt edx, edi
        jnc .Lclock_trap
    2:  orrery_read_clock
        mov [rsi], rax
        mov [rsi + 8], rdx
        xor eax, eax
        ret
    .Lclock_trap:
        syscall
        ret

    .org {second}
        mov eax, {gettimeofday}
        test rdi, rdi
        jz .Lclock_trap
        test rsi, rsi
        jnz .Lclock_trap
        mov ecx, 16
        orrery_read_clock
        mov [rdi], rax
        mov eax, edx
        xor edx, edx
        mov ecx, 1000
        div ecx
        mov [rdi + 8], rax
        xor eax, eax
        ret

    .org {third}
        mov eax, {time}
        mov ecx, 16
        orrery_read_clock
        test rdi, rdi
        jz 3f
        mov [rdi], rax
    3:  ret

    .org {page}
    .popsection
    ",
    page = const PAGE,
    steady = const STEADY_CLOCKS,
    wall = const WALL_CLOCKS,
    second = const FUNCTIONS[1].1,
    third = const FUNCTIONS[2].1,
    clock_gettime = const libc::SYS_clock_gettime,
    gettimeofday = const libc::SYS_gettimeofday,
    time = const libc::SYS_time,
);

// SAFETY: The assembly above defines exactly these bytes, in a read-only section.
unsafe extern "C" {
    safe static ORRERY_CLOCK_CODE: [u8; PAGE];
}

/// The times are in nanoseconds.
#[repr(C)]
pub struct ClockPage {
    reads_left: AtomicU64,
    monotonic: AtomicU64,
    wall: AtomicU64,
    step: AtomicU64,
}

impl ClockPage {
    pub fn create() -> io::Result<&'static Self> {
        let mut file = File::create_new(PATH)?;
        file.write_all(&ORRERY_CLOCK_CODE)?;
        file.set_len(LEN as u64)?;
        let (rights, fd) = (libc::PROT_READ | libc::PROT_WRITE, file.as_raw_fd());
        let data = unsafe { libc::mmap(std::ptr::null_mut(), PAGE, rights, libc::MAP_SHARED, fd, PAGE as i64) };
        // SAFETY: The page is never unmapped, all its values are valid, and atomics may change behind a reference.
        if data == libc::MAP_FAILED { Err(io::Error::last_os_error()) } else { Ok(unsafe { &*data.cast() }) }
    }

    pub fn set(&self, monotonic: Duration, wall: Duration) {
        self.reads_left.store(READS, Relaxed);
        self.monotonic.store(monotonic.as_nanos() as u64, Relaxed);
        self.wall.store(wall.as_nanos() as u64, Relaxed);
        self.step.store(STEP_NANOS, Relaxed);
    }

    /// Until it is set again, all reads find the same time.
    pub fn freeze(&self) {
        self.step.store(0, Relaxed);
    }

    /// Since it was set.
    pub fn reads(&self) -> u64 {
        READS.saturating_sub(self.reads_left.load(Relaxed))
    }
}
