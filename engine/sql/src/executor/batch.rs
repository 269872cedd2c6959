//! Batches: the rows that one operator hands to the next.

use crate::schema::Row;
use crate::types::Value;

/// No batch has more rows.
pub(super) const BATCH: usize = 512;

knob! {
    /// How many rows an operator asks for. Enough to amortize a call, and few enough to stay in the cache.
    pub(super) WANTED = "executor.batch", BATCH, at least 1
}

/// Rows of one width, stored row by row in one vector.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Batch {
    width: usize,
    rows: usize,
    values: Vec<Value>,
}

/// Most values own no memory, and the code that drops any value is too large to be inlined.
impl Drop for Batch {
    fn drop(&mut self) {
        while let Some(value) = self.values.last_mut() {
            if !matches!(value, Value::Null | Value::Boolean(_) | Value::Integer(_)) && value.as_word().is_none() {
                *value = Value::Null;
            }
            std::mem::forget(self.values.pop());
        }
    }
}

impl Batch {
    pub fn new(width: usize) -> Self {
        Self { width, rows: 0, values: Vec::new() }
    }

    pub fn with_capacity(width: usize, rows: usize) -> Self {
        Self { width, rows: 0, values: Vec::with_capacity(width * rows) }
    }

    pub(super) fn nulls(width: usize, rows: usize) -> Self {
        Self { width, rows, values: Value::nulls(width * rows).collect() }
    }

    /// Makes room for more rows.
    pub(super) fn reserve(&mut self, rows: usize) {
        self.values.reserve(rows * self.width);
    }

    pub fn len(&self) -> usize {
        self.rows
    }

    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    pub fn width(&self) -> usize {
        self.width
    }

    #[inline]
    pub fn row(&self, position: usize) -> &[Value] {
        &self.values[position * self.width..(position + 1) * self.width]
    }

    pub(super) fn row_mut(&mut self, position: usize) -> &mut [Value] {
        &mut self.values[position * self.width..(position + 1) * self.width]
    }

    /// The values of all rows, row after row.
    #[inline]
    pub(super) fn values_mut(&mut self) -> &mut [Value] {
        &mut self.values
    }

    pub fn iter(&self) -> impl Iterator<Item = &[Value]> {
        (0..self.rows).map(|position| self.row(position))
    }

    pub fn push(&mut self, row: &[Value]) {
        assert_eq!(row.len(), self.width);
        self.values.extend_from_slice(row);
        self.rows += 1;
    }

    /// Appends a row that consists of two.
    pub(super) fn push_pair(&mut self, left: &[Value], right: &[Value]) {
        assert_eq!(left.len() + right.len(), self.width, "a row of another width");
        self.values.reserve(self.width);
        self.values.extend_from_slice(left);
        self.values.extend_from_slice(right);
        self.rows += 1;
    }

    /// The place of the next row, to be filled before [`Batch::keep`]. At first it has NULLs, and then what was left
    /// there.
    #[inline]
    pub(super) fn spare(&mut self) -> &mut [Value] {
        let start = self.rows * self.width;
        if self.values.len() == start {
            self.add_spares();
        }
        &mut self.values[start..start + self.width]
    }

    /// Adds half as many spare rows as there are rows, as far as the memory holds them, and at least one.
    fn add_spares(&mut self) {
        let room = (self.values.capacity() - self.values.len()).checked_div(self.width).unwrap_or(0);
        self.values.extend(Value::nulls(room.min(self.rows / 2).max(1) * self.width));
    }

    /// Removes the spare rows. The batch is complete only after this.
    pub(super) fn drop_spares(&mut self) {
        self.values.truncate(self.rows * self.width);
    }

    /// Makes the spare row the last one.
    #[inline]
    pub(super) fn keep(&mut self) {
        self.rows += 1;
        assert!(self.values.len() >= self.rows * self.width, "there is no spare row");
    }

    /// Appends a row whose values `fill` appends. If `fill` fails, the caller must truncate the batch or drop it.
    ///
    /// # Panics
    /// If it appends another number of values than there are columns.
    #[inline]
    pub(super) fn try_push_with<E>(&mut self, fill: impl FnOnce(&mut Vec<Value>) -> Result<(), E>) -> Result<(), E> {
        fill(&mut self.values)?;
        self.rows += 1;
        assert_eq!(self.values.len(), self.rows * self.width, "a row of another width");
        Ok(())
    }

    pub(super) fn extend(&mut self, row: impl Iterator<Item = Value>) {
        self.values.extend(row);
        self.rows += 1;
        assert_eq!(self.values.len(), self.rows * self.width, "a row of another width");
    }

