//! Faults that wait for an event instead of a time, such as the 40th sync of a node, its second election, or a log
//! entry on its disk.

use std::cell::{Cell, RefCell};

use scenarios::{FaultKind, When};

use super::{Universe, tasks};

/// The faults that wait. Each happens once.
#[derive(Default)]
pub struct Triggers {
    waiting: RefCell<Vec<(When, FaultKind)>>,
    /// Whether `waiting` has any. Checked after each event, so it must be cheap.
    armed: Cell<bool>,
}

impl Universe {
    /// Lets a fault wait for an event.
    pub fn arm(&self, when: When, kind: FaultKind) {
        self.triggers.waiting.borrow_mut().push((when, kind));
        self.triggers.armed.set(true);
    }

    /// Cancels all faults that wait.
    pub fn disarm(&self) {
        self.triggers.waiting.borrow_mut().clear();
        self.triggers.armed.set(false);
    }

    /// Triggers the faults for which `happened` returns true. Called after each event that faults can wait for.
    pub fn happened(&self, happened: impl Fn(When) -> bool) {
        if !self.triggers.armed.get() {
            return;
        }
        let mut waiting = self.triggers.waiting.borrow_mut();
        // This runs after each turn of a node, and hardly ever finds anything.
        if !waiting.iter().any(|(when, _)| happened(*when)) {
            return;
        }
        waiting.retain(|(when, kind)| {
            let now = happened(*when);
            if now {
                let (when, kind) = (*when, kind.clone());
                // Not at once: the caller is in the middle of a node's step, and may hold borrows that the fault needs.
                self.plan(tasks::now_ns(), move |universe| universe.fire(when, &kind));
            }
            !now
        });
        self.triggers.armed.set(!waiting.is_empty());
    }
}
