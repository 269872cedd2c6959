//! Starts the first process, and prepares each program that a process runs.

use std::convert::Infallible;
use std::ffi::{CString, OsString};
use std::fs::File;
use std::io::{PipeWriter, Read as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;

use nix::libc;
use nix::sched::CloneFlags;
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::personality::{self, Persona};
use nix::sys::ptrace::{self, Options};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, dup2_stderr, dup2_stdin, dup2_stdout, execvpe, setpgid};

use super::calls::UNSEEN;
use super::{Tracer, unsupported};
use crate::error::{Context, Error};
use crate::kernel::{self, Descriptors, Status, Tracee, vdso};
use crate::run::Run;

const ALLOW_PTRACE: &str =
    "See the setting kernel.yama.ptrace_scope of sysctl, and run the supervisor under no debugger";
const ALLOW_CALL: &str = "In a container, see its seccomp profile";

/// Returns the process when it has loaded the program. The calls until then are the supervisor's, and not in the film.
pub fn start(run: &Run<'_>, output: &[PipeWriter; 2]) -> Result<Tracee, Error> {
    let (mut reader, mut writer) = std::io::pipe().doing("create a pipe")?;
    let child = kernel::fork(CloneFlags::empty(), move || {
        let Err(error) = become_program(run, output);
        writer.write_all(&postcard::to_stdvec(&error).expect("an error is plain data")).expect("the tracer reads it");
    });
    let tracee = Tracee(child.doing("start a process")?);
    loop {
        match tracee.wait().doing("wait for the program")? {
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

fn become_program(run: &Run<'_>, [output, errors]: &[PipeWriter; 2]) -> Result<Infallible, Error> {
    let strings =
        |texts: &[OsString]| texts.iter().map(|text| CString::new(text.as_bytes())).collect::<Result<Vec<_>, _>>();
    let command = strings(run.command).doing("pass the arguments")?;
    let environment = strings(&run.surroundings.environment).doing("pass the environment")?;
    let action = format!("run {} (if it is below /tmp, name its directory with --read)", run.command[0].display());
    let input = File::from(memfd_create("input", MFdFlags::empty()).doing("create the input")?);
    input.write_all_at(run.input, 0).doing("write the input")?;
    dup2_stdin(&input).and(dup2_stdout(output)).and(dup2_stderr(errors)).doing("connect the program")?;
    setpgid(Pid::this(), Pid::this()).and(kernel::inherit_nothing()).doing("detach the program")?;
    // The limit of the stack decides the addresses of mappings. A limit of 1 also keeps a core from the machine's collector.
    for (resource, limit) in
        [(Resource::RLIMIT_STACK, 8 << 20), (Resource::RLIMIT_NOFILE, 4096), (Resource::RLIMIT_CORE, 1)]
    {
        let (_, most) = getrlimit(resource).doing("read a limit")?;
        let hard = if resource == Resource::RLIMIT_STACK { most } else { most.min(limit) };
        setrlimit(resource, most.min(limit), hard).doing("set a limit")?;
    }
    personality::set(Persona::ADDR_NO_RANDOMIZE).needing("fixed addresses", ALLOW_CALL)?;
    ptrace::traceme().and_then(|()| kill(Pid::this(), Signal::SIGSTOP)).needing("ptrace", ALLOW_PTRACE)?;
    kernel::stop_at_calls_except(UNSEEN).needing("seccomp filters", ALLOW_CALL)?;
    kernel::trap_time_stamps().needing("a trap for rdtsc", ALLOW_CALL)?;
    execvpe(&command[0], &command, &environment).doing(action)
}

impl Tracer {
    /// The kernel gives each new program 16 random bytes, and a way to the real clock.
    pub(super) fn prepare_program(&self, tracee: Tracee) -> super::Result<()> {
        let vector = std::fs::read(tracee.proc("auxv")).doing("look at a new program")?;
        for entry in vector.as_chunks::<8>().0.as_chunks::<2>().0 {
            match entry.map(u64::from_ne_bytes) {
                [libc::AT_RANDOM, address] => {
                    tracee.write(address, &self.random_bytes(tracee, 16)).doing("seed a new program")?;
                }
                [libc::AT_SYSINFO_EHDR, start] => {
                    let patches = vdso::patches();
                    if patches.is_empty() {
                        return unsupported("a vDSO in which it finds no functions");
                    }
                    for (offset, code) in patches {
                        ptrace::write(tracee.0, (start + offset) as _, i64::from_ne_bytes(code))
                            .doing("patch the vDSO")?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
