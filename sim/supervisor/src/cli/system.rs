//! `exec` and `crash` as systems of the core, which saves, merges and replays their results. Workers play their scenarios.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use commands::Progress;
use engine_base::probe::Probe;
use serde::{Deserialize, Serialize};
use sim_core::account::Account;
use sim_core::command::{Adapter, Subjects};
use sim_core::event::{Event, What};
use sim_core::report::{Counts, Report};
use sim_core::shrink::{Shrinker, Size};
use sim_core::verdict::{self, Finding};
use sim_core::{Description, Played, Purpose, System};
use sim_hardware::faults::{FaultName, names};

use super::job::Job;
use super::{Verdict, crash, exec, exit_code, print};
use crate::dependencies::{Dependencies, Opened};
use crate::error::{Context, Error};
use crate::run::Run;
use crate::worker;

const WORKER_COMMAND: &str = "supervisor-worker";

/// The anomaly of a scenario that could not be played at all.
pub const ERROR: &str = "error";

/// Only a program that calls [`run_as_worker`] may be started again. Another one would do whatever its `main` does.
static HAS_WORKERS: AtomicBool = AtomicBool::new(false);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Supervised<const IS_CRASH: bool>;

pub type Exec = Supervised<false>;
pub type Crash = Supervised<true>;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    pub seed: u64,
    pub twice: bool,
    pub job: Arc<Job>,
    #[serde(default, skip_serializing_if = "Dependencies::is_empty")]
    pub dependencies: Dependencies,
}

/// The result of one seed.
#[derive(Serialize, Deserialize)]
pub struct Answer {
    pub verdict: Verdict,
    /// What the command prints, without and with `--json`.
    pub text: String,
    pub json: String,
    /// It counts only if the verdict is no pass.
    pub finding: Finding,
    pub digest: u64,
    pub counts: Counts,
    pub account: Account,
}

impl Scenario {
    pub fn play_here(&self) -> Result<(Answer, Opened), Error> {
        let Self { seed, twice, job, .. } = self;
        let inputs = job.inputs()?;
        let run = job.run(*seed, &inputs);
        let answer = match &job.crash {
            None => exec::play(job, &Run { is_filmed: *twice, ..run }, *twice)?.0,
            Some(options) => options.search(job, run, *twice, &Progress::silent())?.answer(job, options),
        };
        Ok((answer, inputs.opened()))
    }

    /// Also returns the CPU time in microseconds.
    pub fn play_in_worker(&self) -> Result<(Answer, u64), Error> {
        check_workers(&self.job)?;
        let request = serde_json::to_vec(self).doing("write a request")?;
        let answer = worker::exchange(WORKER_COMMAND, &[&request]).doing("run a worker")?;
        let result: Result<_, Error> = serde_json::from_slice(&answer).doing("read the answer of a worker")?;
        let ((answer, opened), cpu_us): ((Answer, Opened), u64) = result?;
        opened.remember(answer.digest);
        Ok((answer, cpu_us))
    }
}

/// Tells why no worker can play a job.
pub fn check_workers(job: &Job) -> Result<(), Error> {
    if !HAS_WORKERS.load(Ordering::Relaxed) {
        return Err(Error::Usage("this program does not call `sim_supervisor::run_as_worker`".into()));
    }
    serde_json::to_writer(std::io::sink(), job).doing("store the arguments")
}

/// Does the work of a worker, if this process was started as one. Call it first in `main`.
pub fn run_as_worker() -> Option<ExitCode> {
    HAS_WORKERS.store(true, Ordering::Relaxed);
    std::env::args_os().skip(1).eq([WORKER_COMMAND]).then(|| exit_code(serve().map(|()| 0)))
}

fn serve() -> Result<(), Error> {
    let request = worker::receive().doing("read a request")?;
    let answer = serde_json::from_slice::<Scenario>(&request).doing("read a request")?.play_here();
    let cpu_us = worker::cpu_us().doing("read the CPU time")?;
    print(&(serde_json::to_string(&answer.map(|answer| (answer, cpu_us))).doing("write an answer")? + "\n"))
}

impl Answer {
    pub fn report(self, seed: u64, name: &str, cpu_us: u64) -> Report {
        let Self { verdict, finding, digest, counts, account, .. } = self;
        let finding = Finding { checker: name.into(), event: counts.events, time_us: counts.virtual_us, ..finding };
        let outcome = match verdict {
            Verdict::Pass => verdict::Verdict::Pass,
            Verdict::Fail => verdict::Verdict::Safety(finding),
            Verdict::Liveness => verdict::Verdict::Liveness(finding),
            Verdict::Determinism => verdict::Verdict::Determinism(finding),
            Verdict::Vacuous => verdict::Verdict::Vacuous(finding),
            Verdict::GaveUp => verdict::Verdict::GaveUp(finding),
        };
        let checks = vec![(name.into(), counts.ok + counts.failed)];
        Report { outcome, digest: format!("{digest:016x}"), counts, checks, account, cpu_us, ..Report::new(seed, name) }
    }
}

