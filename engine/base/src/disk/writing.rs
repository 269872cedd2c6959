//! Writes that go on in the background, see [`File::write_behind`](super::File::write_behind).

use std::sync::Arc;
use std::thread::JoinHandle;

use super::Error;

/// An offset in a file, and the bytes to write there.
pub type Extent = (u64, Arc<[u8]>);

/// Writes that may still be under way. Dropping this waits for them, so none outlives the lock of its store.
#[derive(Debug)]
#[must_use = "the writes can still fail"]
pub struct Writing(Option<JoinHandle<Result<(), Error>>>);

impl Writing {
    /// Writes that have succeeded already.
    pub fn done() -> Self {
        Self(None)
    }

    #[cfg(unix)]
    pub(super) fn on(thread: JoinHandle<Result<(), Error>>) -> Self {
        Self(Some(thread))
    }

    /// Whether [`Writing::wait`] returns at once.
    pub fn is_finished(&self) -> bool {
        self.0.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Waits for the writes. After an error, each of their places can hold the old bytes, the new ones, or parts of both.
    pub fn wait(mut self) -> Result<(), Error> {
        self.join()
    }

    fn join(&mut self) -> Result<(), Error> {
        self.0.take().map_or(Ok(()), |thread| thread.join().expect("it only writes"))
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        if let Err(error) = self.join() {
            tracing::warn!(target: "engine::disk", %error, "a write has failed that nobody relies on");
        }
    }
}
