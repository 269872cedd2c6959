//! The B+ tree: the leaves have the pairs in the order of their keys, and the branches lead to them.
//!
//! The root is always the same page. No node but an empty root is empty, and each branch has at least two children. So the
//! neighbour of a leaf has the next pair. Leaves are not linked: a reader that needs the next one searches for the next
//! key, and so never depends on a leaf that has changed since. [`super::search`] finds keys, and [`super::balance`] splits and joins
//! nodes.

use super::heap::RecordId;
use super::node::{Cell, Spill, stored};
use super::page::{Page, PageNo};
use super::pages::Pages;
use super::search::Search as _;
use crate::Error;
use engine_base::disk::Disk;

/// The nodes from the root to a place in a leaf or branch, each with a position in it.
pub(super) type Path = Vec<(PageNo, usize)>;

/// What a leaf had for a key: the length of the value, and what the cell owns.
#[derive(Clone, Copy)]
pub(super) struct Old {
    len: usize,
    spill: Option<Spill>,
    record: Option<RecordId>,
}

/// The place of the last change. A batch changes keys in ascending order, so the next key is often in the same leaf, and
/// needs no search from the root.
pub(super) struct Finger {
    path: Path,
    /// The separator behind the leaf, as a cell of a branch. The last leaf has none.
    end: Option<(Page, usize)>,
}

impl Finger {
    /// Whether a key that is not less than the last one certainly belongs into the same leaf.
    #[inline]
    pub fn covers(&self, key: &[u8]) -> bool {
        self.end.as_ref().is_none_or(|(branch, position)| {
            let Cell { prefix, suffix, .. } = branch.cell(*position);
            key.strip_prefix(prefix).map_or_else(|| key < prefix, |rest| rest < suffix)
        })
    }

    pub fn is_at_root(&self) -> bool {
        self.path.len() == 1
    }

    pub fn place(&self) -> (PageNo, usize) {
        *self.path.last().expect("a path has a leaf")
    }

    /// Ends the finger before branches change. Otherwise they would be copied for it.
    pub fn into_path(self) -> Path {
        self.path
    }
}

impl<D: Disk> Pages<D> {
    /// The place of a key, or where it would be, and what is there.
    pub fn reach(&mut self, key: &[u8], last: Option<Finger>) -> Result<(Finger, Option<Old>), Error> {
        let is_near = last.as_ref().is_some_and(|last| last.covers(key));
        let Finger { mut path, mut end } = last.unwrap_or(Finger { path: Path::new(), end: None });
        let (number, leaf) = if is_near && let Some((number, _)) = path.pop() {
            (number, self.read(number)?)
        } else {
            path.clear();
            end = None;
            self.leaf(key, |number, branch, position| {
                path.push((number, position));
                if position + 1 < branch.count() {
                    end = Some((branch, position + 1));
                }
            })?
        };
        let (position, found) = self.locate(&leaf, key)?;
        path.push((number, position));
        let old = found.then(|| leaf.cell(position)).map(|cell| Old {
            len: cell.value_len(),
            spill: cell.spill,
            record: cell.record(),
        });
        Ok((Finger { path, end }, old))
    }

    /// Sets the value of a key. Returns the length of the old value, if there was one.
    pub fn set(&mut self, key: &[u8], value: &[u8], last: &mut Option<Finger>) -> Result<Option<usize>, Error> {
        let (finger, old) = self.reach(key, last.take())?;
        // First, so that the new record can take its space.
        if let Some(record) = old.and_then(|old| old.record) {
            self.free_record(record)?;
        }
        let placed = self.place(key, value)?;
        let cell = placed.cell(&key[..key.len().min(stored(self.page_size()))]);
        self.drop_spill(old.and_then(|old| old.spill))?;
        let (leaf, position) = finger.place();
        let leaf = self.change(leaf)?;
        let fits = if old.is_some() { leaf.replace(position, &cell) } else { leaf.insert(position, &cell) };
        if fits {
            *last = Some(finger);
        } else {
            self.split(finger.into_path(), &cell)?;
        }
        Ok(old.map(|old| old.len))
    }

    /// Removes a key. Returns the length of its value, if there was one.
    pub fn remove(&mut self, key: &[u8], last: &mut Option<Finger>) -> Result<Option<usize>, Error> {
        let (finger, old) = self.reach(key, last.take())?;
        let Some(Old { len, spill, record }) = old else { return Ok(None) };
        if let Some(record) = record {
            self.free_record(record)?;
        }
        self.drop_spill(spill)?;
        let (leaf, position) = finger.place();
        let leaf = self.change(leaf)?;
        leaf.remove(position);
        if leaf.is_underfull() {
            self.balance(finger.into_path())?;
        } else {
            *last = Some(finger);
        }
        Ok(Some(len))
    }
}
