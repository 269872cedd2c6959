//! Reads a range at a snapshot from both ends.

use std::sync::Arc;

use super::cursor::Visible;
use super::reader::Reader;
use super::stages::Parts;
use super::{Cursor as _, Error};
use engine_storage::{KeyRange, Pair, Storage};

/// Two cursors that go towards each other until they meet.
pub(super) struct SnapshotScan<'a, S: Storage> {
    front: Visible<'a, S>,
    back: Visible<'a, S>,
}

impl<'a, S: Storage> SnapshotScan<'a, S> {
    pub fn new(reader: Reader<'a, S>, parts: Option<Arc<Parts>>, range: &KeyRange) -> Self {
        Self {
            front: Visible::new(reader, parts.clone(), range, false),
            back: Visible::new(reader, parts, range, true),
        }
    }
}

/// The next pair of one end, unless the other end has returned it.
fn next<S: Storage>(end: &mut Visible<'_, S>, other: &Visible<'_, S>) -> Result<Option<Pair>, Error> {
    let Some((key, value)) = end.next(true)? else { return Ok(None) };
    Ok((!other.has_passed(key)).then(|| (key.to_vec(), value.to_vec())))
}

impl<S: Storage> Iterator for SnapshotScan<'_, S> {
    type Item = Result<Pair, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        next(&mut self.front, &self.back).transpose()
    }
}

impl<S: Storage> DoubleEndedIterator for SnapshotScan<'_, S> {
    fn next_back(&mut self) -> Option<Self::Item> {
        next(&mut self.back, &self.front).transpose()
    }
}
