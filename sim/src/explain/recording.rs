//! A filmed run of the cluster, to any moment of which one can return.

use engine::storage::Memory;
use scenarios::Scenario;
use scenarios::file::Replica;

use crate::explain::narrate::Account;
use crate::explain::race;
use crate::play::{Footage, halt, watch};
use crate::run::report::Report;
use crate::run::verdict::Verdict;
use crate::universe::orrery::still;
use crate::universe::{Universe, Watch};

pub(crate) struct Recording {
    pub scenario: Scenario,
    pub report: Report,
    pub footage: Footage,
}

impl Recording {
    pub fn of(scenario: Scenario) -> Self {
        let (mut report, footage) = watch(&scenario, Watch { film: true, ..Watch::default() });
        race::examine(&scenario, &mut report, &footage);
        Self { scenario, report, footage }
    }

    pub fn account(&self) -> Account {
        Account::of(&self.footage, &self.report.outcome)
    }

    /// The place in the film of the last event until a time, or of the first event.
    pub fn place_at(&self, at_ns: u64) -> usize {
        self.footage.film.partition_point(|event| event.at_ns <= at_ns).saturating_sub(1)
    }

    /// The place in the film of the last event before the verdict. `None` if the run has passed.
    pub fn place_of_failure(&self) -> Option<usize> {
        let finding = self.report.outcome.finding()?;
        let is_panic = matches!(self.report.outcome, Verdict::Panic(_));
        Some(self.place_at(if is_panic { u64::MAX } else { finding.time_us * 1_000 + 999 }))
    }

    /// Plays the run again up to the end of the step with this event of the film, and looks at the universe. The run is then
    /// dropped, so nothing that `look` does can change it.
    pub fn look<T: Send>(&self, place: usize, look: impl Fn(&Universe) -> T + Sync) -> Result<T, String> {
        let steps = self.footage.steps[place];
        // The last step of a run does not end if it panics, and leaves nothing to look at if it does not.
        let seen = halt(&self.scenario, steps, &look).or_else(|| halt(&self.scenario, steps.saturating_sub(1), &look));
        seen.ok_or_else(|| "the run does not come to this moment again".to_owned())
    }

    /// A copy of a node's store at an event of the film.
    pub fn store(&self, place: usize, node: u8) -> Result<Memory, String> {
        self.look(place, |universe| still::store(universe, node))?
    }

    /// The same copy, ready for queries.
    pub fn replica(&self, place: usize, node: u8) -> Result<Replica, String> {
        let replica = Replica::of_store(&self.scenario, self.store(place, node)?);
        replica.map_err(|error| format!("the store of n{node} cannot be read: {error}"))
    }
}
