//! The commands on a single run: they play a seed, replay a trace, or shrink one.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};
use commands::files;

use super::memory::WorkerLimits;
use super::{say, say_json};
use crate::brief::{Detail, qualifier};
use crate::host::{WallClock, interrupt};
use crate::replayer::Replayer;
use crate::saved::Saved;
use crate::trace::Trace;
use crate::verdict::{Finding, Verdict};
use crate::worker::{self, Limits};
use crate::{Purpose, System, Universe, digest, isolation, program, report, shrink};

/// How many runs that hang fit into the time limit of shrinking.
const HANGS: u32 = 20;

/// A smaller scenario hangs if it takes so many times as long as the original.
const SLOWDOWN: u32 = 10;

const SHOWN_DIFFERENCES: usize = 12;

/// `options` are those with which `--seed` draws this universe again.
pub(super) fn play_universe(
    universe: &Universe,
    options: &str,
    trace: Option<&Path>,
    twice: bool,
    json: bool,
    detail: Detail,
) -> anyhow::Result<u8> {
    let seed = universe.seed();
    if !json {
        say(&detail.scenario(seed, &universe.describe()));
    }
    let play = || universe.play_for(Purpose::Verdict).report;
    let report = if twice { isolation::twice(play) } else { play() };
    let outcome = report.outcome.clone();
    if let Some(path) = trace {
        universe.save(&report.clone().without_remarks(), path)?;
    }
    if json {
        say_json(&report);
    } else {
        say(&detail.result(&report));
        let again = match trace {
            Some(path) => format!("replay {}", program::word(path)),
            None => format!("--seed {seed}{options}"),
        };
        let line = outcome.line(seed);
        if outcome.is_pass() {
            say(&format!("{line} digest={}{}\n", report.digest, qualifier(report.gaps().len())));
        } else {
            say(&format!("{line} digest={} | replay: {} {again}\n", report.digest, program::command()));
        }
    }
    Ok(outcome.exit_code())
}

/// `is_edited` says that the scenario is no longer the one that has given the trace its verdict and its digest.
pub(super) fn replay_in<S: System>(trace: &Trace<S>, is_edited: bool, json: bool, detail: Detail) -> u8 {
    let universe = Universe::of::<S>(trace.scenario.clone());
    if !json {
        say(&detail.scenario(universe.seed(), &universe.describe()));
    }
    let mut report = universe.play_for(Purpose::Verdict).report;
    let unmet =
        if report.outcome.is_pass() { report.account_for(&trace.needs).unmet(&trace.needs) } else { Vec::new() };
    // After an edit of its file, one run often misses a transaction by chance. Its pass is only qualified.
    if !is_edited && !unmet.is_empty() {
        let message = "this run no longer has the situation of its failure: `verify` searches its neighbours".into();
        let (checker, anomaly) = ("vacuity".into(), "unmet-needs".into());
        report.outcome =
            Verdict::Vacuous(Finding { checker, anomaly, message, evidence: unmet.clone(), ..Finding::nothing() });
    }
    // The event and the time of a failure can change with the source, so only the signatures are compared.
    let same_verdict = report.outcome.signature() == trace.outcome.signature();
    let incomparable = digest::why_incomparable(trace.digest_version);
    let same_digest = incomparable.is_none() && report.digest == trace.digest;
    let differences = if is_edited { Vec::new() } else { differences(trace, &report.digest) };
    if json {
        let result = serde_json::json!({
            "report": report,
            "trace": { "revision": trace.revision, "outcome": trace.outcome, "digest": trace.digest },
            "same_verdict": same_verdict,
            "same_digest": same_digest,
            "differences": differences,
            "unmet_needs": unmet,
            "comparable_digest": incomparable.is_none(),
        });
        say_json(&result);
    } else {
        say(&detail.result(&report));
        if !differences.is_empty() {
            say(&divergence(&differences));
            if !same_verdict && !trace.outcome.is_pass() {
                let command = program::command();
                say(&format!(
                    "The failure may still be there: `{command} verify` searches the neighbours of this trace.\n"
                ));
            }
        }
        if is_edited && report.outcome.is_pass() {
            let command = program::command();
            say(&format!("An edit also moves the timing: `{command} verify` with --scenario tries other ones.\n"));
        }
        if is_edited && !unmet.is_empty() {
            say(&format!("This run does not exercise all that the failure has:\n  {}\n", unmet.join("\n  ")));
        }
        let qualifier = qualifier(report.gaps().len().max(unmet.len()));
        say(&format!("{} digest={}{qualifier}\n", report.outcome.line(report.seed), report.digest));
        say(&format!(
            "verdict: {}; digest: {} (the trace is of revision {})\n",
            if same_verdict { "the same".to_string() } else { format!("was {}", trace.outcome.signature()) },
            match incomparable {
                Some(why) => format!("cannot be compared, because {why}"),
                None if same_digest => "the same".to_string(),
                None => format!("was {}", trace.digest),
            },
            trace.revision
        ));
    }
    report.outcome.exit_code()
}

