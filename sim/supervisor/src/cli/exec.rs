//! `sim exec`: plays a program with one seed or with many.

use std::path::PathBuf;

use clap::Args;
use commands::files;
use commands::output::{say, say_aside};
use serde_json::json;
use sim_core::report::Counts;
use sim_core::verdict::Finding;

use super::job::{Job, Program};
use super::sweep::Seeds;
use super::system::{Answer, Exec};
use super::{Verdict, core, indented, print, untested};
use crate::error::{Context, Error};
use crate::run::{Ending, Outcome, Run};
use crate::stack::{self, Inspection, Sightings};
use crate::{film, sandbox, tracer};

const AFTER_HELP: &str = "Exit codes: 0 pass, 1 the program has failed, 2 usage or machine, 3 the program hangs, 4 two runs \
differ, 5 a shell lacks a program, 6 the supervisor gave up.\n\nExamples:\n  sim exec --seed 1 -- python3 race.py\n  sim exec --seeds 0..100 --twice -- ./test.sh";

/// The place of a panic, and a message such as that of `assert_eq`.
const PANIC_LINES: usize = 4;

#[derive(Args)]
#[command(after_help = AFTER_HELP)]
pub struct Arguments {
    #[command(flatten)]
    program: Program,
    #[command(flatten)]
    seeds: Seeds,
    /// Save a line for each system call, for `diff`
    #[arg(long, value_name = "PATH", conflicts_with_all = ["seeds", "state"])]
    film: Option<PathBuf>,
    /// Write a core file for a debugger, if the run fails
    #[arg(long, value_name = "PATH", conflicts_with_all = ["seeds", "state"])]
    core: Option<PathBuf>,
    /// Write it at the call with this number in the film
    #[arg(long, value_name = "N", requires = "core", value_parser = clap::value_parser!(u64).range(1..))]
    at: Option<u64>,
    /// Give each run a copy of this directory that it can change. It need not exist
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// List the system calls that the supervisor knows, and what it does with each
    #[arg(long, exclusive = true)]
    calls: bool,
}

impl Arguments {
    pub(super) fn run(&self) -> Result<Verdict, Error> {
        if self.calls {
            let lines = tracer::treatments().flat_map(|(call, treatment)| [treatment, "\t", call, "\n"]);
            return print(&lines.collect::<String>()).map(|()| Verdict::Pass);
        }
        let sweep = self.seeds.sweep()?;
        let job = Job::new(&self.program, self.data.clone(), None)?;
        if let Some(sweep) = sweep {
            return self.seeds.play::<Exec>(sweep, job);
        }
        if let Some(path) = &self.film {
            if path.exists() && !crate::is_film(path) {
                job.spare_inputs("--film", path)?;
            }
            files::check_writable(path).doing("save the film")?;
        }
        self.core.as_deref().map_or(Ok(()), core::check_out)?;
        let Seeds { seed, twice, json, .. } = self.seeds;
        let inputs = job.inputs()?;
        let run = Run { is_filmed: twice || self.film.is_some(), is_heard: !json, ..job.run(seed, &inputs) };
        let (answer, film) = play(&job, &run, twice)?;
        // Only now, because the second run could see the new file.
        if let (Some(path), Some(film)) = (&self.film, &film) {
            files::write(path, film.as_bytes()).doing("save the film")?;
        }
        if json {
            say(&answer.json);
        } else {
            // Standard output belongs to the program.
            say_aside(&(untested(&answer.account) + &answer.text));
        }
        if let Some(path) = self.core.as_ref().filter(|_| self.at.is_some() || answer.verdict != Verdict::Pass) {
            let inspection = Inspection { core: Some(core::request(path, self.at, None)), ..Inspection::default() };
            let replay = sandbox::play(&Run { is_heard: false, inspection: Some(&inspection), ..run })?;
            say_aside(&core::report(path, replay.sightings.core.as_ref())?);
        }
        Ok(answer.verdict)
    }
}

