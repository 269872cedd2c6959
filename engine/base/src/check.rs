//! Step checks: costly comparisons that the engine makes of itself, when a simulator asks for them.
//!
//! A wrong counter or a stale copy often does its harm much later, and only if something rare happens. A step check finds it
//! at the step that makes it: it compares a copy with its source, or a shortcut with the plain way, and panics if they differ.
//! FoundationDB calls this "expensive validation", and TigerBeetle has `constants.verify`. What is cheap is a plain `assert!`.
//!
//! The knob `check.skip` switches them off, as it does in a server. A scenario lists its knobs, so a check may read the store,
//! and a trace still replays exactly. A check must not change what a client can see, such as read sets, locks or budgets.

use std::cell::Cell;

knob! {
    /// 0 makes the step checks run.
    SKIP = "check.skip", 1, at least 0
}

/// Begins the name of each check's probe.
pub const PREFIX: &str = "check: ";

/// How many items a check may visit for each pass of its place, on average.
const ITEMS_PER_PASS: usize = 64;

/// Whether step checks run in this thread. Code that only keeps notes for a check asks this.
#[inline]
pub fn is_on() -> bool {
    SKIP.get() == 0
}

/// Lets a check of 640 items run in every tenth pass, so that large structures do not make a run quadratic.
#[doc(hidden)]
pub fn can_afford(credit: &Cell<usize>, items: usize) -> bool {
    let saved = credit.get().saturating_add(ITEMS_PER_PASS);
    let left = saved.checked_sub(items);
    credit.set(left.unwrap_or(saved));
    left.is_some()
}

/// Tells whether a step check is to run now. The second argument estimates how many items it visits, and is evaluated only if
/// checks are on. Without it, the check runs in each pass.
///
/// Each check is also a probe, named `check: ...`, so a sweep reports one that never ran.
///
/// ```text
/// if should_check!("the size of a batch is that of its values", self.values.len()) {
///     assert_eq!(self.size, self.values.iter().map(Vec::len).sum());
/// }
/// ```
#[doc(hidden)]
#[macro_export]
macro_rules! should_check {
    ($name:literal) => {
        $crate::check::is_on() && {
            $crate::probe!(concat!("check: ", $name));
            true
        }
    };
    ($name:literal, $items:expr) => {{
        ::std::thread_local! {
            static CREDIT: ::std::cell::Cell<usize> = const { ::std::cell::Cell::new(0) };
        }
        $crate::check::is_on()
            && CREDIT.with(|credit| $crate::check::can_afford(credit, $items))
            && $crate::should_check!($name)
    }};
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_check_runs_less_often_and_none_runs_by_default() {
        let runs = |items: usize| (0..100).filter(|_| should_check!("a test", items)).count();
        assert_eq!(runs(1), 0);
        SKIP.set(0);
        assert_eq!(runs(640), 10);
        assert_eq!(runs(64), 100);
        assert_eq!(crate::probe::counts()["check: a test"], 110);
    }
}
