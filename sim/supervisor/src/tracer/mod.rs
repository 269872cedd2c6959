//! Runs the threads of all programs one at a time, in virtual time.
//!
//! All threads but one stand before a system call. In a *turn*, the tracer attempts the call of one thread. If the call would
//! have to wait, the thread is *parked* until something has changed. Otherwise it runs up to its next call. So no thread ever
//! sleeps in the kernel, and the order of all calls depends on the seed alone.
//!
//! A *job* is a command with all its descendants, on one *host*. The owner of the tracer starts jobs, sets the conditions of the
//! hosts, and lets the tracer run until a deadline or a [`Notice`].
//!
//! | module | what it does |
//! |---|---|
//! | `launch` | starts a job, and takes the real clock and randomness away from each new program |
//! | `call` | one call of a stopped thread: its arguments, its way through the kernel, and its answer |
//! | `calls` | how each kind of call is imitated |
//! | `addresses` | places new mappings alike on all kernels |
//! | `descriptors` | the tracer's copies of the programs' descriptors |
//! | `schedule`, `priorities` | choose the next thread, and move the clock |
//! | `activity`, `congestion` | report lines and traffic to the owner, and queue the traffic of a host |
//! | `preemption` | switches threads between their calls |
//! | `lives`, `signals` | the starts and ends of threads, and their signals |
//! | `host` | the address, the clock and the faults of one machine |
//! | `housekeeping` | hides the calls in which two builds of a client differ |
//! | `network` | carries the connections of TCP |
//! | `mirror`, `disk` | record the changes of a data directory, and make its calls slow or fail |
//! | `fallbacks`, `storage` | watch for the verdict what follows a refused call, and where a node keeps its data |
//! | `asserting`, `inspection` | read the assertions of programs, and collect the stacks and the core file of a replay |
//! | `single` | the owner for `sim exec` and `sim crash` |
//! | `instructions`, `generated`, `frames` | show the fixed processor to code from files, to generated code, and to handlers |
//! | `spinning`, `stepping` | park a thread that waits in a loop, and move a thread between its calls |
//! | `watchdog` | notices a thread that does not come back |

mod activity;
mod addresses;
mod asserting;
mod call;
mod calls;
mod congestion;
mod descriptors;
mod disk;
mod fallbacks;
mod frames;
mod generated;
mod host;
mod housekeeping;
mod inspection;
mod instructions;
mod lags;
mod launch;
mod lives;
mod mappings;
mod maps;
mod mirror;
mod network;
mod output;
mod preemption;
mod priorities;
mod schedule;
mod signals;
mod single;
mod spinning;
mod stepping;
mod storage;
mod watchdog;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::time::Duration;

use nix::errno::Errno;
use nix::unistd::Pid;
use sim_hardware::draw::{Dice, Draw as _};

pub use self::activity::Activity;
use self::addresses::Addresses;
use self::asserting::AssertionFile;
use self::call::Call;
use self::calls::{Aio, CpuTime, Inodes, ObjectTimes, Policy, Sockets, Timers, UPTIME};
pub use self::calls::{Limits, treatments};
pub use self::congestion::Congestion;
use self::descriptors::DescriptorCache;
use self::fallbacks::Fallbacks;
use self::generated::GeneratedCode;
pub use self::host::{Conditions, Delay, Host, HostId, MAX_DRIFT_PPM};
pub use self::inspection::Inspector;
use self::inspection::Notebook;
use self::lags::Lags;
pub use self::launch::Launch;
pub use self::mirror::Mirror;
use self::network::Network;
pub use self::output::Keep;
use self::output::Output;
use self::preemption::Preemption;
use self::priorities::Priority;
use self::schedule::{Schedule, Until, Wait};
pub use self::single::{DOWNTIME, trace};
use self::spinning::{SpinHistory, Spinner};
pub use self::storage::{OutsideFile, Storage};
use self::watchdog::Watchdog;
use crate::error::{Context, Error};
use crate::film::Film;
use crate::kernel::clock_page::ClockPage;
use crate::kernel::{Status, Tracee};
use crate::run::{Counts, DiskCall, Ending, Exit};
use crate::view::View;

