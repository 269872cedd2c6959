//! Rows that wait to be taken out by position, once each. Sorting uses it.
//!
//! Rows that contain only integers are common and stored compactly, in a third of the memory of values; so more of a
//! large pile stays in the caches while rows are taken in random order. From the first other value on, rows stay in
//! batches.

use std::mem::swap;
use std::ops::Range;

use super::batch::{BATCH, Batch, WANTED};
use crate::types::Value;

/// Rows by position. Positions ascend in the order of insertion, with gaps.
#[derive(Debug)]
pub(super) struct Pile {
    width: usize,
    /// The compact rows, which come before the batches, and their number.
    integers: Vec<i64>,
    rows: usize,
    /// Row `n` of batch `b` has position `rows + b * BATCH + n`.
    batches: Vec<Batch>,
    size: usize,
    /// A buffer for [`Pile::take_rows`], kept to reuse its memory.
    taken: Vec<i64>,
}

impl Pile {
    pub fn new(width: usize) -> Self {
        Self { width, integers: Vec::new(), rows: 0, batches: Vec::new(), size: 0, taken: Vec::new() }
    }

    /// Adds a batch, and returns the positions of its rows.
    ///
    /// # Panics
    /// If the batch has more than `BATCH` rows or another width.
    pub fn push(&mut self, mut batch: Batch) -> Range<usize> {
        let count = batch.len();
        assert!(batch.width() == self.width && count <= BATCH, "{count} rows of {} columns", batch.width());
        if self.batches.is_empty() && self.push_integers(&mut batch) {
            return self.rows - count..self.rows;
        }
        self.size += batch.size();
        let first = match self.batches.last_mut() {
            // Merging small batches bounds the gaps: any two neighbours have more than `WANTED` rows together.
            Some(last) if last.len() + count <= WANTED.get() => {
                let before = last.len();
                last.append(batch);
                self.rows + (self.batches.len() - 1) * BATCH + before
            }
            _ => {
                batch.give_back_room();
                self.batches.push(batch);
                self.rows + (self.batches.len() - 1) * BATCH
            }
        };
        first..first + count
    }

    /// Adds the batch in compact form. Returns false, and adds nothing, if it contains anything but integers.
    fn push_integers(&mut self, batch: &mut Batch) -> bool {
        let before = self.integers.len();
        let integer = |value: &Value| if let Value::Integer(n) = value { Some(*n) } else { None };
        self.integers.extend(batch.values_mut().iter().map_while(integer));
        let added = self.integers.len() - before;
        if added < batch.len() * self.width {
            self.integers.truncate(before);
            return false;
        }
        self.rows += batch.len();
        self.size += added * size_of::<i64>();
        true
    }

    /// A value of a row that is still there.
    pub fn value(&self, position: usize, column: usize) -> Value {
        match position.checked_sub(self.rows) {
            None => Value::Integer(self.integers[position * self.width + column]),
            Some(rest) => self.batches[rest / BATCH].row(rest % BATCH)[column].clone(),
        }
    }

    /// Moves a row to the end of `to`.
    pub fn take_row(&mut self, position: usize, to: &mut Batch) {
        match position.checked_sub(self.rows) {
            None => {
                let row = &self.integers[position * self.width..(position + 1) * self.width];
                to.extend(row.iter().map(|n| Value::Integer(*n)));
            }
            Some(rest) => to.extend(self.batches[rest / BATCH].row_mut(rest % BATCH).iter_mut().map(Value::take)),
        }
    }

    /// Moves rows out by their positions. The reads are random accesses, so the loops are kept tight to let the
    /// processor overlap the cache misses: they go column by column, and integers become values in a second pass.
    /// Inlined into its caller, this function was a third slower.
    #[inline(never)]
    pub fn take_rows(&mut self, positions: &(impl ExactSizeIterator<Item = usize> + Clone)) -> Batch {
        let width = self.width;
        let (integers, batches) = (self.integers.as_slice(), self.batches.as_mut_slice());
        let mut rows = Batch::nulls(width, positions.len());
        for column in 0..width {
            let to = rows.values_mut().chunks_exact_mut(width).map(|row| &mut row[column]);
            if batches.is_empty() {
                self.taken.clear();
                self.taken.extend(positions.clone().map(|position| integers[position * width + column]));
                to.zip(&self.taken).for_each(|(to, n)| to.set_integer(*n));
                continue;
            }
            for (to, position) in to.zip(positions.clone()) {
                match position.checked_sub(self.rows) {
                    None => to.set_integer(integers[position * width + column]),
                    Some(rest) => swap(to, &mut batches[rest / BATCH].values_mut()[rest % BATCH * width + column]),
                }
            }
        }
        rows
    }

    /// Approximate size in bytes of all rows that were added.
    pub fn size(&self) -> usize {
        self.size
    }
}

#[cfg(test)]
mod tests {
    use bolero::check;

    use super::*;

    /// A row of integers, or of an integer and a text.
    fn row(number: usize, width: usize, integers: bool) -> Vec<Value> {
        let text = Value::from(format!("row {number}"));
        let other = if integers { Value::Integer(-(number as i64)) } else { text };
        [Value::Integer(number as i64), other][..width].to_vec()
    }

    #[test]
    fn rows_are_where_the_pile_says() {
        check!().with_type::<(bool, u8, Vec<(bool, u16)>)>().with_iterations(effort::scaled(2_000)).for_each(
            |(by_row, width, steps)| {
                let (width, mut integers) = (usize::from(width % 3), true);
                let (mut pile, mut size, mut places, mut rows) = (Pile::new(width), 0, Vec::new(), Vec::new());
                for (only_integers, count) in steps {
                    let mut batch = Batch::new(width);
                    for _ in 0..count % 513 {
                        rows.push(row(rows.len(), width, *only_integers));
                        batch.push(&rows[rows.len() - 1]);
                    }
                    integers &= *only_integers || width < 2 || batch.is_empty();
                    size += if integers { batch.len() * width * 8 } else { batch.size() };
                    places.extend(pile.push(batch));
                }
                assert!(places.is_sorted_by(|a, b| a < b) && places.len() == rows.len());
                assert!(places.last().is_none_or(|last| *last < 2 * places.len() + 2 * BATCH), "too many gaps");
                assert_eq!((pile.size(), pile.integers.len()), (size, pile.rows * width));
                let positions = places.iter().copied().rev();
                let mut taken = Batch::new(width);
                if *by_row {
                    positions.for_each(|position| pile.take_row(position, &mut taken));
                } else {
                    taken = pile.take_rows(&positions);
                }
                assert!(taken.iter().eq(rows.iter().rev()));
            },
        );
    }
}
