//! The B+ tree and redb under the same faults of the simulated disk: `cargo run --release -p fuzz --example stores`.
//!
//! A store is alone here. In a cluster, a node would build a broken store again, which hides how the store has failed. Both
//! stores get the same batches and rates of faults. A fault hits other operations in each, because they use the disk
//! differently.

#![expect(clippy::print_stdout, reason = "a report")]

mod redb_store;
mod run;

use std::panic;
use std::process::ExitCode;

use clap::{Parser, ValueEnum as _};
use commands::Progress;
use engine::storage::{BTree, BTreeOptions, Replacement};

use redb_store::Redb;
use run::{Fault, Outcome, run};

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

const OURS: &str = "B+ tree";

fn play(store: &str, seed: u64, fault: Fault) -> (Outcome, String) {
    let memory = 4_096 * [12, 32, 256][seed as usize % 3];
    let replacement = [Replacement::Lru, Replacement::Lru2, Replacement::Clock, Replacement::Arc][seed as usize % 4];
    let options = BTreeOptions { page_size: 4_096, memory, replacement, log_bytes: (64 << 10) << (seed % 5) };
    let result = panic::catch_unwind(|| match store {
        OURS => run(seed, fault, |disk| BTree::open(disk.clone(), "", options)),
        _ => run(seed, fault, |disk| Redb::open(disk, memory)),
    });
    result.unwrap_or_else(|panic| (Outcome::Panicked, panic.downcast_ref::<String>().cloned().unwrap_or_default()))
}

fn main() -> ExitCode {
    let Arguments { seeds, from, no_peer, fault, list } = Arguments::parse();
    // Panics are outcomes, and `--list` has their messages.
    panic::set_hook(Box::new(|_| {}));
    let faults = fault.map_or(Fault::value_variants().to_vec(), |fault| vec![fault]);
    let stores = if no_peer { &[OURS][..] } else { &[OURS, "redb"] };
    let progress = Progress::new(seeds.saturating_mul((stores.len() * faults.len()) as u64), "runs", None);
    let mut code = ExitCode::SUCCESS;
    println!(
        "| fault | store | survived | refused | lost the last flush | lost more | wrong data | panicked |\n{}|",
        "| --- ".repeat(8)
    );
    for (fault, store) in faults.into_iter().flat_map(|fault| stores.iter().map(move |&store| (fault, store))) {
        // Damage to the last records of a log looks like a torn write.
        let allowed = if fault.destroys() { Outcome::LostLastFlush } else { Outcome::Survived };
        let mut counts = [0; 6];
        for seed in from..from.saturating_add(seeds) {
            let (outcome, text) = play(store, seed, fault);
            counts[outcome as usize] += 1;
            let is_bug = store == OURS && outcome > allowed;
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
    println!("\nCPU seconds: {:.3}", sim::host::thread_cpu_us() as f64 / 1e6);
    code
}
