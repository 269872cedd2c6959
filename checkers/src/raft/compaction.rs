//! Compacted logs and snapshots. A node reports only the *base* of its log: the index and the term of the last entry that it
//! has dropped. By log matching, the base determines all entries before it.

use super::{Link, Monitor, violation};
use crate::Violation;

impl Monitor {
    fn link(&self, (index, term): (u64, u64)) -> Option<Link> {
        self.matching.get(index.checked_sub(1)? as usize)?.iter().find(|link| link.term == term).copied()
    }

    /// The log that ends with a base.
    pub(super) fn history(&self, mut end: (u64, u64)) -> Vec<Link> {
        let mut log = Vec::with_capacity(end.0 as usize);
        while let Some(link) = self.link(end) {
            log.push(link);
            end = (end.0 - 1, link.before);
        }
        log.reverse();
        log
    }

    pub(super) fn check_base(&self, node: usize, (index, term): (u64, u64)) -> Result<(), Violation> {
        if index > 0 && self.link((index, term)).is_none_or(|link| self.committed_chain(index) != Some(link.chain)) {
            let message =
                format!("node {node}'s log begins after index {index} of term {term}, which is not committed");
            return violation("uncommitted-base", message);
        }
        Ok(())
    }

    /// Records that `node` is about to store the base of a snapshot. Its log ends at `last` then.
    ///
    /// # Errors
    /// If the base is not committed. If the node drops durable entries that follow the base, because it may have acknowledged them.
    pub fn restores(&mut self, node: usize, base: (u64, u64), last: u64) -> Result<(), Violation> {
        self.comparisons += 1;
        self.check_base(node, base)?;
        let ((index, _), persisted) = (base, self.nodes[node].persisted);
        if self.nodes[node].chain(index) != self.committed_chain(index) {
            let (log, state) = (self.history(base), &mut self.nodes[node]);
            let common = log.iter().zip(&state.log).take_while(|(new, old)| new == old).count() as u64;
            (state.log, state.persisted) = (log, persisted.min(common));
        } else if last < persisted {
            let message =
                format!("node {node} drops its entries up to index {persisted} for a snapshot at index {index}");
            return violation("snapshot-drops-entries", message);
        }
        Ok(())
    }

    /// Records that `node` has stored a base, and that its state machine continues from there. Its log ends at `last`.
    ///
    /// # Errors
    /// If the node has kept entries that do not follow the base.
    pub fn restored(&mut self, node: usize, index: u64, last: u64) -> Result<(), Violation> {
        self.nodes[node].applied = Some(index);
        if last > self.nodes[node].log.len() as u64 {
            let message =
                format!("node {node} keeps entries up to index {last} that do not follow its snapshot at {index}");
            return violation("snapshot-keeps-entries", message);
        }
        self.persisted(node, index)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{group, rejected};

    #[test]
    fn a_base_is_committed_and_stands_for_the_entries_before() {
        let mut monitor = group();
        monitor.persisted(1, 2).unwrap();
        monitor.restarted_from(1, (1, 1), [(1, 11)]).unwrap();
        rejected(monitor.restarted_from(1, (1, 1), []), "persisted-entry-lost");
        rejected(group().restarted_from(1, (2, 2), []), "uncommitted-base");
        rejected(group().restores(2, (3, 1), 3), "uncommitted-base");
    }

    #[test]
    fn only_entries_that_follow_a_snapshot_stay() {
        let mut monitor = group();
        monitor.persisted(1, 2).unwrap();
        monitor.restores(1, (1, 1), 2).unwrap();
        rejected(monitor.restores(1, (1, 1), 1), "snapshot-drops-entries");
        monitor.appended(2, 1, [(2, 20), (2, 21), (2, 22)]).unwrap();
        monitor.restores(2, (2, 1), 3).unwrap();
        rejected(monitor.restored(2, 2, 3), "snapshot-keeps-entries");
        monitor.restored(2, 2, 2).unwrap();
        rejected(monitor.applied(2, 1, 0), "apply-order");
    }
}
