//! A traced thread: its stops, its signals and its memory.
//!
//! Signals are numbers here, because the type of `nix` has no real-time signals, which thread libraries use.

use std::ffi::OsString;
use std::io::{IoSlice, IoSliceMut};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;

use super::{Registers, done};

const LONGEST_INSTRUCTION: usize = 15;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tracee(pub Pid);

/// Why a thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    BeforeCall,
    AfterCall,
    /// It has started a thread or a process. After `vfork`, it cannot go on until that has run a program or ended.
    Cloned {
        is_vfork: bool,
    },
    Executed,
    /// It is about to get this signal.
    Signal(i32),
    Exited(i32),
    Killed(i32),
}

impl Tracee {
    pub fn wait(self) -> nix::Result<Status> {
        let mut status = 0;
        done(unsafe { libc::waitpid(self.0.as_raw(), &raw mut status, libc::__WALL) })?;
        Ok(match status >> 16 {
            _ if libc::WIFEXITED(status) => Status::Exited(libc::WEXITSTATUS(status)),
            _ if libc::WIFSIGNALED(status) => Status::Killed(libc::WTERMSIG(status)),
            libc::PTRACE_EVENT_SECCOMP => Status::BeforeCall,
            libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK => Status::Cloned { is_vfork: false },
            libc::PTRACE_EVENT_VFORK => Status::Cloned { is_vfork: true },
            libc::PTRACE_EVENT_EXEC => Status::Executed,
            _ if libc::WSTOPSIG(status) == libc::SIGTRAP | 0x80 => Status::AfterCall,
            _ => Status::Signal(libc::WSTOPSIG(status)),
        })
    }

    /// Lets it go on with a signal, or with none for 0.
    pub fn resume(self, signal: i32) -> nix::Result<()> {
        done(unsafe { libc::ptrace(libc::PTRACE_CONT, self.0.as_raw(), 0_u64, i64::from(signal)) })
    }

    /// Like [`Tracee::resume`], but it stops with SIGTRAP after one instruction, or at the start of the signal's handler.
    pub fn step(self, signal: i32) -> nix::Result<()> {
        done(unsafe { libc::ptrace(libc::PTRACE_SINGLESTEP, self.0.as_raw(), 0_u64, i64::from(signal)) })
    }

    pub fn send(self, signal: i32) -> nix::Result<()> {
        done(unsafe { libc::syscall(libc::SYS_tkill, self.0.as_raw(), signal) })
    }

    pub fn registers(self) -> nix::Result<Registers> {
        ptrace::getregs(self.0)
    }

    /// A set of registers as a core file has it, by the type of its note.
    pub fn register_bytes(self, set: u64) -> nix::Result<Vec<u8>> {
        let mut bytes = vec![0_u8; size_of::<libc::user_fpregs_struct>()];
        let mut buffer = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
        // SAFETY: The kernel writes at most so many bytes, and tells their number.
        done(unsafe { libc::ptrace(libc::PTRACE_GETREGSET, self.0.as_raw(), set, &raw mut buffer) })?;
        bytes.truncate(buffer.iov_len);
        Ok(bytes)
    }

    /// The `siginfo_t` of its stop.
    pub fn signal_description(self) -> nix::Result<[u8; size_of::<libc::siginfo_t>()]> {
        let mut bytes = [0; _];
        done(unsafe { libc::ptrace(libc::PTRACE_GETSIGINFO, self.0.as_raw(), 0_u64, &raw mut bytes) }).map(|()| bytes)
    }

    pub fn set_registers(self, registers: &Registers) -> nix::Result<()> {
        ptrace::setregs(self.0, *registers)
    }

    /// For a thread with SIGSEGV: the address within its next instruction that it had no right to use, if that is the cause.
    pub fn refused_fetch(self) -> nix::Result<Option<u64>> {
        const SEGV_ACCERR: i32 = 2;
        let (signal, start) = (ptrace::getsiginfo(self.0)?, self.registers()?.rip);
        // SAFETY: With this code, the union holds an address.
        let address = (signal.si_code == SEGV_ACCERR).then(|| unsafe { signal.si_addr() } as u64);
        Ok(address.filter(|address| address.wrapping_sub(start) < LONGEST_INSTRUCTION as u64))
    }