    /// Appends joined pairs: each row of `left`, which is moved, with the row of `right` at its position, or with NULLs
    /// for `None`. Copies column by column: the reads from `right` are random accesses, and a tight loop lets the
    /// processor overlap more cache misses.
    pub(super) fn extend_pairs(&mut self, mut left: Self, right: &Self, positions: &[Option<u32>]) {
        assert_eq!(self.width, left.width + right.width, "pairs of another width");
        assert_eq!(left.rows, positions.len(), "a position for each row");
        let start = self.values.len();
        self.rows += left.rows;
        self.values.extend(Value::nulls(left.rows * self.width));
        for column in 0..left.width {
            move_column((&mut left.values, left.width, column), (&mut self.values[start..], self.width, column));
        }
        for column in 0..right.width {
            let to = self.values[start..].chunks_exact_mut(self.width).map(|row| &mut row[left.width + column]);
            for (to, position) in to.zip(positions) {
                if let Some(position) = position {
                    match &right.values[*position as usize * right.width + column] {
                        Value::Integer(n) => to.set_integer(*n),
                        other => *to = other.clone(),
                    }
                }
            }
        }
    }

    /// Keeps some columns, in this order. None may come twice. A position beyond the last column gives NULLs.
    pub(super) fn select(mut self, columns: impl ExactSizeIterator<Item = usize>) -> Self {
        let mut out = Self::nulls(columns.len(), self.rows);
        for (to, from) in columns.enumerate().filter(|(_, from)| *from < self.width) {
            move_column((&mut self.values, self.width, from), (&mut out.values, out.width, to));
        }
        out
    }

    pub(super) fn append(&mut self, mut other: Self) {
        if self.is_empty() {
            *self = other;
            return;
        }
        self.values.append(&mut other.values);
        self.rows += other.rows;
    }

    /// Shrinks the allocation if less than half of it is used.
    pub(super) fn give_back_room(&mut self) {
        if self.values.capacity() > 2 * self.values.len() {
            self.values.shrink_to_fit();
        }
    }

    pub(super) fn pop(&mut self) {
        self.rows -= 1;
        self.values.truncate(self.rows * self.width);
    }

    /// Keeps the first `rows` rows.
    pub fn truncate(&mut self, rows: usize) {
        self.rows = self.rows.min(rows);
        self.values.truncate(self.rows * self.width);
    }

    /// Removes the first `rows` rows.
    pub(super) fn skip(&mut self, rows: usize) {
        let rows = rows.min(self.rows);
        self.rows -= rows;
        self.values.drain(..rows * self.width);
    }

    /// Keeps the rows for which `keep` returns true, in order.
    pub(super) fn try_retain<E>(&mut self, mut keep: impl FnMut(&[Value]) -> Result<bool, E>) -> Result<(), E> {
        let mut kept = 0;
        for position in 0..self.rows {
            if keep(self.row(position))? {
                if kept < position {
                    for column in 0..self.width {
                        self.values.swap(kept * self.width + column, position * self.width + column);
                    }
                }
                kept += 1;
            }
        }
        self.truncate(kept);
        Ok(())
    }

    /// Keeps the rows at some positions, which ascend.
    pub(super) fn retain_positions(&mut self, positions: &[u32]) {
        for (kept, &position) in positions.iter().enumerate().filter(|(kept, position)| *kept < **position as usize) {
            let (before, from) = self.values.split_at_mut(position as usize * self.width);
            before[kept * self.width..][..self.width].swap_with_slice(&mut from[..self.width]);
        }
        self.truncate(positions.len());
    }

    /// Moves out up to `most` rows, starting at `from`. NULLs take their place, so the positions of later rows stay
    /// valid.
    pub(super) fn take(&mut self, from: usize, most: usize) -> Self {
        let rows = most.min(self.rows - from);
        let values = self.values[from * self.width..(from + rows) * self.width].iter_mut();
        let values = values.map(Value::take).collect();
        Self { width: self.width, rows, values }
    }

    /// Appends each row to `rows`.
    pub fn into_rows(mut self, rows: &mut Vec<Row>) {
        rows.reserve(self.rows);
        if self.rows == 1 && self.values.capacity() == self.width {
            return rows.push(std::mem::take(&mut self.values));
        }
        let mut values = std::mem::take(&mut self.values).into_iter();
        for _ in 0..self.rows {
            rows.push(values.by_ref().take(self.width).collect());
        }
    }

    /// Approximate size of a row in bytes.
    pub fn size_of(row: &[Value]) -> usize {
        let texts = row.iter().map(Value::heap_size);
        size_of_val(row) + texts.sum::<usize>()
    }

    #[doc(hidden)]
    pub fn size(&self) -> usize {
        Self::size_of(&self.values)
    }
}

/// The values of some rows, their width, and a column.
type Column<'a> = (&'a mut [Value], usize, usize);

/// Moves a column to one of NULLs.
fn move_column((from, from_width, from_column): Column<'_>, (to, to_width, to_column): Column<'_>) {
    for (from, to) in from.chunks_exact_mut(from_width).zip(to.chunks_exact_mut(to_width)) {
        match &mut from[from_column] {
            Value::Integer(n) => to[to_column].set_integer(*n),
            other => std::mem::swap(other, &mut to[to_column]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_without_columns_count() {
        let mut batch = Batch::nulls(0, 2);
        batch.append(Batch::nulls(0, 3));
        assert_eq!(batch.len(), 5);
    }
}
