//! The numbers in the storage keys of a table and of its indexes.
//!
//! At first these follow from the ids. But garbage collection removes the keys under a retired prefix some time later, so that
//! prefix must never be used again, while the ids stay: they are also OIDs. A table then moves to its next *generation*, and a
//! new index takes a number above all retired ones.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Index, Table};
use crate::error::{Error, SqlState};

/// Where the keys of a table are, if not where its ids say.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// How often the prefix of the whole table was retired.
    generation: i32,
    /// The numbers of the indexes that do not have their id as number, by id.
    indexes: BTreeMap<u32, u32>,
    /// No index with this number or a higher one was retired in this generation.
    first_clean: u32,
}

fn out_of_numbers(table: &Table) -> Error {
    let message = format!("table {:?} has run out of numbers for its storage", table.qualified_name());
    Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).with_hint("copy its rows to a new table")
}

impl Table {
    /// The number that all its keys begin with. It needs no counter that other tables share.
    #[inline]
    pub(super) fn storage_number(&self) -> i64 {
        match self.extras.placement.generation {
            0 => self.id.into(),
            // The id is flipped, because the store would have to escape its zero bytes.
            generation => i64::from(generation) << u32::BITS | i64::from(!self.id),
        }
    }

    #[inline]
    pub(crate) fn index_number(&self, index: &Index) -> u32 {
        self.extras.placement.indexes.get(&index.id).copied().unwrap_or(index.id)
    }

    /// The lowest number that a new index can get. Entries under lower ones may wait for garbage collection.
    pub(crate) fn first_clean_number(&self) -> u32 {
        self.extras.placement.first_clean
    }

    /// Moves the rows and all indexes to prefixes that have never had keys.
    pub(crate) fn next_generation(&mut self) -> Result<(), Error> {
        let generation = self.extras.placement.generation.checked_add(1).ok_or_else(|| out_of_numbers(self))?;
        self.extras.placement = Placement { generation, ..Placement::default() };
        Ok(())
    }

    /// Returns the id for a new index, whose prefix has no keys.
    pub(crate) fn place_index(&mut self) -> Result<u32, Error> {
        let id = self.all_indexes().map(|index| index.id + 1).max().unwrap_or(0);
        self.give_clean_number(id)?;
        Ok(id)
    }

    /// Moves an index from its retired prefix to one that has no keys.
    pub(crate) fn move_index(&mut self, index: &Index) -> Result<(), Error> {
        self.release_index(index, true);
        self.give_clean_number(index.id)
    }

    fn give_clean_number(&mut self, id: u32) -> Result<(), Error> {
        let number =
            self.all_indexes().map(|index| self.index_number(index) + 1).fold(self.first_clean_number(), u32::max);
        if number == u32::MAX {
            return Err(out_of_numbers(self));
        }
        if number != id {
            self.extras.placement.indexes.insert(id, number);
        }
        Ok(())
    }

    /// Forgets the number of a dropped index. It can be used again unless its prefix is retired.
    pub(crate) fn release_index(&mut self, index: &Index, is_retired: bool) {
        let (number, placement) = (self.index_number(index), &mut self.extras.placement);
        placement.indexes.remove(&index.id);
        if is_retired {
            placement.first_clean = placement.first_clean.max(number + 1);
        }
    }
}
