//! The command `differential-postgres`: sends the same random SQL to Orrery and PostgreSQL, and compares the answers.
//!
//! It is a client of both, and starts neither. See `docs/internals/differential.md`.

mod answer;
mod cliffs;
mod programs;
mod report;
mod run;
mod templates;

use std::io::Write;
use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use clap::{ArgGroup, Parser};
use commands::Progress;
use nix::unistd::Pid;
use sql_programs::grammar::{Generator, Grammar};

use report::Report;
use run::{QUERIES_PER_ROUND, Runner, connect};
use templates::TEMPLATES;

/// Sends the same random SQL to Orrery and PostgreSQL 15, and compares the answers.
#[derive(Parser)]
#[command(
    group = ArgGroup::new("whole").conflicts_with_all(["queries", "round", "cliffs"]),
    after_help = "It needs superusers. In both databases, it creates six extensions, and drops and creates objects and roles whose \
    names begin with dp.\n\n\
    Exit codes: 0 no mismatch, 1 a mismatch, 2 bad usage or no answer, 5 too few queries succeeded."
)]
struct Arguments {
    /// The connection to Orrery, as a URL or like "host=HOST port=PORT user=USER".
    #[arg(long, value_name = "CONNECTION")]
    orrery: String,
    /// The connection to PostgreSQL. The database must have the locale C.UTF-8.
    #[arg(long, value_name = "CONNECTION")]
    postgres: String,
    /// The number of queries. Without --cliffs, it is rounded up to whole rounds.
    #[arg(long, default_value_t = 10_000)]
    queries: u64,
    /// A seed always gives the same statements.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Runs only this round, and prints its tables and writes to standard error.
    #[arg(long)]
    round: Option<u64>,
    /// Searches instead for statements whose work grows faster with the tables than in PostgreSQL.
    #[arg(long, conflicts_with = "round")]
    cliffs: bool,
    /// Takes the tables and queries for --cliffs from these JSON logs of `orrery serve`. Their statements are run, so use databases
    /// that have nothing to lose.
    #[arg(long, value_name = "FILE", num_args = 1.., requires = "cliffs", conflicts_with_all = ["queries", "seed"])]
    logs: Vec<PathBuf>,
    /// Compares whole programs of up to three sessions instead: this number of them, or a range of their numbers such as 70..71.
    #[arg(long, value_name = "COUNT", value_parser = numbers, group = "whole")]
    programs: Option<Range<u64>>,
    /// Checks instead, with this number or range of programs, that a role learns nothing of what is hidden from it.
    #[arg(long, value_name = "COUNT", value_parser = numbers, group = "whole")]
    secrets: Option<Range<u64>>,
    /// Plays this number or range of programs at several sizes instead, and compares their answers and the growth of their work.
    #[arg(long, value_name = "COUNT", value_parser = numbers, group = "whole", requires = "orrery_pid")]
    sizes: Option<Range<u64>>,
    /// The process of Orrery's server, whose CPU time --sizes reads.
    #[arg(long, value_name = "PID", requires = "sizes")]
    orrery_pid: Option<i32>,
    /// Plays this script of a program instead, and prints the answers to each step.
    #[arg(long, value_name = "FILE", group = "whole", conflicts_with_all = ["seed", "json"])]
    script: Option<PathBuf>,
    /// Prints the report as JSON.
    #[arg(long)]
    json: bool,
}

fn numbers(text: &str) -> Result<Range<u64>> {
    let (first, end) = text.split_once("..").unwrap_or(("0", text));
    let numbers = first.parse()?..end.parse()?;
    ensure!(!numbers.is_empty(), "that is no program: the end must be larger than the start, as in 70..71");
    Ok(numbers)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    ExitCode::from(execute(&Arguments::parse()).await.unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        2
    }))
}

async fn execute(arguments: &Arguments) -> Result<u8> {
    if let Some(path) = &arguments.script {
        return programs::play_script(&arguments.orrery, &arguments.postgres, path).await;
    }
    if let Some(numbers) = arguments.secrets.clone() {
        return programs::secrets::search(
            &arguments.orrery,
            &arguments.postgres,
            arguments.seed,
            numbers,
            arguments.json,
        )
        .await;
    }
    if let Some((numbers, pid)) = arguments.sizes.clone().zip(arguments.orrery_pid) {
        let pair = programs::Pair::connect(&arguments.orrery, &arguments.postgres).await?;
        return programs::growth::search(pair, Pid::from_raw(pid), arguments.seed, numbers, arguments.json).await;
    }
    if let Some(numbers) = arguments.programs.clone() {
        return programs::search(&arguments.orrery, &arguments.postgres, arguments.seed, numbers, arguments.json).await;
    }
    let clients = [
        connect(&arguments.orrery).await.context("cannot connect to Orrery: check --orrery")?,
        connect(&arguments.postgres).await.context("cannot connect to PostgreSQL: check --postgres")?,
    ];
    let mut runner = Runner { clients, echo: arguments.round.is_some(), report: Report::default() };
    // The mismatches so far matter even if a server has crashed.
    let ended =
        if arguments.cliffs { cliffs(&mut runner, arguments).await } else { rounds(&mut runner, arguments).await };
    let report = runner.report;
    let text = if arguments.json { report.json().to_string() } else { report.to_string() };
    writeln!(std::io::stdout(), "{text}")?;
    ended?;
    Ok(match report.mismatches() {
        0 if report.percent_succeeded() > 90.0 => 0,
        0 => 5,
        _ => 1,
    })
}

async fn cliffs(runner: &mut Runner, arguments: &Arguments) -> Result<()> {
    if arguments.logs.is_empty() {
        return runner.search_cliffs(arguments.seed, arguments.queries).await;
    }
    for path in &arguments.logs {
        runner.search_cliffs_in_log(path).await.with_context(|| format!("the log {}", path.display()))?;
    }
    Ok(())
}

async fn rounds(runner: &mut Runner, arguments: &Arguments) -> Result<()> {
    let grammar = Grammar::load(TEMPLATES);
    let count = arguments.round.map_or(arguments.queries.div_ceil(QUERIES_PER_ROUND), |_| 1);
    let progress = Progress::new(count, "rounds", None);
    for round in (0..count).map(|round| arguments.round.unwrap_or(round)) {
        runner.report.round = Some(round);
        let generator = Generator::new(&grammar, arguments.seed, round);
        runner.round(generator).await.with_context(|| format!("round {round}"))?;
        progress.advance(1);
    }
    Ok(())
}
