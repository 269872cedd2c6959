//! A program whose system is nothing but planted bugs, for the tests of sweeps with a state.
//!
//! `BUGS=lost-write:7,abort:10` lets the last of every 7 seeds lose a write, and the last of every 10 abort. Each universe appends
//! its seed to the file that `PLAYED` names.

#![expect(clippy::disallowed_methods, reason = "the environment stands for a revision of the code")]

use std::convert::Infallible;
use std::hint::black_box;
use std::process::ExitCode;
use std::time::Duration;

use sim_core::command::{Adapter, Branching, Choices, CommandLine, Flag, Subjects};
use sim_core::host::stacks;
use sim_core::report::Report;
use sim_core::shrink::{Dimension, Shrinker, Size};
use sim_core::verdict::{Finding, Verdict};
use sim_core::{Description, Played, Purpose, System, isolation};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Planted;

#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
struct Scenario {
    seed: u64,
    operations: Vec<u8>,
}

impl System for Planted {
    const NAME: &'static str = "planted";

    type Scenario = Scenario;
    type Overrides = String;
    type Invalid = Infallible;
    type Remarks = ();

    fn draw(seed: u64, _: &String) -> Scenario {
        assert!(!acts("draw", seed), "no scenario");
        Scenario { seed, operations: vec![0; 10 - (seed % 10) as usize] }
    }

    fn validate(_: &Scenario) -> Result<(), Infallible> {
        Ok(())
    }

    fn seed(scenario: &Scenario) -> u64 {
        scenario.seed
    }

    fn with_seed(scenario: Scenario, seed: u64) -> Scenario {
        Scenario { seed, ..scenario }
    }

    fn describe(_: &Scenario) -> Description {
        Description { name: Self::NAME, rows: Vec::new() }
    }

    fn play(&Scenario { seed, .. }: &Scenario, _: Purpose) -> Played<()> {
        if let Some(path) = std::env::var_os("PLAYED") {
            commands::files::append(path.as_ref(), format!("{seed}\n").as_bytes()).expect("the test names a file");
        }
        let caught = isolation::on_new_thread(stacks::SHALLOW, || isolation::catch(|| run(seed)));
        let outcome = caught.unwrap_or_else(|message| Verdict::Panic(finding("engine", "panic", message)));
        let probes =
            ["a page splits", "overlap: crash + vacuum"].map(|name| (name.into(), u64::from(!acts("blind", seed))));
        Report { outcome, probes: probes.into(), ..Report::new(seed, Self::NAME) }.into()
    }

    fn size(scenario: &Scenario, _: &Report) -> Size {
        Size(vec![Dimension::new("operations", scenario.operations.len() as u64)])
    }

    fn shrink(_: &mut Shrinker<'_, Self>) {}
}

fn acts(bug: &str, seed: u64) -> bool {
    let bugs = std::env::var("BUGS").unwrap_or_default();
    let period = bugs.split(',').find_map(|entry| entry.strip_prefix(bug)?.strip_prefix(':')?.parse::<u64>().ok());
    period.is_some_and(|period| seed % period == period - 1)
}

fn finding(checker: &str, anomaly: &str, message: String) -> Finding {
    Finding { checker: checker.into(), anomaly: anomaly.into(), message, ..Finding::nothing() }
}

/// Tests look for its name on the stack.
#[inline(never)]
fn run(seed: u64) -> Verdict {
    assert!(!acts("read", seed), "page {seed} is missing");
    assert!(!acts("write", seed), "page {seed} is missing");
    // The same two after an edit, which has moved the first one nearer to the old line of the second.
    assert!(!acts("moved-read", seed), "page {seed} is missing");
    assert!(!acts("moved-write", seed), "page {seed} is missing");
    if acts("abort", seed) {
        std::process::abort();
    }
    if acts("exit", seed) {
        std::process::exit(0);
    }
    if acts("recursion", seed) {
        black_box(depth(u64::MAX));
    }
    let _leak = acts("leak", seed).then(|| black_box(vec![1_u8; 80 << 20]));
    if acts("hang", seed) || acts("leak", seed) {
        std::thread::sleep(Duration::from_mins(10));
    }
    if acts("lost-write", seed) {
        return Verdict::Safety(finding("durability", "lost-write", format!("the key <img {seed}> is gone")));
    }
    let checker = ["append", "bank", "queue"].into_iter().find(|checker| acts(checker, seed));
    checker.map_or(Verdict::Pass, |checker| Verdict::Safety(finding(checker, "stale", "an old value was read".into())))
}

fn depth(left: u64) -> u64 {
    if left == 0 { 0 } else { black_box(depth(left - 1)) + 1 }
}

fn main() -> ExitCode {
    let overrides =
        |choices: &Choices| Ok(choices.text(Flag::Ops).map(|ops| format!(" --ops {ops}")).unwrap_or_default());
    let branching = Branching::<Planted>::Forks(|scenario, _| scenario.clone());
    let mut adapter = Adapter::new("planted bugs", &[Flag::Ops], Vec::new(), overrides, branching);
    adapter.shrinks_in_workers = true;
    CommandLine::new(clap::Command::new("planted"), Subjects::new(adapter)).main()
}
