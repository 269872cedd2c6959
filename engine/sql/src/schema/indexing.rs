//! What the indexes of a table lack.
//!
//! | an index or a hidden column is | and lacks | so |
//! | --- | --- | --- |
//! | *unfinished* | entries for the rows that CREATE INDEX CONCURRENTLY has not reached | writers maintain it, and nobody reads it |
//! | *sparse* | entries for the rows that do not meet its condition | only a query with that condition reads it |
//! | *computed* | values in the rows that are older than the column | a NULL there has to be computed again |
//!
//! The indexes of earlier versions lack nothing, and so appear in none of these sets.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Index, Table};
use crate::types::Value;

/// Tells a statement from all others, and stays the same when its client sends it again.
pub(crate) type Builder = [u64; 3];

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Indexing {
    /// By the id of the index, the statement that builds it, or has failed to.
    pub(crate) unfinished: BTreeMap<u32, Builder>,
    /// Ids of indexes.
    pub(crate) sparse: BTreeSet<u32>,
    /// Positions of columns.
    pub(crate) computed: BTreeSet<usize>,
    /// The ids of the indexes whose entries a store can hash, see [`super::keys`]. The catalog stores them beside the rest.
    #[serde(skip)]
    pub(crate) hashed: BTreeSet<u32>,
    /// In the table of a scan, the sparse indexes whose conditions its query implies.
    #[serde(skip)]
    pub(crate) implied: BTreeSet<u32>,
}

impl Table {
    /// Whether no row is left that the index has yet to get.
    #[inline]
    #[doc(hidden)]
    pub fn is_finished(&self, index: &Index) -> bool {
        !self.extras.indexing.unfinished.contains_key(&index.id)
    }

    /// An index that an earlier version has made with `USING hash` is not hashed.
    #[inline]
    pub(crate) fn is_hashed(&self, index: &Index) -> bool {
        self.extras.indexing.hashed.contains(&index.id)
    }

    pub(crate) fn has_unfinished_index(&self) -> bool {
        !self.extras.indexing.unfinished.is_empty()
    }

    /// Whether a row belongs into an index. Its hidden columns must have their values.
    #[inline]
    #[doc(hidden)]
    pub fn belongs_into(&self, index: &Index, row: &[Value]) -> bool {
        !self.extras.indexing.sparse.contains(&index.id)
            || index.columns.last().is_some_and(|condition| !matches!(row[condition.column], Value::Null))
    }

    /// Whether an index has all rows that a scan of this table wants.
    pub(crate) fn can_read(&self, index: &Index) -> bool {
        let Indexing { sparse, implied, .. } = &self.extras.indexing;
        self.is_finished(index) && (!sparse.contains(&index.id) || implied.contains(&index.id))
    }

    /// Whether no two rows have the same values in an index, so that a constraint can rely on it.
    pub(crate) fn is_key(&self, index: &Index) -> bool {
        index.unique && self.is_finished(index)
    }

    pub(crate) fn is_computed(&self, column: usize) -> bool {
        self.extras.indexing.computed.contains(&column)
    }

    /// The positions of the hidden columns of an index.
    pub(crate) fn hidden_columns(&self, index: &Index) -> Vec<usize> {
        index.columns.iter().map(|by| by.column).filter(|&column| self.columns[column].dropped).collect()
    }
}
