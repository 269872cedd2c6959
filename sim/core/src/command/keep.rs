//! The command `keep`: turns a failure into a [test](super::testing) that searches the runs near it.
//!
//! After a change of the code, a single trace often goes another way, and then passes with its bug. So the test plays enough neighbours
//! for several of them to fail, and names the probes that they [need](crate::needs).

use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use commands::{Progress, files};

use super::testing::Vicinity;
use super::{Subjects, refuse_same, say};
use crate::account::ItemKind;
use crate::file::quoted;
use crate::host::WallClock;
use crate::needs::Needs;
use crate::saved::Saved;
use crate::{program, worker};

/// The search ends when so many runs have failed. A test with as many runs misses its bug by chance in less than one of 1,000 tries.
const FAILURES: u64 = 8;

/// It plays at least so many, because the needs of a failure show only beside runs that pass.
const FEWEST_RUNS: u64 = 20;

#[derive(Args)]
pub(super) struct Keep {
    /// A trace that fails in this version. A shrunk one makes a faster and better test
    path: PathBuf,
    /// The test to write, like tests/lost-vote.toml. A copy of the trace goes beside it
    #[arg(long, short, value_name = "PATH")]
    out: PathBuf,
    /// Start no run after this many seconds. The test takes no longer than this search
    #[arg(long, value_name = "SECONDS", default_value_t = 5)]
    time_limit: u64,
}

impl Keep {
    pub fn run(&self, all: &Subjects) -> anyhow::Result<u8> {
        let (path, out, copy) = (self.path.display(), &self.out, self.out.with_extension("json"));
        ensure!(out.extension().is_some_and(|it| it == "toml"), "--out {} must end with .toml", out.display());
        refuse_same(&self.path, &copy)?;
        for file in [out, &copy] {
            ensure!(!file.exists(), "{} exists already: remove it, or choose another name", file.display());
            files::check_writable(file)?;
        }
        let file = Saved::read(&self.path)?;
        let Vicinity { outcome, faults, nth, .. } = all.of_trace(&file)?.vicinity(&file)?;
        ensure!(
            !worker::was_lost(&outcome),
            "the run of {path} hangs or ends its process: keep the trace, and use `verify`"
        );
        let own = nth(0).play();
        let signature = own.outcome.signature();
        ensure!(own.outcome.is_broken(), "{path} has no failure to keep: its verdict is {signature}");

        let (clock, time_limit) = (WallClock::start(), Duration::from_secs(self.time_limit));
        let (progress, mut needs) = (Progress::open_ended("runs", Some(time_limit)), Needs::default());
        needs.add_failure(&own);
        let (mut played, mut failed) = (1, 1);
        while clock.elapsed() < time_limit && (failed < FAILURES || played < FEWEST_RUNS) {
            let run = nth(played).play();
            if run.outcome.is_broken() {
                needs.add_failure(&run);
                failed += 1;
            } else if run.outcome.is_pass() {
                needs.add_pass(&run);
            }
            played += 1;
            progress.advance(1);
        }
        drop(progress);

        let (reach, faults): (Vec<_>, _) = needs.items(&faults).into_iter().partition(|it| it.kind == ItemKind::Probe);
        files::write(&copy, &nth(0).trace_with(&own, faults))?;
        let revision = program::this().revision;
        let near = quoted(&copy.file_name().unwrap_or_default().to_string_lossy());
        let mut text = format!(
            "# At revision {revision}, {failed} of these {played} runs failed, the first one with {signature}.\n"
        );
        let _ = writeln!(text, "near = {near}\nseeds = \"0..{played}\"\nreach = [");
        text.extend(reach.iter().map(|probe| format!("  {},\n", quoted(&probe.name))));
        files::write(out, (text + "]\n").as_bytes())?;
        let advice = if failed < FAILURES { "; that is few, so shrink the trace or raise --time-limit" } else { "" };
        say(&format!("{failed} of {played} runs fail{advice}\nrun it: {}\n", program::command_for("test", out)));
        Ok(0)
    }
}
