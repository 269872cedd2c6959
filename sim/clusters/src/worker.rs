//! Plays a cluster in a [worker](sim_supervisor::worker), whose request is a plan and perhaps disks.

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

pub(crate) fn prepare(plan: &Plan) -> Result<Disks, Error> {
    Ok(Disks(ask(plan, &[])?.0))
}

/// Also returns the CPU time of all processes of the run, in microseconds.
pub(crate) fn play(plan: &Plan, disks: &Disks) -> Result<(Outcome, u64), Error> {
    let (outcome, cpu_us) = ask(plan, &disks.0)?;
    let mut outcome: Outcome = postcard::from_bytes(&outcome).expect("the worker is this program");
    std::mem::take(&mut outcome.opened).remember(outcome.digest);
    Ok((outcome, cpu_us))
}

fn ask(plan: &Plan, disks: &[u8]) -> Result<(Vec<u8>, u64), Error> {
    let answer = exchange(WORKER_COMMAND, &[&encode(plan), disks]).map_err(Error::Worker)?;
    let (header, rest) = postcard::take_from_bytes::<Header>(&answer).expect("the worker is this program");
    Ok((rest.to_vec(), header?))
}

/// The side of the worker.
pub(crate) fn serve() -> io::Result<()> {
    let request = receive()?;
    let (plan, disks) = postcard::take_from_bytes::<Plan>(&request).map_err(io::Error::other)?;
    let result = if disks.is_empty() {
        cluster::prepare(&plan).map(|disks| encode(&disks))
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
