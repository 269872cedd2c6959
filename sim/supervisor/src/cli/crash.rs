//! `sim crash`: searches the images of a program, and prints and saves the findings.

use std::ffi::OsString;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;

use super::{LIMIT, Program, Verdict, indented, print, resolve};
use crate::crash::{Check, Fate, Finding, Kind, Plan, Report, Search, Stop};
use crate::error::{Context, Error};
use crate::recording::{Fault, Names};
use crate::run::Run;

const AFTER_HELP: &str = "The program prints a line for each write that it has acknowledged. The check reads these lines from \
standard input, opens the data, and exits with 0 if all is well, 10 if a write is lost, and 11 if the data is corrupt. Any other \
end means that the database does not start.\n\nExit codes: 0 pass, 1 an image fails, 2 usage or machine, 4 two runs differ, \
5 nothing was tested, 6 the supervisor gave up.\n\nExample:\n  sim crash --data db --check './store check db' -- ./store write db";

/// How many calls of a power loss the text shows.
const CALLS: usize = 12;

#[derive(Args)]
#[command(after_help = AFTER_HELP)]
pub struct Arguments {
    /// The directory of the program's files. Each run gets a copy, so it is never changed, and it need not exist
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// The shell command that judges an image, which it finds in the same directory
    #[arg(long, value_name = "COMMAND")]
    check: OsString,
    /// How many different images to check
    #[arg(long, value_name = "N", default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..))]
    images: u32,
    /// When creations, renames and removals become durable
    #[arg(long, value_name = "MODEL", default_value = "ordered")]
    names: Names,
    /// Let the disk fail before the power does: a list like write,sync,drop,full
    #[arg(long, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// The kinds of failures that the program does not promise to avoid
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    allow: Vec<Kind>,
    /// Let nothing fail until the program has printed so many lines, for example while it creates its database
    #[arg(long, value_name = "N", default_value_t = 0)]
    after_lines: usize,
    /// Save the image and the lines of each finding in this new directory
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
    #[command(flatten)]
    program: Program,
}

impl Arguments {
    pub(super) fn run(&self) -> Result<Verdict, Error> {
        let inputs = self.program.inputs(Some(&self.data))?;
        let (run, shell) = (self.program.run(&inputs), ["/bin/sh".into(), "-c".into(), self.check.clone()]);
        let data = run.data.expect("the option is required").path;
        if let Some(save) = &self.save
            && (resolve(save)?.starts_with(data)
                || save.exists() && !save.read_dir().is_ok_and(|mut all| all.next().is_none()))
        {
            return Err(Error::Usage(format!(
                "--save {}: name a new or empty directory outside of the data",
                save.display()
            )));
        }
        let plan = Plan {
            run,
            may_go_on: self.program.duration.is_some(),
            check: Check { run: Run { command: &shell, limit: LIMIT, ..run }, data },
            images: self.images.into(),
            names: self.names,
            faults: &self.faults,
            after_lines: self.after_lines,
            allowed: &self.allow,
        };
        let (result, report) = {
            let mut search = Search::new(&plan);
            (search.run(), search.report)
        };
        let (verdict, reason) = match result {
            Ok(()) => (Verdict::Pass, None),
            Err(Stop::GaveUp(reason)) => (Verdict::GaveUp, Some(reason)),
            Err(Stop::DoesNotRepeat(reason)) => (Verdict::Determinism, Some(reason + "; `exec --twice` shows where")),
            Err(Stop::Vacuous(reason)) => (Verdict::Vacuous, Some(reason.into())),
            Err(Stop::Error(error)) if report.findings.is_empty() => return Err(error),
            Err(Stop::Error(error)) => (Verdict::Fail, Some(error.to_string())),
        };
        let verdict = if report.findings.is_empty() { verdict } else { Verdict::Fail };
        if self.program.json {
            print(&format!(
                "{:#}\n",
                json!({ "verdict": verdict, "seed": run.seed, "stopped": reason, "report": report })
            ))?;
        } else {
            let reason = reason.map(|reason| format!(" | {reason}")).unwrap_or_default();
            let failed: u64 = report.findings.iter().map(|finding| finding.images).sum();
            let line =
                format!("{} seed={} images={} failed={failed}{reason}\n", verdict.heading(), run.seed, report.images);
            print(&(self.text(&report) + &line))?;
        }
        for (number, finding) in report.findings.iter().enumerate() {
            if let Some(place) = self.place(number, finding) {
                save(finding, &place).doing(format_args!("save an image in {}", place.display()))?;
            }
        }
        Ok(verdict)
    }

    fn place(&self, number: usize, finding: &Finding) -> Option<PathBuf> {
        Some(self.save.as_ref()?.join(format!("{}-{}", number + 1, finding.kind)))
    }

    fn text(&self, report: &Report) -> String {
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
                }
                lines.extend(
                    (loss.calls.len() > CALLS)
                        .then(|| format!("    and {} more, which --json lists", loss.calls.len() - CALLS)),
                );
                lines.push(format!("    the power fails after call {}", loss.after_call));
            }
            lines.extend((finding.needs_names == Names::Strict).then(|| "  this image needs --names strict".into()));
            lines.extend(self.place(number, finding).map(|place| format!("  the image is in {}", place.display())));
            lines.push(format!("  the check says:\n{}", indented(&finding.check_output)));
        }
        lines.push(format!("runs      {runs}, of them {runs_with_faults} with a fault of the disk"));
        lines.push(format!(
            "images    {images}, of them {images_during_recovery} with a second power loss during recovery"
        ));
        lines.extend(
            (!self.allow.is_empty())
                .then(|| format!("allowed   {allowed_images} images fail in a way that is allowed")),
        );
        lines.extend(report.warnings.iter().map(|warning| format!("warning   {warning}")));
        lines.join("\n") + "\n"
    }
}

fn save(finding: &Finding, place: &Path) -> std::io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(place.join("data"))?;
    finding.image.write(&place.join("data"))?;
    std::fs::write(place.join("lines"), &finding.acknowledged)
}