/// By default, Linux wakes a sleeping thread up to so much too late.
pub const TIMER_SLACK: Duration = Duration::from_micros(50);

/// Signals and hidden housekeeping take no virtual time, and each of their stops satisfies the watchdog.
const MAX_STOPS_IN_A_TURN: u32 = 1_000_000;

pub struct Settings {
    pub seed: u64,
    pub time: Duration,
    /// The run does not last beyond this time.
    pub limit: Duration,
    pub spin_limit: Duration,
    pub is_filmed: bool,
    /// How long the seed may stall writes and syncs in all, without any fault.
    pub stall_budget: Duration,
    pub has_priorities: bool,
    pub sync_time: Duration,
    pub timer_slack: Duration,
    pub latency: Duration,
}

pub struct Tracer {
    pub seed: u64,
    /// The true virtual time since the first boot. Programs see [`Tracer::now`].
    pub time: Duration,
    pub film: Film,
    pub counts: Counts,
    pub fallbacks: Fallbacks,
    /// Whether the owner gets [`Notice::Activity`].
    pub reports_activity: bool,
    /// Those that were executed.
    pub programs: BTreeSet<PathBuf>,
    pub view: View,
    pub assertion_file: AssertionFile,
    notebook: Notebook,
    limit: Duration,
    sync_time: Duration,
    timer_slack: Duration,
    hosts: Vec<Host>,
    /// That of the thread whose turn it is.
    host: HostId,
    jobs: BTreeMap<JobId, Job>,
    threads: BTreeMap<Tracee, Thread>,
    processes: BTreeMap<Pid, Process>,
    notices: VecDeque<Notice>,
    schedule: Schedule,
    /// Whether threads also switch between their calls.
    preempts: bool,
    lags: Option<Lags>,
    timers: Timers,
    /// What the processes that have ended had used.
    ended: BTreeMap<Pid, CpuTime>,
    object_times: ObjectTimes,
    sockets: Sockets,
    network: Network,
    aio: Aio,
    inodes: Inodes,
    /// Those that hidden housekeeping sees.
    hidden_inodes: Inodes,
    clock_page: &'static ClockPage,
    watchdog: Watchdog,
    spinners: BTreeMap<Tracee, Spinner>,
}

/// Why the tracer has returned to its owner.
pub enum Stop {
    Notice(Notice),
    Deadline,
    /// All threads wait, and none has a deadline.
    Idle,
}

pub enum Notice {
    Activity(Activity),
    /// The first process of a job has ended.
    Exited {
        job: JobId,
        exit: Exit,
    },
    DiskFailed {
        host: HostId,
        call: String,
    },
    Breakpoint {
        host: HostId,
        kind: DiskCall,
    },
}

/// The first process of the job.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobId(Pid);

struct Job {
    output: Output,
    /// The TCP ports on which it has listened, and the UDP ports that it has bound.
    ports: BTreeSet<u16>,
    has_signalfd: bool,
    /// Whether it has asked for signals such as SIGIO, which no call announces.
    has_signalling_files: bool,
    hides_housekeeping: bool,
}

struct Process {
    limits: Limits,
    cpu_time: CpuTime,
    addresses: Addresses,
    descriptors: DescriptorCache,
    /// The address of its vDSO, until the program first reads the clock.
    slow_vdso: Option<u64>,
    generated_code: GeneratedCode,
}

struct Thread {
    process: Pid,
    job: JobId,
    host: HostId,
    /// It stands for the thread's descent within its job. Unlike the thread's number, it does not depend on other jobs.
    key: u64,
    children: u64,
    /// How many random numbers it has taken from the processor.
    hardware_draws: u64,
    cpu_time: Duration,
    spins: SpinHistory,
    policy: Policy,
    priority: Priority,
    /// It does not get the processor before this time, whatever it waits for.
    held_until: Option<Duration>,
    /// The call before which it stands. `None` if it is new, spins, or has just started another one.
    call: Option<Box<Call>>,
    wait: Option<Wait>,
    /// How many turns it has had. With the key, that names its random choices.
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
pub enum Halt {
    /// Only the call fails, for example because of a wrong pointer.
    Errno(Errno),
    /// Only the call waits.
    Park(Wait),
    End(Ending),
    Error(Error),
}

pub type Result<T> = std::result::Result<T, Halt>;

impl Halt {
    /// For a halt that has reached the owner of the tracer.
    pub fn into_ending(self) -> std::result::Result<Ending, Error> {
        match self {
            Self::End(ending) => Ok(ending),
            Self::Error(error) => Err(error),
            Self::Errno(errno) => Err(errno).doing("trace the program"),
            Self::Park(_) => unreachable!("a turn parks its thread"),
        }
    }
}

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
    Starve,
    SlowDisk,
    FailingDisk,
    Network,
    SlowSync,
    HardwareRandom,
    Preemption,
    EarlySignal,
    Lag,
}