/// Also returns the film, if the run has one.
pub(super) fn play(job: &Job, run: &Run<'_>, twice: bool) -> Result<(Answer, Option<String>), Error> {
    let Outcome { ending, digest, calls, time, last_output, refusals, film, assertions, mut sightings, .. } =
        sandbox::play(run)?;
    let mut verdict = match ending {
        Ending::Exited(0) => Verdict::Pass,
        Ending::TimeIsUp | Ending::Stuck(_) if job.program.duration.is_some() => Verdict::Pass,
        // With these codes, a shell says that it cannot run or find a program.
        Ending::Exited(126 | 127) => Verdict::Vacuous,
        Ending::Exited(_) | Ending::Killed(_) | Ending::Broken(_) => Verdict::Fail,
        Ending::TimeIsUp | Ending::Stuck(_) => Verdict::Liveness,
        Ending::Spins(_) | Ending::Unsupported(_) => Verdict::GaveUp,
    };
    let mut reason = ending.to_string();
    let is_excusable = matches!(verdict, Verdict::Fail | Verdict::Liveness) && !matches!(ending, Ending::Broken(_));
    let excuse = refusals.excuse(None).filter(|_| is_excusable);
    if let Some(excuse) = &excuse {
        verdict = Verdict::GaveUp;
        reason = format!("{excuse}: {ending}");
    } else if let Some(note) = refusals.note().filter(|_| verdict != Verdict::Pass) {
        reason = format!("{ending}; {note}");
    }
    if verdict != Verdict::GaveUp && (twice || verdict != Verdict::Pass) {
        let inspection = (verdict != Verdict::Pass).then(Inspection::default);
        let second = sandbox::play(&Run { is_heard: false, inspection: inspection.as_ref(), ..*run })?;
        if second.digest == digest {
            sightings = second.sightings;
        } else {
            verdict = Verdict::Determinism;
            reason = match (&film, &second.film) {
                (Some(first), Some(second)) => {
                    format!("{reason}, but a second run differs: {}", film::compare(first, second).0.trim_end())
                }
                _ => format!("{reason}, but a second run differs; --twice shows where"),
            };
        }
    }
    let Sightings { crashes, at_end, .. } = &sightings;
    let stacks = stack::describe(crashes.iter().chain(at_end));
    let fatal = crashes.last().filter(|crash| crash.signal.is_some_and(|signal| ending == Ending::Killed(signal)));
    if let Some(frame) = fatal.and_then(|crash| crash.stack.own_frame()) {
        reason = format!("{reason}, in {frame}");
    }
    let (seed, time_us) = (run.seed, time.as_micros() as u64);
    let mut text = format!(
        "{} seed={seed} time={:.3}s calls={calls} digest={digest:016x} | {reason}\n",
        verdict.heading(),
        time.as_secs_f64()
    );
    if !run.is_heard {
        text += &indented(&last_words(&last_output));
    }
    text += &indented(&stacks.join("\n"));
    let json = json!({
        "verdict": verdict, "seed": seed, "ending": ending, "reason": reason, "digest": format!("{digest:016x}"),
        "calls": calls, "time_us": time_us, "last_output": last_output, "crashes": crashes, "threads": at_end,
    });
    let anomaly = match ending {
        _ if verdict == Verdict::Determinism => "divergence",
        _ if excuse.is_some() => "refused-call",
        Ending::Exited(126 | 127) => "missing-program",
        Ending::Exited(_) => "exited",
        Ending::Killed(_) => "killed",
        Ending::Broken(_) => "assertion",
        Ending::TimeIsUp => "time-is-up",
        Ending::Stuck(_) => "stuck",
        Ending::Spins(_) => "spins",
        Ending::Unsupported(_) => "unsupported",
    };
    let evidence = last_output.lines().map(String::from).chain(stacks).collect();
    let finding = Finding { anomaly: anomaly.into(), message: reason, evidence, ..Finding::nothing() };
    let ok = u64::from(verdict == Verdict::Pass);
    let counts = Counts { events: calls, virtual_us: time_us, ok, failed: 1 - ok, ..Counts::default() };
    Ok((
        Answer {
            verdict,
            text,
            json: format!("{json}\n"),
            finding,
            digest,
            counts,
            account: job.program.account(&assertions),
        },
        film,
    ))
}

/// The part of a program's output that tells why it has failed: the first panic of Rust or Go with its message, or the last line.
fn last_words(output: &str) -> String {
    let lines: Vec<&str> = output.lines().filter(|line| !line.trim().is_empty()).collect();
    match lines.iter().position(|line| line.contains(" panicked at ") || line.starts_with("panic: ")) {
        Some(first) => {
            let is_message =
                |line: &&&str| !["note: ", "stack backtrace:", "goroutine "].iter().any(|it| line.starts_with(it));
            lines[first..].iter().take_while(is_message).take(PANIC_LINES).copied().collect::<Vec<_>>().join("\n")
        }
        None => lines.last().copied().unwrap_or_default().into(),
    }
}
