//! The client as a program: what it does before, during and after the faults.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use checkers::history::Outcome;
use serde::{Deserialize, Serialize};
use sim_hardware::draw::{Dice, below};

use crate::client::Client;
use crate::pace::Pace;
use crate::protocols::{self, Failure, Store};
use crate::session::Session;
use crate::sql;
use crate::workloads::{self, Call, Generator, Shared};

/// Tells the dice of this module from others of the same seed.
const DICE: u64 = u64::from_be_bytes(*b"sessions");

/// Linux takes at most 128 KiB in one argument.
const BYTES_PER_ARGUMENT: usize = 100_000;

const MAX_DURATION: Duration = Duration::from_hours(24);

/// A session stays with a sound node for so many calls on average. The seed chooses.
const CALLS_PER_VISIT: [u64; 3] = [3, 8, 50];

/// Of the thread of a session, in bytes. Parsing the deepest statement needs that much in a build without optimisation.
const STACK: usize = 128 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Phase {
    /// Waits until the cluster takes writes, and creates the tables.
    Prepare,
    /// Runs the sessions for the duration.
    Work,
    /// Gets one write through, and reads everything back.
    Final,
}

/// All that one process of the client knows.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Job {
    pub client: Client,
    pub phase: Phase,
    pub seed: u64,
    pub nodes: Vec<Ipv4Addr>,
    pub duration: Duration,
    /// How long the phases without faults try to get one operation through.
    pub patience: Duration,
}

/// Why a phase fails.
pub(crate) enum Stop {
    NoAnswer(String),
    /// This says nothing against the database.
    Mistake(String),
}

/// Runs the phase that [`Client::arguments`] has described, or else [`Client::input`] on standard input, and prints its part of the history. Returns the exit code: 1 if the
/// database does not answer, and 2 for bad input. The reason is then one line on standard error.
pub fn main(arguments: &[String]) -> u8 {
    let (code, reason) = match Job::read(arguments).and_then(|job| job.run()) {
        Ok(()) => return 0,
        Err(Stop::NoAnswer(reason)) => (1, reason),
        Err(Stop::Mistake(reason)) => (2, reason),
    };
    commands::note!("{}", reason.replace(char::is_control, " "));
    code
}

impl Job {
    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("a job is plain data")
    }

    pub fn arguments(&self) -> Vec<String> {
        let json = self.json();
        let (mut rest, mut arguments) = (json.as_str(), Vec::new());
        while !rest.is_empty() {
            let (argument, after) = rest.split_at(rest.floor_char_boundary(BYTES_PER_ARGUMENT));
            arguments.push(argument.to_owned());
            rest = after;
        }
        arguments
    }

    fn read(arguments: &[String]) -> Result<Self, Stop> {
        let json = if arguments.is_empty() { io::read_to_string(io::stdin()) } else { Ok(arguments.concat()) };
        let job: Self = json
            .and_then(|json| Ok(serde_json::from_str(&json)?))
            .map_err(|error| Stop::Mistake(format!("these are not the arguments of a client: {error}")))?;
        job.client.check().map_err(|error| Stop::Mistake(error.to_string()))?;
        if job.nodes.is_empty() || job.duration.max(job.patience) > MAX_DURATION {
            return Err(Stop::Mistake("a client needs a node, and works or waits for at most a day".to_owned()));
        }
        Ok(job)
    }

    fn run(&self) -> Result<(), Stop> {
        let Some(generator) = workloads::generator(self.client.options.workload) else { return sql::run(self) };
        match self.phase {
            Phase::Prepare => self.prepare(generator),
            Phase::Work => self.work(generator),
            Phase::Final => self.read_back(generator),
        }
    }

    fn prepare(&self, generator: &dyn Generator) -> Result<(), Stop> {
        Session::new(self, 0, protocols::open).insist("the first write", |session| {
            session.attempt(|store| {
                store.prepare()?;
                generator.prepare(store.as_mut())
            })
        })
    }

    fn work(&self, generator: &dyn Generator) -> Result<(), Stop> {
        let (pace, shared) = (Pace::start(self), Shared::new(self.seed));
        let calls_per_visit = CALLS_PER_VISIT[below(&mut Dice::of([self.seed, DICE, 0, 1]), 3) as usize];
        let run_session = |id: u32| {
            let mut session = Session::new(self, id, protocols::open);
            let dice = &mut Dice::of([self.seed, DICE, id.into(), 0]);
            for () in pace.turns(id) {
                if !session.connect(pace.end()) {
                    break;
                }
                // A read shows whether this node knows what the last one has acknowledged.
                let reads = session.is_reader() || session.has_moved() || below(dice, 100) < generator.read_percent();
                let call = if reads { generator.read(&shared, dice) } else { generator.write(&shared, dice) };
                if perform(&mut session, &call).is_ok() && below(dice, calls_per_visit) == 0 {
                    session.roam();
                }
            }
        };
        in_threads(self.client.sessions(), run_session).map(drop)
    }

    fn read_back(&self, generator: &dyn Generator) -> Result<(), Stop> {
        let sessions = self.client.sessions();
        let shared = Shared::after(self.seed, Pace::start(self).max_turns() * u64::from(sessions));
        let dice = &mut Dice::of([self.seed, DICE, sessions.into(), 0]);
        let mut session = Session::new(self, sessions, protocols::open);
        for _ in 0..below(dice, self.nodes.len() as u64) {
            session.roam();
        }
        // Each try writes another value, because an earlier one may still take effect.
        let written =
            session.insist("a write after the faults", |session| perform(session, &generator.write(&shared, dice)));
        let reads = generator.read_all(&shared);
        if written.is_err() {
            // A bank that has lost its accounts refuses each transfer, and only a read shows that loss. The history has the answers.
            _ = reads.iter().try_for_each(|read| perform(&mut session, read));
            return written;
        }
        reads.iter().try_for_each(|read| session.insist("a read after the faults", |session| perform(session, read)))
    }
}

/// Makes a call, and prints it.
fn perform(session: &mut Session<'_, Box<dyn Store>>, call: &Call<'_>) -> Result<(), Failure> {
    let event = session.event(call.function, call.key);
    event.invoke(&call.value);
    let result = session.attempt(|store| (call.run)(store.as_mut()));
    match &result {
        Ok(answer) => event.complete(Outcome::Ok, answer.as_ref().unwrap_or(&call.value), None),
        Err(failure) => event.fail(&call.value, failure),
    }
    result.map(drop)
}

pub(crate) fn session_thread() -> std::thread::Builder {
    std::thread::Builder::new().stack_size(STACK)
}

/// Calls a function with the numbers from 0, all at once.
pub(crate) fn in_threads<T: Send>(count: u32, run: impl Fn(u32) -> T + Sync) -> Result<Vec<T>, Stop> {
    let run = &run;
    std::thread::scope(|scope| {
        let spawn = |number| session_thread().spawn_scoped(scope, move || run(number));
        let threads = (0..count).map(spawn).collect::<Result<Vec<_>, _>>();
        let threads = threads.map_err(|error| Stop::Mistake(format!("cannot start {count} sessions: {error}")))?;
        Ok(threads.into_iter().map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect())
    })
}
