//! Searches in the tree, for whoever can get its pages: the writer has [`Pages`], and each reader a [`super::reader::Reader`].

use super::chain::unspill;
use super::meta::ROOT;
use super::node::{Cell, Spill, stored};
use super::page::{Kind, Page, PageNo};
use super::pages::Pages;
use super::value::read_indirect;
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

pub(super) trait Search: Sized {
    fn read(&mut self, number: PageNo) -> Result<Page, Error>;

    fn page_size(&self) -> usize;

    /// The error for a damaged page.
    fn corrupt(&self, number: PageNo, reason: &str) -> Error;

    /// [`Search::seek`] is about to read a child of the lowest branch.
    fn approach_leaf(&mut self, _branch: &Page, _position: usize, _reverse: bool) {}

    /// Lets other readers go on while this one works on pages that it has.
    fn release(&mut self) {}

    fn root(&mut self) -> Result<Page, Error> {
        let page = self.read(ROOT)?;
        let is_root = page.is(Kind::Node) && (page.level() == 0 || page.count() > 0);
        if is_root { Ok(page) } else { Err(self.corrupt(ROOT, "the root of the tree is no node")) }
    }

    fn child(&mut self, parent: &Page, position: usize) -> Result<Page, Error> {
        let number = parent.cell(position).child();
        let page = self.read(number)?;
        if parent.level() == 1 {
            // A leaf is seldom in the processor's cache, so its search is the longest part of a lookup.
            self.release();
        }
        self.as_child(parent, number, page)
    }

    /// Checks a page that a branch has led to.
    fn as_child(&self, parent: &Page, number: PageNo, page: Page) -> Result<Page, Error> {
        let is_child = page.is(Kind::Node) && page.level() + 1 == parent.level() && page.count() > 0;
        if is_child { Ok(page) } else { Err(self.corrupt(number, "a branch leads to a page that is no child of it")) }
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
            unspill(self, page, 0, key as usize, &mut rest)?;
        }
        Ok(rest)
    }

    /// The whole key of a cell.
    fn key(&mut self, cell: &Cell<'_>) -> Result<Vec<u8>, Error> {
        let mut key = cell.key();
        if let Some(Spill { page, key: len, .. }) = cell.spill {
            unspill(self, page, 0, len as usize, &mut key)?;
        }
        Ok(key)
    }

    /// The whole value of a cell.
    fn value(&mut self, cell: &Cell<'_>) -> Result<Vec<u8>, Error> {
        if cell.is_indirect {
            return read_indirect(self, cell);
        }
        let mut value = cell.value.to_vec();
        if let Some(Spill { page, key, value: len }) = cell.spill {
            unspill(self, page, key as usize, len as usize, &mut value)?;
        }
        Ok(value)
    }

    /// The number of keys in a node before a cut.
    fn count_before(&mut self, node: &Page, cut: Cut<'_>) -> Result<usize, Error> {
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
    fn seek(&mut self, cut: Cut<'_>, reverse: bool) -> Result<Option<(Page, usize)>, Error> {
        let mut node = self.root()?;
        // The lowest branch on the way with a child next to the one that was taken.
        let mut neighbour = None;
        while node.level() > 0 {
            // The keys from that of a child on are in the child.
            let position = match cut {
                Cut::Before(key) | Cut::After(key) => self.count_before(&node, Cut::After(key))?,
                Cut::End => node.count(),
            } - 1;
            if node.level() == 1 {
                self.approach_leaf(&node, position, reverse);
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

    fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let (_, leaf) = self.leaf(key, |_, _, _| {})?;
        let (position, found) = self.locate(&leaf, key)?;
        found.then(|| self.value(&leaf.cell(position))).transpose()
    }
}

impl<D: Disk> Search for Pages<D> {
    fn read(&mut self, number: PageNo) -> Result<Page, Error> {
        Pages::read(self, number)
    }

    fn page_size(&self) -> usize {
        self.file.page_size()
    }

    fn corrupt(&self, number: PageNo, reason: &str) -> Error {
        self.file.corrupt(number, reason)
    }
}
