//! `sim crash`: searches the images of a program, and prints and saves the findings.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum as _};
use commands::Progress;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sim_core::report::Counts;
use sim_core::verdict;
use sim_hardware::faults::{FaultName, Selection};

use super::job::{Job, Program, Word};
use super::sweep::Seeds;
use super::system::{Answer, Crash};
use super::{LIMIT, Verdict, indented, resolve, untested};
use crate::crash::{Check, Fate, Finding, Kind, Plan, Report, Search, Stop};
use crate::error::{Context, Error};
use crate::recording::{Fault, Model, Names, ZeroTails};
use crate::run::Run;
use crate::stack::{CoreFile, CoreRequest};

const AFTER_HELP: &str = "The program prints a line for each write that it has acknowledged. The check reads these lines from \
standard input, opens the data, and exits with 0 if all is well, 10 if a write is lost, and 11 if the data is corrupt. Any other \
end means that the database does not start.\n\nExit codes: 0 pass, 1 an image fails, 2 usage or machine, 4 two runs differ, \
5 nothing was tested, 6 the supervisor gave up.\n\nExample:\n  sim crash --data db --check './store check db' -- ./store write db";

/// How many calls of a power loss the text shows.
const CALLS: usize = 12;
/// How many frames it shows of a change that was destroyed.
const FRAMES: usize = 3;

/// The power fails in each search, so that name adds no fault.
pub(super) const FAULTS: [(Option<Fault>, FaultName); 6] = [
    (None, FaultName::PowerLoss),
    (Some(Fault::Write), FaultName::DiskErrors),
    (Some(Fault::Sync), FaultName::DiskErrors),
    (Some(Fault::Drop), FaultName::DroppedPages),
    (Some(Fault::Full), FaultName::FullDisk),
    (Some(Fault::Read), FaultName::DiskErrors),
];

#[derive(Args)]
#[command(after_help = AFTER_HELP)]
pub struct Arguments {
    /// The directory of the program's files. Each run gets a copy, so it is never changed, and it need not exist
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    #[command(flatten)]
    options: Options,
    /// Save the image and the lines of each finding in this new directory
    #[arg(long, value_name = "DIR", conflicts_with_all = ["seeds", "state"])]
    save: Option<PathBuf>,
    #[command(flatten)]
    program: Program,
    #[command(flatten)]
    seeds: Seeds,
}

#[derive(Args, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Options {
    /// The shell command that judges an image, which it finds in the same directory
    #[arg(long, value_name = "COMMAND")]
    pub(super) check: Word,
    /// How many different images to check
    #[arg(long, value_name = "N", default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) images: u32,
    /// When creations, renames and removals become durable
    #[arg(long, value_name = "MODEL", default_value = "ordered")]
    names: Names,
    /// Whether the length of an append can survive without its data
    #[arg(long, value_name = "SWITCH", default_value = "on")]
    #[serde(default = "ZeroTails::of_old_traces")]
    zero_tails: ZeroTails,
    /// Let the disk fail before the power does: disk, disk-errors (read, write, sync), dropped-pages (drop), full-disk (full)
    #[arg(long, value_delimiter = ',', value_parser = faults)]
    faults: Vec<Faults>,
    /// The kinds of failures that the program does not promise to avoid
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    allow: Vec<Kind>,
    /// Let nothing fail until the program has printed so many lines, for example while it creates its database
    #[arg(long, value_name = "N", default_value_t = 0)]
    after_lines: usize,
    /// Show each finding as it was drawn. This saves time if the check is slow
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    no_shrink: bool,
}

/// What one word of `--faults` stands for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Faults(Vec<Fault>);

fn faults(word: &str) -> Result<Faults, String> {
    // The command's own words come first, so `full` is a full disk here.
    if let Ok(fault) = Fault::from_str(word, false) {
        return Ok(Faults(vec![fault]));
    }
    match word.parse().and_then(|selection: Selection| selection.among(&FAULTS)) {
        Ok(selected) if selected.is_empty() => Err("the power always fails: write power-loss, or use `exec`".into()),
        Ok(selected) => Ok(Faults(selected.into_iter().flatten().collect())),
        Err(error) => Err(error.to_string()),
    }
}

