//! Stands in for the breakpoints on platforms that do not have them.

#![expect(clippy::unused_self, reason = "other platforms use it")]

pub(super) struct Coverage;

impl Coverage {
    pub fn of(_: &dyn Fn(&str) -> bool, _: impl FnOnce()) -> Self {
        Self
    }

    pub fn retain(&mut self, _: impl Fn(usize) -> bool) {}

    pub fn watch<T>(&self, run: impl FnOnce() -> T) -> (T, Vec<usize>) {
        (run(), Vec::new())
    }
}
