//! Limits a search by a number of steps, and by a callback that may stop it earlier. Other work is limited
//! by the callback alone.

/// How many steps pass between two calls of the callback: a few milliseconds.
const INTERVAL: u64 = 1 << 20;

/// Why something is undecided once the callback has returned true.
pub(crate) const OUT_OF_TIME: &str = "the time limit was reached";

/// The time is up.
pub(crate) struct Stopped;

/// Ends work that needs no search when the time is up. The callback is first asked after some milliseconds of work, so
/// a short history is decided whatever the time limit.
pub(crate) struct Clock<'a> {
    /// The steps since the callback last returned false.
    steps: u64,
    pub stop: &'a mut dyn FnMut() -> bool,
}

impl<'a> Clock<'a> {
    pub fn new(stop: &'a mut dyn FnMut() -> bool) -> Self {
        Self { steps: 0, stop }
    }

    /// Announces work of so many steps, of some nanoseconds each. It must not begin if the time is up.
    pub fn tick(&mut self, steps: u64) -> Result<(), Stopped> {
        self.steps = self.steps.saturating_add(steps);
        if self.steps >= INTERVAL {
            if (self.stop)() {
                return Err(Stopped);
            }
            self.steps = 0;
        }
        Ok(())
    }
}

pub(super) struct Budget<'a> {
    steps: u64,
    /// The callback is due when fewer steps than this are left.
    ask: u64,
    stop: &'a mut dyn FnMut() -> bool,
    stopped: bool,
}

impl<'a> Budget<'a> {
    pub fn new(steps: u64, stop: &'a mut dyn FnMut() -> bool) -> Self {
        let stopped = stop();
        Self { steps: if stopped { 0 } else { steps }, ask: steps.saturating_sub(INTERVAL), stop, stopped }
    }

    pub fn spend(&mut self, steps: u64) {
        self.steps = self.steps.saturating_sub(steps);
        if self.steps < self.ask {
            self.ask = self.steps.saturating_sub(INTERVAL);
            if (self.stop)() {
                (self.steps, self.stopped) = (0, true);
            }
        }
    }

    pub fn is_spent(&self) -> bool {
        self.steps == 0
    }

    pub fn why(&self) -> &'static str {
        if self.stopped { OUT_OF_TIME } else { "the budget was exhausted" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_ends_by_steps_or_when_it_is_told_to() {
        let mut never = || false;
        let mut budget = Budget::new(10, &mut never);
        budget.spend(9);
        assert!(!budget.is_spent());
        budget.spend(9);
        assert!(budget.is_spent() && budget.why().contains("budget"));
        let mut asked = 0;
        let mut third = || {
            asked += 1;
            asked == 3
        };
        let mut budget = Budget::new(u64::MAX, &mut third);
        let mut spent = 0;
        while !budget.is_spent() {
            budget.spend(1000);
            spent += 1000;
        }
        assert!(budget.why().contains("time"));
        assert!((2 * INTERVAL..3 * INTERVAL).contains(&spent), "{spent}");
        assert!(Budget::new(10, &mut || true).is_spent());
    }
}
