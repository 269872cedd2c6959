//! The tracer's copies of the descriptors of a process.
//!
//! To take a copy, look at it and close it costs three system calls, and a server uses the same few sockets all the time. So the
//! copies are cached until the process closes the originals. Regular files are not, because their lengths change.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::rc::Rc;

use nix::sys::stat::{FileStat, fstat};
use nix::unistd::Pid;

use crate::error::{Context, Error};
use crate::kernel::Descriptors;

/// A copy of a descriptor of the program.
#[derive(Clone)]
pub struct Descriptor {
    pub fd: Rc<OwnedFd>,
    pub status: FileStat,
}

impl Descriptor {
    /// `kind` is one of the constants `S_IF…`.
    pub fn is(&self, kind: u32) -> bool {
        self.status.st_mode & nix::libc::S_IFMT == kind
    }

    /// Whether it is of a kind without inodes of its own, such as `signalfd`.
    pub fn is_anonymous(&self, kind: &str) -> bool {
        let name = std::fs::read_link(format!("/proc/self/fd/{}", self.fd.as_raw_fd()));
        name.is_ok_and(|name| name.as_os_str() == &*format!("anon_inode:[{kind}]"))
    }

    /// Opens a regular file anew for reading. Unlike a copy, that shares neither the program's position nor its lock.
    pub fn reopen(&self) -> Result<File, Error> {
        File::open(format!("/proc/self/fd/{}", self.fd.as_raw_fd())).doing("open a file of the program")
    }
}

pub struct DescriptorCache {
    originals: Descriptors,
    copies: RefCell<BTreeMap<i32, Descriptor>>,
}

impl DescriptorCache {
    pub fn of(process: Pid) -> nix::Result<Self> {
        Ok(Self { originals: Descriptors::of(process)?, copies: RefCell::default() })
    }

    pub fn get(&self, number: i32) -> nix::Result<Descriptor> {
        if let Some(copy) = self.copies.borrow().get(&number) {
            return Ok(copy.clone());
        }
        let fd = self.originals.copy(number)?;
        let copy = Descriptor { status: fstat(&fd)?, fd: Rc::new(fd) };
        if !copy.is(nix::libc::S_IFREG) {
            self.copies.borrow_mut().insert(number, copy.clone());
        }
        Ok(copy)
    }

    /// For a process that may have closed a descriptor. A copy would keep its file open.
    pub fn clear(&mut self) {
        self.copies.get_mut().clear();
    }
}
