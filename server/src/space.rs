//! How `node.json` is written on a full disk. Unlike the log and the store it cannot wait in memory, because peers rely on it.

use std::time::Duration;

use engine::disk::{self, Disk, ErrorKind, Reserve};

use crate::directory;
use crate::failure::Error;
use crate::runtime::Runtime;

/// Enough for `node.json` with the marks of all starts that it remembers.
const DESCRIPTION_SPACE: u64 = 64 << 10;

/// Repeats a write that finds no space, for as long as the node's reserve can give some.
pub fn with_reserve(disk: &impl Disk, write: impl Fn() -> Result<(), disk::Error>) -> Result<(), disk::Error> {
    loop {
        match write() {
            Err(error) if error.kind == ErrorKind::NoSpace && Reserve::open(disk.clone())?.release()? => {}
            result => return result,
        }
    }
}

/// Waits until a node can note its start. That takes time only if even its reserve is gone.
pub async fn wait_for_room(disk: &impl Disk, runtime: &dyn Runtime) -> Result<(), engine::node::Error> {
    let is_full = || -> Result<bool, disk::Error> {
        // One file of the reserve may free nothing, because a power loss can leave it empty.
        while disk.free_space()?.is_some_and(|free| free < DESCRIPTION_SPACE) {
            if !Reserve::open(disk.clone())?.release()? {
                return Ok(true);
            }
        }
        Ok(false)
    };
    if is_full()? {
        tracing::error!("the disk is full, and the node has no reserve left: it starts as soon as you free some space");
    }
    while is_full()? {
        runtime.sleep(Duration::from_millis(250)).await;
    }
    Ok(())
}

/// Whether `node.json` has found space. Other errors stay errors.
pub fn fits(stored: Result<(), Error>) -> Result<bool, Error> {
    match stored {
        Err(Error::Directory(directory::Error::Disk { reason, .. })) if reason.kind == ErrorKind::NoSpace => Ok(false),
        stored => stored.map(|()| true),
    }
}

#[cfg(test)]
mod tests {
    use engine::disk::MemDisk;

    use super::*;

    #[test]
    fn a_write_gets_the_reserve_until_none_is_left() {
        let disk = MemDisk::new();
        disk.create_dir("reserve").unwrap();
        disk.open("reserve/0").unwrap();
        disk.open("reserve/1").unwrap();
        let full = || Err(disk::Error::new("write", "node.json", ErrorKind::NoSpace));
        with_reserve(&disk, || if disk.exists("reserve/1")? { full() } else { Ok(()) }).unwrap();
        assert_eq!(disk.list("reserve").unwrap(), ["0"]);
        assert_eq!(with_reserve(&disk, full), full());
    }
}
