//! Starts the first process of a job, and prepares each program that a process runs.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::ffi::{CString, OsStr, OsString};
use std::fs::File;
use std::io::{PipeWriter, Read as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;

use nix::errno::Errno;
use nix::libc;
use nix::sched::{CloneFlags, setns};
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::personality::{self, Persona};
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, dup2_stderr, dup2_stdin, dup2_stdout, execvpe, setpgid};
use syscalls::Sysno;

use super::calls::{UNSEEN, UNSEEN_WITHOUT_TIMEOUT};
use super::{Call, HostId, Job, JobId, Keep, Limits, Output, Thread, Tracer, unsupported};
use crate::assertions;
use crate::error::{Context, Error};
use crate::kernel::{self, Descriptors, Status, Tracee, clock_page, vdso};

const ALLOW_PTRACE: &str =
    "See the setting kernel.yama.ptrace_scope of sysctl, and run the supervisor under no debugger";
const ALLOW_CALL: &str = "In a container, see its seccomp profile";

pub struct Launch<'a> {
    pub host: HostId,
    /// It names the random choices of the job.
    pub key: u64,
    /// Without a slash, it is searched in the `PATH` of the supervisor.
    pub program: &'a OsStr,
    pub command: &'a [OsString],
    /// Each is `NAME=VALUE`.
    pub environment: &'a [OsString],
    pub input: &'a [u8],
    /// Those in which the job differs from the tracer.
    pub namespaces: &'a [File],
    pub keep: Keep,
    pub hides_housekeeping: bool,
    /// What the user can do if the program does not start.
    pub hint: &'a str,
}

/// Returns the process when it has loaded the program. The calls until then are the supervisor's, and not in the film.
fn load(launch: &Launch<'_>, output: &[PipeWriter; 2]) -> Result<Tracee, Error> {
    let (mut reader, mut writer) = std::io::pipe().doing("create a pipe")?;
    let child = kernel::fork(CloneFlags::empty(), move || {
        let Err(error) = become_program(launch, output);
        writer.write_all(&postcard::to_stdvec(&error).expect("an error is plain data")).expect("the tracer reads it");
    });
    let tracee = Tracee(child.doing("start a process")?);
    loop {
        let status = match tracee.wait() {
            // That was the timer of the watchdog.
            Err(Errno::EINTR) => continue,
            status => status.doing("wait for the program")?,
        };
        match status {
            Status::Signal(libc::SIGSTOP) => {
                let children =
                    Options::PTRACE_O_TRACECLONE | Options::PTRACE_O_TRACEFORK | Options::PTRACE_O_TRACEVFORK;
                let calls =
                    Options::PTRACE_O_TRACESECCOMP | Options::PTRACE_O_TRACESYSGOOD | Options::PTRACE_O_TRACEEXEC;
                ptrace::setoptions(tracee.0, children | calls).needing("ptrace", ALLOW_PTRACE)?;
            }
            Status::BeforeCall => {}
            Status::Executed => break,
            status => {
                kill(tracee.0, Signal::SIGKILL).ok();
                let mut error = Vec::new();
                reader.read_to_end(&mut error).doing("start the program")?;
                return Err(postcard::from_bytes(&error)
                    .map_err(|_| format!("{status:?}"))
                    .doing("start the program")?);
            }
        }
        tracee.resume(0).needing("ptrace", ALLOW_PTRACE)?;
    }
    Descriptors::of(tracee.0).and_then(|descriptors| descriptors.copy(0)).needing("pidfd_getfd", ALLOW_CALL)?;
    ptrace::getregs(tracee.0)
        .and_then(|registers| tracee.read(registers.rsp, 1))
        .needing("process_vm_readv", ALLOW_CALL)?;
    Ok(tracee)
}

