//! The name and the settings of the kernel, its mounts, and the groups of the user, which are the same in all runs.

use nix::errno::Errno;
use syscalls::Sysno;

use crate::tracer::{Call, Result, Step, Tracer};

/// The oldest that the supervisor runs on, so no program expects a feature that is missing.
pub const RELEASE: &str = "5.12.0";
pub const VERSION: &str = "#1 SMP";

/// The source, the path and the type of each mount. Java looks a data directory up here, and expects that it can write to it.
pub const MOUNTS: [[&str; 3]; 6] = [
    ["/dev/root", "/", "ext4"],
    ["proc", "/proc", "proc"],
    ["tmpfs", "/dev", "tmpfs"],
    ["tmpfs", "/dev/shm", "tmpfs"],
    ["tmpfs", "/run", "tmpfs"],
    ["tmpfs", "/tmp", "tmpfs"],
];

/// The value of a file below `/proc/sys` that servers and runtimes read. The others are real, and traces record them.
pub fn setting(name: &str) -> Option<&'static str> {
    Some(match name {
        "kernel/osrelease" => RELEASE,
        "kernel/version" => VERSION,
        "kernel/hostname" => "localhost",
        "kernel/domainname" => "(none)",
        "kernel/core_pattern" => "core",
        "kernel/cap_last_cap" => "40",
        "kernel/pid_max" => "4194304",
        "kernel/random/entropy_avail" => "256",
        "kernel/threads-max" | "fs/aio-max-nr" => "65536",
        "fs/file-max" | "fs/nr_open" | "fs/pipe-max-size" => "1048576",
        "fs/file-nr" => "1024\t0\t1048576",
        "vm/max_map_count" => "262144",
        "vm/swappiness" => "60",
        "vm/overcommit_memory" | "vm/nr_hugepages" | "vm/zone_reclaim_mode" | "fs/aio-nr" | "crypto/fips_enabled" => {
            "0"
        }
        _ => return None,
    })
}

impl Tracer {
    #[expect(clippy::unused_self, reason = "all imitations have one signature")]
    pub(super) fn identity(&mut self, call: &mut Call) -> Result<Step> {
        match call.number {
            Sysno::uname => {
                let fields = ["Linux", "localhost", RELEASE, VERSION, "x86_64", "(none)"];
                call.tracee.write(call.args[0], fields.map(|field| format!("{field:\0<65}")).concat().as_bytes())?;
            }
            _ if call.int(0) < 0 => return Err(Errno::EINVAL.into()),
            // The user has no further groups.
            _ => {}
        }
        Ok(Step::Answer(0))
    }
}
