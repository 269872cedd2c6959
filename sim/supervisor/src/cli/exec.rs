//! `sim exec`: plays a program with one seed or with many.

use std::path::PathBuf;

use clap::Args;
use commands::Progress;
use commands::files;
use serde_json::json;

use super::{Program, Verdict, indented, print};
use crate::error::{Context, Error};
use crate::run::{Ending, Outcome, Run};
use crate::{film, sandbox, tracer};

const AFTER_HELP: &str = "Exit codes: 0 pass, 1 the program has failed, 2 usage or machine, 3 the program hangs, 4 two runs \
differ, 6 the supervisor gave up.\n\nExamples:\n  sim exec --seed 1 -- python3 race.py\n  sim exec --seeds 0..100 --twice -- ./test.sh";

#[derive(Args)]
#[command(after_help = AFTER_HELP)]
pub struct Arguments {
    #[command(flatten)]
    program: Program,
    /// Play these seeds, as first..end, and show only the runs that fail
    #[arg(long, value_name = "A..B", value_parser = sim_core::command::seeds, conflicts_with_all = ["seed", "film"])]
    seeds: Option<std::ops::Range<u64>>,
    /// Play each run twice, and fail if the two differ. A run that fails is always played twice
    #[arg(long)]
    twice: bool,
    /// Save a line for each system call, for `diff`
    #[arg(long, value_name = "PATH")]
    film: Option<PathBuf>,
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
        self.film.as_deref().map_or(Ok(()), files::check_writable).doing("save the film")?;
        let inputs = self.program.inputs(self.data.as_deref())?;
        let run = Run { is_filmed: self.twice || self.film.is_some(), ..self.program.run(&inputs) };
        let Some(seeds) = self.seeds.clone() else {
            return self.play(&Run { is_heard: !self.program.json, ..run }, &Progress::silent());
        };
        let (progress, mut failed) = (Progress::new(seeds.end - seeds.start, "runs", None), Vec::new());
        for seed in seeds.clone() {
            failed
                .extend(Some(self.play(&Run { seed, ..run }, &progress)?).filter(|verdict| *verdict != Verdict::Pass));
            progress.advance(1);
        }
        drop(progress);
        let verdict = failed.iter().min().copied().unwrap_or(Verdict::Pass);
        if !self.program.json {
            print(&format!(
                "{} seeds={seeds:?} passed={}\n",
                verdict.heading(),
                seeds.end - seeds.start - failed.len() as u64
            ))?;
        }
        Ok(verdict)
    }

    fn play(&self, run: &Run<'_>, progress: &Progress) -> Result<Verdict, Error> {
        let Outcome { ending, digest, calls, time, last_output, film, .. } = sandbox::play(run)?;
        let mut verdict = match ending {
            Ending::Exited(0) => Verdict::Pass,
            Ending::TimeIsUp | Ending::Stuck(_) if self.program.duration.is_some() => Verdict::Pass,
            Ending::Exited(_) | Ending::Killed(_) => Verdict::Fail,
            Ending::TimeIsUp | Ending::Stuck(_) => Verdict::Liveness,
            Ending::Spins(_) | Ending::Unsupported(_) => Verdict::GaveUp,
        };
        let mut reason = ending.to_string();
        if verdict != Verdict::GaveUp && (self.twice || verdict != Verdict::Pass) {
            let second = sandbox::play(&Run { is_heard: false, ..*run })?;
            if second.digest != digest {
                verdict = Verdict::Determinism;
                reason = match (&film, &second.film) {
                    (Some(first), Some(second)) => film::compare(first, second).0.trim_end().into(),
                    _ => format!("{ending}, but a second run differs; --twice shows where"),
                };
            }
        }
        // Only now, because the second run could see the new file.
        if let (Some(path), Some(film)) = (&self.film, &film) {
            files::write(path, film.as_bytes()).doing("save the film")?;
        }
        let (seed, digest) = (run.seed, format!("{digest:016x}"));
        let line = format!(
            "{} seed={seed} time={:.3}s calls={calls} digest={digest} | {reason}",
            verdict.heading(),
            time.as_secs_f64()
        );
        if self.program.json {
            let result = json!({
                "verdict": verdict, "seed": seed, "ending": ending, "reason": reason, "digest": digest, "calls": calls,
                "time_us": time.as_micros() as u64, "last_output": last_output,
            });
            progress.aside(|| print(&format!("{result}\n")))?;
        } else if run.is_heard {
            // Standard output belongs to the program.
            eprintln!("{line}");
        } else if verdict != Verdict::Pass {
            progress
                .aside(|| print(&format!("{line}\n{}", indented(last_output.lines().last().unwrap_or_default()))))?;
        }
        Ok(verdict)
    }
}
