//! Mutation testing: a line that a sweep executes is tested only if the sweep fails when the line is wrong.
//!
//! This draws mechanical mistakes in the engine, puts all of them into one copy of the source, each behind a switch, and
//! builds that copy once. Untch, Offutt and Harrold call such a program a mutant schema ("Mutation analysis using mutant
//! schemata", 1993). Each switch tells when a run reaches it. Then it [hunts](hunt) for the reached mutants, one at a time.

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
use crate::project::{self, Project};

/// Functions like `lower` have no state and meet no fault, so `differential` judges them.
const PURE_FUNCTIONS: &str = "engine/sql/src/functions";

/// The names of files and folders that test the engine. A wrong step check would report itself.
const NOT_PRODUCT: [&str; 6] = ["tests", "testing", "benches", "examples", "checks", "shadow"];

/// How many mutants are built for each one that is wanted, because no seed reaches some of them.
const BUILT_PER_WANTED: usize = 3;

#[derive(Args)]
pub struct Options {
    /// How many mutants to draw
    #[arg(long, default_value_t = 200)]
    count: usize,
    /// Another number draws other mutants, and other seeds
    #[arg(long, default_value_t = 1)]
    sample: u64,
    /// Draw mutants only in this folder or file
    #[arg(long, default_value = "engine", value_name = "PATH")]
    within: PathBuf,
    /// Hunt only mutants that this many seeds reach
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
    let drawn = draw(candidates(project, &options.within)?, options);
    let tree = copy_with(project, &drawn)?;
    // The checkout may change during the build and the hunt.
    let sources: Vec<String> = drawn.iter().map(|(file, _)| project.source(file)).collect::<Result<_, _>>()?;
    let mut cargo = project.cargo(&tree, "build");
    cargo.args(["--profile", &project.profile, "-p", "sim"]).env("CARGO_INCREMENTAL", "0");
    let programs = project::build(&mut cargo)?;
    let sim = project::find(&programs, "sim")?;
    let first_seed = ChaCha8Rng::seed_from_u64(options.sample).next_u32().into();
    let hunter = Hunter::new(sim, project.work.join("failures"), first_seed, options.limit);
    let reached: Vec<usize> = hunter.reached(options.seeds)?.into_iter().take(options.count).collect();
    ensure!(!reached.is_empty(), "the sweep reaches no mutant in {}: raise --seeds", options.within.display());
    let (progress, next) = (Progress::new(reached.len() as u64, "mutants", None), AtomicUsize::new(0));
    let hunt = || -> anyhow::Result<Vec<Mutant>> {
        let mut mutants = Vec::new();
        loop {
            let Some(&number) = reached.get(next.fetch_add(1, Ordering::Relaxed)) else { return Ok(mutants) };
            let (file, Site { line, bytes, mistake }) = drawn[number].clone();
            let code = sources[number][bytes].split_whitespace().collect::<Vec<_>>().join(" ");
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

/// The files of the project, by their paths from its root.
fn files_of(project: &Project) -> anyhow::Result<Vec<PathBuf>> {
    let mut git = Command::new("git");
    let listed = project::output(git.current_dir(&project.root).args(["ls-files", "-z", "-co", "--exclude-standard"]))?;
    Ok(listed.split_terminator('\0').map(PathBuf::from).filter(|file| project.root.join(file).is_file()).collect())
}

fn is_mutable(file: &Path) -> bool {
    let is_test = file.with_extension("").iter().any(|name| NOT_PRODUCT.iter().any(|other| name == *other));
    file.extension().is_some_and(|extension| extension == "rs") && !is_test && !file.starts_with(PURE_FUNCTIONS)
}

fn candidates(project: &Project, within: &Path) -> anyhow::Result<Vec<(PathBuf, Site)>> {
    let mut candidates = Vec::new();
    for file in files_of(project)?.into_iter().filter(|file| file.starts_with(within) && is_mutable(file)) {
        let all = sites::sites(&project.source(&file)?).with_context(|| format!("cannot parse {}", file.display()))?;
        candidates.extend(all.into_iter().map(|site| (file.clone(), site)));
    }
    ensure!(!candidates.is_empty(), "there is no condition and no call in {}", within.display());
    Ok(candidates)
}

/// Draws sites with equal chances. A site that overlaps an earlier one is passed over. They stay in the order of the draw,
/// so the first results of a hunt are a fair sample too.
fn draw(mut candidates: Vec<(PathBuf, Site)>, options: &Options) -> Vec<(PathBuf, Site)> {
    let mut random = ChaCha8Rng::seed_from_u64(options.sample);
    let mut drawn: Vec<(PathBuf, Site)> = Vec::new();
    while drawn.len() < options.count.saturating_mul(BUILT_PER_WANTED) && !candidates.is_empty() {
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
    // The copy lies below the project, and cargo would add the flags of both configurations.
    for file in files_of(project)?.iter().filter(|file| !file.starts_with(".cargo")) {
        let content = match by_file.remove(file.as_path()) {
            Some(sites) => sites::mutate(&project.source(file)?, sites).into_bytes(),
            None => files::read(&project.root.join(file))?,
        };
        files::write(&tree.join(file), &content)?;
    }
    Ok(tree)
}
