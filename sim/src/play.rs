//! Plays one scenario of the cluster from beginning to end, on a new thread.
//!
//! Each universe needs its own thread for two reasons. Libraries use hash maps of std, and their order is reproducible
//! only in the first runtime of madsim on a thread. And a panic must end only its own universe.

use std::rc::Rc;

use scenarios::file::Logged;
use scenarios::{Fate, Recorder, Scenario};
use sim_core::isolation;

use crate::run::report::Report;
use crate::universe::{self, Direction, Played, Universe, Watch};
use sim_core::event::Event;
use sim_core::host::stacks;
use sim_core::host::thread_cpu_us;

/// In bytes. The simulator's own frames lie below those of a statement.
const STACK: usize = stacks::ANY_STATEMENT + stacks::SHALLOW;

/// What a run returns beside its report. The film and the decisions are empty unless a [`Watch`] asked for them.
#[derive(Debug, Default)]
pub struct Footage {
    pub film: Vec<Event>,
    /// For each event of the film: the [step](sim_core::tasks::steps) in which it happened.
    pub steps: Vec<u64>,
    /// The committed log, if the run was filmed.
    pub log: Vec<Logged>,
    /// The faults that random choices led to. A scenario with these fates and without rates goes the same way.
    pub decisions: Vec<Fate>,
    pub record: Recorder,
}

/// Plays a scenario, which must be valid. If the engine panics, the report has the verdict [`Panic`](crate::run::verdict::Verdict::Panic).
pub fn play(scenario: &Scenario) -> Report {
    watch(scenario, Watch::default()).0
}

/// Like [`play()`], but also returns the record of the clients and what `watch` asks for.
pub fn watch(scenario: &Scenario, watch: Watch) -> (Report, Footage) {
    isolation::on_new_thread(STACK, || play_here(scenario, watch, Direction::Through))
        .expect("nothing has halted the run")
}

/// Plays a scenario for some steps, and looks at its universe. `None` if the run ends before.
pub(crate) fn halt<T: Send>(scenario: &Scenario, steps: u64, look: &(impl Fn(&Universe) -> T + Sync)) -> Option<T> {
    isolation::on_new_thread(STACK, || {
        let mut seen = None;
        play_here(
            scenario,
            Watch::default(),
            Direction::Halt { steps, look: &mut |universe| seen = Some(look(universe)) },
        );
        seen
    })
}

/// Plays a scenario for some steps, and goes on with the random choices of another seed.
pub(crate) fn branch(scenario: &Scenario, steps: u64, seed: u64) -> Report {
    let played =
        isolation::on_new_thread(STACK, || play_here(scenario, Watch::default(), Direction::Branch { steps, seed }));
    played.expect("nothing has halted the run").0
}

/// Plays a scenario twice. If the two runs differ, the verdict is [`Determinism`](crate::run::verdict::Verdict::Determinism).
pub fn play_twice(scenario: &Scenario) -> Report {
    isolation::twice(|| play(scenario))
}

fn play_here(scenario: &Scenario, watch: Watch, direction: Direction<'_>) -> Option<(Report, Footage)> {
    let start = thread_cpu_us();
    let shared = Rc::new(scenario.clone());
    let played = isolation::catch(|| universe::run_directed(shared, watch, direction))
        .unwrap_or_else(|panic| Some(universe::wreck(panic)))?;
    let Played {
        outcome,
        digest,
        counts,
        pace,
        remarks,
        checks,
        account,
        story,
        probes,
        record,
        film,
        steps,
        log,
        decisions,
        states,
    } = played;
    let report = Report {
        seed: scenario.seed,
        scenario: scenario.name().to_string(),
        outcome,
        digest,
        counts,
        pace,
        remarks,
        checks,
        account,
        nodes: scenario.nodes,
        story,
        probes: probes.into_iter().map(|(name, hits)| (name.to_string(), hits)).collect(),
        states,
        cpu_us: thread_cpu_us() - start,
    };
    Some((report, Footage { film, steps, log, decisions, record }))
}

#[cfg(test)]
mod tests {
    use engine::sql::functions::Scalar;
    use engine::sql::types::DataType;
    use sim_core::isolation::resume_caught_panic;

    use super::*;

    #[test]
    fn a_panic_that_the_engine_has_caught_ends_the_universe() {
        static BUG: Scalar = Scalar::new("bug", &[], DataType::Boolean, |_| panic!("this is a test"));
        let (mut failure, mut went_on) = (String::new(), false);
        let run = || {
            let database = engine::Database::transient();
            database.add_function(&BUG).unwrap();
            resume_caught_panic();
            failure = database.session().execute("SELECT bug()").unwrap_err().to_string();
            resume_caught_panic();
            went_on = true;
        };
        let message = isolation::on_new_thread(STACK, || isolation::catch(run)).unwrap_err();
        assert!(failure.contains("XX000") && !went_on, "{failure}");
        assert!(message.contains("play.rs") && message.contains("this is a test"), "{message}");
    }
}
