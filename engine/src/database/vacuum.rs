//! VACUUM and CHECKPOINT in an embedded database. The thread of the statement does the work, and other threads get the store between its steps.

use super::shared::Shared;
use crate::mvcc::{self, Store};
use crate::node::vacuum::no_space;
use crate::sql::Failure;
use crate::storage::{Checkpoint, Progress, Storage};

impl<S: Storage> Shared<S> {
    /// Collects what neither an open transaction nor the promised history reads. A full one keeps no history, and shrinks the files.
    pub fn vacuum(&self, is_full: bool) -> Result<(), Failure> {
        {
            let _committing = self.committing.write();
            self.remove_leftovers()?;
            self.publish_all()?;
            let position = self.head.applied();
            let history = if is_full { 0 } else { self.options.history };
            let watermark = self.snapshots.retire(position.saturating_sub(history));
            if watermark > self.store.read().watermark() {
                self.advance(|store| store.move_watermark(position + 1, watermark)).map_err(failure)?;
                self.publish_all()?;
            }
        }
        let watermark = self.store.read().watermark();
        self.until_done(|store| {
            store.limit_collection(store.storage().room_to_spill()?.map(|free| free / 2));
            let progress = store.maintain_step();
            store.limit_collection(None);
            progress.map(|progress| if store.swept() < watermark { progress } else { Progress::Done })
        })?;
        if is_full { self.until_done(|store| Ok(store.storage_mut().shrink_step()?)) } else { Ok(()) }
    }

    pub fn checkpoint(&self) -> Result<(), Failure> {
        let mut checkpoint = Checkpoint::default();
        self.until_done(|store| Ok(store.storage_mut().checkpoint_step(&mut checkpoint)?))
    }

    fn until_done(&self, mut step: impl FnMut(&mut Store<S>) -> Result<Progress, mvcc::Error>) -> Result<(), Failure> {
        loop {
            let progress = step(&mut self.store.write()).map_err(failure)?;
            match progress {
                Progress::Done => return Ok(()),
                // A checkpoint waits for the disk, and this thread has nothing else to do.
                Progress::Waiting => self.store.write().storage_mut().close().map_err(|error| failure(error.into()))?,
                _ => {}
            }
            self.store.give_way();
        }
    }
}

fn failure(error: mvcc::Error) -> Failure {
    match error {
        mvcc::Error::Storage(error) if error.is_full() => no_space().into(),
        error => error.into(),
    }
}
