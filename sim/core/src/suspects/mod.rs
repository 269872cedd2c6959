//! Names the code that is most likely to cause a failure.
//!
//! The failing scenario and its [neighbours](crate::neighbours) are played. Each run shows *signs*: the basic blocks that it enters,
//! the probes that it passes, the rules that it breaks, its faults, its log, and the stack of its panic. A sign is suspect if the failing
//! runs show it, and the passing ones do not. This is statistical fault localization (Liblit et al., "Scalable Statistical Bug
//! Isolation", PLDI 2005). A line that runs in every universe can be wrong too, so a function also gains by the words that its name shares
//! with the finding. The ranking is evidence and no proof.

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod blocks;
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), path = "no_coverage.rs")]
mod coverage;
mod ranking;
mod source;
mod spectrum;
mod symbols;
mod words;

use std::backtrace::Backtrace;
use std::time::Duration;

use commands::Progress;

use self::coverage::Coverage;
use self::ranking::Comparison;
use self::spectrum::Sign;
use crate::host::{WallClock, interrupt};
use crate::neighbours::Neighbours;
use crate::report::{Report, row};
use crate::verdict::Verdict;
use crate::{Purpose, System, isolation};

/// The most neighbours that are played.
const NEIGHBOURS: usize = 64;

/// No neighbour starts after this long. Most shrunk traces need less, and their ranking does not depend on the machine.
const TIME_LIMIT: Duration = Duration::from_secs(10);

/// The crates that run a test, and are not under test.
const HARNESS: [&str; 19] = [
    "alloc",
    "checkers",
    "commands",
    "compiler_builtins",
    "core",
    "corosensei",
    "hashbrown",
    "indicatif",
    "libc",
    "postcard",
    "rand_chacha",
    "rand_core",
    "rustc_hash",
    "serde_json",
    "sim_core",
    "sim_hardware",
    "sim_kit",
    "std",
    "xxhash_rust",
];

/// The failing scenario, or one of its neighbours.
#[derive(Clone, Copy)]
enum Run {
    Original,
    Reseeded(usize),
    Reduced(usize),
}

/// Ranks the suspects of a scenario with this outcome, and returns them below a title. There are no lines if no code is to blame, as for a
/// broken rule of the user.
pub fn lines<S: System>(scenario: &S::Scenario, outcome: &Verdict) -> Vec<String> {
    if !outcome.is_broken() || matches!(outcome, Verdict::Rule(_) | Verdict::Determinism(_)) {
        return Vec::new();
    }
    let neighbours = Neighbours::<S>::of(scenario);
    let nth = |run| match run {
        Run::Original => scenario.clone(),
        Run::Reseeded(index) => neighbours.reseeded(index),
        Run::Reduced(index) => neighbours.nth_reduced(index).unwrap_or_else(|| neighbours.reseeded(NEIGHBOURS + index)),
    };
    rank(
        &|run| {
            let played = S::play(&nth(run), Purpose::Suspects);
            (played.report.without_remarks(), played.log)
        },
        &|run| S::broken_rules(&nth(run)),
        &|path| can_be_tested(path) && S::has_function(path),
    )
}

/// The same lines, wrapped for a terminal.
pub(crate) fn section<S: System>(scenario: &S::Scenario, outcome: &Verdict) -> String {
    let mut text = String::new();
    for (index, line) in lines::<S>(scenario, outcome).iter().enumerate() {
        row(&mut text, if index == 0 { "" } else { "  " }, line);
    }
    text
}

/// The functions of a stack that can be under test. The innermost one comes first.
pub(crate) fn on_stack(backtrace: &Backtrace) -> Vec<String> {
    // The standard library offers the frames only as text, in lines like `  7: name`.
    let text = backtrace.to_string();
    let names = text.lines().filter_map(|line| Some(symbols::function_of(line.split_once(": ")?.1)));
    let mut functions: Vec<String> = names.filter(|function| can_be_tested(function)).collect();
    functions.dedup();
    functions
}

fn can_be_tested(path: &str) -> bool {
    let Some((root, _)) = path.split_once("::") else { return false };
    // The standard library also has paths that begin with a type, like `usize::get` and `T::into`.
    let is_number = root.strip_prefix(['u', 'i', 'f']).is_some_and(|bits| bits == "size" || bits.parse::<u8>().is_ok());
    let is_crate =
        root.starts_with(char::is_lowercase) && !is_number && !["bool", "char", "str", "dyn"].contains(&root);
    // The switch of planted bugs is among the probes.
    is_crate && !HARNESS.contains(&root) && !path.starts_with("engine_base::probe::")
}

/// `play` returns the report and the log.
fn rank(
    play: &dyn Fn(Run) -> (Report, Vec<String>),
    broken_rules: &dyn Fn(Run) -> Vec<String>,
    is_tested: &dyn Fn(&str) -> bool,
) -> Vec<String> {
    #[expect(clippy::disallowed_types, reason = "outside of any universe")]
    static BREAKPOINTS: std::sync::Mutex<()> = std::sync::Mutex::new(());
    let _only_user = BREAKPOINTS.lock();
    let mut coverage = Coverage::of(is_tested, || drop(play(Run::Original)));
    let observe = |coverage: &Coverage, run, rules: Vec<String>| {
        let (((report, log), blocks), backtrace) = isolation::with_backtrace(|| coverage.watch(|| play(run)));
        let mut signs: Vec<Sign> = rules.into_iter().map(Sign::Rule).collect();
        signs.extend(backtrace.iter().flat_map(on_stack).filter(|path| is_tested(path)).map(Sign::Panic));
        signs.extend(spectrum::of_report(&report, is_tested));
        signs.extend(spectrum::of_log(&log));
        signs.extend(blocks.into_iter().map(Sign::Block));
        (report.outcome, signs)
    };
    let (clock, progress) = (WallClock::start(), Progress::new(NEIGHBOURS as u64, "neighbours", Some(TIME_LIMIT)));
    let rules = broken_rules(Run::Original);
    // The audit costs a further run, and only rules that the scenario itself breaks are suspects.
    let needs_audit = !rules.is_empty();
    let (outcome, signs) = observe(&coverage, Run::Original, rules);
    if signs.is_empty() {
        return vec![
            "no suspects: the code under test cannot be watched, and the run has no probes, faults or log".into(),
        ];
    }
    let mut comparison = Comparison::default();
    comparison.failing.add(signs.clone());
    let mut reduced = 0;
    for played in (0..NEIGHBOURS).take_while(|_| clock.elapsed() < TIME_LIMIT && !interrupt::has_come()) {
        // A failure that needs no luck comes with each seed, and only reduced neighbours tell anything new.
        let wants_reduced = comparison.has_more_failures() || played % 2 == 1;
        let run = if wants_reduced { Run::Reduced(reduced) } else { Run::Reseeded(played - reduced) };
        reduced += usize::from(wants_reduced);
        coverage.retain(|address| comparison.is_candidate(address));
        match observe(&coverage, run, if needs_audit { broken_rules(run) } else { Vec::new() }) {
            (Verdict::Pass, signs) => comparison.passing.add(signs),
            (outcome, signs) if outcome.is_broken() => comparison.failing.add(signs),
            _ => {}
        }
        progress.advance(1);
    }
    let finding = outcome.finding().map(|finding| format!("{} {}", finding.anomaly, finding.message));
    comparison.lines(&signs, &finding.unwrap_or_default())
}
