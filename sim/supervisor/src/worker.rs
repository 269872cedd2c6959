//! Calls the supervisor in a new process.
//!
//! The supervisor forks, which only a process with one thread can do safely, and a sweep has several. So this program starts
//! itself again for each run. The worker reads a request on standard input, and answers on standard output.

use std::io::{self, Read as _, Write as _};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, Stdio};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::signal::Signal;
use nix::sys::time::TimeValLike as _;

/// The file of this program.
pub const OWN: &str = "/proc/self/exe";

/// Starts a worker with this subcommand, and returns its answer.
pub fn exchange(subcommand: &str, request: &[&[u8]]) -> io::Result<Vec<u8>> {
    match exchange_once(subcommand, request) {
        // A signal to our group also reaches a worker that is just starting, and has not left the group yet.
        Err(error) if error.kind() == io::ErrorKind::Interrupted => exchange_once(subcommand, request),
        result => result,
    }
}

fn exchange_once(subcommand: &str, request: &[&[u8]]) -> io::Result<Vec<u8>> {
    let mut command = Command::new(OWN);
    // Ctrl-C goes to a whole group, and a sweep that it ends still finishes its runs.
    let mut worker = command.arg(subcommand).process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let input = worker.stdin.as_mut().expect("it is a pipe");
    let sent = request.iter().try_for_each(|part| input.write_all(part));
    let output = worker.wait_with_output()?;
    if output.status.success() {
        return sent.map(|()| output.stdout);
    }
    let kind = match output.status.signal().map(Signal::try_from) {
        Some(Ok(Signal::SIGINT | Signal::SIGTERM)) => io::ErrorKind::Interrupted,
        _ => io::ErrorKind::Other,
    };
    Err(io::Error::new(kind, output.status.to_string()))
}

/// Ties this worker to the life of its parent, and reads the request.
pub fn receive() -> io::Result<Vec<u8>> {
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
    let mut request = Vec::new();
    io::stdin().read_to_end(&mut request)?;
    Ok(request)
}

/// The CPU time of this worker and of all its runs, in microseconds.
pub fn cpu_us() -> io::Result<u64> {
    let of = |who| getrusage(who).map(|usage| (usage.user_time() + usage.system_time()).num_microseconds() as u64);
    Ok(of(UsageWho::RUSAGE_SELF)? + of(UsageWho::RUSAGE_CHILDREN)?)
}