impl Arguments {
    pub(super) fn run(&self) -> Result<Verdict, Error> {
        let sweep = self.seeds.sweep()?;
        let job = Job::new(&self.program, Some(self.data.clone()), Some(self.options.clone()))?;
        if let Some(sweep) = sweep {
            return self.seeds.play::<Crash>(sweep, job);
        }
        let inputs = job.inputs()?;
        if let Some(save) = &self.save
            && (resolve(save)?.starts_with(resolve(&self.data)?)
                || save.exists() && !save.read_dir().is_ok_and(|mut all| all.next().is_none()))
        {
            return Err(Error::Usage(format!(
                "--save {}: name a new or empty directory outside of the data",
                save.display()
            )));
        }
        let Seeds { seed, twice, json, .. } = self.seeds;
        let progress = Progress::new(u64::from(self.options.images) * if twice { 2 } else { 1 }, "images", None);
        let searched = self.options.search(&job, job.run(seed, &inputs), twice, &progress)?;
        drop(progress);
        let folder = self.save.as_deref();
        commands::output::say(&if json {
            format!("{:#}\n", json!(searched))
        } else {
            untested(&job.program.account(&searched.report.assertions)) + &searched.text(&self.options, folder)
        });
        for (number, finding) in searched.report.findings.iter().enumerate() {
            if let Some(place) = place(folder, number, finding) {
                save(finding, &place).doing(format_args!("save an image in {}", place.display()))?;
            }
        }
        Ok(searched.verdict)
    }
}

/// The result of a search, with the keys of `--json`.
#[derive(Serialize)]
pub(super) struct Searched {
    verdict: Verdict,
    seed: u64,
    stopped: Option<String>,
    report: Report,
}

impl Options {
    pub(super) fn search(&self, job: &Job, run: Run<'_>, twice: bool, progress: &Progress) -> Result<Searched, Error> {
        self.search_for(job, run, twice, progress, None)
    }

    /// Searches, and writes a core file of the run of the first finding. Also returns the digest of the search.
    pub(super) fn write_core(
        &self,
        job: &Job,
        run: Run<'_>,
        request: CoreRequest,
    ) -> Result<(Option<CoreFile>, u64), Error> {
        let Searched { report, .. } = self.search_for(job, run, false, &Progress::silent(), Some(request))?;
        Ok((report.core, report.digest))
    }

    fn search_for(
        &self,
        job: &Job,
        run: Run<'_>,
        twice: bool,
        progress: &Progress,
        core: Option<CoreRequest>,
    ) -> Result<Searched, Error> {
        let shell = ["/bin/sh".into(), "-c".into(), self.check.0.clone().into()];
        let data = run.data.expect("the option is required").path;
        let faults: Vec<Fault> = self.faults.iter().flat_map(|Faults(faults)| faults).copied().collect();
        let plan = Plan {
            run,
            may_go_on: job.program.duration.is_some(),
            check: Check { run: Run { command: &shell, limit: LIMIT, ..run }, data },
            images: self.images.into(),
            model: Model { names: self.names, zero_tails: self.zero_tails },
            faults: &faults,
            after_lines: self.after_lines,
            allowed: &self.allow,
            shrinks: !self.no_shrink,
            core,
        };
        let search = || {
            let mut search = Search::new(&plan, progress);
            (search.run(), search.report)
        };
        let (mut result, report) = search();
        if twice && result.is_ok() {
            result = match search() {
                (Ok(()), second) if second.digest != report.digest => {
                    Err(Stop::DoesNotRepeat("two searches differ".into()))
                }
                (result, _) => result,
            };
        }
        let has_failed = report.findings.iter().any(|finding| finding.is_confirmed);
        if !has_failed && !report.findings.is_empty() {
            result = result.and(Err(Stop::DoesNotRepeat("two runs of the check on one image differ".into())));
        }
        let (verdict, reason) = match result {
            Ok(()) => (Verdict::Pass, None),
            Err(Stop::Broken(reason)) => (Verdict::Fail, Some(reason)),
            Err(Stop::GaveUp(reason)) => (Verdict::GaveUp, Some(reason)),
            Err(Stop::DoesNotRepeat(reason)) => (Verdict::Determinism, Some(reason + "; `exec --twice` shows where")),
            Err(Stop::Vacuous(reason)) => (Verdict::Vacuous, Some(reason.into())),
            Err(Stop::Error(error)) if report.findings.is_empty() => return Err(error),
            Err(Stop::Error(error)) => (Verdict::Fail, Some(error.to_string())),
        };
        let verdict = if has_failed { Verdict::Fail } else { verdict };
        Ok(Searched { verdict, seed: run.seed, stopped: reason, report })
    }
}

fn place(folder: Option<&Path>, number: usize, finding: &Finding) -> Option<PathBuf> {
    Some(folder?.join(format!("{}-{}", number + 1, finding.kind)))
}

impl Searched {
    fn failed_images(&self) -> u64 {
        self.report.findings.iter().map(|finding| finding.images).sum()
    }

