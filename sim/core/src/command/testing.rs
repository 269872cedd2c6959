//! The command `test`: runs files that each describe a situation, and fails if a run fails or if no run meets that situation.
//!
//! | file | its runs | its situation |
//! | --- | --- | --- |
//! | a [directed test](crate::directed) | its `seeds` | one run has all its faults and probes |
//! | a scenario file | likewise | the runs together exercise each item, as in a sweep |
//! | a test with `near`, as [`keep`](super::keep) writes it | a trace, and its neighbours | one run has all that the failure [needed](crate::needs) |
//! | a trace | itself, and neighbours until one meets its situation | likewise |

use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use commands::{Progress, files};
use serde::Serialize;

use super::arguments::Jobs;
use super::verify::counts_as_pass;
use super::{Choices, Subjects, say, say_json, seeds};
use crate::account::{Account, Item, ItemKind};
use crate::directed::Test;
use crate::file::table;
use crate::host::stacks;
use crate::report::{Report, row, seconds};
use crate::saved::Saved;
use crate::verdict::{Conclusion, Finding, Verdict, exit_code_of};
use crate::{Universe, program};

/// The key of a test that names a trace.
pub(super) const NEAR: &str = "near";

/// A trace that has lost its situation searches so many runs for it.
const RUNS_OF_A_TRACE: u64 = 100;

#[derive(Args)]
pub(super) struct Testing {
    /// Tests in TOML, traces in JSON, and folders with such files
    #[arg(required = true, value_name = "PATHS")]
    paths: Vec<PathBuf>,
    /// Play these seeds instead of those that the files name, as first..end
    #[arg(long, value_name = "A..B", value_parser = seeds)]
    seeds: Option<Range<u64>>,
    /// Directory for the traces of failures
    #[arg(long, value_name = "DIR", default_value = "failures")]
    failures: PathBuf,
    #[command(flatten)]
    jobs: Jobs,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
}

/// A trace and its neighbours.
pub(super) struct Vicinity {
    /// What the trace has recorded.
    pub outcome: Verdict,
    pub needs: Vec<Item>,
    /// The names of the faults that its system injects.
    pub faults: Vec<&'static str>,
    /// Run 0 is the trace itself.
    pub nth: Box<dyn Fn(u64) -> Universe + Sync>,
}

/// A file that is ready to run.
struct Case {
    path: PathBuf,
    seeds: Range<u64>,
    ends_in_situation: bool,
    /// Whether its runs come from seeds, and not from a trace.
    is_drawn: bool,
    vicinity: Vicinity,
}

#[derive(Serialize)]
struct Tested {
    path: PathBuf,
    conclusion: Conclusion,
    outcome: Verdict,
    played: u64,
    /// How many runs have met the situation.
    reached: u64,
    cpu_us: u64,
    /// Of the first run that has failed.
    trace: Option<PathBuf>,
}

impl Testing {
    pub fn run(&self, all: &Subjects) -> anyhow::Result<u8> {
        // A mistake in the last file must not wait for the runs of all others.
        let cases: Vec<Case> = self.files()?.into_iter().map(|path| self.read(path, all)).collect::<Result<_, _>>()?;
        let progress = Progress::new(cases.len() as u64, "tests", None);
        let mut results = Vec::new();
        for case in cases {
            let tested = self.play(case)?;
            if !self.json {
                progress.aside(|| say(&tested.text()));
            }
            results.push(tested);
            progress.advance(1);
        }
        drop(progress);
        let count = |conclusion| results.iter().filter(|it| it.conclusion == conclusion).count();
        let [held, broken, untested] = [Conclusion::Held, Conclusion::Broken, Conclusion::NotTested].map(count);
        if self.json {
            say_json(&results);
        } else {
            let word = if held == results.len() { "PASS" } else { "FAIL" };
            say(&format!("{word} tests={} passed={held} failed={broken} vacuous={untested}\n", results.len()));
        }
        Ok(exit_code_of(results.iter().map(|it| &it.outcome), false))
    }

    /// The trace beside a test of the same name is a part of that test.
    fn files(&self) -> anyhow::Result<Vec<PathBuf>> {
        let has = |path: &Path, extension: &str| path.extension().is_some_and(|own| own == extension);
        let mut all = Vec::new();
        for path in &self.paths {
            if !path.is_dir() {
                all.push(path.clone());
                continue;
            }
            let mut files = files::list(path)?;
            files.retain(|file| has(file, "toml") || has(file, "json") && !file.with_extension("toml").exists());
            ensure!(!files.is_empty(), "{} has no test: it needs files named *.toml or *.json", path.display());
            files.sort();
            all.extend(files);
        }
        Ok(all)
    }

