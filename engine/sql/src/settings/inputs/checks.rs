//! Step checks of what a statement leaves to the next run, and the inputs with which a check runs a query.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::Inputs;

impl Inputs {
    /// Has the same times and temporary tables. Its work and its notices do not reach the session.
    pub(in crate::settings) fn copy_for_check(&self) -> Self {
        Self {
            gateway: self.gateway,
            times: self.times.each_ref().map(|time| AtomicU64::new(time.load(Relaxed))),
            is_in_transaction: self.is_in_transaction().into(),
            has_temporary: self.has_temporary.load(Relaxed).into(),
            ..Self::new(self.seed, Arc::clone(&self.blocks))
        }
    }

    pub(super) fn check_new_run(&self) {
        let draws = &*self.draws.read();
        assert!(draws.settings.is_empty(), "a run inherits settings: {draws:?}");
        assert!(draws.notices.is_empty(), "a run inherits notices: {draws:?}");
        assert!(draws.wanted.is_none(), "a run inherits a request for a sequence: {draws:?}");
        assert!(draws.sequences.is_at_start_of_run(), "a run skips values of a sequence: {draws:?}");
        assert_eq!(draws.randoms, 0, "a run skips random numbers");
    }

    pub(super) fn check_new_statement(&self) {
        self.check_new_run();
        let draws = &*self.draws.read();
        assert!(draws.sequences.is_at_start_of_statement(), "a sequence would repeat: {draws:?}");
        assert!(draws.builder.is_none(), "a statement inherits the build of an index: {draws:?}");
        assert!(!draws.is_maintained, "a statement inherits a VACUUM: {draws:?}");
    }
}
