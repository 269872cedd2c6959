//! Keeps the nodes of the tree between a quarter full and full.
//!
//! A node that is too full is split. If keys come in ascending order, it is split at the new one, so that sorted insertions
//! leave nearly full nodes. A node below a quarter is joined with a neighbour, or takes pairs from it if one page cannot hold both.

use super::meta::ROOT;
use super::node::{Cell, Spill, packed, stored};
use super::page::{HEADER, Kind, Page, PageNo};
use super::pages::Pages;
use super::search::Search as _;
use super::tree::Path;
use crate::Error;
use engine_base::disk::Disk;

/// Sorted insertions leave room for one cell in this many. Each update of a row adds a version beside it, and would split a
/// full leaf.
const SLACK: usize = 10;

/// A key that divides two neighbours, as a branch stores it.
pub(super) struct Separator {
    pub key: Vec<u8>,
    pub spill: Option<Spill>,
}

/// The fewest cells of a node that is not the root. A branch with one child would be in vain.
fn least(level: u8) -> usize {
    if level == 0 { 1 } else { 2 }
}

/// The position that divides these cells in halves by size: the first one at which the left half is not the smaller one.
fn middle(level: u8, cells: &[Cell<'_>]) -> usize {
    let size = |cells: &[Cell<'_>]| packed(level, cells);
    let (mut from, mut to) = (least(level), cells.len() - least(level));
    while from < to {
        let middle = usize::midpoint(from, to);
        if size(&cells[..middle]) < size(&cells[middle..]) { from = middle + 1 } else { to = middle }
    }
    from
}

impl<D: Disk> Pages<D> {
    /// The bytes in use in a leaf that sorted insertions have filled.
    pub fn sorted_fill(&self) -> usize {
        self.page_size() - self.page_size() / SLACK
    }

    /// Whether both parts of these cells are nodes that fit into a page.
    fn can_cut(&self, level: u8, cells: &[Cell<'_>], at: usize) -> bool {
        let fits = |part: &[Cell<'_>]| part.len() >= least(level) && packed(level, part) <= self.page_size();
        fits(&cells[..at]) && fits(&cells[at..])
    }

    /// Puts cells into two neighbours, the second of which begins at `cut`. Returns what divides them.
    fn divide(&mut self, level: u8, cells: &[Cell<'_>], cut: usize, pages: [PageNo; 2]) -> Result<Separator, Error> {
        let first = &cells[cut];
        let separator = if level > 0 {
            // The first child of a branch needs no key, so the key moves up.
            Separator { key: first.key(), spill: first.spill }
        } else {
            self.separator(&cells[cut - 1], first)?
        };
        self.change(pages[0])?.pack(level, &cells[..cut]);
        self.change(pages[1])?.pack(level, &cells[cut..]);
        Ok(separator)
    }

    /// The shortest key that is greater than one cell, and not greater than the next.
    pub fn separator(&mut self, left: &Cell<'_>, right: &Cell<'_>) -> Result<Separator, Error> {
        let (mut key, mut same) = (right.key(), left.shares(right));
        if same < key.len() {
            key.truncate(same + 1);
            return Ok(Separator { key, spill: None });
        }
        // Both are long, and differ only in what is not stored in the cells.
        let left = self.key(left)?;
        key = self.key(right)?;
        same = left.iter().zip(&key).take_while(|(a, b)| a == b).count();
        key.truncate(same + 1);
        let rest = key.split_off(stored(self.page_size()).min(key.len()));
        let spill = if rest.is_empty() { None } else { Some(self.spill(&rest, &[])?) };
        Ok(Separator { key, spill })
    }

    /// Inserts a cell at the end of a path. Splits nodes that are full.
    pub fn insert(&mut self, path: Path, cell: &Cell<'_>) -> Result<(), Error> {
        let &(number, position) = path.last().expect("a path has a node");
        if self.change(number)?.insert(position, cell) { Ok(()) } else { self.split(path, cell) }
    }

    /// Inserts a cell into the full node at the end of a path.
    pub fn split(&mut self, mut path: Path, cell: &Cell<'_>) -> Result<(), Error> {
        let (mut number, position) = path.pop().expect("a path has a node");
        if number == ROOT {
            number = self.grow()?;
            path.push((ROOT, 0));
        }
        let node = self.read(number)?;
        let mut cells = node.cells();
        cells.insert(position, *cell);
        let level = node.level();
        let (here, middle) = (position.clamp(least(level), cells.len() - least(level)), middle(level, &cells));
        // More keys will follow this one, so what is behind it goes to the other page, or it begins that.
        let follows =
            node.continues(position).then_some([position + 1, here.min(cells.len() - cells.len() / SLACK), here]);
        // A cell at either end can shorten the prefix that the others share. Then it goes to another page than they.
        // The last cell of the left half can shorten the prefix of that half too, so that it fits only without this cell.
        let mut cuts = follows.into_iter().flatten().chain([middle, here, middle - 1]);
        let cut = cuts.find(|&cut| self.can_cut(level, &cells, cut));
        let cut = cut.ok_or_else(|| self.file.corrupt(number, "a node cannot be split"))?;
        let right = self.allocate()?;
        let separator = self.divide(level, &cells, cut, [number, right])?;
        let (page, position) = if position < cut { (number, position) } else { (right, position - cut) };
        self.change(page)?.set_last(position);
        path.last_mut().expect("a split node has a parent").1 += 1;
        self.insert(path, &Cell::new(&separator.key, &right.to_be_bytes(), separator.spill))
    }

    /// Moves the contents of the root to a new child. Returns that.
    fn grow(&mut self) -> Result<PageNo, Error> {
        let child = self.allocate()?;
        let root = self.read(ROOT)?;
        self.change(child)?.bytes_mut()[HEADER..].copy_from_slice(&root.bytes()[HEADER..]);
        self.change(ROOT)?.pack(root.level() + 1, &[Cell::new(&[], &child.to_be_bytes(), None)]);
        Ok(child)
    }

    /// Joins nodes of a path that have become too small, from its end.
    pub fn balance(&mut self, mut path: Path) -> Result<(), Error> {
        while let Some((number, _)) = path.pop() {
            if number == ROOT {
                return self.shrink();
            }
            if !self.read(number)?.is_underfull() || !self.join(&path, middle)? {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Fills the leaf that a path leads to with pairs of the next child of its parent, about as far as sorted insertions would.
    /// Returns whether it has taken all of them.
    pub fn fill(&mut self, path: Path) -> Result<bool, Error> {
        let Some(&(parent, position)) = path.last() else { return Ok(false) };
        let (parent, full) = (self.read(parent)?, self.sorted_fill());
        let leaf = self.child(&parent, position)?;
        if position + 1 == parent.count() || leaf.used() >= full - full / SLACK {
            return Ok(false);
        }
        let filled = |level, cells: &[Cell<'_>]| {
            let ends: Vec<usize> = (leaf.count() + 1..cells.len()).collect();
            leaf.count() + ends.partition_point(|&end| packed(level, &cells[..end]) <= full)
        };
        let has_merged = self.join(&path, filled)?;
        if has_merged {
            self.balance(path)?;
        }
        Ok(has_merged)
    }

    /// Joins the node that a path leads to with a neighbour. If one page cannot hold both, moves their border towards where
    /// `middle` puts it. Returns whether the parent has lost a child.
    fn join(&mut self, path: &Path, middle: impl Fn(u8, &[Cell<'_>]) -> usize) -> Result<bool, Error> {
        let &(parent_number, position) = path.last().expect("only the root has no parent");
        let parent = self.read(parent_number)?;
        let second = (position + 1).min(parent.count() - 1);
        let Some(first) = second.checked_sub(1) else { return Ok(false) };
        let numbers = [first, second].map(|position| parent.cell(position).child());
        // One of them can be empty now, which no other child is.
        let (left, right) = (self.read(numbers[0])?, self.read(numbers[1])?);
        let (level, separator) = (parent.level() - 1, parent.cell(second));
        let is_child = |node: &Page| node.is(Kind::Node) && node.level() == level && (level == 0 || node.count() > 0);
        if !is_child(&left) || !is_child(&right) {
            return Err(self.file.corrupt(parent_number, "a branch leads to a page that is no child of it"));
        }
        let (mut cells, mut others) = (left.cells(), right.cells());
        if level > 0 {
            others[0] = Cell { value: others[0].value, ..separator };
        }
        cells.append(&mut others);
        if packed(level, &cells) <= self.page_size() {
            self.change(numbers[0])?.pack(level, &cells);
            probe!("two nodes of a B+ tree are merged");
            self.free(numbers[1])?;
            self.remove_separator(parent_number, second, level, separator.spill)?;
            return Ok(true);
        }
        // Move as much as fits, up to the middle.
        let (border, middle) = (left.count(), middle(level, &cells));
        let cut = if middle > border {
            (border + 1..=middle).rev().find(|&cut| self.can_cut(level, &cells, cut))
        } else {
            (middle..border).find(|&cut| self.can_cut(level, &cells, cut))
        };
        if let Some(cut) = cut {
            probe!("a node of a B+ tree takes cells from its neighbour");
            let new = self.divide(level, &cells, cut, numbers)?;
            self.remove_separator(parent_number, second, level, separator.spill)?;
            let mut path = path.clone();
            path.last_mut().expect("not empty").1 = second;
            self.insert(path, &Cell::new(&new.key, &numbers[1].to_be_bytes(), new.spill))?;
        }
        Ok(false)
    }

    /// Removes what divided two nodes of a level. Between branches, its spill still belongs to a key that has moved down.
    pub fn remove_separator(
        &mut self,
        parent: PageNo,
        at: usize,
        level: u8,
        spill: Option<Spill>,
    ) -> Result<(), Error> {
        if level == 0 {
            self.drop_spill(spill)?;
        }
        self.change(parent)?.remove(at);
        Ok(())
    }

    /// Moves the contents of an only child to the root.
    fn shrink(&mut self) -> Result<(), Error> {
        let mut root: Page = self.read(ROOT)?;
        while root.level() > 0 && root.count() == 1 {
            let number = root.cell(0).child();
            let child = self.read(number)?;
            self.change(ROOT)?.bytes_mut()[HEADER..].copy_from_slice(&child.bytes()[HEADER..]);
            self.free(number)?;
            root = child;
        }
        Ok(())
    }
}