impl Tracer {
    pub fn new(settings: &Settings, view: View, hosts: Vec<Host>) -> std::result::Result<Self, Error> {
        Ok(Self {
            seed: settings.seed,
            time: settings.time,
            film: Film::new(settings.is_filmed),
            counts: Counts::default(),
            fallbacks: Fallbacks::default(),
            reports_activity: false,
            programs: BTreeSet::new(),
            view,
            assertion_file: AssertionFile::create()?,
            notebook: Notebook::default(),
            limit: settings.limit,
            sync_time: settings.sync_time,
            timer_slack: settings.timer_slack,
            hosts,
            host: 0,
            jobs: BTreeMap::new(),
            threads: BTreeMap::new(),
            processes: BTreeMap::new(),
            notices: VecDeque::new(),
            schedule: Schedule::new(settings),
            preempts: false,
            lags: None,
            timers: Timers::default(),
            ended: BTreeMap::new(),
            object_times: ObjectTimes::default(),
            sockets: Sockets::default(),
            network: Network::new(settings.latency)?,
            aio: Aio::default(),
            inodes: Inodes::new()?,
            hidden_inodes: Inodes::new()?,
            clock_page: ClockPage::create().doing("share the clock")?,
            watchdog: Watchdog::start(settings.spin_limit)?,
            spinners: BTreeMap::new(),
        })
    }

    pub fn run_until(&mut self, deadline: Duration) -> Result<Stop> {
        self.schedule.is_quiet = false;
        loop {
            if let Some(notice) = self.notices.pop_front() {
                return Ok(Stop::Notice(notice));
            }
            self.wake_spinners();
            let request_due = self.aio.next().filter(|due| *due < deadline);
            match self.next_thread(request_due.unwrap_or(deadline))? {
                Some(tracee) => self.turn(tracee)?,
                None if request_due.is_some() => self.advance_aio()?,
                None if self.time < deadline && self.aio.next().is_none() => return Ok(Stop::Idle),
                None => {
                    self.time = self.time.max(deadline);
                    return Ok(Stop::Deadline);
                }
            }
        }
    }

    pub fn has_listened(&self, job: JobId, port: u16) -> bool {
        self.jobs[&job].ports.contains(&port)
    }

    /// The steady time of the host whose turn it is. Calls compute their deadlines in it.
    fn now(&self) -> Duration {
        self.hosts[self.host].clock.steady(self.time)
    }

    /// What the wall clock of that host shows.
    fn date(&self) -> Duration {
        self.hosts[self.host].clock.epoch() + self.now()
    }

    fn job(&mut self, tracee: Tracee) -> &mut Job {
        self.jobs.get_mut(&self.threads[&tracee].job).expect("a job outlives its threads")
    }

    fn process(&mut self, process: Pid) -> &mut Process {
        self.processes.get_mut(&process).expect("the process lives")
    }

    fn thread(&mut self, tracee: Tracee) -> &mut Thread {
        self.threads.get_mut(&tracee).expect("the thread lives")
    }

    /// Each choice has a name of its own, so a change in one thread leaves the choices of the others as they are.
    fn dice(&self, topic: Topic, tracee: Tracee) -> Dice {
        let thread = &self.threads[&tracee];
        Dice::of([self.seed, topic as u64, thread.key, thread.turns])
    }

    fn random_bytes(&self, tracee: Tracee, len: usize) -> Vec<u8> {
        let mut dice = self.dice(Topic::Bytes, tracee);
        std::iter::repeat_with(|| dice.draw().to_le_bytes()).flatten().take(len).collect()
    }

