//! Runs the threads of a program one at a time, in virtual time.
//!
//! All threads but one stand before a system call. In a *turn*, the tracer attempts the call of one thread. If the call would
//! have to wait, the thread is *parked* until something has changed. Otherwise it runs up to its next call. So no thread ever
//! sleeps in the kernel, and the order of all calls depends on the seed alone.
//!
//! | module | what it does |
//! |---|---|
//! | `launch` | starts the program, and takes the real clock and randomness away from each new one |
//! | `call` | one call of a stopped thread: its arguments, its way through the kernel, and its answer |
//! | `calls` | how each kind of call is imitated |
//! | `schedule` | chooses the next thread, and moves the clock |
//! | `lives`, `signals` | the starts and ends of threads, and their signals |
//! | `mirror` | records the changes of the data directory |
//! | `watchdog` | notices a thread that does not come back |

mod call;
mod calls;
mod launch;
mod lives;
mod maps;
mod mirror;
mod output;
mod schedule;
mod signals;
mod watchdog;

use std::collections::BTreeMap;
use std::time::Duration;

use nix::errno::Errno;
use nix::unistd::Pid;
use sim_hardware::draw::{Dice, Draw as _};

use self::call::Call;
pub use self::calls::treatments;
use self::calls::{Inodes, Sockets, Timers};
use self::mirror::Mirror;
use self::output::Output;
use self::schedule::{Schedule, Wait};
use self::watchdog::Watchdog;
use crate::error::{Context, Error};
use crate::film::Film;
use crate::kernel::{Descriptors, Status, Tracee};
use crate::recording::Boot;
use crate::run::{Ending, Outcome, Run};

/// The time between the end of a run and the next boot.
const DOWNTIME: Duration = Duration::from_secs(10);

struct Tracer {
    seed: u64,
    /// The virtual time since the first boot.
    now: Duration,
    limit: Duration,
    /// The run ends with this process.
    first: Pid,
    threads: BTreeMap<Tracee, Thread>,
    processes: BTreeMap<Pid, Descriptors>,
    schedule: Schedule,
    timers: Timers,
    sockets: Sockets,
    inodes: Inodes,
    output: Output,
    mirror: Option<Mirror>,
    film: Film,
    watchdog: Watchdog,
}

struct Thread {
    process: Pid,
    /// The call before which it stands. `None` if it is new, or has just started another one.
    call: Option<Box<Call>>,
    wait: Option<Wait>,
    /// How many turns it has had. That names its random choices.
    turns: u64,
    /// Whether a signal may have arrived since its last turn.
    may_have_signal: bool,
}

/// The result of an attempt at a call.
enum Step {
    /// A negative result is an error.
    Answer(i64),
    Park(Wait),
    /// The thread has a new child or a new program, so the kernel gives the answer.
    Continued(i64),
    Ended,
}

/// Why an attempt has ended early.
enum Halt {
    /// Only the call fails, for example because of a wrong pointer.
    Errno(Errno),
    End(Ending),
    Error(Error),
}

type Result<T> = std::result::Result<T, Halt>;

impl From<Errno> for Halt {
    fn from(errno: Errno) -> Self {
        Self::Errno(errno)
    }
}

