//! The log in memory: all entries, and how many of them are durable.
//!
//! Release builds too assert that indexes are contiguous and that terms never decrease. Entries start after a base
//! position, which is 0 until the first compaction.

use std::sync::Arc;

use super::config::Members;
use super::message::{Base, Entry, Index, NodeId, Nonce, Payload, Term};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct MemoryLog {
    /// The index before the first entry.
    base_index: Index,
    /// The term at `base_index`.
    base_term: Term,
    entries: Vec<Entry>,
    /// The index of the last durable entry.
    persisted: Index,
    /// The entries that reinstate a node, in order, so that looking for one does not search the whole log.
    reinstatements: Vec<(Index, NodeId, Nonce)>,
    /// Likewise the configurations. Those from the base have its index in both lists.
    configs: Vec<(Index, Arc<Members>)>,
}

impl MemoryLog {
    pub(super) fn new(entries: Vec<Entry>) -> Self {
        let mut log = Self::default();
        log.entries.reserve_exact(entries.len());
        for entry in entries {
            if matches!(entry.payload, Payload::Base(_)) {
                log.rebase(entry);
            } else {
                log.push(entry);
            }
        }
        log.mark_persisted();
        log
    }

    pub(super) fn base_index(&self) -> Index {
        self.base_index
    }

    pub(super) fn last_index(&self) -> Index {
        self.base_index + self.entries.len() as u64
    }

    pub(super) fn last_term(&self) -> Term {
        self.entries.last().map_or(self.base_term, |entry| entry.term)
    }

    pub(super) fn persisted_index(&self) -> Index {
        self.persisted
    }

    #[inline]
    pub(super) fn unpersisted(&self) -> &[Entry] {
        &self.entries[self.offset(self.persisted + 1)..]
    }

    pub(super) fn mark_persisted(&mut self) {
        self.persisted = self.last_index();
    }

    pub(super) fn get(&self, index: Index) -> Option<&Entry> {
        let offset = index.checked_sub(self.base_index + 1)?;
        self.entries.get(usize::try_from(offset).ok()?)
    }

    /// The term at an index. `None` if the log does not know it, past its end or before its base: a default value could
    /// match by accident.
    pub(super) fn term(&self, index: Index) -> Option<Term> {
        if index == self.base_index { Some(self.base_term) } else { self.get(index).map(|entry| entry.term) }
    }

    /// Whether the log has this entry of a leader. Compacted entries are committed, so they equal the leader's.
    pub(super) fn holds(&self, index: Index, term: Term) -> bool {
        index < self.base_index || self.term(index) == Some(term)
    }

    /// The entries of a range, both ends included. Panics if the log lacks any of them.
    pub(super) fn range(&self, from: Index, to: Index) -> &[Entry] {
        if from > to {
            return &[];
        }
        assert!(from > self.base_index && to <= self.last_index(), "entries {from}..={to} are not in the log");
        &self.entries[self.offset(from)..self.offset(to + 1)]
    }

    /// The entries from an index on, within both limits. But the first one is always included.
    pub(super) fn batch(&self, from: Index, max_entries: usize, max_bytes: usize) -> &[Entry] {
        let rest = &self.entries[self.offset(from)..];
        let mut bytes = 0;
        let count = rest
            .iter()
            .take(max_entries)
            .take_while(|entry| {
                let first = bytes == 0;
                bytes += entry.size();
                first || bytes <= max_bytes
            })
            .count();
        &rest[..count]
    }

    /// The index of the first entry with the same term as the entry at `index`.
    pub(super) fn first_of_term(&self, index: Index) -> Index {
        let term = self.term(index).expect("the index is in the log");
        self.base_index + 1 + self.entries.partition_point(|entry| entry.term < term) as u64
    }

    /// The index of the last entry of a term, among those up to `index`.
    pub(super) fn last_of_term(&self, term: Term, index: Index) -> Option<Index> {
        let entries = &self.entries[..self.offset(index + 1)];
        let count = entries.partition_point(|entry| entry.term <= term);
        let entry = entries[..count].last()?;
        (entry.term == term).then_some(entry.index)
    }

