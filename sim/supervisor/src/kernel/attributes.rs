//! The extended attributes of a file. Only those named `user.…` count, because the others belong to the machine.

use std::collections::BTreeMap;
use std::path::Path;

use nix::errno::Errno;
use nix::{NixPath as _, libc};

use super::done;

/// The values by their names.
pub type Attributes = BTreeMap<Vec<u8>, Vec<u8>>;

/// Calls `fill` once for the length, and once for the bytes.
fn fetch(fill: impl Fn(&mut [u8]) -> isize) -> nix::Result<Vec<u8>> {
    let mut bytes = vec![0; Errno::result(fill(&mut []))? as usize];
    if !bytes.is_empty() {
        let len = Errno::result(fill(&mut bytes))?;
        bytes.truncate(len as usize);
    }
    Ok(bytes)
}

pub fn read(path: &Path) -> nix::Result<Attributes> {
    path.with_nix_path(|path| {
        // SAFETY: Each buffer comes with its length, and each name in the list ends with a zero.
        let names = match fetch(|list| unsafe { libc::listxattr(path.as_ptr(), list.as_mut_ptr().cast(), list.len()) })
        {
            Err(Errno::EOPNOTSUPP) => Vec::new(),
            names => names?,
        };
        let value = |name: &[u8]| {
            fetch(|to| unsafe { libc::getxattr(path.as_ptr(), name.as_ptr().cast(), to.as_mut_ptr().cast(), to.len()) })
        };
        let names = names.split(|byte| *byte == 0).filter(|name| name.starts_with(b"user."));
        names.map(|name| Ok((name.to_vec(), value(name)?))).collect()
    })?
}

/// Like `cp -a`, this leaves them out where a file system has none. That in memory has them since Linux 6.6.
pub fn write(path: &Path, attributes: &Attributes) -> nix::Result<()> {
    let result = path.with_nix_path(|path| {
        attributes.iter().try_for_each(|(name, value)| {
            // SAFETY: The value comes with its length.
            name.as_slice().with_nix_path(|name| {
                done(unsafe { libc::setxattr(path.as_ptr(), name.as_ptr(), value.as_ptr().cast(), value.len(), 0) })
            })?
        })
    })?;
    if result == Err(Errno::EOPNOTSUPP) { Ok(()) } else { result }
}
