//! [Upkeep](super::upkeep) and advised indexes on a thread of their own.
//!
//! A commit only asks for the work that is due. The thread holds the database while it works, and not in between.
//!
//! A program expects its database to be closed when it has dropped the last handle and session, so that it can open it again. These share
//! an [`Owner`]. To drop that cancels the work, and waits until the thread has let go of the database.

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};

use super::Database;
use super::shared::Shared;
use crate::sql::{Error, Failure, SqlState, catch_panic};
use crate::storage::Storage;
use engine_base::background::{self, Occasion, Work};
use engine_base::latch::Latch;

/// Asks for a call of the work. Returns false if nobody will make it.
type Ask = Box<dyn Fn() -> bool + Send + Sync>;

#[derive(Default)]
pub(super) struct Background {
    /// The work catches its panics.
    ask: OnceLock<AssertUnwindSafe<Ask>>,
    /// Whether a round was asked for, and has not begun.
    is_asked: AtomicBool,
    /// Held during a round.
    round: Latch<()>,
    /// See [`Database::build_indexes_automatically`].
    most_indexes: AtomicUsize,
    pub closing: Arc<Closing>,
}

#[derive(Default)]
pub(super) struct Closing {
    pub has_begun: AtomicBool,
    /// The thread reads this for as long as it holds the database.
    in_use: Latch<()>,
}

impl Closing {
    /// Ends the work of the thread between two of its steps.
    pub fn check(&self) -> Result<(), Failure> {
        let cancelled = || Error::new(SqlState::QUERY_CANCELED, "the database is closed").into();
        if self.has_begun.load(SeqCst) { Err(cancelled()) } else { Ok(()) }
    }
}

/// What all handles and sessions of the program share.
pub(super) struct Owner(pub Arc<Closing>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.has_begun.store(true, SeqCst);
        drop(self.0.in_use.write());
    }
}

impl Background {
    /// Returns false if the caller has to do the round.
    pub fn ask_for_round(&self) -> bool {
        let Some(ask) = self.ask.get() else { return false };
        let is_asked = self.is_asked.load(SeqCst) || self.is_asked.swap(true, SeqCst) || ask.0();
        if !is_asked {
            self.is_asked.store(false, SeqCst);
        }
        is_asked
    }
}

impl<S: Storage + Send + Sync + 'static> Database<S> {
    /// Leaves the upkeep to a thread, so that no commit waits for it. [`Database::in_memory`] and the functions that open a path have
    /// called this. The thread starts when there is work for the first time.
    #[must_use]
    pub fn with_upkeep_thread(self) -> Self {
        self.keep_up_apart(|work| Box::new(background::on_a_thread(work)));
        self
    }

    /// Like [`Database::with_upkeep_thread`], with the threads of a simulator. Only the first call counts.
    #[doc(hidden)]
    pub fn keep_up_apart(&self, host: impl FnOnce(Work) -> Ask) {
        let (shared, closing) = (Arc::downgrade(&self.0), Arc::clone(&self.0.background.closing));
        let work = move |occasion| {
            let _in_use = closing.in_use.read();
            let Some(shared) = closing.check().ok().and_then(|()| shared.upgrade()) else { return };
            let result = catch_panic(|| shared.work_in_background(occasion));
            if let (Err(failure), Ok(())) = (result, closing.check()) {
                tracing::warn!(%failure, "the upkeep of the database is left for later");
            }
        };
        self.0.background.ask.get_or_init(|| AssertUnwindSafe(host(Arc::new(work))));
    }

    /// Every 5 seconds, the thread for the upkeep does what [`Database::build_advised_indexes`] does with this limit. The default of 0
    /// builds none. A database without that thread gets one.
    pub fn build_indexes_automatically(&self, limit: usize) -> Result<(), Error> {
        let background = &self.0.background;
        background.most_indexes.store(limit, SeqCst);
        if limit == 0 || self.clone().with_upkeep_thread().0.background.ask_for_round() {
            return Ok(());
        }
        Err(Error::new(SqlState::INSUFFICIENT_RESOURCES, "cannot start a thread to build indexes")
            .with_hint("raise the limit of threads (ulimit -u), or call `Database::build_advised_indexes`"))
    }
}

impl<S: Storage> Database<S> {
    /// Waits for the upkeep that is under way, and does what is still due. Tables that were loaded before have their statistics then.
    pub fn finish_upkeep(&self) -> Result<(), Failure> {
        let _round = self.0.background.round.write();
        catch_panic(|| self.0.do_what_is_due())
    }
}

impl<S: Storage> Shared<S> {
    fn work_in_background(self: &Arc<Self>, occasion: Occasion) -> Result<(), Failure> {
        let Background { is_asked, round, most_indexes, .. } = &self.background;
        match (occasion, most_indexes.load(SeqCst)) {
            (Occasion::Asked, _) => {
                let _round = round.write();
                is_asked.store(false, SeqCst);
                probe!("the upkeep of an embedded database runs in the background");
                catch_panic(|| self.do_what_is_due())
            }
            (Occasion::Time, 0) => Ok(()),
            (Occasion::Time, limit) => self.build_advised_indexes(limit).map(drop),
        }
    }
}