fn become_program(launch: &Launch<'_>, [output, errors]: &[PipeWriter; 2]) -> Result<Infallible, Error> {
    let strings =
        |texts: &[OsString]| texts.iter().map(|text| CString::new(text.as_bytes())).collect::<Result<Vec<_>, _>>();
    let command = strings(launch.command).doing("pass the arguments")?;
    let environment = [launch.environment, &[format!("{}={}", assertions::VARIABLE, assertions::FILE).into()]].concat();
    let environment = strings(&environment).doing("pass the environment")?;
    let program = CString::new(launch.program.as_bytes()).doing("pass the arguments")?;
    let action = format!("run {} ({})", launch.program.display(), launch.hint);
    let directory = std::env::current_dir().doing("find the working directory")?;
    for namespace in launch.namespaces {
        setns(namespace, CloneFlags::empty()).doing("enter a host")?;
    }
    std::env::set_current_dir(directory).doing("enter the working directory")?;
    let input = File::from(memfd_create("input", MFdFlags::empty()).doing("create the input")?);
    input.write_all_at(launch.input, 0).doing("write the input")?;
    dup2_stdin(&input).and(dup2_stdout(output)).and(dup2_stderr(errors)).doing("connect the program")?;
    setpgid(Pid::this(), Pid::this()).and(kernel::inherit_nothing()).doing("detach the program")?;
    Limits::impose().doing("set the limits")?;
    personality::set(Persona::ADDR_NO_RANDOMIZE).needing("fixed addresses", ALLOW_CALL)?;
    ptrace::traceme().and_then(|()| kill(Pid::this(), Signal::SIGSTOP)).needing("ptrace", ALLOW_PTRACE)?;
    kernel::stop_at_calls_except(UNSEEN, UNSEEN_WITHOUT_TIMEOUT).needing("seccomp filters", ALLOW_CALL)?;
    kernel::trap_time_stamps().needing("a trap for rdtsc", ALLOW_CALL)?;
    execvpe(&program, &command, &environment).doing(action)
}

fn patch(tracee: Tracee, start: u64, patches: &[vdso::Patch]) -> Result<(), Error> {
    patches.iter().try_for_each(|(offset, code)| {
        ptrace::write(tracee.0, (start + offset) as _, i64::from_ne_bytes(*code)).doing("patch the vDSO")
    })
}

impl Tracer {
    pub fn start(&mut self, launch: &Launch<'_>) -> super::Result<JobId> {
        let (output, ends) = Output::new(launch.keep).doing("create the pipes for the output")?;
        let first = load(launch, &ends)?;
        let job = JobId(first.0);
        self.jobs.insert(
            job,
            Job {
                output,
                ports: BTreeSet::new(),
                has_signalfd: false,
                has_signalling_files: false,
                hides_housekeeping: launch.hides_housekeeping,
            },
        );
        self.add_thread(first, Thread::new(first.0, job, launch.host, launch.key), None)?;
        self.prepare_program(first).map(|()| job)
    }

    /// Lets a program map the clock page, in place of its first call for the time. If it cannot, it keeps making calls.
    pub(super) fn share_clock(&mut self, call: &mut Call) -> super::Result<()> {
        let Some(start) = self.process(call.process).slow_vdso.take() else { return Ok(()) };
        let mut path = [0; 16];
        path[..clock_page::PATH.len()].copy_from_slice(clock_page::PATH.as_bytes());
        let open = |call: &mut Call, path| call.run_as(Sysno::open, [path, libc::O_RDWR as u64, 0, 0, 0, 0]);
        let Ok(fd) = u64::try_from(call.with_scratch(path, open)?) else { return Ok(()) };
        let address = start + vdso::CLOCK_PAGE_OFFSET;
        let rights = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
        let flags = (libc::MAP_SHARED | libc::MAP_FIXED_NOREPLACE) as u64;
        if call.run_as(Sysno::mmap, [address, clock_page::LEN as u64, rights, flags, fd, 0])? == address as i64 {
            patch(call.tracee, start, &vdso::jumps())?;
        }
        call.run_as(Sysno::close, [fd, 0, 0, 0, 0, 0]).map(drop)
    }

    /// The kernel gives each new program 16 random bytes, a way to the real clock, and the real processor.
    pub(super) fn prepare_program(&mut self, tracee: Tracee) -> super::Result<()> {
        self.note_program(tracee, std::fs::read_link(tracee.proc("exe")).doing("look at a new program")?);
        super::instructions::fix_processor(tracee)?;
        self.process(tracee.0).generated_code = Default::default();
        let vector = std::fs::read(tracee.proc("auxv")).doing("look at a new program")?;
        for entry in vector.as_chunks::<8>().0.as_chunks::<2>().0 {
            match entry.map(u64::from_ne_bytes) {
                [libc::AT_RANDOM, address] => {
                    tracee.write(address, &self.random_bytes(tracee, 16)).doing("seed a new program")?;
                }
                [libc::AT_SYSINFO_EHDR, start] => {
                    let patches = vdso::real_calls();
                    if patches.is_empty() {
                        return unsupported("a vDSO in which it finds no functions");
                    }
                    patch(tracee, start, &patches)?;
                    self.process(tracee.0).slow_vdso = Some(start);
                }
                // For a script, this is not the program. A script that only its own host has is no input of the run.
                [libc::AT_EXECFN, address] => {
                    let path = tracee.read_path(address).doing("look at a new program")?;
                    if !path.starts_with("/proc")
                        && let Ok(script) = tracee.proc("cwd").join(path).canonicalize()
                    {
                        self.note_program(tracee, script);
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
