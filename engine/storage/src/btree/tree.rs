//! The B+ tree: the leaves have the pairs in the order of their keys, and the branches lead to them.
//!
//! The root is always the same page. No node but an empty root is empty, and each branch has at least two children. So the
//! neighbour of a leaf has the next pair. Leaves are not linked: a reader that needs the next one searches for the next
//! key, and so never depends on a leaf that has changed since. [`super::balance`] splits and joins nodes.

use super::meta::ROOT;
use super::node::{Cell, Spill, fits_cell, stored};
use super::page::{Kind, Page, PageNo};
use super::pages::Pages;
use crate::Error;
use engine_base::disk::Disk;

/// A position between keys.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cut<'a> {
    Before(&'a [u8]),
    After(&'a [u8]),
    /// After all keys.
    End,
}

/// The nodes from the root to a place in a leaf or branch, each with a position in it.
pub(super) type Path = Vec<(PageNo, usize)>;

/// What a leaf had for a key: the length of the value, and what the cell has spilled.
pub(super) type Old = (usize, Option<Spill>);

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
    pub fn root(&mut self) -> Result<Page, Error> {
        let page = self.read(ROOT)?;
        let is_root = page.is(Kind::Node) && (page.level() == 0 || page.count() > 0);
        if is_root { Ok(page) } else { Err(self.file.corrupt(ROOT, "the root of the tree is no node")) }
    }

    pub fn child(&mut self, parent: &Page, position: usize) -> Result<Page, Error> {
        let number = parent.cell(position).child();
        let page = self.read(number)?;
        let is_child = page.is(Kind::Node) && page.level() + 1 == parent.level() && page.count() > 0;
        if is_child {
            Ok(page)
        } else {
            Err(self.file.corrupt(number, "a branch leads to a page that is no child of it"))
        }
    }

    /// The number of keys in a node that are less than `key`, and whether the next one is equal. The first child of a
    /// branch counts as a lesser key.
    fn locate(&mut self, node: &Page, key: &[u8]) -> Result<(usize, bool), Error> {
        let most = stored(self.page_size());
        let (part, rest) = key.split_at(key.len().min(most));
        let (mut position, found) = node.locate(part);
        if !found || key.len() < most {
            return Ok((position, found));
        }
        // Several long keys can have the same stored part. The rest decides.
        while position > node.first_key() && node.cell(position - 1).has_key(part) {
            position -= 1;
        }
        while position < node.count() && node.cell(position).has_key(part) {
            let other = self.rest_of_key(node.cell(position).spill)?;
            if *other >= *rest {
                return Ok((position, *other == *rest));
            }
            position += 1;
        }
        Ok((position, false))
    }

    fn rest_of_key(&mut self, spill: Option<Spill>) -> Result<Vec<u8>, Error> {
        let mut rest = Vec::new();
        if let Some(Spill { page, key, .. }) = spill {
            self.unspill(page, 0, key as usize, &mut rest)?;
        }
        Ok(rest)
    }

    /// The whole key of a cell.
    pub fn key(&mut self, cell: &Cell<'_>) -> Result<Vec<u8>, Error> {
        let mut key = cell.key();
        if let Some(Spill { page, key: len, .. }) = cell.spill {
            self.unspill(page, 0, len as usize, &mut key)?;
        }
        Ok(key)
    }

    /// The whole value of a cell.
    pub fn value(&mut self, cell: &Cell<'_>) -> Result<Vec<u8>, Error> {
        let mut value = cell.value.to_vec();
        if let Some(Spill { page, key, value: len }) = cell.spill {
            self.unspill(page, key as usize, len as usize, &mut value)?;
        }
        Ok(value)
    }

    /// The number of keys in a node before a cut.
    pub fn count_before(&mut self, node: &Page, cut: Cut<'_>) -> Result<usize, Error> {
        Ok(match cut {
            Cut::Before(key) => self.locate(node, key)?.0,
            Cut::After(key) => {
                let (position, found) = self.locate(node, key)?;
                position + usize::from(found)
            }
            Cut::End => node.count(),
        })
    }

    /// Finds the first pair after a cut, or with `reverse` the last one before it, as a position in its leaf.
    pub fn seek(&mut self, cut: Cut<'_>, reverse: bool) -> Result<Option<(Page, usize)>, Error> {
        self.search(cut, reverse, false)
    }

    /// Like [`Pages::seek`], for a reader that may go on with the next leaves.
    pub fn seek_to_scan(&mut self, cut: Cut<'_>, reverse: bool) -> Result<Option<(Page, usize)>, Error> {
        self.search(cut, reverse, true)
    }

    fn search(&mut self, cut: Cut<'_>, reverse: bool, scans: bool) -> Result<Option<(Page, usize)>, Error> {
        let mut node = self.root()?;
        // The lowest branch on the way with a child next to the one that was taken.
        let mut neighbour = None;
        while node.level() > 0 {
            // The keys from that of a child on are in the child.
            let position = match cut {
                Cut::Before(key) | Cut::After(key) => self.count_before(&node, Cut::After(key))?,
                Cut::End => node.count(),
            } - 1;
            if scans && node.level() == 1 {
                self.read_ahead(&node, position, reverse);
            }
            let child = self.child(&node, position)?;
            let next = if reverse { position.checked_sub(1) } else { Some(position + 1) };
            if let Some(next) = next.filter(|&next| next < node.count()) {
                neighbour = Some((node, next));
            }
            node = child;
        }
        let before = self.count_before(&node, cut)?;
        let position = if reverse { before.checked_sub(1) } else { Some(before) };
        if let Some(position) = position.filter(|&position| position < node.count()) {
            return Ok(Some((node, position)));
        }
        let Some((mut node, mut position)) = neighbour else { return Ok(None) };
        while node.level() > 0 {
            node = self.child(&node, position)?;
            position = if reverse { node.count() - 1 } else { 0 };
        }
        Ok(Some((node, position)))
    }

    /// Finds the leaf for a key. Passes the branches on the way to `visit`, with the positions of the children.
    fn leaf(&mut self, key: &[u8], mut visit: impl FnMut(PageNo, Page, usize)) -> Result<(PageNo, Page), Error> {
        let (mut number, mut node) = (ROOT, self.root()?);
        while node.level() > 0 {
            let position = self.count_before(&node, Cut::After(key))? - 1;
            let child = (node.cell(position).child(), self.child(&node, position)?);
            visit(number, node, position);
            (number, node) = child;
        }
        Ok((number, node))
    }

    pub fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let (_, leaf) = self.leaf(key, |_, _, _| {})?;
        let (position, found) = self.locate(&leaf, key)?;
        found.then(|| self.value(&leaf.cell(position))).transpose()
    }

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
        let old = found.then(|| leaf.cell(position)).map(|cell| (cell.value_len(), cell.spill));
        Ok((Finger { path, end }, old))
    }

    /// Sets the value of a key. Returns the length of the old value, if there was one.
    pub fn set(&mut self, key: &[u8], value: &[u8], last: &mut Option<Finger>) -> Result<Option<usize>, Error> {
        let (finger, old) = self.reach(key, last.take())?;
        let (part, rest) = key.split_at(key.len().min(stored(self.page_size())));
        let cell = if fits_cell(key, value.len(), self.page_size()) {
            Cell::new(part, value, None)
        } else {
            Cell::new(part, &[], Some(self.spill(rest, value)?))
        };
        self.drop_spill(old.and_then(|(_, spill)| spill))?;
        let (leaf, position) = finger.place();
        let leaf = self.change(leaf)?;
        let fits = if old.is_some() { leaf.replace(position, &cell) } else { leaf.insert(position, &cell) };
        if fits {
            *last = Some(finger);
        } else {
            self.split(finger.into_path(), &cell)?;
        }
        Ok(old.map(|(len, _)| len))
    }

    /// Removes a key. Returns the length of its value, if there was one.
    pub fn remove(&mut self, key: &[u8], last: &mut Option<Finger>) -> Result<Option<usize>, Error> {
        let (finger, old) = self.reach(key, last.take())?;
        let Some((len, spill)) = old else { return Ok(None) };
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
