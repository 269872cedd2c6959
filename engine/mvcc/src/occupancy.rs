//! Lets a statement measure what occupies its store. That includes the versions which its snapshot does not see.

use super::reader::Reader;
use super::{Count, Error, Present};
use engine_storage::{Status, Storage};

/// The latest state of a store. These reads take no locks, and no commit validates them.
pub trait Occupancy: Present {
    fn status(&self) -> Status;

    /// Begins to count the versions of the data keys with a prefix.
    fn begin_count(&self, prefix: &[u8]) -> Result<Count, Error>;

    /// Does a [step](Count::step), and returns whether more are left. Others can use the store between two steps.
    fn continue_count(&self, count: &mut Count) -> Result<bool, Error>;
}

impl<S: Storage> Occupancy for Reader<'_, S> {
    fn status(&self) -> Status {
        self.with(|store| store.storage().status())
    }

    fn begin_count(&self, prefix: &[u8]) -> Result<Count, Error> {
        self.with(|store| Count::new(prefix, store))
    }

    fn continue_count(&self, count: &mut Count) -> Result<bool, Error> {
        self.pause();
        self.with(|store| count.step(store))
    }
}
