//! Finds compactions that leave out live data. The store still knows the data until it is opened again, so reads do not
//! show the loss.

use std::collections::BTreeSet;

use engine::raft::NodeId;
use engine::storage::Status;

use super::{Mistake, places};

#[derive(Default)]
pub struct Compactions {
    /// The nodes whose files lack live data, so that each loss is reported only once.
    lacking: BTreeSet<NodeId>,
}

impl Compactions {
    /// Checks that the file of a node's store is large enough for its live data.
    pub fn observes(&mut self, id: NodeId, &Status { disk_size, live_disk_size, .. }: &Status) -> Option<Mistake> {
        if live_disk_size <= disk_size {
            self.lacking.remove(&id);
            return None;
        }
        self.lacking.insert(id).then(|| {
            let text = format!(
                "has compacted its store to a file of {disk_size} bytes, though its live data take {live_disk_size}: \
                 the new file lacks some of them, which are lost when the node starts again"
            );
            Mistake::new(places::COMPACT_SOME, text)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_holds_all_live_data() {
        let mut compactions = Compactions::default();
        let mut observes = |disk_size, live_disk_size| {
            let status = Status { disk_size, live_disk_size, ..Status::default() };
            compactions.observes(1, &status).map(|mistake| mistake.place)
        };
        assert_eq!((observes(90, 70), observes(70, 70)), (None, None));
        assert_eq!((observes(60, 70), observes(65, 75)), (Some(places::COMPACT_SOME), None));
    }
}
