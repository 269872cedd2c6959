//! Plays universes in other processes, so that one which hangs or ends its process is only a failure of its seed.
//!
//! A sweep starts its own program again, once for each job. Such a *worker* gets a [`Setup`], and then answers one [`Request`] after
//! another. Each message is a line of JSON on a socket, which is the worker's standard input. So the code under test may print
//! what it likes. The [`Pool`] watches the workers, and replaces those that it loses.

mod pool;
mod serve;
mod stack_dump;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use anyhow::bail;
use serde::{Deserialize, Serialize};

pub(crate) use self::pool::{Limits, Pool};
pub(crate) use self::serve::{Connection, Player};
use crate::account::Account;
use crate::branch::Branch;
use crate::report::{Counts, Report};
use crate::verdict::Verdict;

/// The only argument of a worker.
pub(crate) const COMMAND: &str = "sweep-worker";

/// The checker in the verdict of a universe that has cost its worker.
const CHECKER: &str = "process";

/// Whether a universe has hung, or has ended its process.
pub(crate) fn was_lost(outcome: &Verdict) -> bool {
    outcome.finding().is_some_and(|finding| finding.checker == CHECKER)
}

/// How seeds are drawn. A worker does not read the scenario file again, which may have changed or be a pipe.
#[derive(Serialize, Deserialize)]
pub(crate) struct Setup {
    pub system: String,
    /// Whether `--system` was given.
    pub is_system_fixed: bool,
    /// As JSON.
    pub overrides: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Source {
    Seed(u64),
    Branch(u64, Branch),
    Trace(PathBuf),
    /// The content of a trace that varies a failure. Its run has [`Run::idle`].
    Json(String),
    /// The same operations and faults, with the random choices of another seed.
    Neighbour(Box<Self>, u64),
    /// The same universe, which goes on [past](crate::System::past) this excused finding.
    Past(Box<Self>, Verdict),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Play {
        source: Source,
        twice: bool,
    },
    /// Asks for a run with this verdict and its trace, without playing it.
    Assume {
        source: Source,
        outcome: Verdict,
    },
    Shrink {
        trace: PathBuf,
        jobs: usize,
    },
    /// Asks for the report in HTML, which names the command `replay`.
    Page {
        trace: PathBuf,
        replay: String,
    },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Reply {
    Run(Box<Run>),
    Page(String),
    /// The trace cannot be played or shrunk, for this reason.
    Refused(String),
    /// The worker hung or ended. It is the pool that answers so.
    Lost(Verdict),
}

/// What a sweep needs of a [`Report`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Run {
    pub system: String,
    pub outcome: Verdict,
    /// The content of a failure's trace. It is missing if even drawing the scenario costs a worker.
    pub trace: Option<String>,
    pub checks: Vec<(String, u64)>,
    pub account: Account,
    pub probes: BTreeMap<String, u64>,
    /// The files that the programs under test have opened.
    pub files: Vec<PathBuf>,
    /// The checkers that had nothing to compare.
    pub idle: BTreeSet<String>,
    scenario: String,
    digest: String,
    counts: Counts,
    cpu_us: u64,
}

impl Run {
    fn new(system: &str, report: Report, trace: Option<String>) -> Self {
        let Report { scenario, outcome, digest, counts, checks, account, probes, cpu_us, .. } = report;
        Self {
            system: system.into(),
            outcome,
            trace,
            checks,
            account,
            probes,
            files: Vec::new(),
            idle: BTreeSet::new(),
            scenario,
            digest,
            counts,
            cpu_us,
        }
    }

    pub fn into_report(self, seed: u64) -> Report {
        let Self { scenario, outcome, digest, counts, checks, account, probes, cpu_us, .. } = self;
        Report { outcome, digest, counts, checks, account, probes, cpu_us, ..Report::new(seed, &scenario) }
    }
}

/// Answers requests from any thread. An error is one of the machine, and ends the sweep.
pub(crate) type Ask<'a> = &'a (dyn Fn(&Request) -> anyhow::Result<Reply> + Sync);

/// Plays a universe. The inner error says why its trace cannot be played.
pub(crate) fn play(ask: Ask<'_>, source: &Source, twice: bool) -> anyhow::Result<Result<Run, String>> {
    match ask(&Request::Play { source: source.clone(), twice })? {
        Reply::Run(run) => Ok(Ok(*run)),
        Reply::Refused(why) => Ok(Err(why)),
        Reply::Lost(outcome) => match ask(&Request::Assume { source: source.clone(), outcome: outcome.clone() })? {
            Reply::Run(run) => Ok(Ok(*run)),
            _ => Ok(Ok(Run::new("", Report { outcome, ..Report::new(0, "") }, None))),
        },
        Reply::Page(_) => bail!("a worker has answered another request"),
    }
}

fn line_of(message: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    Ok(line)
}

fn send(mut socket: &UnixStream, line: &[u8]) -> io::Result<()> {
    socket.write_all(line)
}
