//! The tables and views that were decoded last, by their bytes in the catalog.
//!
//! A client that sends literals has each statement planned anew, and to decode its tables is a part of that work. The planner still reads
//! the bytes in its own transaction, so an entry cannot be stale.

use super::ClockCache;
use crate::catalog::Relation;
use crate::error::Failure;
use engine_base::latch::Latch;

const MOST_BYTES: usize = 1 << 20;

/// A decoded definition takes about so many times the memory of its bytes.
const EXPANSION: usize = 16;

#[derive(Default)]
pub(crate) struct Relations(Latch<ClockCache<Vec<u8>, Relation>>);

impl Relations {
    /// `None` if the bytes are those of another kind of object.
    pub fn decode(&self, bytes: &Vec<u8>) -> Result<Option<Relation>, Failure> {
        if let Some(relation) = self.0.write().get(bytes) {
            return Ok(Some(relation.clone()));
        }
        let Some(relation) = Relation::decode(bytes)? else { return Ok(None) };
        self.0.write().insert(bytes.clone(), relation.clone(), EXPANSION * bytes.len(), MOST_BYTES);
        Ok(Some(relation))
    }
}
