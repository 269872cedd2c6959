//! The command `checkers`: judges, converts, generates and draws recorded histories.
//!
//! Its exit code reports the worst result of all files, in this order: bad input, violated, unknown, vacuous, holds.

mod check;
mod convert;
mod generate;
mod host;
mod lists;
mod stream;
mod suite;
mod workload;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::evidence::Answer;
use crate::formats::{Format, ModelName};
use crate::generate::Mutation;
use crate::transactions::Level;

/// Checks recorded histories of databases for linearizability and transactional isolation
#[derive(Parser)]
#[command(name = "checkers", version, after_help = AFTER_HELP)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

const EXIT_CODES: &str = "Exit codes: 0 holds, 1 violated, 2 bad input or usage, 3 unknown, 5 vacuous.";

const AFTER_HELP: &str = "Exit codes: 0 holds, 1 violated, 2 bad input or usage, 3 unknown, 5 vacuous.\n\n\
Examples:\n  checkers check history.jsonl\n  checkers check history.edn --level serializable --html evidence.html\n  \
checkers check etcd.log --format etcd-log\n  checkers generate --transactions 1000000 | checkers stream -\n  \
  checkers convert history.edn history.jsonl\n  checkers suite histories/";

#[derive(Subcommand)]
enum Command {
    /// Check histories, and explain their violations
    Check(CheckArguments),
    /// Check the commit positions that a database reports while a test is running, and stop at the first violation
    Stream(StreamArguments),
    /// Generate a history that satisfies a level, or one with a single mutation
    Generate(GenerateArguments),
    /// Convert a history to another format
    Convert(ConvertArguments),
    /// Check all histories of a directory, and compare the verdicts with those in its manifest.json
    Suite(SuiteArguments),
    /// List the models of objects
    Models,
    /// List the consistency levels of transactions, and what violates them
    Levels,
    /// Print the JSON schema of a format
    Schema {
        /// Which schema to print
        #[arg(value_enum, default_value = "transactions")]
        of: SchemaOf,
    },
}

#[derive(Clone, Copy, ValueEnum)]
enum SchemaOf {
    /// A line of a history of transactions
    Transactions,
    /// A line of a history of operations
    Operations,
    /// What `check --json` prints
    Result,
    /// What `stream --json` prints
    Stream,
}

/// The files to judge.
#[derive(Args)]
#[command(after_help = EXIT_CODES)]
struct CheckArguments {
    /// The histories; `-` reads standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    how: How,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// Write the evidence as a self-contained HTML file
    #[arg(long, value_name = "OUT")]
    html: Option<PathBuf>,
    /// Draw the cycle, or the calls around the one that cannot be linearized, as SVG
    #[arg(long, value_name = "OUT")]
    svg: Option<PathBuf>,
    /// Draw the cycle for Graphviz
    #[arg(long, value_name = "OUT")]
    dot: Option<PathBuf>,
}

/// How to judge.
#[derive(Args, Clone)]
struct How {
    /// The format [default: detected from the content]
    #[arg(long, value_parser = format_named, value_name = "jsonl|edn|jepsen-log|etcd-log|kv-log")]
    format: Option<Format>,
    /// The model of the objects, see `checkers models` [default: detected from the operations]
    #[arg(long, value_parser = model_named, value_name = "NAME")]
    model: Option<ModelName>,
    /// The initial value of the objects, as JSON [default: null, "", 0, [] or "free", by model]
    #[arg(long, value_name = "JSON")]
    initial: Option<String>,
    /// A level to check, see `checkers levels`; may be repeated [default: all that the history can decide]
    #[arg(long, value_name = "NAME")]
    level: Vec<Level>,
    /// Stop the search after this many seconds per file
    #[arg(long, value_name = "SECONDS")]
    time_limit: Option<u64>,
    /// The maximum number of configurations or search steps per file
    #[arg(long, value_name = "N")]
    budget: Option<u64>,
    /// Check all keys as one object
    #[arg(long)]
    no_partition: bool,
    #[command(flatten)]
    test: workload::Test,
    /// Whether an empty file is a history without operations, and not an error.
    #[arg(skip)]
    may_be_empty: bool,
    /// Whether to explain a violation, which takes longer than the verdict alone.
    #[arg(skip)]
    explain: bool,
}

