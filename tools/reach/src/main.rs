//! Measures the reach of the simulator: which lines of the product a sweep executes ([`coverage`]), and whether it notices
//! when one of these lines is wrong ([`mutants`]). `docs/simulator/reach.md` explains both.

#![expect(clippy::print_stdout, reason = "a command")]

mod coverage;
mod mutants;
mod project;

use std::fmt::Display;

use clap::{Parser, Subcommand};
use serde::Serialize;

use crate::project::Project;

/// Measure how much of the product the simulator tests
#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// The profile of the programs that are built, below target/reach
    #[arg(long, global = true, default_value = "release")]
    profile: String,
    /// Print the result as JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand)]
enum Command {
    /// Print the line coverage by directory, and the functions that nothing enters
    Coverage(coverage::Options),
    /// Put mechanical mistakes at random covered places, and print which ones a sweep notices
    Mutants(mutants::Options),
}

fn main() -> anyhow::Result<()> {
    let Arguments { command, profile, json } = Arguments::parse();
    let project = Project::new(profile);
    match command {
        Command::Coverage(options) => print(&coverage::report(&project, &options)?, json),
        Command::Mutants(options) => print(&mutants::report(&project, &options)?, json),
    }
}

fn print(report: &(impl Display + Serialize), json: bool) -> anyhow::Result<()> {
    if json {
        println!("{}", serde_json::to_string_pretty(report)?);
    } else {
        print!("{report}");
    }
    Ok(())
}

/// A share in percent, like `93.5 %`. A share of nothing is a dash.
fn percent(part: usize, whole: usize) -> String {
    if whole == 0 { "-".into() } else { format!("{:.1} %", 100.0 * part as f64 / whole as f64) }
}
