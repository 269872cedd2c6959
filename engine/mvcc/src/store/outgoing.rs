//! Cuts the writes of a transaction into the [parts](Part) of a stage, on the store where the transaction has run.
//!
//! The writes that have spilled come first, without the keys that were written again since. Those in memory follow.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Bound;

use super::{Part, Store};
use crate::checks::shadow::ExpectedCommit;
use crate::spill::bundles::{Found, Pairs};
use crate::spill::{Spilled, Use};
use crate::{Change, Commit, Error, StageId, Txn, Version};
use engine_storage::{Batch, KeyRange, Storage};

/// A commit whose writes are taken out part by part.
pub struct Outgoing {
    stage: StageId,
    /// How many parts were taken.
    parts: u64,
    snapshot: Version,
    /// With the storage range that is left.
    spilled: Option<(Spilled, KeyRange)>,
    /// The last key that was read from there. Its writes may go on in the rest.
    unfinished: Option<Use>,
    in_memory: VecDeque<(Vec<u8>, Change)>,
    read_keys: BTreeSet<Vec<u8>>,
    read_ranges: Vec<KeyRange>,
    /// `None` unless step checks are on.
    expected: Option<Box<ExpectedCommit>>,
}

impl Outgoing {
    pub fn new(stage: StageId, txn: Txn) -> Self {
        let expected = txn.expected_commit();
        let spilled = txn.spilled().map(|spilled| (spilled.clone(), spilled.id.all()));
        let Commit { snapshot, writes, read_keys, read_ranges } = txn.into_commit();
        let (in_memory, read_keys) = (writes.into(), read_keys.into_iter().collect());
        Self { stage, parts: 0, snapshot, spilled, unfinished: None, in_memory, read_keys, read_ranges, expected }
    }

    pub fn stage(&self) -> StageId {
        self.stage
    }

    pub fn parts(&self) -> u64 {
        self.parts
    }

    pub fn snapshot(&self) -> Version {
        self.snapshot
    }

    /// What the last step has to validate besides the parts. It is complete once all parts are taken.
    pub fn into_rest(self) -> Commit {
        let Self { snapshot, read_keys, read_ranges, .. } = self;
        Commit { snapshot, writes: Vec::new(), read_keys: read_keys.into_iter().collect(), read_ranges }
    }

    /// Takes the writes of the next part, or `None` after the last one.
    fn check_part(&mut self, writes: Option<&[(Vec<u8>, Change)]>) {
        let Some(expected) = &mut self.expected else { return };
        for (key, value) in writes.unwrap_or_default() {
            expected.take_write(key, value.as_deref());
        }
        if writes.is_none() && should_check!("a staged commit has all writes and reads of its transaction") {
            expected.check_all_taken();
            expected.check_reads(&self.read_keys, &self.read_ranges);
        }
    }

    fn next_in_memory(&mut self, bytes: usize) -> Option<Vec<(Vec<u8>, Change)>> {
        let (mut writes, mut size) = (Vec::new(), 0);
        while size < bytes
            && let Some((key, value)) = self.in_memory.pop_front()
        {
            size += key.len() + value.as_ref().map_or(0, Vec::len);
            writes.push((key, value));
        }
        (!writes.is_empty()).then_some(writes)
    }

    /// The writes among spilled uses. Keeps the keys that were only read for the last step.
    fn writes_of(&mut self, uses: Vec<Use>) -> Vec<(Vec<u8>, Change)> {
        let mut writes = Vec::with_capacity(uses.len());
        // Both are in the order of their keys.
        let first = uses.first().map_or(0, |first| self.in_memory.partition_point(|(key, _)| *key < first.key));
        let mut later = self.in_memory.range(first..).map(|(key, _)| key).peekable();
        for Use { key, change, was_read } in uses {
            while later.next_if(|later| **later < key).is_some() {}
            match change {
                _ if later.peek() == Some(&&key) => {}
                Some(change) => {
                    self.read_keys.remove(&key);
                    writes.push((key, change));
                }
                None => self.read_keys.extend(was_read.then_some(key)),
            }
        }
        writes
    }
}

impl<S: Storage> Store<S> {
    /// Takes writes of about this many bytes, or returns `None` after the last part. There is at least one part, and writes that
    /// were replaced or rolled back can leave a part empty.
    #[doc(hidden)]
    pub fn next_part(&mut self, outgoing: &mut Outgoing, bytes: usize) -> Result<Option<Part>, Error> {
        let writes = match self.take_spilled(outgoing, bytes.max(1))? {
            Some(uses) => Some(outgoing.writes_of(uses)),
            None => outgoing.next_in_memory(bytes.max(1)),
        };
        let Outgoing { stage, parts: number, snapshot, .. } = *outgoing;
        let writes = writes.or_else(|| (number == 0).then(Vec::new));
        outgoing.parts += u64::from(writes.is_some());
        outgoing.check_part(writes.as_deref());
        Ok(writes.map(|writes| Part { stage, number, snapshot, writes }))
    }

    /// Removes the spilled writes that it has read, so that the part can take their space. If the disk is full, they are removed
    /// when the transaction has ended.
    fn take_spilled(&mut self, outgoing: &mut Outgoing, bytes: usize) -> Result<Option<Vec<Use>>, Error> {
        let Some((spilled, rest)) = &mut outgoing.spilled else { return Ok(None) };
        self.check_spilled_here(spilled, outgoing.snapshot)?;
        let (mut taken, mut uses, mut size) = (Batch::default(), Vec::from_iter(outgoing.unfinished.take()), 0);
        let (mut pairs, mut last) = (Pairs::new(&self.storage, spilled.id, rest.clone(), false), Vec::new());
        while let Some(Found { pair: (key, value), ends }) = pairs.next()? {
            size += key.len() + value.len();
            let later = spilled.use_of(key, value)?;
            match uses.last_mut() {
                Some(earlier) if earlier.key == later.key => {
                    earlier.change = later.change.or(earlier.change.take());
                    earlier.was_read |= later.was_read;
                }
                _ => uses.push(later),
            }
            taken.operations.extend(ends.map(|stored| (stored.to_vec(), None)));
            key.clone_into(&mut last);
            if size >= bytes {
                break;
            }
        }
        drop(pairs);
        if last.is_empty() {
            outgoing.spilled = None;
            return Ok(Some(uses).filter(|uses| !uses.is_empty()));
        }
        rest.0 = Bound::Excluded(last);
        if size >= bytes {
            outgoing.unfinished = uses.pop();
        }
        match self.storage.apply(taken) {
            Err(error) if !error.is_full() => Err(error.into()),
            Ok(()) | Err(_) => Ok(Some(uses)),
        }
    }
}
