//! The tables and views that were decoded last, by their bytes in the catalog.
//!
//! A client that sends literals has each statement planned anew, and to decode its tables is a part of that work. The planner still reads
//! the bytes in its own transaction, so an entry cannot be stale. The catalog is a higher layer, so the entries hide their type.

use std::any::Any;
use std::panic::AssertUnwindSafe;

use super::ClockCache;
use crate::error::Failure;
use engine_base::latch::Latch;

const MOST_BYTES: usize = 1 << 20;

/// A decoded definition takes about so many times the memory of its bytes.
const EXPANSION: usize = 16;

/// An entry never changes, so no panic leaves it half done.
type Entry = AssertUnwindSafe<Box<dyn Any + Send + Sync>>;

#[derive(Default)]
pub(crate) struct Decoded(Latch<ClockCache<Vec<u8>, Entry>>);

impl Decoded {
    pub fn get_or_decode<T: Any + Clone + Send + Sync>(
        &self,
        bytes: &Vec<u8>,
        decode: fn(&[u8]) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        if let Some(known) = self.0.write().get(bytes).and_then(|entry| entry.0.downcast_ref::<T>()) {
            return Ok(known.clone());
        }
        let decoded = decode(bytes)?;
        let entry: Entry = AssertUnwindSafe(Box::new(decoded.clone()));
        self.0.write().insert(bytes.clone(), entry, EXPANSION * bytes.len(), MOST_BYTES);
        Ok(decoded)
    }
}
