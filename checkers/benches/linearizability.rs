//! Measures the linearizability checker in CPU time, which does not depend on other processes.
//!
//! `cargo bench -p checkers --bench linearizability` prints each figure with its limit, for generated histories. With a
//! directory of recorded histories as argument, it also judges these, and fails if a verdict differs from the one in
//! the file's name. The program fails only if a figure exceeds twice its limit, since slow machines are no regression.

use std::path::PathBuf;
use std::process::ExitCode;

use checkers::linearizability::{Options, cas_register, key_value};
use rustix::time::{ClockId, clock_gettime};

#[path = "linearizability/public.rs"]
mod public;
#[path = "linearizability/shapes.rs"]
mod shapes;

use public::verdict;
use shapes::Dice;

/// The number of repetitions of a check. Its figure is the median.
const RUNS: usize = 5;

fn main() -> anyhow::Result<ExitCode> {
    let mut fine = made_up();
    for directory in std::env::args().skip(1).filter(|argument| !argument.starts_with("--")) {
        fine &= recorded(&PathBuf::from(directory))?;
    }
    Ok(if fine { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The CPU time of this thread in microseconds.
fn now() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as u64 * 1_000_000 + time.tv_nsec as u64 / 1_000
}

/// The median CPU time of a check in microseconds, and its result.
fn measured<T>(check: impl Fn() -> T) -> (u64, T) {
    let mut result = check();
    let mut figures: Vec<u64> = (0..RUNS)
        .map(|_| {
            let before = now();
            result = check();
            now() - before
        })
        .collect();
    figures.sort_unstable();
    (figures[RUNS / 2], result)
}

#[expect(clippy::print_stdout, reason = "a benchmark prints its figures")]
fn at_most(what: &str, demanded: u64, measured: u64) -> bool {
    println!("{measured:>12}  {what} (demanded: at most {demanded})");
    measured <= demanded * 2
}

#[expect(clippy::print_stdout, reason = "a benchmark prints its figures")]
fn note(line: &str) {
    println!("{line}");
}

/// The peak memory use of this process, if the system reports it.
#[expect(clippy::disallowed_methods, reason = "reads what the kernel says of this process")]
fn peak_mebibytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    Some(peak.trim().strip_suffix(" kB")?.parse::<u64>().ok()? / 1024)
}

fn made_up() -> bool {
    let (options, unsplit) = (Options::default(), Options { split: false, ..Options::default() });
    let register = cas_register::CasRegister(None);
    let store = key_value::KeyValue::default();
    let mut fine = true;

    let histories: Vec<_> = (0..100).map(|seed| shapes::key_value(10, 500, &mut Dice::new(seed))).collect();
    let costs: Vec<(u64, _)> =
        histories.iter().take(20).map(|history| measured(|| verdict(&store, history, &unsplit))).collect();
    assert!(costs.iter().all(|(_, (legal, _))| *legal == Some(true)));
    let slowest = costs.iter().map(|(cost, _)| *cost).max().unwrap_or_default();
    fine &= at_most("CPU microseconds for the slowest store of 10 clients, 500 operations, unsplit", 450_000, slowest);
    fine &= peak_mebibytes().is_none_or(|peak| at_most("MiB at the peak of that", 150, peak));

    let costs: Vec<(u64, _)> =
        histories.iter().map(|history| measured(|| verdict(&store, history, &options))).collect();
    assert!(costs.iter().all(|(_, (legal, _))| *legal == Some(true)));
    let slowest = costs.iter().map(|(cost, _)| *cost).max().unwrap_or_default();
    fine &= at_most("CPU microseconds for the slowest store of 10 clients, 500 operations, by key", 500, slowest);

    let histories: Vec<_> = (0..20).map(|seed| shapes::key_value(50, 1712, &mut Dice::new(seed))).collect();
    let costs: Vec<(u64, _)> =
        histories.iter().map(|history| measured(|| verdict(&store, history, &options))).collect();
    assert!(costs.iter().all(|(_, (legal, _))| *legal == Some(true)));
    let mut sorted: Vec<u64> = costs.iter().map(|(cost, _)| *cost).collect();
    sorted.sort_unstable();
    let (median, slowest) = (sorted[sorted.len() / 2], sorted[sorted.len() - 1]);
    fine &= at_most("CPU microseconds for a store of 50 clients, 1712 operations, by key", 4_000, median);
    note(&format!("{slowest:>12}  CPU microseconds for the slowest of {} such", sorted.len()));

    for (what, shape) in [("legal", shapes::etcd as fn(&mut Dice) -> _), ("changed", shapes::etcd_changed)] {
        let histories: Vec<_> = (0..500).map(|seed| shape(&mut Dice::new(seed))).collect();
        let costs: Vec<(u64, _)> =
            histories.iter().map(|history| measured(|| verdict(&register, history, &options))).collect();
        assert!(costs.iter().all(|(_, (legal, _))| legal.is_some()));
        assert!(what == "changed" || costs.iter().all(|(_, (legal, _))| *legal == Some(true)));
        let slowest = costs.iter().map(|(cost, _)| *cost).max().unwrap_or_default();
        fine &= at_most(&format!("CPU microseconds for the slowest of 500 {what} logs like etcd's"), 1_000, slowest);
    }
    fine
}

fn recorded(directory: &std::path::Path) -> anyhow::Result<bool> {
    let options = Options::default();
    let mut fine = true;
    let mut groups: std::collections::BTreeMap<String, (u64, u64, String, u64, u64)> = Default::default();
    for file in public::files(directory)? {
        let (name, expected) = (&file.name, file.expected);
        let judged = |options: &Options| {
            let (cost, judged) = measured(|| file.judge(options));
            judged.map(|(legal, explored)| (cost, legal, explored))
        };
        let (cost, legal, explored) = judged(&options)?;
        if legal != Some(expected) {
            note(&format!("{name}: expected {expected}, found {legal:?}"));
            fine = false;
        }
        let group = name.split('-').next().unwrap_or_default().to_owned();
        let (count, total, slowest, most, configurations) = groups.entry(group).or_default();
        *count += 1;
        *total += cost;
        *configurations += explored;
        if cost >= *most {
            *most = cost;
            slowest.clone_from(name);
        }
        if file.is_key_value() {
            let demanded = if name.contains("c50") { 4_000 } else { 500 };
            fine &= at_most(&format!("CPU microseconds for {name} by key, {explored} configurations"), demanded, cost);
            let (cost, legal, explored) = judged(&Options { split: false, ..Options::default() })?;
            let what = format!("CPU microseconds for it unsplit, {explored} configurations, found {legal:?}");
            if name.starts_with("kv-c10-ok") {
                fine &= legal == Some(true) && at_most(&what, 450_000, cost);
                fine &= peak_mebibytes().is_none_or(|peak| at_most("MiB at the peak so far", 150, peak));
            } else {
                note(&format!("{cost:>12}  {what}"));
            }
        }
    }
    for (group, (count, total, slowest, most, explored)) in groups {
        note(&format!("{total:>12}  CPU microseconds for all {count} {group}, {explored} configurations"));
        if group != "kv" {
            fine &= at_most(&format!("CPU microseconds for the slowest of them, {slowest}"), 1_000, most);
        }
    }
    Ok(fine)
}
