//! What the commands `sweep` and `merge` share: ranges of seeds, and the formats of a summary.

use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::Args;
use commands::files;

use super::{say, say_json, spare_input};
use crate::System;
use crate::brief::Detail;
use crate::saved::Saved;
use crate::state::{Directory, Review};
use crate::sweep::results::Error;
use crate::sweep::{Results, Summary, merge, trace_name};

/// Where to write the summary, and in which formats
#[derive(Args)]
pub struct Output {
    /// Print the summary as JSON
    #[arg(long)]
    pub(super) json: bool,
    /// Write the results as JSON, for `merge`
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write the summary as JUnit XML
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Also print failures as workflow commands of GitHub Actions
    #[arg(long, conflicts_with = "json")]
    pub(super) github: bool,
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

/// Merges results, and writes all files.
pub(super) fn merged<S: System>(
    files: &[Saved],
    mixed_revisions: bool,
    partial: bool,
    failures: &Path,
    output: &Output,
) -> anyhow::Result<Summary<S>> {
    let parse = |file: &Saved| Results::<S>::parse(file).map(|results| (file.path().to_path_buf(), results));
    let results = files.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    let mut results = merge(results, mixed_revisions)?.context("there is nothing to merge")?;
    for failure in &results.summary.failures {
        let trace = failures.join(trace_name(S::NAME, failure.seed, failure.guided));
        if files.iter().any(|file| files::are_same(file.path(), &trace)) {
            bail!("a trace would overwrite the input {}: choose another folder with --failures", trace.display());
        }
    }
    results.unpack(failures)?;
    output.save(&results)?;
    output.write(&results.summary, partial)?;
    Ok(results.summary)
}

impl Output {
    /// The files to write, each after its option.
    pub(super) fn files(&self) -> impl Iterator<Item = (&'static str, &Path)> {
        let Self { json: _, out, junit, github: _, github_summary } = self;
        let outputs = [("--out", out), ("--junit", junit), ("--github-summary", github_summary)];
        outputs.into_iter().filter_map(|(option, path)| Some((option, path.as_deref()?)))
    }

    /// Checks that all files can be written, and that none of them is used twice.
    pub fn check(&self, inputs: &[PathBuf]) -> anyhow::Result<()> {
        let mut used: Vec<(&str, &Path)> = inputs.iter().map(|path| ("an input", path.as_path())).collect();
        for (option, path) in self.files() {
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

    /// Refuses to overwrite a file that the command has read.
    pub(super) fn spare_inputs(&self) -> anyhow::Result<()> {
        self.files().try_for_each(|(_, path)| spare_input(path))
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

    /// Opens a state directory, and checks the outputs. These may lie within it, so the directory comes first.
    pub(super) fn open_state(&self, path: &Path) -> anyhow::Result<Directory> {
        let directory = Directory::open(path)?;
        if let Some((option, path)) = self.files().find(|(_, path)| directory.owns(path)) {
            bail!("{option} {} is a file of the state: write to another file", path.display());
        }
        self.check(&[])?;
        Ok(directory)
    }

    /// Writes and prints the review of a state. Returns the exit code.
    pub(super) fn show_review(&self, review: &Review, detail: Detail) -> anyhow::Result<u8> {
        self.spare_inputs()?;
        if let Some(path) = &self.junit {
            files::write(path, review.junit().context("cannot write JUnit XML")?.as_bytes())?;
        }
        if let Some(path) = &self.github_summary {
            files::append(path, review.github_summary().as_bytes())?;
        }
        if self.json {
            say_json(review);
        } else {
            let commands = if self.github { review.github_commands() } else { String::new() };
            say(&format!("{}{commands}{}\n", review.text(detail), review.line()));
        }
        Ok(review.exit_code)
    }

    pub(super) fn show_failures<S: System>(&self, summary: &Summary<S>) {
        if !self.json {
            summary.failures.iter().for_each(|failure| say(&(failure.line() + "\n")));
        }
    }

    pub(super) fn show_table<S: System>(&self, summary: &Summary<S>, partial: bool, detail: Detail) -> u8 {
        if self.json {
            say_json(summary);
        } else {
            say(&summary.table(partial, detail));
            if self.github {
                say(&summary.github_commands(partial));
            }
            say(&(summary.line(partial) + "\n"));
        }
        summary.exit_code(partial)
    }
}
