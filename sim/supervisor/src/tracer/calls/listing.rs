//! Lists directories in the order of the hashes of their names, as ext4 does, but with the same hashes on all machines.
//!
//! The position of a descriptor is the least hash that is still to come. So a program can change a directory while it lists it.

use std::ffi::OsString;
use std::os::fd::AsRawFd as _;

use nix::errno::Errno;
use nix::fcntl::AtFlags;
use nix::libc;
use nix::sys::stat::fstatat;
use nix::unistd::{Whence, lseek};
use xxhash_rust::xxh3::xxh3_64;

use super::Descriptor;
use crate::error::Context;
use crate::tracer::{Call, Result, Step, Tracer};

/// The position after the last entry. All file systems can seek to it.
const END: i64 = 1 << 30;

/// An entry begins with its inode, the next position, its own length and its type.
const HEADER_LEN: usize = 19;

fn entry_len(name: &OsString) -> usize {
    (HEADER_LEN + name.len() + 1).next_multiple_of(8)
}

/// The names from a position on, with their positions.
fn names(directory: &Descriptor, from: i64) -> std::io::Result<Vec<(i64, OsString)>> {
    let mut names = vec![(0, ".".into()), (1, "..".into())];
    for entry in std::fs::read_dir(format!("/proc/self/fd/{}", directory.fd.as_raw_fd()))? {
        let name = entry?.file_name();
        names.push((2 + (xxh3_64(name.as_encoded_bytes()) % (END as u64 - 2)) as i64, name));
    }
    names.retain(|(position, _)| *position >= from);
    names.sort();
    Ok(names)
}

impl Tracer {
    pub(super) fn list(&mut self, call: &mut Call) -> Result<Step> {
        let directory = self.first_descriptor(call)?;
        if !directory.is(libc::S_IFDIR) || directory.status.st_dev == self.inodes.proc {
            return list_in_kernel(call);
        }
        let mut position = lseek(&directory.fd, 0, Whence::SeekCur)?;
        if position >= END {
            return Ok(Step::Answer(0));
        }
        let names = names(&directory, position).map_err(|error| Errno::try_from(error).unwrap_or(Errno::EIO))?;
        let mut entries = Vec::new();
        // No position lies between two names with one hash.
        let mut groups = names.chunk_by(|one, other| one.0 == other.0).peekable();
        while let Some(group) = groups.next() {
            if entries.len() + group.iter().map(|(_, name)| entry_len(name)).sum::<usize>() > call.int(2) as usize {
                if entries.is_empty() {
                    return Err(Errno::EINVAL.into());
                }
                break;
            }
            position = groups.peek().map_or(END, |next| next[0].0);
            for (_, name) in group {
                let file = fstatat(&directory.fd, name.as_os_str(), AtFlags::AT_SYMLINK_NOFOLLOW);
                let (inode, kind) = file
                    .map_or((1, libc::DT_UNKNOWN), |file| (self.inodes.number_of(&file), (file.st_mode >> 12) as u8));
                let end = entries.len() + entry_len(name);
                entries.extend_from_slice(&inode.to_ne_bytes());
                entries.extend_from_slice(&position.to_ne_bytes());
                entries.extend_from_slice(&(entry_len(name) as u16).to_ne_bytes());
                entries.push(kind);
                entries.extend_from_slice(name.as_encoded_bytes());
                entries.resize(end, 0);
            }
        }
        call.tracee.write(call.args[1], &entries)?;
        lseek(&directory.fd, position, Whence::SeekSet).doing("move within a directory")?;
        Ok(Step::Answer(entries.len() as i64))
    }
}

/// Programs rely on the kernel's order in `/proc`, where all files have the inode 1.
fn list_in_kernel(call: &mut Call) -> Result<Step> {
    let len = call.run()?;
    let (mut entries, mut at) = (call.tracee.read(call.args[1], len.max(0) as usize)?, 0);
    while let Some((inode, rest)) = entries[at..].split_first_chunk_mut() {
        *inode = 1_u64.to_ne_bytes();
        at += usize::from(u16::from_ne_bytes([rest[8], rest[9]]));
    }
    call.tracee.write(call.args[1], &entries)?;
    Ok(Step::Answer(len))
}
