//! Writes a core file in the format of Linux, see core(5) and elf(5), which gdb and lldb read.
//!
//! A header lists one segment of notes, and one segment for each mapping. The notes have the registers of each thread and the names of
//! the mapped files. A debugger takes code from these files, so it does not see the supervisor's traps. Pages of zeros stay holes.

use std::fs::File;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;

use elf::abi::{
    EM_X86_64, ET_CORE, NT_AUXV, NT_FILE, NT_PRFPREG, NT_PRPSINFO, NT_PRSTATUS, NT_SIGINFO, PT_LOAD, PT_NOTE,
};
use nix::libc;
use nix::unistd::Pid;

use crate::contents::PAGE;
use crate::error::Context;
use crate::kernel::Tracee;
use crate::tracer::Result;
use crate::tracer::mappings::{Mapping, mappings};
use crate::view::View;

const HEADER: usize = 64;
const SEGMENT_HEADER: usize = 56;

/// A larger mapping only reserves addresses, as the shadow memory of a sanitizer does.
const MAX_MAPPING: u64 = 4 << 30;
const CHUNK: u64 = 1 << 20;

fn words(words: &[u64]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_le_bytes()).collect()
}

fn note(kind: u64, body: &[u8]) -> Vec<u8> {
    let header = [5, body.len() as u32, kind as u32].map(u32::to_le_bytes);
    let mut note = [header.as_flattened(), b"CORE\0\0\0\0", body].concat();
    note.resize(note.len().next_multiple_of(4), 0);
    note
}

/// A structure of so many bytes, with these fields at their offsets.
fn structure(len: usize, fields: &[(usize, &[u8])]) -> Vec<u8> {
    let mut bytes = vec![0; len];
    for (offset, field) in fields {
        bytes[*offset..][..field.len()].copy_from_slice(field);
    }
    bytes
}

fn notes(process: Pid, threads: &[Tracee], all: &[Mapping], view: &View) -> Result<Vec<u8>> {
    let first = threads[0];
    let read = |name| std::fs::read(first.proc(name)).doing("describe a process in its core file");
    let (name, mut command) = (read("comm")?, read("cmdline")?);
    command.truncate(79);
    command.iter_mut().filter(|byte| **byte == 0).for_each(|byte| *byte = b' ');
    // These are the fields `pr_pid`, `pr_fname` and `pr_psargs` of `elf_prpsinfo`.
    let about = structure(136, &[(24, &process.as_raw().to_le_bytes()), (40, name.trim_ascii_end()), (56, &command)]);
    let files: Vec<&Mapping> = all.iter().filter(|mapping| mapping.inode != 0).collect();
    let mut listing = words(&[files.len() as u64, PAGE as u64]);
    for Mapping { addresses, offset, .. } in &files {
        listing.extend(words(&[addresses.start, addresses.end, offset / PAGE as u64]));
    }
    for Mapping { name, .. } in &files {
        listing.extend(view.real_path(name).as_os_str().as_bytes().iter().chain(&[0]));
    }
    let mut notes = [note(NT_PRPSINFO, &about), note(NT_AUXV, &read("auxv")?), note(NT_FILE, &listing)].concat();
    for thread in threads {
        let action = "read the registers of a thread";
        let description = thread.signal_description().doing(action)?;
        // The stops of the tracer look like SIGTRAP. lldb shows only threads that have a signal, so the others get SIGSTOP.
        let has_signal = *thread == first && !matches!(description[0].into(), libc::SIGTRAP | 0);
        let signal = if has_signal {
            description[0]
        } else if *thread == first {
            libc::SIGSTOP as u8
        } else {
            0
        };
        let registers = thread.register_bytes(NT_PRSTATUS).doing(action)?;
        // These are the fields `si_signo`, `pr_cursig`, `pr_pid` and `pr_reg` of `elf_prstatus`.
        let fields: [(usize, &[u8]); 4] =
            [(0, &[signal]), (12, &[signal]), (32, &thread.0.as_raw().to_le_bytes()), (112, &registers)];
        notes.extend(note(NT_PRSTATUS, &structure(336, &fields)));
        notes.extend(note(NT_PRFPREG, &thread.register_bytes(NT_PRFPREG).doing(action)?));
        if has_signal {
            notes.extend(note(NT_SIGINFO, &description));
        }
    }
    Ok(notes)
}

/// A debugger shows the first of the threads first.
pub fn write(file: &File, process: Pid, threads: &[Tracee], view: &View) -> Result<()> {
    let (tracee, action) = (threads[0], "write a core file in $TMPDIR");
    let all = mappings(tracee)?;
    let notes = notes(process, threads, &all, view)?;
    let start_of_notes = HEADER + SEGMENT_HEADER * (1 + all.len());
    let segment = |kind: u32, flags: u32, offset, address, [stored, len]: [u64; 2], alignment| {
        words(&[u64::from(flags) << 32 | u64::from(kind), offset, address, 0, stored, len, alignment])
    };
    let mut head = b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0".to_vec();
    head.extend([ET_CORE, EM_X86_64, 1, 0].map(u16::to_le_bytes).as_flattened());
    head.extend(words(&[0, HEADER as u64, 0]));
    let count = u16::try_from(1 + all.len()).doing("list the mappings of a process in a core file")?;
    head.extend([0, 0, HEADER as u16, SEGMENT_HEADER as u16, count, 0, 0, 0].map(u16::to_le_bytes).as_flattened());
    head.extend(segment(PT_NOTE, 0, start_of_notes as u64, 0, [notes.len() as u64, 0], 4));
    file.set_len(0).doing(action)?;
    let mut offset = (start_of_notes + notes.len()).next_multiple_of(PAGE) as u64;
    for Mapping { addresses, rights, inode, .. } in &all {
        let len = addresses.end - addresses.start;
        let is_stored = rights.starts_with('r') && (*inode == 0 || !rights.contains('x')) && len <= MAX_MAPPING;
        let stored = if is_stored { len } else { 0 };
        for start in (0..stored).step_by(CHUNK as usize) {
            // The kernel's own pages, and those behind the end of a file, cannot be read.
            let bytes = tracee.read_some(addresses.start + start, CHUNK.min(stored - start) as usize);
            for (page, at) in bytes.chunks(PAGE).zip((offset + start..).step_by(PAGE)) {
                if *page != [0; PAGE] {
                    file.write_all_at(page, at).doing(action)?;
                }
            }
        }
        let flags = rights.chars().zip([4, 2, 1]).filter(|(right, _)| *right != '-').map(|(_, flag)| flag).sum();
        head.extend(segment(PT_LOAD, flags, offset, addresses.start, [stored, len], PAGE as u64));
        offset += stored;
    }
    Ok(file.write_all_at(&[head, notes].concat(), 0).and_then(|()| file.set_len(offset)).doing(action)?)
}
