//! A thread that does recurring work for others, such as the upkeep of an embedded database.

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "a simulator runs the work in its own way")]

use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use crate::workers::STACK;

/// The time between two calls with [`Occasion::Time`].
const PERIOD: Duration = Duration::from_secs(5);

/// Why the work is done now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    Asked,
    Time,
}

pub type Work = Arc<dyn Fn(Occasion) + Send + Sync>;

/// Returns a function that asks for the work, and tells whether a thread will do it. The thread starts with the first call, and ends
/// when the function is dropped.
pub fn on_a_thread(work: Work) -> impl Fn() -> bool + Send + Sync {
    let thread: OnceLock<Option<Sender<()>>> = OnceLock::new();
    move || {
        let start = || {
            let (work, (sender, requests)) = (Arc::clone(&work), mpsc::channel());
            let builder = thread::Builder::new().name("orrery-upkeep".into()).stack_size(STACK);
            builder.spawn(move || serve(&work, &requests)).ok().map(|_| sender)
        };
        thread.get_or_init(start).as_ref().is_some_and(|sender| sender.send(()).is_ok())
    }
}

fn serve(work: &Work, requests: &Receiver<()>) {
    let mut since = Instant::now();
    loop {
        match requests.recv_timeout(PERIOD.saturating_sub(since.elapsed())) {
            Ok(()) => work(Occasion::Asked),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        if since.elapsed() >= PERIOD {
            work(Occasion::Time);
            since = Instant::now();
        }
    }
}
