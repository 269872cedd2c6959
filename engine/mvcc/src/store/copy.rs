//! Copies a store into another one, in parts of bounded size, while the first takes commits.
//!
//! The copy has all versions and times up to one position, with tombstones, because later commits are validated against them.
//! Those do not change, as long as garbage collection waits. Metadata has no versions, so it is read at once into memory.
//!
//! The receiver removes its positions first, and gets the new ones last. After a crash in between, it is at position 0 and
//! must be cleared again.

use std::ops::Bound;
use std::sync::Arc;

use super::Store;
use crate::garbage::keep_removable;
use crate::layout::{self, APPLIED, SWEPT, VersionRef, WATERMARK};
use crate::{Error, Version};
use engine_storage::encoding::keycode::prefix_range;
use engine_storage::{Batch, Pair, Storage};

/// What is left to copy.
pub struct Export {
    position: Version,
    metadata: std::vec::IntoIter<Pair>,
    from: Bound<Vec<u8>>,
    positions: Vec<Pair>,
    _keeps_garbage: Arc<()>,
}

impl<S: Storage> Store<S> {
    /// Begins a copy at the applied position.
    #[doc(hidden)]
    pub fn export(&self) -> Result<Export, Error> {
        let read = |range| self.storage.scan(range).collect::<Result<Vec<_>, _>>();
        let metadata = [read(layout::stages())?, read(prefix_range(&layout::meta_key(&[])))?].concat().into_iter();
        let positions = read((Bound::Included(APPLIED.to_vec()), Bound::Included(SWEPT.to_vec())))?;
        let from = layout::collected().0;
        Ok(Export { position: self.applied, metadata, from, positions, _keeps_garbage: Arc::clone(&self.exports) })
    }

    /// Reads about this many bytes. Returns the pairs that belong to the copy, and whether they are the last.
    #[doc(hidden)]
    pub fn export_part(&self, export: &mut Export, bytes: usize) -> Result<(Vec<Pair>, bool), Error> {
        let (mut part, mut size) = (Vec::new(), 0);
        while size < bytes
            && let Some(pair) = export.metadata.next()
        {
            size += pair.0.len() + pair.1.len();
            part.push(pair);
        }
        for pair in self.storage.scan((export.from.clone(), layout::collected().1)) {
            let (key, value) = pair?;
            if size >= bytes {
                export.from = Bound::Included(key);
                return Ok((part, false));
            }
            size += key.len() + value.len();
            let position = if layout::is_meta(&key) {
                layout::time_position(&key)
            } else {
                Some(VersionRef::parse(&key)?.version())
            };
            if position.is_some_and(|position| position <= export.position) {
                part.push((key, value));
            }
        }
        part.extend(export.metadata.by_ref().chain(export.positions.drain(..)));
        Ok((part, true))
    }

    /// Removes up to this many keys. Returns whether the store is empty now. Readers that are left get errors.
    #[doc(hidden)]
    pub fn clear_part(&mut self, keys: usize) -> Result<bool, Error> {
        let mut found: Vec<_> =
            self.storage.scan_keys((Bound::Unbounded, Bound::Unbounded)).take(keys).collect::<Result<_, _>>()?;
        let postponed = keep_removable(&mut found, &self.storage)?;
        let is_all = postponed.is_none() && found.len() < keys;
        let removed = [APPLIED, WATERMARK, SWEPT].map(<[u8]>::to_vec).into_iter().chain(found);
        self.storage.apply(Batch { operations: removed.map(|key| (key, None)).collect() })?;
        self.load()?;
        Ok(is_all)
    }

    /// Adds the next part of an export to a store that was cleared.
    #[doc(hidden)]
    pub fn import_part(&mut self, part: Vec<Pair>) -> Result<(), Error> {
        assert_eq!(self.applied, 0, "the store was cleared");
        self.storage.apply(Batch { operations: part.into_iter().map(|(key, value)| (key, Some(value))).collect() })?;
        self.load()
    }
}
