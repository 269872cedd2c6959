//! Plays a cluster in a [worker](sim_supervisor::worker), whose request is a plan, whether its setups are kept, and perhaps disks.

use std::io::{self, Write as _};

use sim_supervisor::cluster::{self, Outcome, Plan};
pub(crate) use sim_supervisor::worker::OWN;
use sim_supervisor::worker::{cpu_us, exchange, receive};

use crate::cli::WORKER_COMMAND;
use crate::error::Error;

/// The disks after the setups. They are large, so only workers decode them.
pub(crate) struct Disks(Vec<u8>);

/// The beginning of an answer: the CPU time in microseconds. The disks or the outcome follow.
type Header = Result<u64, sim_supervisor::Error>;

/// With `is_kept`, the disks may be those of an earlier command.
pub(crate) fn prepare(plan: &Plan, is_kept: bool) -> Result<Disks, Error> {
    Ok(Disks(ask(plan, is_kept, &[])?.0))
}

/// Also returns the CPU time of all processes of the run, in microseconds.
pub(crate) fn play(plan: &Plan, disks: &Disks) -> Result<(Outcome, u64), Error> {
    let (outcome, cpu_us) = ask(plan, false, &disks.0)?;
    let mut outcome: Outcome = postcard::from_bytes(&outcome).expect("the worker is this program");
    std::mem::take(&mut outcome.opened).remember(outcome.digest);
    Ok((outcome, cpu_us))
}

fn ask(plan: &Plan, is_kept: bool, disks: &[u8]) -> Result<(Vec<u8>, u64), Error> {
    let answer = exchange(WORKER_COMMAND, &[&encode(&(plan, is_kept)), disks]).map_err(Error::Worker)?;
    let (header, rest) = postcard::take_from_bytes::<Header>(&answer).expect("the worker is this program");
    Ok((rest.to_vec(), header?))
}

/// The side of the worker.
pub(crate) fn serve() -> io::Result<()> {
    let request = receive()?;
    let ((plan, is_kept), disks) = postcard::take_from_bytes::<(Plan, bool)>(&request).map_err(io::Error::other)?;
    let result = if disks.is_empty() {
        if is_kept { cluster::prepare_once(&plan) } else { cluster::prepare(&plan) }.map(|disks| encode(&disks))
    } else {
        let disks = postcard::from_bytes(disks).map_err(io::Error::other)?;
        drop(request);
        cluster::play(&plan, &disks).map(|outcome| encode(&outcome))
    };
    let (header, rest): (Header, _) = match result {
        Ok(bytes) => (Ok(cpu_us()?), bytes),
        Err(error) => (Err(error), Vec::new()),
    };
    let mut output = io::stdout();
    [encode(&header), rest].iter().try_for_each(|part| output.write_all(part))?;
    output.flush()
}

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("it is plain data")
}
