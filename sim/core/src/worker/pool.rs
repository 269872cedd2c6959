//! The side of the sweep: it starts workers, watches their time and their memory, and turns the loss of one into a verdict.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "watches real processes, outside of any universe"
)]

use std::collections::VecDeque;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Write as _};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::PathBuf;
use std::process::{Child, ChildStderr, Command, ExitStatus, Stdio};
use std::sync::{Mutex, mpsc};
use std::thread::Builder;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use signal_hook::consts::{SIGABRT, SIGHUP, SIGINT, SIGKILL, SIGTERM, SIGXCPU};
use signal_hook::low_level::signal_name;

use super::serve::SHRINKING_TIME;
use super::{CHECKER, COMMAND, Reply, Request, Setup, Source, line_of, send, stack_dump};
use crate::System;
use crate::branch::Branch;
use crate::host::stacks;
use crate::report::Report;
use crate::verdict::{Finding, Verdict};

/// How often a busy worker is looked at. Its time is counted in these steps, so a suspended machine makes no universe hang.
const TICK: Duration = Duration::from_millis(100);

/// How many lines of standard error become evidence.
const LAST_LINES: usize = 10;

const STARTING_TIME: Duration = Duration::from_mins(1);

/// What one universe may take.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub time: Duration,
    pub memory_mib: u64,
}

pub(crate) struct Pool {
    setup: Setup,
    limits: Limits,
    idle: Mutex<Vec<Worker>>,
}

impl Pool {
    /// Workers start when they are needed.
    pub fn new<S: System>(is_system_fixed: bool, overrides: &S::Overrides, limits: Limits) -> anyhow::Result<Self> {
        let setup = Setup { system: S::NAME.into(), is_system_fixed, overrides: serde_json::to_string(overrides)? };
        Ok(Self { setup, limits, idle: Mutex::default() })
    }

    /// The [`Play`](crate::sweep::Play) of a sweep without a state, which draws its failures again in its own process.
    pub fn play(&self, seed: u64, branch: Option<Branch>, twice: bool) -> anyhow::Result<(String, Report)> {
        let source = branch.map_or(Source::Seed(seed), |branch| Source::Branch(seed, branch));
        let run = super::play(&|request| self.ask(request), &source, twice)?.map_err(anyhow::Error::msg)?;
        ensure!(run.outcome.is_pass() || run.trace.is_some(), "the scenario of seed {seed} cannot be drawn");
        Ok((run.system.clone(), run.into_report(seed)))
    }

    pub fn ask(&self, request: &Request) -> anyhow::Result<Reply> {
        let (line, limits) = (line_of(request)?, self.limits_of(request));
        let idle = self.idle.lock().expect("no holder panics").pop();
        let mut worker = idle.map_or_else(|| self.start(), Ok)?;
        let mut answer = worker.exchange(&line, limits)?;
        if answer.as_ref().is_err_and(Loss::may_have_another_cause) {
            worker = self.start()?;
            answer = worker.exchange(&line, limits)?;
        }
        match answer {
            Ok(line) => {
                self.idle.lock().expect("no holder panics").push(worker);
                serde_json::from_slice(&line).context("cannot read the answer of a worker")
            }
            Err(loss) => {
                ensure!(!loss.has_said(stacks::REFUSAL), "a worker cannot run on this machine");
                Ok(Reply::Lost(loss.verdict(limits)))
            }
        }
    }

    fn limits_of(&self, request: &Request) -> Limits {
        let Limits { time, memory_mib } = self.limits;
        match request {
            Request::Play { twice: false, .. } | Request::Assume { .. } => self.limits,
            Request::Play { twice: true, .. } => Limits { time: time * 2, memory_mib },
            Request::Shrink { jobs, .. } => {
                Limits { time: (time + SHRINKING_TIME) * 2, memory_mib: memory_mib * *jobs as u64 }
            }
            // A report may play many variations of its universe.
            Request::Page { .. } => Limits { time: (time + SHRINKING_TIME) * 2, memory_mib },
        }
    }

    fn start(&self) -> anyhow::Result<Worker> {
        let mut may_retry = true;
        loop {
            let mut worker = Worker::spawn().context("cannot start a worker")?;
            match worker.exchange(&line_of(&self.setup)?, Limits { time: STARTING_TIME, ..self.limits })? {
                Ok(_) => return Ok(worker),
                Err(loss) if may_retry && loss.may_have_another_cause() => may_retry = false,
                Err(_) => bail!("this program does not start as a worker, with the single argument `{COMMAND}`"),
            }
        }
    }
}

struct Worker {
    process: Child,
    socket: BufReader<UnixStream>,
    /// Gets the end of standard error when that is closed.
    last_lines: mpsc::Receiver<Vec<String>>,
}

