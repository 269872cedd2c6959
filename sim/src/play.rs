//! Plays one scenario from beginning to end, on a new thread.
//!
//! Each universe needs its own thread for two reasons. Libraries use hash maps of std, and their order is reproducible
//! only in the first runtime of madsim on a thread. And a panic must end only its own universe.
//!
//! Every panic ends its universe, even one that the engine caught and turned into an SQL error for one client.

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::rc::Rc;
use std::sync::Once;

use scenarios::{Fate, Recorder, Scenario};

use crate::host::{stacks, thread_cpu_us};
use crate::run::film::Event;
use crate::run::report::Report;
use crate::run::verdict::{Finding, Verdict};
use crate::universe::{self, Played, Watch};

/// In bytes. The simulator's own frames lie below those of a statement.
const STACK: usize = stacks::ANY_STATEMENT + stacks::SHALLOW;

thread_local! {
    /// The message and the place of the last panic on this thread, until the run ends.
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// What a run returns beside its report. The film and the decisions are empty unless a [`Watch`] asked for them.
#[derive(Debug, Default)]
pub struct Footage {
    pub film: Vec<Event>,
    /// The faults that random choices led to. A scenario with these fates and without rates goes the same way.
    pub decisions: Vec<Fate>,
    pub record: Recorder,
}

/// Plays a scenario, which must be valid. If the engine panics, the report has the verdict [`Verdict::Panic`].
pub fn play(scenario: &Scenario) -> Report {
    watch(scenario, Watch::default()).0
}

/// Like [`play()`], but also returns the record of the clients and what `watch` asks for.
pub fn watch(scenario: &Scenario, watch: Watch) -> (Report, Footage) {
    hook_panics();
    std::thread::scope(|scope| {
        let handle = stacks::spawn(scope, "universe", STACK, || play_here(scenario, watch));
        handle.join().expect("panics are caught within the thread")
    })
}

/// Plays a scenario twice. If the two runs differ, the verdict is [`Verdict::Determinism`].
pub fn play_twice(scenario: &Scenario) -> Report {
    let (first, second) = (play(scenario), play(scenario));
    let mut report = second;
    if let Some(message) = difference(&first, &report) {
        // Digests are compared only at the end, so the first different event is unknown. It is no later than the end of
        // the shorter run.
        let events = first.counts.events.min(report.counts.events);
        let evidence = vec![format!("the first time: {}", first.outcome.signature())];
        report.outcome = Verdict::Determinism(Finding {
            checker: "twice".into(),
            anomaly: "divergence".into(),
            message,
            evidence,
            event: events,
            time_us: first.counts.virtual_us.min(report.counts.virtual_us),
            ..Finding::nothing()
        });
    }
    report.cpu_us += first.cpu_us;
    report
}

/// Describes how two runs of one scenario differ. `None` if they are equal.
fn difference(first: &Report, second: &Report) -> Option<String> {
    if first.digest != second.digest {
        let (a, b) = (&first.digest, &second.digest);
        let (m, n) = (first.counts.events, second.counts.events);
        return Some(format!("the same scenario has digest {a} after {m} events, and then {b} after {n}"));
    }
    // The digest covers only events, not what was counted and judged. CPU time differs in any case.
    let same = first.outcome == second.outcome && first.counts == second.counts && first.checks == second.checks;
    (!same).then(|| "the same events were counted or judged differently".to_string())
}

fn play_here(scenario: &Scenario, watch: Watch) -> (Report, Footage) {
    let start = thread_cpu_us();
    let shared = Rc::new(scenario.clone());
    let played = panic::catch_unwind(AssertUnwindSafe(|| universe::run(shared, watch)));
    let played = match (played, PANIC.take()) {
        (Ok(played), None) => played,
        // If the engine caught a panic, the run can return normally. The message tells of the panic all the same.
        (_, message) => universe::wreck(message.unwrap_or_else(|| "a panic without a message".into())),
    };
    let Played { outcome, digest, counts, pace, remarks, checks, story, probes, record, film, decisions, states } =
        played;
    let report = Report {
        seed: scenario.seed,
        scenario: scenario.name().to_string(),
        outcome,
        digest,
        counts,
        pace,
        remarks,
        checks,
        nodes: scenario.nodes,
        story,
        probes: probes.into_iter().map(|(name, hits)| (name.to_string(), hits)).collect(),
        states,
        cpu_us: thread_cpu_us() - start,
    };
    (report, Footage { film, decisions, record })
}

/// Panics again if the engine caught a panic on this thread. A node calls this after each step, so the universe ends at
/// the event at which the panic happened.
pub fn resume_caught_panic() {
    if PANIC.with_borrow(Option::is_some) {
        panic::resume_unwind(Box::new("the engine has caught a panic"));
    }
}

/// Keeps the message of a universe's panic for the report. Other panics are printed as usual.
fn hook_panics() {
    static ONCE: Once = Once::new();
    #[expect(clippy::disallowed_methods, reason = "tells a universe's panic from one of the program")]
    ONCE.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if std::thread::current().name() == Some("universe") {
                PANIC.set(Some(info.to_string().replace('\n', " ")));
            } else {
                print(info);
            }
        }));
    });
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use engine::sql::functions::Scalar;
    use engine::sql::types::DataType;

    use super::*;
    use crate::run::pace::Pace;
    use crate::run::remarks::Remarks;
    use crate::run::report::Counts;

    fn report(digest: &str, ok: u64) -> Report {
        Report {
            seed: 1,
            scenario: "bank".into(),
            outcome: Verdict::Pass,
            digest: digest.into(),
            counts: Counts { ok, ..Counts::default() },
            pace: Pace::default(),
            remarks: Remarks::default(),
            checks: Vec::new(),
            nodes: 5,
            story: Vec::new(),
            probes: BTreeMap::new(),
            states: BTreeSet::new(),
            cpu_us: 0,
        }
    }

    #[test]
    fn a_panic_that_the_engine_has_caught_ends_the_universe() {
        static BUG: Scalar = Scalar::new("bug", &[], DataType::Boolean, |_| panic!("this is a test"));
        hook_panics();
        let thread = std::thread::Builder::new().name("universe".into()).spawn(|| {
            let database = engine::Database::in_memory();
            database.add_function(&BUG).unwrap();
            resume_caught_panic();
            let failure = database.session().execute("SELECT bug()").unwrap_err();
            assert!(failure.to_string().contains("XX000"), "{failure}");
            panic::catch_unwind(resume_caught_panic).unwrap_err();
            PANIC.take().unwrap()
        });
        let message = thread.unwrap().join().unwrap();
        assert!(message.contains("play.rs") && message.contains("this is a test"), "{message}");
    }

    #[test]
    fn runs_that_differ_are_told_apart() {
        assert_eq!(difference(&report("a", 1), &Report { cpu_us: 7, ..report("a", 1) }), None);
        assert!(difference(&report("a", 1), &report("b", 1)).unwrap().contains("digest a"));
        assert!(difference(&report("a", 1), &report("a", 2)).unwrap().contains("counted"));
    }
}