    /// The index of the entry that ends this amnesia of a node. If several do, the first one counts.
    pub(super) fn reinstatement(&self, node: NodeId, nonce: Nonce) -> Option<Index> {
        let found = self.reinstatements.iter().find(|&&(_, of, ends)| (of, ends) == (node, nonce));
        found.map(|&(index, ..)| index)
    }

    /// The amnesia of a node that was ended last. A base keeps only this one.
    pub(super) fn last_reinstated(&self, node: NodeId) -> Option<Nonce> {
        self.reinstatements.iter().rfind(|(_, of, _)| *of == node).map(|&(.., nonce)| nonce)
    }

    /// The index of the latest configuration; 0 if there is none.
    pub(super) fn members_index(&self) -> Index {
        self.configs.last().map_or(0, |(index, _)| *index)
    }

    pub(super) fn members_at(&self, index: Index) -> Option<&Arc<Members>> {
        self.configs.iter().rfind(|(at, _)| *at <= index).map(|(_, members)| members)
    }

    pub(super) fn base_at(&self, index: Index) -> Entry {
        let term = self.term(index).expect("the index is in the log");
        let earlier = self.reinstatements.iter().filter(|(at, ..)| *at <= index);
        let reinstated = earlier.map(|&(_, node, nonce)| (node, nonce)).collect();
        let members = self.members_at(index).cloned();
        Entry { index, term, payload: Payload::Base(Arc::new(Base { members, reinstated })) }
    }

    /// Lets the log begin after a base. Later entries stay only if they follow the same entry. The node may have acknowledged
    /// those, and all others can never be committed.
    pub(super) fn rebase(&mut self, Entry { index, term, payload }: Entry) {
        let Payload::Base(base) = payload else { panic!("entry {index} is no base") };
        assert!(index >= self.base_index, "the base goes back from {} to {index}", self.base_index);
        let continues = self.term(index) == Some(term);
        let rest = if continues { self.entries.split_off(self.offset(index + 1)) } else { Vec::new() };
        *self = Self {
            base_index: index,
            base_term: term,
            entries: Vec::with_capacity(rest.len()),
            persisted: self.persisted.clamp(index, index + rest.len() as u64),
            reinstatements: base.reinstated.iter().map(|(&node, &nonce)| (index, node, nonce)).collect(),
            configs: base.members.iter().map(|members| (index, Arc::clone(members))).collect(),
        };
        for entry in rest {
            self.push(entry);
        }
    }

    pub(super) fn push(&mut self, entry: Entry) {
        assert_eq!(entry.index, self.last_index() + 1, "log indexes are contiguous");
        assert!(entry.term >= self.last_term(), "terms never decrease along the log");
        let noted = self.reinstatements.last().map_or(0, |&(at, ..)| at).max(self.members_index());
        assert!(noted < entry.index, "entry {noted} was removed, and still decides who votes");
        match &entry.payload {
            Payload::Reinstate { node, nonce } => self.reinstatements.push((entry.index, *node, *nonce)),
            Payload::Members(members) => self.configs.push((entry.index, Arc::clone(members))),
            Payload::Base(_) => panic!("entry {} is a base within the log", entry.index),
            Payload::Empty | Payload::Command(_) => {}
        }
        self.entries.push(entry);
    }

    pub(super) fn truncate_from(&mut self, index: Index) {
        self.entries.truncate(self.offset(index));
        self.reinstatements.truncate(self.reinstatements.partition_point(|&(at, ..)| at < index));
        self.configs.retain(|(at, _)| *at < index);
        // What replaces the removed entries is not durable.
        self.persisted = self.persisted.min(index - 1);
    }

    /// The position in `entries` of an index, which may be the one after the last.
    fn offset(&self, index: Index) -> usize {
        assert!(index > self.base_index && index <= self.last_index() + 1, "index {index} is outside the log");
        (index - self.base_index - 1) as usize
    }
}