impl Worker {
    fn spawn() -> io::Result<Self> {
        let (socket, other_end) = UnixStream::pair()?;
        socket.set_read_timeout(Some(TICK))?;
        // This link still leads to the running program when a build has replaced its file.
        let link = PathBuf::from("/proc/self/exe");
        let mut process = Command::new(if link.exists() { link } else { std::env::current_exe()? })
            .arg0(std::env::args_os().next().unwrap_or_default())
            .arg(COMMAND)
            // Ctrl-C goes to a whole group, and a sweep that it ends still finishes its universes.
            .process_group(0)
            .stdin(OwnedFd::from(other_end))
            .stderr(Stdio::piped())
            .spawn()?;
        let errors = process.stderr.take().expect("it is a pipe");
        let (sender, last_lines) = mpsc::channel();
        Builder::new().stack_size(stacks::SHALLOW).spawn(move || sender.send(pass_on(errors)))?;
        Ok(Self { process, socket: BufReader::new(socket), last_lines })
    }

    /// Sends a line, and waits for the line that answers it.
    fn exchange(&mut self, line: &[u8], limits: Limits) -> io::Result<Result<Vec<u8>, Loss>> {
        // If the worker has ended, reading tells so too.
        _ = send(self.socket.get_ref(), line);
        let (mut answer, mut waited) = (Vec::new(), Duration::ZERO);
        let ending = loop {
            match self.socket.read_until(b'\n', &mut answer) {
                Ok(_) if answer.ends_with(b"\n") => return Ok(Ok(answer)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => waited += TICK,
                _ => break Ending::Exit(self.process.wait()?),
            }
            if waited >= limits.time {
                break Ending::TimeLimit;
            }
            if self.resident_mib().is_some_and(|mib| mib > limits.memory_mib) {
                break Ending::MemoryLimit;
            }
        };
        // A process that the worker has started may keep the pipe open.
        let last_lines = || self.last_lines.recv_timeout(Duration::from_secs(5)).ok();
        let prints_stack = matches!(ending, Ending::TimeLimit) && stack_dump::request(self.process.id());
        let with_stack = if prints_stack { last_lines() } else { None };
        self.process.kill()?;
        Ok(Err(Loss { ending, last_lines: with_stack.or_else(last_lines).unwrap_or_default() }))
    }

    /// Only Linux tells it.
    fn resident_mib(&self) -> Option<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process.id())).ok()?;
        let kib: u64 = status.split_once("VmRSS:")?.1.split_whitespace().next()?.parse().ok()?;
        Some(kib >> 10)
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        _ = self.socket.get_ref().shutdown(Shutdown::Both);
        _ = self.process.wait();
    }
}

/// Copies a worker's standard error to ours, and returns its last lines. The frames of a backtrace would push the reason out.
fn pass_on(errors: ChildStderr) -> Vec<String> {
    let mut last = VecDeque::new();
    for line in BufReader::new(errors).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line).into_owned();
        _ = writeln!(io::stderr(), "{line}");
        if !line.is_empty() && !line.starts_with(' ') {
            last.push_back(line);
            last.drain(..last.len().saturating_sub(LAST_LINES));
        }
    }
    last.into()
}

enum Ending {
    TimeLimit,
    MemoryLimit,
    Exit(ExitStatus),
}

struct Loss {
    ending: Ending,
    last_lines: Vec<String>,
}

/// What Rust's runtime prints before it aborts.
const NO_MEMORY: &str = "memory allocation of ";
const NO_STACK: &str = "has overflowed its stack";

impl Loss {
    fn has_said(&self, words: &str) -> bool {
        self.last_lines.iter().any(|line| line.contains(words))
    }

    /// Earlier universes may have leaked the memory, and these signals come from outside. Then a new worker must confirm the loss.
    fn may_have_another_cause(&self) -> bool {
        match self.ending {
            Ending::TimeLimit => false,
            Ending::MemoryLimit => true,
            Ending::Exit(status) => {
                self.has_said(NO_MEMORY)
                    || matches!(status.signal(), Some(SIGHUP | SIGINT | SIGKILL | SIGTERM | SIGXCPU))
            }
        }
    }

    fn verdict(&self, limits: Limits) -> Verdict {
        let finding = |anomaly: &str, what: &str| Finding {
            checker: CHECKER.into(),
            anomaly: anomaly.into(),
            message: format!("the universe {what}"),
            evidence: self.last_lines.clone(),
            ..Finding::nothing()
        };
        match self.ending {
            Ending::TimeLimit => Verdict::Liveness(finding(
                "hang",
                &format!("did not end in {} s of real time (--hang-limit)", limits.time.as_secs()),
            )),
            Ending::MemoryLimit => Verdict::Panic(finding(
                "out-of-memory",
                &format!("took more than {} MiB (--memory-limit)", limits.memory_mib),
            )),
            Ending::Exit(status) => {
                let anomaly = match status.signal() {
                    _ if self.has_said(NO_STACK) => "stack-overflow",
                    _ if self.has_said(NO_MEMORY) => "out-of-memory",
                    Some(SIGABRT) => "abort",
                    Some(signal) => signal_name(signal).unwrap_or("signal"),
                    None => "exit",
                };
                Verdict::Panic(finding(anomaly, &format!("ended its process with {status}")))
            }
        }
    }
}
