//! Calls the supervisor in a new process.
//!
//! The supervisor forks, which only a process with one thread can do safely, and a sweep has several. So this program starts
//! itself again for each run. The worker reads a plan and perhaps disks on standard input, and answers on standard output.

use std::io::{self, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::signal::Signal;
use nix::sys::time::TimeValLike as _;
use sim_supervisor::cluster::{self, Outcome, Plan};

use crate::cli::WORKER_COMMAND;
use crate::error::Error;

/// The file of this program.
pub(crate) const OWN: &str = "/proc/self/exe";

/// The disks after the setups. They are large, so only workers decode them.
pub(crate) struct Disks(Vec<u8>);

/// The beginning of an answer: the CPU time in microseconds. The disks or the outcome follow.
type Header = Result<u64, sim_supervisor::Error>;

pub(crate) fn prepare(plan: &Plan) -> Result<Disks, Error> {
    Ok(Disks(ask(plan, &[])?.0))
}

/// Also returns the CPU time of all processes of the run, in microseconds.
pub(crate) fn play(plan: &Plan, disks: &Disks) -> Result<(Outcome, u64), Error> {
    let (outcome, cpu_us) = ask(plan, &disks.0)?;
    Ok((postcard::from_bytes(&outcome).expect("the worker is this program"), cpu_us))
}

fn ask(plan: &Plan, disks: &[u8]) -> Result<(Vec<u8>, u64), Error> {
    let answer = exchange(&[&encode(plan), disks]).map_err(Error::Worker)?;
    let (header, rest) = postcard::take_from_bytes::<Header>(&answer).expect("the worker is this program");
    Ok((rest.to_vec(), header?))
}

fn exchange(request: &[&[u8]]) -> io::Result<Vec<u8>> {
    let mut command = Command::new(OWN);
    // Ctrl-C goes to a whole group, and a sweep that it ends still finishes its runs.
    let mut worker =
        command.arg(WORKER_COMMAND).process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let input = worker.stdin.as_mut().expect("it is a pipe");
    let sent = request.iter().try_for_each(|part| input.write_all(part));
    let output = worker.wait_with_output()?;
    if output.status.success() {
        sent.map(|()| output.stdout)
    } else {
        Err(io::Error::other(output.status.to_string()))
    }
}

/// The side of the worker.
pub(crate) fn serve() -> io::Result<()> {
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
    let mut request = Vec::new();
    io::stdin().read_to_end(&mut request)?;
    let (plan, disks) = postcard::take_from_bytes::<Plan>(&request).map_err(io::Error::other)?;
    let result = if disks.is_empty() {
        cluster::prepare(&plan).map(|disks| encode(&disks))
    } else {
        let disks = postcard::from_bytes(disks).map_err(io::Error::other)?;
        drop(request);
        cluster::play(&plan, &disks).map(|outcome| encode(&outcome))
    };
    let cpu_us = |who| getrusage(who).map(|usage| (usage.user_time() + usage.system_time()).num_microseconds() as u64);
    let (header, rest): (Header, _) = match result {
        Ok(bytes) => (Ok(cpu_us(UsageWho::RUSAGE_SELF)? + cpu_us(UsageWho::RUSAGE_CHILDREN)?), bytes),
        Err(error) => (Err(error), Vec::new()),
    };
    let mut output = io::stdout();
    [encode(&header), rest].iter().try_for_each(|part| output.write_all(part))?;
    output.flush()
}

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("it is plain data")
}
