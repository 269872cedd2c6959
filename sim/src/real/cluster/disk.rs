//! A small disk for one node: a tmpfs that needs no root, and that no run can leave mounted.
//!
//! A process mounts it in namespaces of its own, enters it, and waits. The other processes of the user reach it as
//! `/proc/PID/cwd`, and it ends with that process. The node's directory is a link to `data` there. A file beside that takes
//! the free space, as another program would.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};

use super::process::{Group, Process};

/// It closes its standard error when it is done.
const MOUNT: &str = r#"mount -t tmpfs -o "size=$1m" tmpfs "$0" && cd "$0" && mkdir data && exec sleep infinity 2>&-"#;

const NEEDS: &str = "--disk-size needs Linux, the program unshare, and the right to make user namespaces";

pub(super) struct SmallDisk {
    root: PathBuf,
    link: PathBuf,
    filler: File,
    _holder: Process,
}

impl SmallDisk {
    /// Makes `name` in `folder` a link to an empty directory on a new disk.
    pub fn mount(group: &Group, folder: &Path, name: &str, mebibytes: u32) -> anyhow::Result<Self> {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "sh", "-c", MOUNT]);
        command.arg(folder.canonicalize()?).arg(mebibytes.to_string());
        let mut holder = group.spawn(command.stdout(Stdio::null()).stderr(Stdio::piped())).context(NEEDS)?;
        let mut complaint = String::new();
        holder.0.stderr.take().expect("it is piped").read_to_string(&mut complaint)?;
        ensure!(complaint.is_empty(), "{NEEDS}: {}", complaint.trim());
        let (root, link) = (PathBuf::from(format!("/proc/{}/cwd", holder.0.id())), folder.join(name));
        // No other disk may ever be filled.
        let found = rustix::fs::statvfs(&root).context(NEEDS)?;
        ensure!(
            found.f_blocks * found.f_frsize == u64::from(mebibytes) << 20,
            "{} is not the new disk",
            root.display()
        );
        let filler = File::options().create_new(true).append(true).open(root.join("filler"))?;
        std::os::unix::fs::symlink(root.join("data"), &link)?;
        Ok(Self { root, link, filler, _holder: holder })
    }

    /// Leaves at most `room` bytes free.
    pub fn fill(&self, room: u64) -> io::Result<()> {
        let space = rustix::fs::fstatvfs(&self.filler)?;
        let surplus = (space.f_bavail * space.f_frsize).saturating_sub(room);
        match io::copy(&mut io::repeat(0).take(surplus), &mut &self.filler) {
            // The node has taken some of it first.
            Err(error) if error.kind() == io::ErrorKind::StorageFull => Ok(()),
            result => result.map(drop),
        }
    }

    pub fn free(&self) -> io::Result<()> {
        self.filler.set_len(0)
    }

    /// Replaces the link by a copy of the data, which outlives the run.
    pub fn save(self) -> anyhow::Result<()> {
        fs::remove_file(&self.link)?;
        let status = Command::new("cp").arg("-R").arg(self.root.join("data")).arg(&self.link).status()?;
        ensure!(status.success(), "cannot copy the data to {}", self.link.display());
        Ok(())
    }
}
