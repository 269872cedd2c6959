//! The limits that the operating system sets for this process.

use std::fs;
use std::path::Path;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the soft limit of open files to the hard one. It is often 1,024 only for the sake of programs that use `select`.
pub fn raise_open_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
        tracing::debug!(%error, "the limit of open files stays as it is");
    }
}

/// The least of the machine's memory, the limits of the process, and those of its control groups.
pub fn memory() -> Option<usize> {
    let of_process = [Resource::As, Resource::Data].map(|resource| getrlimit(resource).current?.try_into().ok());
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let of_groups = groups.lines().map(|line| of_group(Path::new("/sys/fs/cgroup"), line));
    of_groups.chain(of_process).chain([installed()]).flatten().min()
}

fn installed() -> Option<usize> {
    let facts = fs::read_to_string("/proc/meminfo").ok()?;
    let size = facts.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    size.trim().strip_suffix(" kB")?.parse::<usize>().ok()?.checked_mul(1 << 10)
}

/// The limit of the group in a line of `/proc/self/cgroup`. Those of the groups above it apply too.
fn of_group(mounts: &Path, line: &str) -> Option<usize> {
    let (controller, group) = line.split_once(':')?.1.split_once(":/")?;
    let file = match controller {
        "" => "memory.max",
        "memory" => "memory.limit_in_bytes",
        _ => return None,
    };
    let read = |group: &Path| fs::read_to_string(mounts.join(controller).join(group).join(file)).ok();
    Path::new(group).ancestors().filter_map(|group| read(group)?.trim().parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_above_a_group_counts() {
        let mounts = tempfile::tempdir().unwrap();
        let files = [("a/b/memory.max", "max\n"), ("a/memory.max", "7\n"), ("memory/memory.limit_in_bytes", "9\n")];
        for (path, content) in files {
            let path = mounts.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        let limits = ["0::/a/b", "0::/", "4:memory:/hidden", "1:cpu:/a"].map(|line| of_group(mounts.path(), line));
        assert_eq!(limits, [Some(7), None, Some(9), None]);
    }
}