    /// Enough bytes for any instruction, or fewer where the memory ends.
    pub fn read_code(self, address: u64) -> Vec<u8> {
        (1..=LONGEST_INSTRUCTION).rev().find_map(|len| self.read(address, len).ok()).unwrap_or_default()
    }

    /// Changes a byte if it has the old value, even in read-only memory. The process gets a private copy of that page.
    pub fn replace_code(self, address: u64, old: u8, new: u8) -> nix::Result<()> {
        let (start, position) = (address & !7, address as usize & 7);
        let mut word = ptrace::read(self.0, start as _)?.to_ne_bytes();
        if word[position] != old || old == new {
            return Ok(());
        }
        word[position] = new;
        ptrace::write(self.0, start as _, i64::from_ne_bytes(word))
    }

    /// Sets the blocked signals, and returns those from before.
    pub fn replace_mask(self, mask: u64) -> nix::Result<u64> {
        let (tid, mut old) = (self.0.as_raw(), 0_u64);
        done(unsafe { libc::ptrace(libc::PTRACE_GETSIGMASK, tid, size_of::<u64>(), &raw mut old) })?;
        done(unsafe { libc::ptrace(libc::PTRACE_SETSIGMASK, tid, size_of::<u64>(), &raw const mask) })?;
        Ok(old)
    }

    pub fn read(self, address: u64, len: usize) -> nix::Result<Vec<u8>> {
        let mut bytes = vec![0; len];
        let remote = [RemoteIoVec { base: address as usize, len }];
        let read = process_vm_readv(self.0, &mut [IoSliceMut::new(&mut bytes)], &remote)?;
        if read == len { Ok(bytes) } else { Err(Errno::EFAULT) }
    }

    /// The bytes up to the first page that cannot be read.
    pub fn read_some(self, address: u64, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        let remote = [RemoteIoVec { base: address as usize, len }];
        let read = process_vm_readv(self.0, &mut [IoSliceMut::new(&mut bytes)], &remote);
        bytes.truncate(read.unwrap_or(0));
        bytes
    }

    pub fn write(self, address: u64, bytes: &[u8]) -> nix::Result<()> {
        let remote = [RemoteIoVec { base: address as usize, len: bytes.len() }];
        if process_vm_writev(self.0, &[IoSlice::new(bytes)], &remote)? == bytes.len() {
            Ok(())
        } else {
            Err(Errno::EFAULT)
        }
    }

    pub fn read_u32(self, address: u64) -> nix::Result<u32> {
        Ok(u32::from_ne_bytes(self.read(address, 4)?.as_chunks().0[0]))
    }

    /// Most structures of the kernel consist of words of 64 bits.
    pub fn read_words<const N: usize>(self, address: u64) -> nix::Result<[u64; N]> {
        let bytes = self.read(address, 8 * N)?;
        Ok(std::array::from_fn(|position| u64::from_ne_bytes(bytes.as_chunks().0[position])))
    }

    /// Writes nothing to a null pointer, which stands for a result that the caller does not want.
    pub fn write_words<const N: usize>(self, address: u64, words: [u64; N]) -> nix::Result<()> {
        if address == 0 { Ok(()) } else { self.write(address, words.map(u64::to_ne_bytes).as_flattened()) }
    }

    pub fn read_path(self, address: u64) -> nix::Result<PathBuf> {
        let mut path = Vec::new();
        while path.len() < libc::PATH_MAX as usize {
            // An aligned piece does not reach into the next page, which may be missing.
            let at = address + path.len() as u64;
            let piece = self.read(at, 256 - at as usize % 256)?;
            path.extend(piece.iter().take_while(|byte| **byte != 0));
            if piece.contains(&0) {
                return Ok(OsString::from_vec(path).into());
            }
        }
        Err(Errno::ENAMETOOLONG)
    }

    /// The way from the tracer to a path of the thread, whose mounts may differ. A relative one begins at `start` in `/proc`.
    pub fn reach(self, start: &str, path: &Path) -> PathBuf {
        match path.strip_prefix("/") {
            Ok(rest) => self.proc("root").join(rest),
            Err(_) => self.proc(start).join(path),
        }
    }

    /// The path of one of its files in `/proc`.
    pub fn proc(self, name: impl std::fmt::Display) -> PathBuf {
        format!("/proc/{}/{name}", self.0).into()
    }
}