    pub(super) fn answer(&self, job: &Job, options: &Options) -> Answer {
        let Report { images, runs_with_faults, digest, calls, time, .. } = self.report;
        let failed = self.failed_images();
        let text = self.text(options, None);
        let finding = verdict::Finding {
            anomaly: self.report.findings.first().map_or_else(|| "stopped".into(), |first| first.kind.to_string()),
            message: self.stopped.clone().unwrap_or_else(|| format!("{failed} of {images} images fail the check")),
            evidence: text.lines().map(String::from).collect(),
            ..verdict::Finding::nothing()
        };
        let counts = Counts {
            events: calls,
            virtual_us: time.as_micros() as u64,
            ok: images - failed,
            failed,
            faults: [("power loss".into(), images), ("disk fault".into(), runs_with_faults)].into(),
            ..Counts::default()
        };
        Answer {
            verdict: self.verdict,
            text,
            json: format!("{}\n", json!(self)),
            finding,
            digest,
            counts,
            account: job.program.account(&self.report.assertions),
        }
    }

    /// `folder` is that of `--save`.
    fn text(&self, options: &Options, folder: Option<&Path>) -> String {
        let Self { verdict, seed, stopped, report } = self;
        let Report { runs, runs_with_faults, images, images_during_recovery, allowed_images, .. } = report;
        let mut lines = Vec::new();
        for (number, finding) in report.findings.iter().enumerate() {
            lines.push(format!(
                "{}: {} of {images} images, first with seed {}",
                finding.kind, finding.images, finding.seed
            ));
            for loss in &finding.power_losses {
                lines.push(format!("  {}", loss.summary));
                let mut shown: Vec<_> = loss.calls.iter().collect();
                shown.sort_by_key(|mention| mention.fate == Fate::Survived);
                shown.truncate(CALLS);
                shown.sort_by_key(|mention| mention.call);
                for mention in shown {
                    lines.push(format!(
                        "    call {:<7} {:<9} {}",
                        mention.call,
                        format!("{:?}", mention.fate).to_lowercase(),
                        mention.what
                    ));
                    // Where a change was destroyed, its callers matter too.
                    let frames = mention.stack.0.iter().filter(|frame| frame.is_own);
                    let count = if matches!(mention.fate, Fate::Lost | Fate::Torn) { FRAMES } else { 1 };
                    lines.extend(frames.take(count).map(|frame| format!("{:27}in {frame}", "")));
                }
                lines.extend(
                    (loss.calls.len() > CALLS)
                        .then(|| format!("    and {} more, which --json lists", loss.calls.len() - CALLS)),
                );
                lines.push(format!("    the power fails after call {}", loss.after_call));
            }
            lines.extend((finding.needs_names == Names::Strict).then(|| "  this image needs --names strict".into()));
            lines.extend((!finding.is_confirmed).then(|| "  a second check has passed this image".into()));
            lines.extend(place(folder, number, finding).map(|place| format!("  the image is in {}", place.display())));
            lines.push(format!("  the check says:\n{}", indented(&finding.check_output)));
        }
        lines.push(format!("runs      {runs}, of them {runs_with_faults} with a fault of the disk"));
        lines.push(format!(
            "images    {images}, of them {images_during_recovery} with a second power loss during recovery"
        ));
        lines.extend(
            (!options.allow.is_empty())
                .then(|| format!("allowed   {allowed_images} images fail in a way that is allowed")),
        );
        lines.extend(report.warnings.iter().map(|warning| format!("warning   {warning}")));
        let reason = stopped.as_ref().map(|reason| format!(" | {reason}")).unwrap_or_default();
        lines.push(format!(
            "{} seed={seed} images={images} failed={}{reason}",
            verdict.heading(),
            self.failed_images()
        ));
        lines.join("\n") + "\n"
    }
}

fn save(finding: &Finding, place: &Path) -> std::io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(place.join("data"))?;
    finding.image.write(&place.join("data"))?;
    std::fs::write(place.join("lines"), &finding.acknowledged)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_have_shared_names_and_keep_their_own() {
        assert_eq!(faults("full").unwrap().0, [Fault::Full]);
        assert_eq!(faults("disk-errors").unwrap().0, [Fault::Write, Fault::Sync, Fault::Read]);
        assert_eq!(faults("disk").unwrap().0, Fault::value_variants());
        assert_eq!(faults("power-loss").unwrap().0, []);
        assert!(faults("partition").unwrap_err().contains("no fault `partition`"));
        assert!(faults("none").unwrap_err().contains("the power always fails"));
    }
}