    fn read(&self, path: PathBuf, all: &Subjects) -> anyhow::Result<Case> {
        let (file, name) = (Saved::read(&path)?, path.display().to_string());
        let vicinity_of = |trace: &Saved| all.of_trace(trace)?.vicinity(trace);
        let (mut seeds, is_trace) = (Test::SEEDS, path.extension().is_some_and(|extension| extension == "json"));
        let vicinity = if is_trace {
            seeds = 0..RUNS_OF_A_TRACE;
            vicinity_of(&file)?
        } else if let Some(near) = table::top_text(file.json(), NEAR) {
            let trace =
                Saved::read(&path.with_file_name("").join(near)).with_context(|| format!("{name} names a trace"))?;
            let (mut vicinity, ability) = (vicinity_of(&trace)?, all.of_trace(&trace)?.offer().ability);
            table::read(&name, file.json(), &[NEAR, "seeds", "reach"], |top| {
                seeds = top.get("seeds", Test::seeds)?.unwrap_or(Test::SEEDS);
                let reach = top.get("reach", |item| ability.probes(item))?.unwrap_or_default();
                vicinity.needs.extend(reach.iter().map(|probe| Item::new(ItemKind::Probe, probe)));
                Ok(())
            })?;
            vicinity
        } else {
            let choices = Choices::of_file(&path);
            let draw = all.choose(&choices)?.universes(&choices)?;
            if let Some(own) = table::top_text(file.json(), "seeds") {
                seeds = super::seeds(&own).map_err(|why| anyhow::anyhow!("{name}: {why}"))?;
            }
            let nth = Box::new(move |seed| draw(seed).0);
            Vicinity { outcome: Verdict::Pass, needs: Vec::new(), faults: Vec::new(), nth }
        };
        let ends_in_situation = is_trace && self.seeds.is_none();
        let is_drawn = !is_trace && table::top_text(file.json(), NEAR).is_none();
        Ok(Case { path, seeds: self.seeds.clone().unwrap_or(seeds), ends_in_situation, is_drawn, vicinity })
    }

    fn play(&self, Case { path, seeds, ends_in_situation, is_drawn, vicinity }: Case) -> anyhow::Result<Tested> {
        let Vicinity { outcome: recorded, needs, nth, .. } = vicinity;
        let (outcome, conclusion) = (Verdict::Pass, Conclusion::Held);
        let mut tested = Tested { path, conclusion, outcome, played: 0, reached: 0, cpu_us: 0, trace: None };
        let (mut sum, mut untested, mut next) = (Account::default(), None, seeds.start);
        while next < seeds.end
            && tested.trace.is_none()
            && !(ends_in_situation && tested.reached > 0 && sum.unmet(&needs).is_empty())
        {
            // Most traces still have their situation, and need no neighbour.
            let jobs = if ends_in_situation && next == seeds.start { 1 } else { self.jobs.count() as u64 };
            let batch = 0..jobs.min(seeds.end - next) as usize;
            for (seed, run) in (next..).zip(stacks::in_parallel(batch, &|index| nth(next + index as u64).play())) {
                let account = run.account_for(&needs);
                (tested.played, tested.cpu_us) = (tested.played + 1, tested.cpu_us + run.cpu_us);
                if run.outcome.is_broken() {
                    let name = tested.path.file_stem().unwrap_or_default().display();
                    let trace = self.failures.join(format!("{name}-{seed}.json"));
                    nth(seed).save(&run, &trace)?;
                    (tested.outcome, tested.trace) = (run.outcome, Some(trace));
                    break;
                }
                if counts_as_pass(&run, &recorded) {
                    tested.reached += u64::from(is_in_situation(&account, &needs));
                    sum.add(&account);
                } else {
                    untested.get_or_insert(run);
                }
            }
            next = next.saturating_add(jobs);
        }
        let gaps = if is_drawn { sum.missing() } else { sum.unmet(&needs) };
        if tested.trace.is_none() && (tested.reached == 0 || !gaps.is_empty()) {
            tested.outcome = vacuous(gaps, untested.as_ref());
        }
        Ok(Tested { conclusion: tested.outcome.conclusion(), ..tested })
    }
}

/// Whether one run has all the faults and probes that it should.
fn is_in_situation(account: &Account, needs: &[Item]) -> bool {
    let is_aim = |item: &Item| matches!(item.kind, ItemKind::Fault | ItemKind::Probe);
    let own = account.items().filter(|(_, count)| count.expected != crate::account::Expectation::Rare);
    own.map(|(item, _)| item).chain(needs).filter(|item| is_aim(item)).all(|item| account.has_exercised(item))
}

/// `untested` is a run that has neither passed nor failed.
fn vacuous(mut gaps: Vec<String>, untested: Option<&Report>) -> Verdict {
    gaps.extend(untested.iter().filter_map(|run| run.outcome.finding()).map(|it| it.message.clone()));
    if gaps.is_empty() {
        gaps.push("each fault and each probe came in some run, but no run had all of them".into());
    }
    let (checker, anomaly, message) = ("vacuity".into(), "missed-situation".into(), gaps.remove(0));
    Verdict::Vacuous(Finding { checker, anomaly, message, evidence: gaps, ..Finding::nothing() })
}

impl Tested {
    fn text(&self) -> String {
        let Self { played, reached, outcome, .. } = self;
        let (path, cpu) = (self.path.display(), seconds(self.cpu_us));
        let mut text = match self.conclusion {
            Conclusion::Held => {
                format!("  pass     {path}: {reached} of {played} runs in its situation, {cpu} of CPU\n")
            }
            Conclusion::Broken => {
                format!("  FAIL     {path}: {} in run {played}, after {cpu} of CPU\n", outcome.signature())
            }
            Conclusion::NotTested => format!("  VACUOUS  {path}: after {played} runs\n"),
        };
        let indent = " ".repeat(11);
        if let Some(trace) = &self.trace {
            text.extend([&indent, &program::command_for("show", trace), "\n"]);
        } else if let Some(Finding { message, evidence, .. }) = outcome.finding() {
            std::iter::once(message).chain(evidence).for_each(|gap| row(&mut text, &indent, gap));
        }
        text
    }
}