/// The stream to judge.
#[derive(Args)]
#[command(after_help = EXIT_CODES)]
struct StreamArguments {
    /// Transactions as JSON lines in chronological order; `-` reads standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The level that the database promises: snapshot-isolation or a stronger one
    #[arg(long, value_name = "NAME", default_value = "strong-snapshot-isolation")]
    level: Level,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// What a generated history looks like.
#[derive(Args)]
struct GenerateArguments {
    /// The level that the history satisfies, see `checkers levels`
    #[arg(long, value_name = "NAME", default_value = "strong-snapshot-isolation")]
    level: Level,
    /// How many transactions there are
    #[arg(long, value_name = "N", default_value_t = 100)]
    transactions: usize,
    /// The same seed gives the same history
    #[arg(long, value_name = "S", default_value_t = 0)]
    seed: u64,
    /// How many clients there are
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..100_000))]
    clients: u64,
    /// How many rows and how many lists are in use at a time
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..100_000))]
    keys: u64,
    /// What the transactions read and write
    #[arg(long, value_enum, default_value = "both")]
    of: GenerateOf,
    /// How many of 1000 transactions have an unknown outcome
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(..=1000))]
    unknown: u64,
    /// Apply a mutation, which usually violates the level
    #[arg(long, value_parser = mutation_named, value_name = "KIND")]
    mutate: Option<Mutation>,
}

#[derive(Clone, Copy, ValueEnum)]
enum GenerateOf {
    /// Rows
    Rows,
    /// Lists
    Lists,
    /// Rows and lists
    Both,
    /// Rows, some of them by predicates
    Predicates,
}

/// The files of a conversion.
#[derive(Args)]
struct ConvertArguments {
    /// The history
    input: PathBuf,
    /// The file to write: NAME.jsonl or NAME.edn
    output: PathBuf,
    /// The format of the history [default: detected from its content]
    #[arg(long, value_parser = format_named, value_name = "jsonl|edn|jepsen-log|etcd-log|kv-log")]
    from: Option<Format>,
    /// The format to write [default: detected from the file name]
    #[arg(long, value_parser = format_named, value_name = "jsonl|edn")]
    to: Option<Format>,
}

/// The directory of a suite.
#[derive(Args)]
#[command(after_help = EXIT_CODES)]
struct SuiteArguments {
    /// The directory with the manifest.json
    directory: PathBuf,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// Stop the search after this many seconds per file
    #[arg(long, value_name = "SECONDS")]
    time_limit: Option<u64>,
    /// The maximum number of configurations or search steps per file
    #[arg(long, value_name = "N")]
    budget: Option<u64>,
    /// Print only the files with a wrong or unknown verdict
    #[arg(long)]
    quiet: bool,
}

fn format_named(name: &str) -> Result<Format, String> {
    Format::ALL.into_iter().find(|format| format.name() == name).ok_or_else(|| {
        let names: Vec<&str> = Format::ALL.iter().map(|format| format.name()).collect();
        format!("the formats are {}", names.join(", "))
    })
}

fn mutation_named(name: &str) -> Result<Mutation, String> {
    Mutation::ALL.into_iter().find(|mutation| mutation.name() == name).ok_or_else(|| {
        let names: Vec<&str> = Mutation::ALL.iter().map(|mutation| mutation.name()).collect();
        format!("the mutations are {}", names.join(", "))
    })
}

fn model_named(name: &str) -> Result<ModelName, String> {
    ModelName::named(name).ok_or_else(|| {
        let names: Vec<&str> = ModelName::ALL.iter().map(|model| model.name()).collect();
        format!("the models are {}", names.join(", "))
    })
}

/// The exit code for bad input or usage.
const BAD: u8 = 2;

fn exit_code(answer: Answer) -> u8 {
    match answer {
        Answer::Holds => 0,
        Answer::Violated => 1,
        Answer::Unknown => 3,
        Answer::Vacuous => 5,
    }
}

/// Runs the program `checkers` with the arguments of this process.
pub fn main() -> ExitCode {
    let result = match Cli::parse().command {
        Command::Check(arguments) => check::run(&arguments),
        Command::Stream(arguments) => stream::run(&arguments),
        Command::Generate(arguments) => generate::run(&arguments),
        Command::Convert(arguments) => convert::run(&arguments),
        Command::Suite(arguments) => suite::run(&arguments),
        Command::Models => print(&lists::models()).map(|()| 0),
        Command::Levels => print(&lists::levels()).map(|()| 0),
        Command::Schema { of } => print(match of {
            SchemaOf::Transactions => crate::formats::TRANSACTIONS_SCHEMA,
            SchemaOf::Operations => crate::formats::OPERATIONS_SCHEMA,
            SchemaOf::Result => crate::evidence::RESULT_SCHEMA,
            SchemaOf::Stream => crate::evidence::STREAM_SCHEMA,
        })
        .map(|()| 0),
    };
    match result {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            commands::note!("error: {error:#}");
            ExitCode::from(BAD)
        }
    }
}

fn print(text: &str) -> anyhow::Result<()> {
    commands::output::print(text).context("cannot write to standard output")
}

fn say_json(value: &impl serde::Serialize) {
    commands::output::say(&(serde_json::to_string_pretty(value).expect("a result is plain data") + "\n"));
}