impl From<Error> for Halt {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

fn unsupported<T>(what: impl Into<String>) -> Result<T> {
    Err(Halt::End(Ending::Unsupported(what.into())))
}

/// The result with which a call reports an error.
const fn failure(errno: Errno) -> i64 {
    -(errno as i64)
}

/// What a random choice is about.
#[derive(Clone, Copy)]
enum Topic {
    Temper,
    Switch,
    Bytes,
    Stall,
}

pub fn trace(run: &Run<'_>) -> std::result::Result<Outcome, Error> {
    let mirror = run.data.filter(|data| data.is_recorded).map(|data| Mirror::new(&data)).transpose()?;
    let (output, ends) = Output::new(run.is_heard).doing("create the pipes for the output")?;
    let first = launch::start(run, &ends)?;
    let mut tracer = Tracer {
        seed: run.seed,
        now: run.boot.time,
        limit: run.boot.time + run.limit,
        first: first.0,
        threads: BTreeMap::new(),
        processes: BTreeMap::new(),
        schedule: Schedule::new(run.seed, first),
        timers: Timers::default(),
        sockets: Sockets::default(),
        inodes: Inodes::new()?,
        output,
        mirror,
        film: Film::new(run.is_filmed),
        watchdog: Watchdog::start(run.surroundings.spin_limit)?,
    };
    let mut ending = match tracer.play(first) {
        Err(Halt::End(ending)) => ending,
        Err(Halt::Error(error)) => return Err(error),
        Err(Halt::Errno(errno)) => return Err(errno).doing("trace the program"),
    };
    if let Some(mirror) = tracer.mirror.as_mut().filter(|_| !ending.is_undecided())
        && let Some(path) = mirror.first_unseen_change()?
    {
        ending = Ending::Unsupported(format!("the way in which the program has changed {}", path.display()));
    }
    let Film { calls, digest, text: film, .. } = tracer.film;
    let next_boot = Boot { number: run.boot.number + 1, time: tracer.now + DOWNTIME };
    let (last_output, recording) = (tracer.output.last(), tracer.mirror.map(|mirror| mirror.into_recording(next_boot)));
    Ok(Outcome { ending, digest, calls, time: tracer.now, last_output, film, recording })
}

impl Tracer {
    fn play(&mut self, first: Tracee) -> Result<std::convert::Infallible> {
        self.add_thread(first, first.0)?;
        self.prepare_program(first)?;
        loop {
            let tracee = self.next_thread()?;
            self.turn(tracee)?;
        }
    }

    fn thread(&mut self, tracee: Tracee) -> &mut Thread {
        self.threads.get_mut(&tracee).expect("the thread lives")
    }

    /// Each choice has a name of its own, so a change in one thread leaves the choices of the others as they are.
    fn dice(&self, topic: Topic, tracee: Tracee) -> Dice {
        let turns = self.threads.get(&tracee).map_or(0, |thread| thread.turns);
        Dice::of([self.seed, topic as u64, tracee.0.as_raw() as u64, turns])
    }

    fn random_bytes(&self, tracee: Tracee, len: usize) -> Vec<u8> {
        let mut dice = self.dice(Topic::Bytes, tracee);
        std::iter::repeat_with(|| dice.draw().to_le_bytes()).flatten().take(len).collect()
    }

    fn turn(&mut self, tracee: Tracee) -> Result<()> {
        let thread = self.thread(tracee);
        thread.turns += 1;
        thread.wait = None;
        let Some(mut call) = thread.call.take() else { return self.run_to_call(tracee) };
        call.may_have_signal = std::mem::take(&mut thread.may_have_signal);
        self.now += self.schedule.time_of(call.number);
        let step = match self.attempt(&mut call) {
            Err(Halt::Errno(errno)) => Step::Answer(failure(errno)),
            step => step?,
        };
        let result = match step {
            Step::Answer(result) => call.answer(result).map(|()| result)?,
            Step::Continued(result) => result,
            Step::Ended => return Ok(()),
            Step::Park(wait) => {
                call.has_waited = true;
                let thread = self.thread(tracee);
                (thread.call, thread.wait) = (Some(call), Some(wait));
                return Ok(());
            }
        };
        self.film.add(self.now, format_args!("{call} = {}", call::Shown(result)));
        if self.thread(tracee).wait.is_none() { self.run_to_call(tracee) } else { Ok(()) }
    }

    /// Lets a thread run its own code.
    fn run_to_call(&mut self, tracee: Tracee) -> Result<()> {
        let (process, mut signal) = (self.thread(tracee).process, 0);
        loop {
            tracee.resume(signal).doing("resume a thread")?;
            signal = match self.watchdog.wait(tracee, None)? {
                Status::BeforeCall => {
                    self.thread(tracee).call = Some(Box::new(Call::of(tracee, process, self.now, self.watchdog)?));
                    return Ok(());
                }
                Status::Signal(signal) if let Some(signal) = self.before_signal(tracee, signal)? => signal,
                Status::Signal(_) => return Ok(()),
                status => return unsupported(format!("a thread that was stopped from outside: {status:?}")),
            };
        }
    }
}