    fn turn(&mut self, tracee: Tracee) -> Result<()> {
        self.host = self.thread(tracee).host;
        // A thread waits for the processor at most once for each turn.
        let was_held = self.thread(tracee).held_until.take().is_some();
        if !was_held && (self.starve(tracee) || self.lag(tracee)) {
            return Ok(());
        }
        self.inspect_turn()?;
        let thread = self.thread(tracee);
        thread.turns += 1;
        thread.wait = None;
        let Some(mut call) = thread.call.take() else {
            self.schedule.is_quiet = false;
            return self.run_to_call(tracee, None);
        };
        call.may_have_signal = std::mem::take(&mut thread.may_have_signal);
        self.time += self.schedule.account(call.number);
        self.offer_program(&call)?;
        self.inspect_attempt(&call)?;
        let first_change = self.changes_so_far();
        let step = self.attempt(&mut call);
        self.inspect_changes(&call, first_change..self.changes_so_far())?;
        let step = match step {
            Err(Halt::Errno(errno)) => Step::Answer(failure(errno)),
            Err(Halt::Park(wait)) => Step::Park(wait),
            step => step?,
        };
        let result = match step {
            Step::Answer(result) => call.answer(result).map(|()| result)?,
            Step::Continued(result) => result,
            Step::Ended => return Ok(()),
            Step::Park(mut wait) => {
                wait.deadline = wait.deadline.map(|steady| self.hosts[self.host].clock.when(steady));
                if !matches!(wait.until, Until::Stalled)
                    && let Some(mirror) = self.mirror()
                {
                    mirror.sample_mapped()?;
                }
                call.has_waited = true;
                let thread = self.thread(tracee);
                (thread.call, thread.wait) = (Some(call), Some(wait));
                return Ok(());
            }
        };
        self.film.add(self.time, format_args!("{call} = {}", call::Shown(call.number, result)));
        self.charge(tracee, Duration::from_micros(1));
        self.inspect_call(&call)?;
        self.watch_fallbacks(&call, result);
        self.watch_storage(&call, result);
        self.note_opened(&call, result);
        // Steps change the signal mask, which the kernel has yet to restore after an interrupted call.
        let preemption = if result < 0 { None } else { self.draw_preemption(tracee) };
        if self.thread(tracee).wait.is_none() { self.run_to_call(tracee, preemption) } else { Ok(()) }
    }

    /// Lets a thread run its own code.
    fn run_to_call(&mut self, tracee: Tracee, mut preemption: Option<Preemption>) -> Result<()> {
        let (process, mut signal) = (self.thread(tracee).process, 0);
        let hides_housekeeping = self.hides_housekeeping(tracee);
        self.fire_cpu_timers(process)?;
        for _ in 0..MAX_STOPS_IN_A_TURN {
            self.clock_page.set(UPTIME + self.now(), self.date());
            if hides_housekeeping {
                self.clock_page.freeze();
            }
            let status = if let Some(preemption) = preemption.take() {
                self.run_to_preemption(tracee, preemption)?
            } else {
                tracee.resume(signal).doing("resume a thread")?;
                self.await_stop(tracee)?
            };
            let reads = if hides_housekeeping { 0 } else { self.clock_page.reads() };
            self.counts.clock_reads += reads;
            self.time += Duration::from_micros(reads);
            self.charge(tracee, Duration::from_micros(reads));
            let Some(status) = status else { return Ok(()) };
            signal = match status {
                Status::BeforeCall => {
                    self.thread(tracee).spins.note_call();
                    let call = Call::of(tracee, process, self.now(), self.watchdog)?;
                    if !(hides_housekeeping && call.is_housekeeping()) {
                        self.thread(tracee).call = Some(Box::new(call));
                        return Ok(());
                    }
                    self.do_housekeeping(call)?;
                    0
                }
                Status::Signal(signal) if let Some(signal) = self.before_signal(tracee, signal)? => signal,
                Status::Signal(_) => return Ok(()),
                status => return unsupported(format!("a thread that was stopped from outside: {status:?}")),
            };
        }
        Err(watchdog::spins(tracee))
    }
}
