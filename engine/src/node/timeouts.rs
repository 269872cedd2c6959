//! `statement_timeout` on a node.
//!
//! The node counts the time of a statement in ticks, from its first run on. A statement that is late ends at the next
//! tick: a job is cancelled, and a wait for locks fails. So the timeout is time on the host's clock, which is virtual
//! in a simulation.
//!
//! No tick comes while a statement runs at once, so its steps stand for its time. When they are used up, it becomes a
//! job. Only if the host runs no jobs does it fail then.

use super::gateway::Gateway;
use super::session::Waiting;
use crate::sql::Variables;

impl Gateway {
    /// The tick at which a wait of so many milliseconds has certainly passed. The present tick may be nearly over.
    pub(super) fn tick_after(&self, ms: u64) -> u64 {
        (self.now + 1).saturating_add(ms.div_ceil(self.options.tick_ms.max(1)))
    }

    /// The tick at which the present statement of a session times out. The first call starts its time.
    pub(super) fn deadline(&self, variables: &Variables) -> Option<u64> {
        let timeout_ms = Some(variables.options().settings.timeout).filter(|&ms| ms < u64::MAX)?;
        let tick_ms = self.options.tick_ms.max(1);
        let last_ms = variables.meter()?.deadline_ms(timeout_ms, || self.now * tick_ms);
        Some(last_ms.div_ceil(tick_ms).saturating_add(1))
    }

    /// Cancels the jobs whose time is over.
    pub(super) fn tick_jobs(&mut self) {
        if !std::mem::take(&mut self.has_timed_jobs) {
            return;
        }
        for session in self.sessions.values_mut() {
            if let Waiting::Job(canceller) = &mut session.waiting {
                self.has_timed_jobs |= canceller.tick(self.now);
            }
        }
    }
}
