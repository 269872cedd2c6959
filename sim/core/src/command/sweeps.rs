//! What the commands `sweep` and `merge` share: ranges of seeds, and the formats of a summary.

use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::Args;
use commands::files;

use super::{print, print_json};
use crate::System;
use crate::saved::Saved;
use crate::sweep::results::Error;
use crate::sweep::{Results, Summary, merge};

/// Where to write the summary, and in which formats
#[derive(Args)]
pub struct Output {
    /// Print the summary as JSON
    #[arg(long)]
    json: bool,
    /// Write the results as JSON, for `merge`
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write the summary as JUnit XML
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Also print failures as workflow commands of GitHub Actions
    #[arg(long, conflicts_with = "json")]
    github: bool,
    /// Append the summary to this file as Markdown, for the job summary of GitHub Actions
    #[arg(long, value_name = "FILE")]
    github_summary: Option<PathBuf>,
}

/// Parses a range of seeds like `0..1000`.
pub fn seeds(text: &str) -> Result<Range<u64>, String> {
    let (start, end) = text.split_once("..").ok_or("expected first..end, as in 0..1000")?;
    let parse = |part: &str| part.parse::<u64>().map_err(|error| format!("{part:?} is not a seed: {error}"));
    let (start, end) = (parse(start)?, parse(end)?);
    if start >= end {
        return Err(format!("{start}..{end} holds no seed"));
    }
    Ok(start..end)
}

/// Merges files that must all be of this system.
pub fn merge_system<S: System>(
    files: &[Saved],
    mixed_revisions: bool,
    partial: bool,
    failures: &Path,
    output: &Output,
) -> anyhow::Result<u8> {
    let parse = |file: &Saved| Results::<S>::parse(file).map(|results| (file.path().to_path_buf(), results));
    let results = files.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    let mut results = merge(results, mixed_revisions)?.context("there is nothing to merge")?;
    results.unpack(failures)?;
    output.save(&results)?;
    output.write(&results.summary, partial)?;
    output.show(&results.summary, partial)
}

impl Output {
    /// Checks that all files can be written, and that none of them is used twice.
    pub fn check(&self, inputs: &[PathBuf]) -> anyhow::Result<()> {
        let Self { json: _, out, junit, github: _, github_summary } = self;
        let outputs = [("--out", out), ("--junit", junit), ("--github-summary", github_summary)];
        let mut used: Vec<(&str, &Path)> = inputs.iter().map(|path| ("an input", path.as_path())).collect();
        for (option, path) in outputs {
            let Some(path) = path else { continue };
            // The summary is appended, so an empty append tests it without a change of its content.
            let written =
                if option == "--github-summary" { files::append(path, b"") } else { files::check_writable(path) };
            written?;
            if let Some((other, _)) = used.iter().find(|(_, other)| files::are_same(path, other)) {
                bail!("{option} and {other} are the same file: {}", path.display());
            }
            used.push((option, path));
        }
        Ok(())
    }

    /// Whether [`Output::save`] writes a file.
    pub fn wants_results(&self) -> bool {
        self.out.is_some()
    }

    pub fn save<S: System>(&self, results: &Results<S>) -> Result<(), Error<S>> {
        match &self.out {
            Some(path) => results.save(path),
            None => Ok(()),
        }
    }

    /// Writes a summary in all formats except results.
    pub fn write<S: System>(&self, summary: &Summary<S>, partial: bool) -> anyhow::Result<()> {
        if let Some(path) = &self.junit {
            let xml = summary.junit(partial).context("cannot write JUnit XML")?;
            files::write(path, xml.as_bytes())?;
        }
        if let Some(path) = &self.github_summary {
            let text = summary.github_summary(partial);
            files::append(path, text.as_bytes())?;
        }
        Ok(())
    }

    /// Prints a summary. Returns the exit code.
    pub fn show<S: System>(&self, summary: &Summary<S>, partial: bool) -> anyhow::Result<u8> {
        if self.json {
            print_json(summary)?;
        } else {
            print(&summary.text(partial))?;
            if self.github {
                print(&summary.github_commands(partial))?;
            }
            print(&(summary.line(partial) + "\n"))?;
        }
        Ok(summary.exit_code(partial))
    }
}
