//! Mutation testing: a line that a sweep executes is tested only if the sweep fails when the line is wrong.
//!
//! This draws mechanical mistakes among the executed lines of the engine, puts all of them into one copy of the source, each
//! behind a switch, and builds that copy once. Untch, Offutt and Harrold call such a program a mutant schema ("Mutation
//! analysis using mutant schemata", 1993). Then it [hunts](hunt) for one mutant at a time.

mod hunt;
mod report;
mod sites;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, ensure};
use clap::Args;
use commands::{Progress, files};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use self::hunt::Hunter;
use self::report::{Mutant, Report};
use self::sites::Site;
use crate::coverage::{Instrumented, Lines};
use crate::project::{self, Project};

/// Functions like `lower` have no state and meet no fault, so `differential` judges them.
const PURE_FUNCTIONS: &str = "engine/sql/src/functions";

#[derive(Args)]
pub struct Options {
    /// How many mutants to draw
    #[arg(long, default_value_t = 200)]
    count: usize,
    /// Another number draws other mutants
    #[arg(long, default_value_t = 1)]
    sample: u64,
    /// Draw mutants only in this folder or file
    #[arg(long, default_value = "engine", value_name = "PATH")]
    within: PathBuf,
    /// Draw mutants among the lines that this many seeds execute
    #[arg(long, default_value_t = 2_000)]
    seeds: u64,
    /// How many CPU seconds a sweep gets to notice a mutant
    #[arg(long, default_value_t = 30, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    limit: u64,
    /// How many mutants to hunt in parallel [default: the number of cores]
    #[arg(long, short)]
    jobs: Option<NonZeroUsize>,
}

pub fn report(project: &Project, options: &Options) -> anyhow::Result<Report> {
    ensure!(project.root.join(&options.within).exists(), "--within: the project has no {}", options.within.display());
    let executed = Instrumented::build(project)?.sweep(0, options.seeds)?;
    let drawn = draw(candidates(project, &executed, &options.within)?, options);
    let tree = copy_with(project, &drawn)?;
    let mut cargo = project.cargo(&tree, "build");
    cargo.args(["--profile", &project.profile, "-p", "sim"]).env("CARGO_INCREMENTAL", "0");
    let programs = project::build(&mut cargo)?;
    let sim = project::find(&programs, "sim")?;
    let hunter = Hunter::new(sim, project.work.join("failures"), options.limit);
    let (progress, next) = (Progress::new(drawn.len() as u64, "mutants", None), AtomicUsize::new(0));
    let hunt = || -> anyhow::Result<Vec<Mutant>> {
        let mut mutants = Vec::new();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some((file, Site { line, bytes, mistake })) = drawn.get(number).cloned() else { return Ok(mutants) };
            let code = project.source(&file)?[bytes].split_whitespace().collect::<Vec<_>>().join(" ");
            let mutant = Mutant { number, file, line, code, mistake, fate: hunter.hunt(number)? };
            progress.aside(|| eprintln!("{}", mutant.line()));
            progress.advance(1);
            mutants.push(mutant);
        }
    };
    let jobs = options.jobs.map_or_else(std::thread::available_parallelism, Ok)?;
    let hunted: anyhow::Result<Vec<_>> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs.get()).map(|_| scope.spawn(hunt)).collect();
        threads.into_iter().map(|thread| thread.join().expect("no hunt panics")).collect()
    });
    let mut mutants: Vec<Mutant> = hunted?.into_iter().flatten().collect();
    mutants.sort_by(|a, b| (&a.file, a.line).cmp(&(&b.file, b.line)));
    Ok(Report { sim: sim.to_owned(), mutants })
}

/// All sites on executed lines.
fn candidates(project: &Project, executed: &Lines, within: &Path) -> anyhow::Result<Vec<(PathBuf, Site)>> {
    let mut candidates = Vec::new();
    for file in executed.files().filter(|file| file.starts_with(within) && !file.starts_with(PURE_FUNCTIONS)) {
        let all = sites::sites(&project.source(file)?).with_context(|| format!("cannot parse {}", file.display()))?;
        let reached = all.into_iter().filter(|site| executed.is_executed(file, site.line));
        candidates.extend(reached.map(|site| (file.to_owned(), site)));
    }
    ensure!(!candidates.is_empty(), "the sweep executes no condition and no call in {}", within.display());
    Ok(candidates)
}

/// Draws sites with equal chances. A site that overlaps an earlier one is passed over. They stay in the order of the draw,
/// so the first results of a hunt are a fair sample too.
fn draw(mut candidates: Vec<(PathBuf, Site)>, options: &Options) -> Vec<(PathBuf, Site)> {
    let mut random = ChaCha8Rng::seed_from_u64(options.sample);
    let mut drawn: Vec<(PathBuf, Site)> = Vec::new();
    while drawn.len() < options.count && !candidates.is_empty() {
        let (file, site) = candidates.swap_remove(random.next_u64() as usize % candidates.len());
        let overlaps = |other: &Site| site.bytes.start < other.bytes.end && other.bytes.start < site.bytes.end;
        if !drawn.iter().any(|(other_file, other)| *other_file == file && overlaps(other)) {
            drawn.push((file, site));
        }
    }
    drawn
}

/// Copies the project's files, with the mutants in them. Returns the folder of the copy.
fn copy_with(project: &Project, drawn: &[(PathBuf, Site)]) -> anyhow::Result<PathBuf> {
    let mut by_file: BTreeMap<&Path, Vec<(usize, &Site)>> = BTreeMap::new();
    for (number, (file, site)) in drawn.iter().enumerate() {
        by_file.entry(file).or_default().push((number, site));
    }
    let tree = project.work.join("tree");
    if tree.exists() {
        std::fs::remove_dir_all(&tree).with_context(|| format!("cannot remove {}", tree.display()))?;
    }
    let mut git = Command::new("git");
    let listed = project::output(git.current_dir(&project.root).args(["ls-files", "-z", "-co", "--exclude-standard"]))?;
    // The copy lies below the project, and cargo would add the flags of both configurations.
    let is_copied = |file: &&Path| !file.starts_with(".cargo") && project.root.join(file).is_file();
    for file in listed.split_terminator('\0').map(Path::new).filter(is_copied) {
        let content = match by_file.remove(file) {
            Some(sites) => sites::mutate(&project.source(file)?, sites).into_bytes(),
            None => files::read(&project.root.join(file))?,
        };
        files::write(&tree.join(file), &content)?;
    }
    Ok(tree)
}