/// Why a run of a trace has another digest, as far as its system can tell.
pub(super) fn differences<S: System>(trace: &Trace<S>, digest: &str) -> Vec<String> {
    if digest == trace.digest { Vec::new() } else { S::differences(&trace.scenario, digest) }
}

pub(super) fn divergence(differences: &[String]) -> String {
    let (shown, rest) = differences.split_at(differences.len().min(SHOWN_DIFFERENCES));
    let more = if rest.is_empty() { String::new() } else { format!("  and {} more, which --json lists\n", rest.len()) };
    format!("This run has gone another way than the recorded one:\n  {}\n{more}", shown.join("\n  "))
}

/// For a command that needs a failure, and has got a run that is neither a failure nor a pass. Returns the exit code of that run.
pub(super) fn refuse_untested(trace: &Path, outcome: &Verdict, verb: &str) -> u8 {
    let (signature, why) = (outcome.signature(), outcome.finding().map(report::short_message).unwrap_or_default());
    commands::note!("{} has no failure to {verb}: its verdict is {signature}\n{}", trace.display(), why.trim_end());
    outcome.exit_code()
}

/// Refuses to overwrite the input.
pub fn refuse_same(input: &Path, out: &Path) -> anyhow::Result<()> {
    if files::are_same(input, out) {
        bail!("--out {} is the trace itself: choose another file", out.display());
    }
    Ok(())
}

/// With `uses_workers`, a smaller scenario may hang or end its process even if the original does not.
pub(super) fn shrink_trace_in<S: System>(
    file: &Saved,
    out: &Path,
    options: &shrink::Options,
    json: bool,
    uses_workers: bool,
) -> anyhow::Result<u8> {
    let trace = Trace::<S>::parse(file)?;
    // Shrinking takes a minute, so files that cannot be written must fail before it.
    files::check_writable(out)?;
    if let Some(directory) = &options.steps {
        files::check_writable(&directory.join("writable"))?;
    }
    interrupt::listen()?;
    // Each step costs one hang, so the limit of a sweep would leave no time for any.
    let time = (options.time_limit / HANGS).max(Duration::from_secs(1));
    let limits = Limits { time, ..WorkerLimits::default().or_defaults() };
    let replayer = if uses_workers && !worker::was_lost(&trace.outcome) {
        let clock = WallClock::start();
        S::play(&trace.scenario, Purpose::Shrinking);
        Replayer::in_workers::<S>(&trace.outcome, Limits { time: time.max(clock.elapsed() * SLOWDOWN), ..limits })?
    } else {
        Replayer::of::<S>(&trace.outcome, limits)?
    };
    let shrunk = match shrink::shrink_with::<S>(&trace.scenario, &replayer, options) {
        Err(shrink::Error::Vacuous(outcome)) => return Ok(refuse_untested(file.path(), &outcome, "shrink")),
        result => result.with_context(|| format!("cannot shrink {}", file.path().display()))?,
    };
    files::write(out, &shrunk.json())?;
    if json {
        say_json(&shrunk);
    } else {
        say(&shrunk.gain.text());
        if let Verdict::Rule(finding) = &shrunk.report.outcome {
            say(&report::evidence(finding));
        }
        // Shrinking may have changed the seed of the random choices, and `--seed` with that one would draw an unrelated run.
        let line = shrunk.report.outcome.line(S::seed(&trace.scenario));
        say(&format!("{line} | replay: {}\n", program::command_for("replay", out)));
    }
    Ok(0)
}
