//! Clients from outside of the workload, each of which sends one text of SQL. The film has their answers.

use std::cell::Cell;

use scenarios::{Client as _, Failure, MAINTENANCE};

use super::orrery::Orrery;
use super::{Universe, tasks};
use crate::run::verdict::{Finding, Verdict};
use sim_core::event::{Outcome, What};

/// Above the clients of any scenario, and far below those of the simulator.
const FIRST_ID: u32 = 2_000;

#[derive(Default)]
pub(super) struct Visitors {
    pub count: Cell<u32>,
    /// How many of them may have changed data.
    writers: Cell<u32>,
}

impl Universe {
    /// Lets a new client send SQL. It begins with this node as its gateway.
    pub(super) fn visit(&self, node: u8, sql: &str) {
        let (Visitors { count, writers }, nodes) = (&self.visitors, u32::from(self.scenario.nodes));
        let id = FIRST_ID.next_multiple_of(nodes) + count.replace(count.get() + 1) * nodes + u32::from(node) - 1;
        let may_write = !MAINTENANCE.contains(&sql);
        writers.set(writers.get() + u32::from(may_write));
        let (universe, sql) = (Self::current(), sql.to_owned());
        tasks::spawn(tasks::UNIVERSE, async move {
            let mut client = Orrery::connect(universe.clone(), id);
            let since_ns = Some(client.now());
            client.open_session().await;
            let answer = client.send(&sql).await;
            if may_write && answer.committed.is_none() && !matches!(answer.result, Err(Failure::Unknown { .. })) {
                universe.visitors.writers.update(|writers| writers - 1);
            }
            let (outcome, words) = match answer.result {
                Ok(results) => (Outcome::Ok, results.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")),
                Err(failure @ Failure::Failed(_)) => (Outcome::Failed, failure.to_string()),
                Err(failure @ Failure::Unknown { .. }) => (Outcome::Unknown, failure.to_string()),
            };
            let text = format!("(a visitor) sends {sql} → {words}");
            universe.film(None, What::Answer { client: id, outcome, text, since_ns });
        });
    }

    pub(super) fn has_visitor_written(&self) -> bool {
        self.visitors.writers.get() > 0
    }

    /// The verdict for answers that the workload does not expect. A visitor who has changed its tables explains them better
    /// than a bug of the engine does.
    pub(super) fn unexpected(&self, finding: Finding) -> Verdict {
        if !self.has_visitor_written() {
            return Verdict::Safety(finding);
        }
        Verdict::Rule(Finding { message: format!("after a visitor has changed data: {}", finding.message), ..finding })
    }
}
