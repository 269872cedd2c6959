//! Keeps runs apart: each has a thread of its own, and a panic ends only its own run.
//!
//! A new thread has fresh thread-local state, such as probes, knobs and the tasks of a universe. So no run depends on those
//! before it.
//!
//! Every panic ends its run, even one that the system caught and turned into an error for one client.

use std::backtrace::Backtrace;
use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;
use std::sync::mpsc::{self, Sender};

use crate::host::stacks;
use crate::report::Report;
use crate::verdict::{Finding, Verdict};

/// The name of the threads that play universes.
pub(crate) const THREAD: &str = "universe";

thread_local! {
    /// The message and the place of the last panic on this thread, until the run ends.
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
    /// Who wants the stacks of panics. The thread of a universe inherits it.
    static BACKTRACES: RefCell<Option<Sender<Backtrace>>> = const { RefCell::new(None) };
}

/// Runs `play` on a new thread with a stack of this many bytes. It must [`catch`] the panics of its system.
pub fn on_new_thread<T: Send>(stack_bytes: usize, play: impl FnOnce() -> T + Send) -> T {
    hook_panics();
    let backtraces = BACKTRACES.with_borrow(Clone::clone);
    let play = move || {
        BACKTRACES.set(backtraces);
        play()
    };
    std::thread::scope(|scope| {
        stacks::spawn(scope, THREAD, stack_bytes, play).join().expect("panics are caught within the thread")
    })
}

/// Plays a universe, and also returns the stack of its first panic.
pub(crate) fn with_backtrace<T>(play: impl FnOnce() -> T) -> (T, Option<Backtrace>) {
    let (sender, receiver) = mpsc::channel();
    BACKTRACES.set(Some(sender));
    let result = play();
    BACKTRACES.set(None);
    (result, receiver.try_recv().ok())
}

/// Runs a system within [`on_new_thread`]. The error has the message and the place of a panic.
pub fn catch<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    match (panic::catch_unwind(AssertUnwindSafe(run)), PANIC.take()) {
        (Ok(result), None) => Ok(result),
        // If the system caught a panic, the run can return normally. The message tells of the panic all the same.
        (_, message) => Err(message.unwrap_or_else(|| "a panic without a message".into())),
    }
}

/// Panics again if the system caught a panic on this thread. Call this after each step, so that the run ends at the event
/// at which the panic happened.
pub fn resume_caught_panic() {
    if PANIC.with_borrow(Option::is_some) {
        panic::resume_unwind(Box::new("the system has caught a panic"));
    }
}

/// Keeps the message of a universe's panic for the report. Other panics are printed as usual.
fn hook_panics() {
    static ONCE: Once = Once::new();
    #[expect(clippy::disallowed_methods, reason = "tells a universe's panic from one of the program")]
    ONCE.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if std::thread::current().name() == Some(THREAD) {
                PANIC.set(Some(info.to_string().replace('\n', " ")));
                if let Some(sender) = BACKTRACES.take() {
                    _ = sender.send(Backtrace::force_capture());
                }
            } else {
                print(info);
            }
        }));
    });
}

/// Plays one scenario twice. If the two runs differ, the verdict is [`Verdict::Determinism`].
pub fn twice<R>(play: impl Fn() -> Report<R>) -> Report<R> {
    let first = play();
    // A system that has compared two runs by itself can tell more about their difference.
    if matches!(first.outcome, Verdict::Determinism(_)) {
        return first;
    }
    let (first, mut report) = (first.without_remarks(), play());
    if let Some(message) = difference(&first, &report) {
        // Digests are compared only at the end, so the first different event is unknown. It is no later than the end of
        // the shorter run.
        report.outcome = Verdict::Determinism(Finding {
            checker: "twice".into(),
            anomaly: "divergence".into(),
            message,
            evidence: vec![format!("the first time: {}", first.outcome.signature())],
            event: first.counts.events.min(report.counts.events),
            time_us: first.counts.virtual_us.min(report.counts.virtual_us),
            ..Finding::nothing()
        });
    }
    report.cpu_us += first.cpu_us;
    report
}

/// Describes how two runs of one scenario differ. `None` if they are equal.
fn difference<R>(first: &Report, second: &Report<R>) -> Option<String> {
    if first.digest != second.digest {
        let (a, b) = (&first.digest, &second.digest);
        let (m, n) = (first.counts.events, second.counts.events);
        return Some(format!("the same scenario has digest {a} after {m} events, and then {b} after {n}"));
    }
    // The digest covers only events, not what was counted and judged. CPU time differs in any case.
    let same = first.outcome == second.outcome
        && first.counts == second.counts
        && first.checks == second.checks
        && first.account == second.account;
    (!same).then(|| "the same events were counted or judged differently".to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Counts;

    fn report(digest: &str, ok: u64) -> Report {
        Report { digest: digest.into(), counts: Counts { ok, ..Counts::default() }, ..Report::new(1, "bank") }
    }

    #[test]
    fn runs_that_differ_are_told_apart() {
        assert_eq!(difference(&report("a", 1), &Report { cpu_us: 7, ..report("a", 1) }), None);
        assert!(difference(&report("a", 1), &report("b", 1)).unwrap().contains("digest a"));
        assert!(difference(&report("a", 1), &report("a", 2)).unwrap().contains("counted"));
    }
}
