//! The files of `/etc` that the C library reads, and that differ between two installations of one system. All others stay.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::Path;

use nix::mount::{MsFlags, mount};

use super::Files;
use super::mounts::{entries, handle, show, show_entry, stack};

/// Where the fixed files are made.
const LAYER: &str = "/dev/.etc";

const TEXTS: [(&str, &str); 9] = [
    ("gai.conf", ""),
    ("group", "root:x:0:\nnogroup:x:65534:\n"),
    ("host.conf", "multi on\n"),
    ("hostname", "localhost\n"),
    ("hosts", "127.0.0.1 localhost\n"),
    ("machine-id", "0123456789abcdef0123456789abcdef\n"),
    ("nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\nprotocols: files\nservices: files\n"),
    ("passwd", "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/tmp:/bin/sh\n"),
    ("resolv.conf", "nameserver 127.0.0.1\n"),
];
const LINKS: [(&str, &str); 2] = [("localtime", "/usr/share/zoneinfo/UTC"), ("mtab", "/proc/self/mounts")];

/// It lists all installed libraries. The loader maps it before them, so its length decides their addresses.
const LOADER_CACHE: &str = "ld.so.cache";
const LOADER_CACHE_LEN: u64 = 1 << 20;

pub(super) fn is_fixed(path: &Path) -> bool {
    path.strip_prefix("/etc").is_ok_and(|name| Path::new(LAYER).join(name).metadata().is_ok_and(|file| file.is_file()))
}

pub(super) fn arrange(files: &Files<'_>) -> io::Result<()> {
    let (etc, layer) = (Path::new("/etc"), Path::new(LAYER));
    let is_shown = |name: &str| {
        let real = etc.join(name).canonicalize();
        real.is_ok_and(|real| files.shown.iter().any(|shown| shown == etc || *shown == real))
    };
    fs::create_dir(layer)?;
    for (name, text) in TEXTS.iter().filter(|(name, _)| !is_shown(name)) {
        fs::write(layer.join(name), text)?;
    }
    for (name, target) in LINKS.iter().filter(|(name, _)| !is_shown(name)) {
        symlink(target, layer.join(name))?;
    }
    if let Ok(mut cache) = File::open(etc.join(LOADER_CACHE)) {
        let mut padded = File::create(layer.join(LOADER_CACHE))?;
        let len = io::copy(&mut cache, &mut padded)?;
        padded.set_len(len.next_multiple_of(LOADER_CACHE_LEN))?;
    }
    let mut mounted = files.disks.iter().map(|(path, _)| *path).chain([files.working_directory]);
    if !mounted.any(|path| path.starts_with(etc)) && stack(&[handle(layer)?, handle(etc)?], etc)? {
        return Ok(());
    }
    // A layer cannot have mounts within, as containers have them here. A mount for each entry is slower, and looks the same.
    let merged = Path::new("/dev/.etc/merged");
    let fixed = entries(layer);
    fs::create_dir(merged)?;
    for name in &fixed {
        fs::hard_link(layer.join(name), merged.join(name))?;
    }
    for name in entries(etc).iter().filter(|name| !fixed.contains(name)) {
        show_entry(&etc.join(name), &merged.join(name))?;
    }
    show(&handle(merged)?, etc)?;
    Ok(mount(
        None::<&str>,
        etc,
        None::<&str>,
        MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY,
        None::<&str>,
    )?)
}
