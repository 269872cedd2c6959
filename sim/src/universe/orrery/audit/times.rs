//! Watches the time of each store's last commit, which must not go back while the store applies entries.

use std::collections::BTreeMap;

use engine::mvcc::Time;
use engine::raft::{Index, NodeId};

use super::{Mistake, places};

/// By node: the applied index and the time when it was last observed.
#[derive(Default)]
pub struct Times(BTreeMap<NodeId, (Index, Time)>);

impl Times {
    pub fn observes(&mut self, id: NodeId, applied: Index, time: Time) -> Option<Mistake> {
        let (before, then) = self.0.insert(id, (applied, time))?;
        // A restart can take both back.
        (applied > before && time < then).then(|| {
            let text = format!(
                "gives entry {applied} a time {} ms before that of entry {before}: a commit from a slower clock must get \
                 the time of the commit before",
                then - time
            );
            Mistake::new(places::COMMIT_AT, text)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_goes_back_only_with_the_applied_index() {
        let mut times = Times::default();
        let wrong =
            [(3, 10), (4, 10), (2, 7), (5, 6)].map(|(applied, time)| times.observes(1, applied, time).is_some());
        assert_eq!(wrong, [false, false, false, true]);
    }
}
