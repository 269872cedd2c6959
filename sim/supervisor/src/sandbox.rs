//! Starts each run in new namespaces, so that process numbers repeat, no packet leaves, and no file of the machine changes.
//!
//! ```text
//! sim --fork--> the tracer, which is process 1 --fork--> the program, which is process 2
//!     <--pipe-- the outcome
//! ```
//!
//! A user namespace gives the tracer the rights for all this, so it needs no root. When the tracer ends, the kernel kills all
//! that is left of the run. This keeps accidents away from the machine, but is no defence against a hostile program.

use std::fs::File;
use std::io::{Read as _, Write as _};

use nix::errno::Errno;
use nix::sched::{CloneFlags, CpuSet, sched_getcpu, sched_setaffinity, setns, unshare};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::{Gid, Pid, Uid, sethostname, setsid};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Context, Error};
use crate::recording::Boot;
use crate::run::{Outcome, Run, Surroundings};
use crate::tracer::Inspector;
use crate::view::{self, ALLOW_NAMESPACES, Files, View, WORKING_DIRECTORY, conda};
use crate::{kernel, tracer};

/// The user and the group of the program. PostgreSQL refuses root.
const NOBODY: u32 = 65534;

pub fn play(run: &Run<'_>) -> Result<Outcome, Error> {
    let Surroundings { working_directory, shown, search, opened, .. } = run.surroundings;
    let disks = run.data.iter().map(|data| (data.path, data.contents)).collect();
    let files = Files { working_directory, shown, search, disks };
    let inspector = run.inspection.map(Inspector::new).transpose()?;
    let mut outcome = isolate(&files, run.boot, |view| tracer::trace(run, view, inspector.as_ref()))?;
    inspector.map_or(Ok(()), |inspector| inspector.save_core(&outcome.sightings))?;
    opened.borrow_mut().extend(std::mem::take(&mut outcome.opened));
    Ok(outcome)
}

/// Runs `trace` as process 1 of new namespaces.
pub fn isolate<T: Serialize + DeserializeOwned>(
    files: &Files<'_>,
    boot: Boot,
    trace: impl FnOnce(View) -> Result<T, Error>,
) -> Result<T, Error> {
    use CloneFlags as F;
    crate::processor::model::check_machine()?;
    crate::processor::cache::open();
    let namespaces =
        F::CLONE_NEWUSER | F::CLONE_NEWPID | F::CLONE_NEWNS | F::CLONE_NEWNET | F::CLONE_NEWIPC | F::CLONE_NEWUTS;
    let prefixes = conda::prefixes(files.search)?;
    let (mut reader, mut writer) = std::io::pipe().doing("create a pipe")?;
    let (user, group) = (Uid::effective(), Gid::effective());
    let tracer = kernel::fork(namespaces, move || {
        let result = enter(user, group, boot).and_then(|()| View::arrange(files, &prefixes)).and_then(trace);
        let answer = postcard::to_stdvec(&result).doing("pass on the name of a file that is not UTF-8");
        let answer = answer.or_else(|error| postcard::to_stdvec(&Err::<T, _>(error))).expect("an error is plain data");
        writer.write_all(&answer).expect("the parent reads it");
        end_programs();
    });
    let tracer = tracer.needing("new namespaces for users, processes, mounts and networks", ALLOW_NAMESPACES)?;
    let mut answer = Vec::new();
    reader.read_to_end(&mut answer).doing("read the outcome")?;
    let status = waitpid(tracer, None).doing("wait for the tracer")?;
    postcard::from_bytes(&answer)
        .map_err(|_| format!("the tracer has ended early, as {status:?}"))
        .doing("finish the run")?
}

/// The kernel would do this too, but their CPU time would then count for nobody.
fn end_programs() {
    assert_eq!(Pid::this().as_raw(), 1, "the signal reaches only the namespace of the run");
    if kill(Pid::from_raw(-1), Signal::SIGKILL).is_ok() {
        while waitpid(None, Some(WaitPidFlag::__WALL)) != Err(Errno::ECHILD) {}
    }
}

/// Within a run, makes the namespaces of a host that has just booted: it has its own temporary files and shared memory.
pub fn boot_host(files: &Files<'_>) -> Result<Vec<File>, Error> {
    let open = |kind| File::open(format!("/proc/self/ns/{kind}")).doing("keep a namespace");
    let own = [open("mnt")?, open("ipc")?];
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWIPC)
        .needing("namespaces for each host", ALLOW_NAMESPACES)?;
    view::arrange_host(files).doing("give a host its own temporary files")?;
    let new = vec![open("mnt")?, open("ipc")?];
    own.iter().try_for_each(|namespace| setns(namespace, CloneFlags::empty())).doing("leave a host")?;
    std::env::set_current_dir(WORKING_DIRECTORY).doing("enter the working directory")?;
    Ok(new)
}

fn enter(user: Uid, group: Gid, boot: Boot) -> Result<(), Error> {
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL).doing("tie the run to its supervisor")?;
    let maps = [
        ("setgroups", "deny".into()),
        ("uid_map", format!("{NOBODY} {user} 1")),
        ("gid_map", format!("{NOBODY} {group} 1")),
    ];
    for (file, text) in maps {
        std::fs::write(format!("/proc/self/{file}"), text).needing("users in a new namespace", ALLOW_NAMESPACES)?;
    }
    sethostname("localhost").needing("rights within a new namespace", ALLOW_NAMESPACES)?;
    if boot.number > 0 {
        // An old file with a process number must not name the check. The random choices of its threads change too.
        std::fs::write("/proc/sys/kernel/ns_last_pid", (10_000 * boot.number).to_string())
            .needing("a choice of process numbers", "The kernel needs CONFIG_CHECKPOINT_RESTORE")?;
    }
    // The tracer has two descriptors for each connection, and writes the files of the disks.
    for resource in [Resource::RLIMIT_NOFILE, Resource::RLIMIT_FSIZE] {
        getrlimit(resource).and_then(|(_, most)| setrlimit(resource, most, most)).doing("raise a limit")?;
    }
    setsid().doing("leave the terminal")?;
    nix::sys::stat::umask(nix::sys::stat::Mode::from_bits_truncate(0o022));
    // Only one thread runs at a time, and to wake another processor takes longer than a call.
    let mut processor = CpuSet::new();
    let stays = sched_getcpu().and_then(|this| processor.set(this));
    stays.and_then(|()| sched_setaffinity(Pid::from_raw(0), &processor)).doing("stay on one processor")
}
