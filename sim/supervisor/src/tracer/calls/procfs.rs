//! The contents of `/proc`. Files that repeat by themselves stay real, the well-known others get fixed figures, and the rest
//! are empty.

use std::os::fd::AsRawFd as _;

use nix::errno::Errno;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::Descriptor;
use super::clock::{BEGINNING, UPTIME};
use super::identity::{MOUNTS, RELEASE, VERSION, setting};
use super::machine::{MEMORY, RESIDENT};
use crate::error::Context;
use crate::tracer::{Result, Tracer};

fn lines_with(text: &str, names: &[&str]) -> String {
    text.split_inclusive('\n').filter(|line| names.iter().any(|name| line.starts_with(name))).collect()
}

impl Tracer {
    /// `None` if the kernel may answer.
    pub(super) fn imitated_file(&self, file: &Descriptor) -> Result<Option<String>> {
        if file.status.st_dev != self.inodes.proc || !file.is(nix::libc::S_IFREG) {
            return Ok(None);
        }
        let path =
            std::fs::read_link(format!("/proc/self/fd/{}", file.fd.as_raw_fd())).doing("name a file in /proc")?;
        let real =
            || std::fs::read(&path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).map_err(|_| Errno::ESRCH);
        let (name, pages, kilobytes) = (path.to_string_lossy(), RESIDENT / 4096, MEMORY >> 10);
        Ok(Some(match name.split('/').skip(2).collect::<Vec<_>>()[..] {
            ["sys", "kernel", "random", name @ ("uuid" | "boot_id")] => {
                let time = if name == "uuid" { self.now().as_nanos() } else { 0 };
                let id = format!("{:032x}", xxh3_128_with_seed(&time.to_le_bytes(), self.seed));
                format!("{}-{}-4{}-8{}-{}\n", &id[..8], &id[8..12], &id[13..16], &id[17..20], &id[20..])
            }
            ["sys", ref name @ ..] => return Ok(setting(&name.join("/")).map(|value| format!("{value}\n"))),
            [_, .., "auxv" | "cmdline" | "comm" | "environ"] => return Ok(None),
            ["version"] => format!("Linux version {RELEASE} {VERSION}\n"),
            ["filesystems"] => "nodev\tproc\nnodev\ttmpfs\n\text4\n".into(),
            [_, .., "mounts"] => MOUNTS.map(|[source, path, kind]| format!("{source} {path} {kind} rw 0 0\n")).concat(),
            [_, .., "mountinfo"] => {
                let line = |(id, [source, path, kind]): (u8, [&str; 3])| {
                    format!("{id} 1 0:{id} / {path} rw - {kind} {source} rw\n")
                };
                (1..).zip(MOUNTS).map(line).collect()
            }
            [thread, .., "limits"] => {
                self.processes[&self.process_of(thread.parse().map_err(|_| Errno::ESRCH)?)?].limits.to_string()
            }
            ["cpuinfo"] => crate::processor::model::cpuinfo(),
            ["meminfo"] => format!("MemTotal: {kilobytes} kB\nMemFree: {0} kB\nMemAvailable: {0} kB\n", kilobytes / 2),
            ["loadavg"] => "0.00 0.00 0.00 1/1 1\n".into(),
            ["uptime"] => format!("{:.2} 0.00\n", (UPTIME + self.now()).as_secs_f64()),
            ["stat"] => {
                format!("cpu {0}\ncpu0{0}\nbtime {1}\n", " 0".repeat(10), BEGINNING.as_secs() - UPTIME.as_secs())
            }
            [_, .., "stat"] => {
                let all = real()?;
                let (name, fields) = all.rsplit_once(") ").ok_or(Errno::ESRCH)?;
                // By the numbers of proc(5). Relatives, threads and addresses are real.
                let fields = fields.split(' ').zip(3..).map(|(field, number)| match number {
                    3 if field != "Z" => "R".into(),
                    3..=8 | 20 | 23 | 26..=28 | 45.. => field.into(),
                    24 => pages.to_string(),
                    25 => u64::MAX.to_string(),
                    _ => "0".to_owned(),
                });
                format!("{name}) {}", fields.collect::<Vec<_>>().join(" "))
            }
            [_, .., "statm"] => format!("{pages} {pages} 0 0 0 0 0\n"),
            [_, .., "status"] => {
                let names = ["Name", "Umask", "Tgid", "Pid", "PPid", "Uid", "Gid", "Threads", "VmSize"];
                format!("{}VmHWM:\t{1} kB\nVmRSS:\t{1} kB\n", lines_with(&real()?, &names), RESIDENT >> 10)
            }
            [_, .., "maps"] => {
                let without_inode = |line: &str| match line.splitn(6, ' ').collect::<Vec<_>>()[..] {
                    [range, rights, offset, _, _, name] => {
                        format!("{range} {rights} {offset} 00:00 0 {}\n", name.trim_start())
                    }
                    _ => format!("{line}\n"),
                };
                real()?.lines().map(without_inode).collect()
            }
            _ => String::new(),
        }))
    }
}
