//! Large batches change whole leaves at once.
//!
//! A single insertion searches its leaf, and a split packs two pages again. So keys that all go behind the last one of a leaf are
//! *loaded* instead: each leaf is packed once, from left to right, as in the bulk load of a textbook (Graefe, "Modern B-Tree
//! Techniques", 2011). The tree need not be empty. Likewise, a leaf that loses all its pairs is freed without being joined
//! with a neighbour.
//!
//! Both give up where single changes are as good: at pairs that may need a chain, and between keys that stay.

use super::node::{Cell, Leaf, fits_cell};
use super::pages::Pages;
use super::tree::Path;
use super::value::Placed;
use crate::Error;
use engine_base::disk::Disk;

knob! {
    /// A batch with so many operations loads and frees whole leaves.
    pub(super) LARGE_BATCH = "btree.large_batch", 512, at least 1
}

/// A key with its new value, or with `None` to remove it.
pub(super) type Operation = (Vec<u8>, Option<Vec<u8>>);

impl<D: Disk> Pages<D> {
    /// Loads leaves with the first of these operations, which are in the order of their keys. Returns how many it has taken. Each
    /// of them has added a key.
    pub fn load_leaves(&mut self, operations: &[&Operation]) -> Result<usize, Error> {
        let (page_size, placement, mut rest) = (self.page_size(), self.placement, operations);
        while let Some((first, Some(_))) = rest.first() {
            let (finger, _) = self.reach(first, None)?;
            let (number, position) = finger.place();
            let page = self.read(number)?;
            if finger.is_at_root() || position < page.count() {
                break;
            }
            let ascending = rest.iter().scan(None, |last, (key, value)| {
                let value = value.as_ref()?;
                let cell = if placement.is_record(key, value.len(), page_size) {
                    Placed::ANY_RECORD.cell(key)
                } else {
                    fits_cell(key, value.len(), page_size).then(|| Cell::new(key, value, None))?
                };
                let follows = last.replace(key) < Some(key) && finger.covers(key);
                follows.then_some(cell)
            });
            let mut leaf = Leaf::of(&page);
            // Too few keys to fill the leaf are inserted one by one.
            let Some(next) = leaf.fill(ascending, self.sorted_fill()) else { break };
            let (mut cells, taken) = (leaf.into_cells(), rest);
            cells.push(next);
            rest = &rest[cells.len() - page.count()..];
            // Only now is it known which values need their records.
            let new = &mut cells[page.count()..];
            let records = self.place_records(new, taken)?;
            for (cell, record) in new.iter_mut().filter(|cell| cell.is_indirect).zip(&records) {
                *cell = record.cell(cell.suffix);
            }
            let next = cells.pop().expect("it was pushed");
            self.change(number)?.pack(0, &cells);
            let last = cells.last().expect("only the root is empty");
            self.begin_leaf(finger.into_path(), last, &next)?;
            probe!("a B+ tree has loaded a whole leaf");
        }
        Ok(operations.len() - rest.len())
    }

    /// Stores the values of the indirect ones among these cells, which were made of these operations.
    fn place_records<'a>(
        &mut self,
        cells: &[Cell<'_>],
        operations: &[&'a Operation],
    ) -> Result<Vec<Placed<'a>>, Error> {
        let wide = operations.iter().zip(cells).filter(|(_, cell)| cell.is_indirect);
        wide.map(|((key, value), _)| self.place(key, value.as_ref().expect("a removal has no cell"))).collect()
    }

    /// Adds a leaf with one pair, behind the leaf that a path leads to and that ends in `last`.
    fn begin_leaf(&mut self, mut path: Path, last: &Cell<'_>, first: &Cell<'_>) -> Result<(), Error> {
        let (separator, number) = (self.separator(last, first)?, self.allocate()?);
        let leaf = self.change(number)?;
        leaf.pack(0, &[*first]);
        leaf.set_last(0);
        path.pop();
        path.last_mut().expect("the leaf is not the root").1 += 1;
        self.insert(path, &Cell::new(&separator.key, &number.to_be_bytes(), separator.spill))
    }

    /// Frees the leaves that these removals would empty, and tells `removed` the size of each pair there. Returns the other
    /// removals. All are in the order of their keys.
    pub fn free_leaves<'a>(
        &mut self,
        mut removals: &[&'a Operation],
        mut removed: impl FnMut(usize),
    ) -> Result<Vec<&'a Operation>, Error> {
        let mut others = Vec::new();
        while let Some((first, _)) = removals.first() {
            let (finger, _) = self.reach(first, None)?;
            let here;
            (here, removals) = removals.split_at(removals.partition_point(|(key, _)| finger.covers(key)).max(1));
            let leaf = self.read(finger.place().0)?;
            let cells = (0..leaf.count()).map(|position| leaf.cell(position));
            let is_removed = |(cell, (key, _)): (Cell<'_>, &&Operation)| cell.spill.is_none() && cell.has_key(key);
            if finger.is_at_root() || here.len() != leaf.count() || !cells.clone().zip(here).all(is_removed) {
                others.extend(here);
                continue;
            }
            for (cell, (key, _)) in cells.zip(here) {
                removed(key.len() + cell.value_len());
                if let Some(record) = cell.record() {
                    self.free_record(record)?;
                }
            }
            self.free_leaf(finger.into_path())?;
            probe!("a B+ tree has freed a whole leaf");
        }
        Ok(others)
    }

    /// Takes the leaf that a path leads to out of the tree. A neighbour gets its range of keys.
    fn free_leaf(&mut self, mut path: Path) -> Result<(), Error> {
        let (leaf, _) = path.pop().expect("a path has a leaf");
        let &(parent, position) = path.last().expect("the leaf is not the root");
        let branch = self.read(parent)?;
        if position == 0 {
            // The first child has no key, so the second one takes its place.
            self.replace_cell(parent, 0, &Cell { value: branch.cell(1).value, ..branch.cell(0) })?;
        }
        let position = position.max(1);
        self.remove_separator(parent, position, 0, branch.cell(position).spill)?;
        self.free(leaf)?;
        self.balance(path)
    }
}
