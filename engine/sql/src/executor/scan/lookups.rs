//! Reads rows by their keys, many at a time: those that index entries lead to, and those of a list such as `id IN (1, 5, 9)`.
//!
//! The store finds a group of keys much faster than each by itself. The caller limits a group to the rows that it needs, so
//! that its filter sees the same rows as it would one by one.

use super::{Place, Scan, Source};
use crate::error::{Error, Failure, SqlState};
use crate::schema::Index;
use engine_mvcc::Lent;
use engine_storage::Packed;

knob! {
    /// The most rows that are looked up together.
    GROUP = "scan.lookup_group", 64, at least 1
}

knob! {
    /// A group keeps no more rows once it has so many bytes. Its other rows are read again, one by one.
    GROUP_BYTES = "scan.lookup_bytes", 256 << 10, at least 0
}

/// The memory of a group, which the next one uses again.
#[derive(Default)]
pub(super) struct Lookups {
    keys: Packed,
    /// The rows that were kept.
    rows: Packed,
    /// For each row that was found, the number of its key.
    found: Vec<usize>,
    /// Whether a group had too many bytes. Later rows are then read one by one.
    are_rows_wide: bool,
}

impl Scan<'_> {
    /// Passes the rows of up to `most` further index entries to `take`, with their storage keys.
    pub(super) fn read_through(
        &mut self,
        index: &Index,
        most: usize,
        take: impl FnMut(&Self, Lent<'_>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut rows = std::mem::take(&mut self.lookups);
        let most = rows.begin(most);
        self.read_while(|scan, entry| scan.add_row_key(index, entry, &mut rows.keys).map(|()| rows.keys.len() < most))?;
        self.look_up_indexed(index, rows, take)
    }

    /// Reads up to `most` further places, as far as they are single keys. `take` gets rows, or the entries of an index-only scan.
    pub(super) fn read_listed(
        &mut self,
        most: usize,
        take: impl FnMut(&Self, Lent<'_>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut listed = std::mem::take(&mut self.lookups);
        let (most, places) = (listed.begin(most), self.places.as_mut().expect("the scan has begun"));
        while listed.keys.len() < most
            && let Some(Place::Key(key)) = places.pop_if(|place| place.key().is_some())
        {
            listed.keys.push_with(|keys| keys.extend_from_slice(&key));
        }
        self.ctx.step(listed.keys.len())?;
        let (Source::Row(_), Some(index)) = (&self.source, self.way.index) else {
            self.counter.read += self.look_up(&mut listed, take)?;
            self.lookups = listed;
            return Ok(());
        };
        let mut keys = Packed::default();
        self.counter.read += self.look_up(&mut listed, |scan, entry| scan.add_row_key(index, entry, &mut keys))?;
        self.look_up_indexed(index, Lookups { keys, ..listed }, take)
    }

    /// Appends the storage key of the row that an index entry leads to.
    #[inline]
    fn add_row_key(&self, index: &Index, (key, value): Lent<'_>, keys: &mut Packed) -> Result<(), Failure> {
        let row_key = self.way.table.row_key_behind(index, self.way.values_in(key)?, value)?;
        keys.push_with(|key| {
            self.way.table.prefix_into(key, None);
            key.extend_from_slice(row_key);
        });
        Ok(())
    }

    /// Like [`Scan::look_up`], for rows that must be there.
    fn look_up_indexed(
        &mut self,
        index: &Index,
        mut rows: Lookups,
        take: impl FnMut(&Self, Lent<'_>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if self.look_up(&mut rows, take)? < rows.keys.len() {
            let message = format!("index {:?} has an entry for a row that is not there", index.name);
            return Err(Error::new(SqlState::INTERNAL_ERROR, message).into());
        }
        self.lookups = rows;
        Ok(())
    }

    /// Returns how many rows there were. They are copied first, because `take` may use the transaction.
    fn look_up(
        &self,
        Lookups { keys, rows, found, are_rows_wide }: &mut Lookups,
        mut take: impl FnMut(&Self, Lent<'_>) -> Result<(), Failure>,
    ) -> Result<usize, Failure> {
        rows.truncate(0);
        found.clear();
        let (mut bytes, most_bytes) = (0, GROUP_BYTES.get());
        self.txn.read_all(keys, self.ctx.read(), &mut |number, (_, row)| {
            found.push(number);
            if bytes <= most_bytes {
                rows.push_with(|rows| rows.extend_from_slice(row));
                bytes += row.len();
            }
        })?;
        *are_rows_wide |= bytes > most_bytes;
        for (&number, row) in found.iter().zip(rows.iter()) {
            take(self, (keys.get(number), row))?;
        }
        let mut count = rows.len();
        for key in found[count..].iter().map(|&number| keys.get(number)) {
            if let Some(row) = self.txn.read(key, self.ctx.read())? {
                take(self, (key, &row))?;
                count += 1;
            }
        }
        Ok(count)
    }
}

impl Lookups {
    /// Begins a group, and returns the most keys that it may have.
    fn begin(&mut self, wanted: usize) -> usize {
        self.keys.truncate(0);
        if self.are_rows_wide { 1 } else { wanted.min(GROUP.get()) }
    }
}
