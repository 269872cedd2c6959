//! Model checking: the engine's own [`Raft`](engine::raft::Raft) in all schedules of a small cluster, with `stateright`.
//!
//! A [`Bounds`] says how often each event can happen. The search is breadth-first, so a counterexample is a shortest one. It
//! checks safety only. Disks, stores and clients are not part of the model.

mod bounds;
mod cli;
mod cluster;
mod rules;

use stateright::{Model, Property};

use bounds::Bounds;
pub use cli::{Arguments, replay, run};
use cluster::{Action, Cluster};

const SAFE: &str = "no rule is broken";
/// A model in which some event can never happen checks less than its bounds say.
const COMPLETE: &str = "all events happen, and a leader commits its whole log";

impl Model for Bounds {
    type State = Cluster;
    type Action = Action;

    fn init_states(&self) -> Vec<Cluster> {
        vec![Cluster::new(self)]
    }

    fn actions(&self, cluster: &Cluster, actions: &mut Vec<Action>) {
        cluster.actions(actions);
    }

    fn next_state(&self, cluster: &Cluster, action: Action) -> Option<Cluster> {
        cluster.after(action, self)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFE, |_, cluster: &Cluster| cluster.broken.is_none()),
            Property::sometimes(COMPLETE, |_, cluster: &Cluster| cluster.is_complete()),
        ]
    }
}
