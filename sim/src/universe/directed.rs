//! Injects the faults of a [directed test](sim_core::directed).

use scenarios::file::injected;
use scenarios::{Aim, World as _};
use sim_core::directed::Target;

use super::{Universe, tasks};

/// If no node has the part that a fault names, it looks again after this long.
const PATIENCE_NS: u64 = 5_000_000;

impl Universe {
    /// To be called after a node has worked, or with `None` after any other code has.
    pub(super) fn direct(&self, node: Option<u8>) {
        self.director.note_work(node, tasks::now_ns());
        let Some(at_ns) = self.director.next_ns().map(|at_ns| at_ns.max(tasks::now_ns())) else { return };
        if self.directed_ns.get().is_none_or(|planned_ns| at_ns < planned_ns) {
            self.look_for_faults_at(at_ns);
            // The fault comes before the messages of this turn leave.
            self.committed.is_awaited.update(|is| is || node.is_some() && at_ns == tasks::now_ns());
        }
    }

    /// Not at once: the caller is in the middle of a node's step.
    fn look_for_faults_at(&self, at_ns: u64) {
        self.directed_ns.set(Some(at_ns));
        self.plan(at_ns, |universe| {
            let (director, now_ns) = (&universe.director, tasks::now_ns());
            while let Some(strike) = director.take_due(now_ns, &|target| universe.find_target(target)) {
                if !universe.inject(&injected(strike)) {
                    director.hold_back(strike, "the atlas has held it back; --mode unrestricted allows it");
                }
            }
            if universe.directed_ns.get().is_some_and(|planned_ns| planned_ns <= now_ns) {
                universe.directed_ns.take();
                if let Some(at_ns) = director.next_ns() {
                    universe.look_for_faults_at(if at_ns > now_ns { at_ns } else { now_ns + PATIENCE_NS });
                }
            }
        });
    }

    fn find_target(&self, target: Target) -> Option<u8> {
        match target {
            Target::Leader => self.find(Aim::Leader),
            Target::Follower => self.find(Aim::Follower),
            Target::Node(node) => Some(node).filter(|node| (1..=self.scenario.nodes).contains(node)),
            Target::ThatNode => None,
        }
    }
}
