//! Syncs of one file by several threads.
//!
//! The operating system reports lost writes only once, to whichever sync asks first. So a sync that succeeds promises nothing
//! if an earlier one has failed, or one that runs beside it:
//!
//! ```text
//! thread A   sync . . . error . . . . notes it
//! thread B      sync . . . success    waits for A    fails too
//! ```
//!
//! The syncs themselves overlap, so a writer does not queue behind the flush of another thread before it begins its own.

use std::sync::OnceLock;

use crate::health::is_full;
use engine_base::disk;
use engine_base::latch::Latch;

#[derive(Default)]
pub(crate) struct Syncs {
    /// Shared by the syncs whose outcome is not noted yet.
    running: Latch<()>,
    /// The error of the first sync that has failed.
    failure: OnceLock<disk::Error>,
}

impl Syncs {
    /// Runs a sync of the file. Succeeds only if no other one has taken the report of a loss.
    pub fn run(&self, sync: impl FnOnce() -> Result<(), disk::Error>) -> Result<(), disk::Error> {
        let running = self.running.read();
        if let Err(error) = sync() {
            // A disk that defers writes keeps those for which it has no space.
            if is_full(&error.clone().into()) {
                return Err(error);
            }
            return Err(self.failure.get_or_init(|| error).clone());
        }
        drop(running);
        drop(self.running.write());
        self.failure.get().cloned().map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::thread;
    use std::time::Duration;

    use super::*;
    use engine_base::disk::ErrorKind;

    #[test]
    fn a_sync_fails_if_one_beside_it_has_got_the_error() {
        for kind in [ErrorKind::Io, ErrorKind::NoSpace] {
            let (syncs, both, error) = (Syncs::default(), Barrier::new(2), disk::Error::new("sync", "log", kind));
            let (returned, has_returned) = std::sync::mpsc::channel();
            thread::scope(|scope| {
                let other = scope.spawn(|| {
                    let result = syncs.run(|| {
                        both.wait();
                        Ok(())
                    });
                    returned.send(()).unwrap();
                    result
                });
                let failed = syncs.run(|| {
                    both.wait();
                    assert!(has_returned.recv_timeout(Duration::from_millis(50)).is_err());
                    Err(error.clone())
                });
                assert_eq!((failed, other.join().unwrap()), (Err(error.clone()), Err(error.clone())));
            });
            assert_eq!(syncs.run(|| Ok(())), Err(error));
        }
    }
}
