//! The mappings of a process, as `/proc` lists them.

use std::ffi::OsStr;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use super::Result;
use crate::error::Context;
use crate::kernel::Tracee;

pub struct Mapping {
    pub addresses: Range<u64>,
    /// Such as `r-xp`.
    pub rights: String,
    pub offset: u64,
    pub device: u64,
    /// 0 without a file.
    pub inode: u64,
    pub name: PathBuf,
}

pub fn mappings(tracee: Tracee) -> Result<Vec<Mapping>> {
    let maps = std::fs::read(tracee.proc("maps")).doing("read the mappings of a process")?;
    Ok(maps.split(|byte| *byte == b'\n').filter_map(parse).collect())
}

// 7ffff7fb8000-7ffff7fbf000 rw-s 00000000 00:1a 1234 /dev/shm/name
fn parse(line: &[u8]) -> Option<Mapping> {
    let hex = |text| u64::from_str_radix(text, 16).ok();
    let mut fields = line.splitn(6, |byte| *byte == b' ');
    let mut text = || str::from_utf8(fields.next()?).ok();
    let [addresses, rights, offset, device, inode] = [text()?, text()?, text()?, text()?, text()?];
    let (start, end) = addresses.split_once('-')?;
    let (major, minor) = device.split_once(':')?;
    Some(Mapping {
        addresses: hex(start)?..hex(end)?,
        rights: rights.into(),
        offset: hex(offset)?,
        device: nix::sys::stat::makedev(hex(major)?, hex(minor)?),
        inode: inode.parse().ok()?,
        name: OsStr::from_bytes(fields.next().unwrap_or_default().trim_ascii_start()).into(),
    })
}
