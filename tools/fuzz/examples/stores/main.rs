//! The B+ tree and redb under the same faults of the simulated disk: `cargo run --release -p fuzz --example stores`.
//!
//! These are runs of the simulator's system `store`, with one class of faults at a time. Both
//! stores get the same batches and rates of faults. A fault hits other operations in each, because they use the disk
//! differently.

#![expect(clippy::print_stdout, reason = "a report")]

mod redb_store;

use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use commands::Progress;
use scenarios::{Replacement, StorageOptions};
use sim::systems::store::{FLUSHES_LOST, LAST_FLUSH_LOST, Options, REFUSED, Store};
use sim_core::hardware::disk::SimDisk;
use sim_core::machine::{Class, Damage};
use sim_core::report::Report;
use sim_core::verdict::Verdict;
use sim_core::{Purpose, System as _};

use redb_store::Redb;

/// Runs the B+ tree and redb under the same disk faults. Fails if the B+ tree loses what it must keep.
#[derive(Parser)]
struct Arguments {
    /// How many runs there are for each store and kind of fault
    #[arg(long, default_value_t = 200)]
    seeds: u64,
    /// The first seed
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Leave redb out
    #[arg(long)]
    no_peer: bool,
    /// Only this kind of fault
    #[arg(long, value_enum)]
    fault: Option<Fault>,
    /// List each run that a store has not survived
    #[arg(long)]
    list: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Fault {
    /// Power losses with torn and lost writes, also during recovery. All other kinds come on top of these
    PowerLoss,
    /// Reads, writes and syncs fail
    Errors,
    /// A failed sync drops pages
    DroppedPages,
    FullDisk,
    /// Single reads return a flipped bit or another place
    WrongReads,
    Rot,
    LostSector,
    MisdirectedWrite,
}

impl Fault {
    fn class(self) -> Class {
        match self {
            Self::PowerLoss => Class::Crashes,
            Self::Errors => Class::Errors,
            Self::DroppedPages => Class::DroppedPages,
            Self::FullDisk => Class::FullDisk,
            Self::WrongReads => Class::WrongReads,
            Self::Rot => Class::Damage(Damage::Rot),
            Self::LostSector => Class::Damage(Damage::LostSector),
            Self::MisdirectedWrite => Class::Damage(Damage::MisdirectedWrite),
        }
    }
}

/// How a run has ended, in the order of the columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Survived,
    /// The store reports an error although no fault has hit its process.
    Refused,
    /// The store has lost batches of the last flush, and says nothing.
    LostLastFlush,
    /// The store has lost more than that, and says nothing.
    RolledBack,
    /// The store returns a state that never existed.
    WrongData,
    Panicked,
}

impl Outcome {
    fn of(report: &Report) -> Self {
        let counted = |name| report.counts.faults.contains_key(name);
        match &report.outcome {
            Verdict::Panic(_) => Self::Panicked,
            Verdict::Pass if counted(REFUSED) => Self::Refused,
            Verdict::Pass if counted(LAST_FLUSH_LOST) => Self::LostLastFlush,
            Verdict::Pass if counted(FLUSHES_LOST) => Self::RolledBack,
            Verdict::Pass => Self::Survived,
            failure => match failure.finding().map(|finding| finding.anomaly.as_str()) {
                Some("no-cause") => Self::Refused,
                Some("lost-last-flush") => Self::LostLastFlush,
                Some("rolled-back") => Self::RolledBack,
                Some("wrong-data" | "wrong-count") => Self::WrongData,
                _ => unreachable!("a run of a store ends in no other way: {failure:?}"),
            },
        }
    }
}

const OURS: &str = "B+ tree";

/// The size of redb's pages, in bytes.
const PAGE: u32 = 4_096;

/// Both stores have pages of the same size, and the same memory.
fn play(store: &str, seed: u64, fault: Fault) -> Report {
    let mut scenario = Store::draw_with(seed, &[Class::Crashes, fault.class()], None);
    let replacement = [Replacement::Lru, Replacement::Lru2, Replacement::Clock, Replacement::Arc][seed as usize % 4];
    let (pages, log_bytes) = ([12, 32, 256][seed as usize % 3], (64 << 10) << (seed % 5));
    scenario.options.engine.storage = StorageOptions::BTree { page_size: PAGE, pages, replacement, log_bytes };
    let open_redb = |options: &Options, disk: SimDisk| {
        let StorageOptions::BTree { pages, .. } = options.engine.storage else { unreachable!("it was set above") };
        Redb::open(&disk, (PAGE * pages) as usize)
    };
    match store {
        OURS => Store::play(&scenario, Purpose::Verdict).report,
        _ => Store::play_on(&scenario, Purpose::Verdict, open_redb).report,
    }
}

fn main() -> ExitCode {
    let Arguments { seeds, from, no_peer, fault, list } = Arguments::parse();
    let faults = fault.map_or(Fault::value_variants().to_vec(), |fault| vec![fault]);
    let stores = if no_peer { &[OURS][..] } else { &[OURS, "redb"] };
    let progress = Progress::new(seeds.saturating_mul((stores.len() * faults.len()) as u64), "runs", None);
    let (mut code, mut cpu_us) = (ExitCode::SUCCESS, 0);
    println!(
        "| fault | store | survived | refused | lost the last flush | lost more | wrong data | panicked |\n{}|",
        "| --- ".repeat(8)
    );
    for (fault, store) in faults.into_iter().flat_map(|fault| stores.iter().map(move |&store| (fault, store))) {
        let mut counts = [0; 6];
        for seed in from..from.saturating_add(seeds) {
            let report = play(store, seed, fault);
            let (outcome, text) =
                (Outcome::of(&report), report.outcome.finding().map_or("", |finding| &finding.message));
            cpu_us += report.cpu_us;
            counts[outcome as usize] += 1;
            let is_bug = store == OURS && !report.outcome.is_pass();
            if is_bug {
                code = ExitCode::FAILURE;
            }
            if is_bug || list && outcome != Outcome::Survived {
                progress.aside(|| eprintln!("{store}, {fault:?}, seed {seed}: {outcome:?} {text}"));
            }
            progress.advance(1);
        }
        progress.aside(|| println!("| {fault:?} | {store} | {} |", counts.map(|count| count.to_string()).join(" | ")));
    }
    println!("\nCPU seconds: {:.3}", cpu_us as f64 / 1e6);
    code
}