impl<const IS_CRASH: bool> System for Supervised<IS_CRASH> {
    const NAME: &'static str = if IS_CRASH { "crash" } else { "exec" };
    const HAS_SEED_COMMAND: bool = false;

    type Scenario = Scenario;
    type Overrides = Arc<Job>;
    type Invalid = Error;
    type Remarks = ();

    fn draw(seed: u64, job: &Arc<Job>) -> Scenario {
        Scenario { seed, twice: false, job: Arc::clone(job), dependencies: Dependencies::default() }
    }

    fn validate(scenario: &Scenario) -> Result<(), Error> {
        scenario.job.validate(IS_CRASH)
    }

    fn seed(scenario: &Scenario) -> u64 {
        scenario.seed
    }

    fn with_seed(scenario: Scenario, seed: u64) -> Scenario {
        Scenario { seed, ..scenario }
    }

    fn recorded(scenario: Scenario, digest: &str) -> Scenario {
        Scenario { dependencies: Dependencies::of_run(digest).unwrap_or(scenario.dependencies), ..scenario }
    }

    fn differences(scenario: &Scenario, digest: &str) -> Vec<String> {
        scenario.dependencies.differences(digest)
    }

    fn opened_files(digest: &str) -> Vec<PathBuf> {
        Opened::files_of_run(digest)
    }

    fn describe(Scenario { job, .. }: &Scenario) -> Description {
        let mut rows = vec![("program".into(), job.to_string().trim_start().into())];
        rows.extend(job.crash.as_ref().map(|crash| ("check".into(), crash.check.0.display().to_string())));
        Description { name: Self::NAME, rows }
    }

    fn play(scenario: &Scenario, _: Purpose) -> Played<()> {
        let mut log = Vec::new();
        let report = match scenario.play_in_worker() {
            Ok((answer, cpu_us)) => {
                // The evidence of `exec` is the end of the program's output, also after a pass.
                if !IS_CRASH {
                    log.clone_from(&answer.finding.evidence);
                }
                answer.report(scenario.seed, Self::NAME, cpu_us)
            }
            Err(error) => {
                let finding = Finding {
                    checker: Self::NAME.into(),
                    anomaly: ERROR.into(),
                    message: error.to_string(),
                    ..Finding::nothing()
                };
                Report { outcome: verdict::Verdict::GaveUp(finding), ..Report::new(scenario.seed, Self::NAME) }
            }
        };
        let note = |found: &Finding| Event {
            n: found.event,
            at_ns: found.time_us.saturating_mul(1_000),
            node: None,
            what: What::Violation { text: found.message.clone() },
        };
        let mut played = Played::from(report);
        played.log = log;
        played.story.extend(played.report.outcome.finding().map(note));
        played
    }

    fn size(_: &Scenario, _: &Report) -> Size {
        Size::default()
    }

    /// A command has no operations or faults to leave out.
    fn shrink(_: &mut Shrinker<'_, Self>) {}

    fn has_function(_: &str) -> bool {
        false
    }

    fn has_probe(_: &Probe) -> bool {
        false
    }
}

impl<const IS_CRASH: bool> Supervised<IS_CRASH> {
    fn adapter(advice: &'static str, faults: Vec<FaultName>) -> Adapter<Self> {
        let mut adapter = Adapter::<Self>::of_subcommand(advice, faults);
        adapter.prepare = |Scenario { job, .. }| {
            job.inputs()?;
            job.program.file().ok_or("it is not in PATH").doing(format_args!("run{job}"))?;
            Ok(())
        };
        adapter
    }
}

/// Lets the shared commands read the traces and the results of `exec` and `crash`. The program must call [`run_as_worker`].
pub fn add_subjects(subjects: &mut Subjects) {
    subjects.add(Exec::adapter(
        "save a passing and a failing seed with `exec --film`, and compare them with `diff`",
        Vec::new(),
    ));
    subjects
        .add(Crash::adapter("`show` explains each finding by an image that is already shrunk", names(&crash::FAULTS)));
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use sim_core::trace::Trace;

    use super::*;

    fn stored<S: System<Scenario = Scenario>>() -> Arc<Job> {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/traces/{}-format-4.json", S::NAME));
        Trace::<S>::load(&path).unwrap().scenario.job
    }

    #[test]
    fn stored_traces_still_load() {
        assert_eq!(stored::<Exec>().to_string(), " grep -q yes");
        assert_eq!(stored::<Crash>().crash.as_ref().unwrap().images, 3);
    }
}
