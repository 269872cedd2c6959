//! Stands in for the breakpoints on platforms that do not have them.

use super::spectrum::Call;

pub(super) struct Coverage;

impl Coverage {
    pub fn of(_: &dyn Fn(&str) -> bool) -> Self {
        Self
    }

    #[expect(clippy::unused_self, reason = "other platforms use it")]
    pub fn watch<T>(&self, run: impl FnOnce() -> T) -> (T, Vec<Call>) {
        (run(), Vec::new())
    }
}
