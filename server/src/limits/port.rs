//! Accepts connections on a port whose clients speak at once: peers, operators, and readers of the metrics.
//!
//! The port has a number of seats. If it refused newcomers when all are taken, idle connections would lock the peers out. So the
//! oldest connection that has not said what it wants must go instead. If all have said it, newcomers wait in the backlog.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};

use crate::hub::Hub;
use crate::runtime::{self, Listener, Origin, Socket};

/// A connection keeps its seat for at least so long. A longer time would let a flood fill the backlog.
const GRACE: Duration = Duration::from_millis(25);

/// A connection that can still lose its seat.
pub(crate) struct Newcomer(oneshot::Receiver<()>);

impl Newcomer {
    /// Reads what the connection wants. `None` if it has lost its seat first.
    pub async fn introduce<T>(self, greeting: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            greeting = greeting => Some(greeting),
            _ = self.0 => None,
        }
    }
}

/// Runs `serve` for each connection, in a task of its own. Never returns.
pub(crate) async fn listen<F: Future<Output = ()> + Send + 'static>(
    mut listener: Box<dyn Listener>,
    seats: usize,
    hub: Hub,
    serve: impl Fn(Socket, Origin, Newcomer) -> F,
) {
    let seats = Arc::new(Semaphore::new(seats));
    // With the end of their grace. Dropping a sender takes the seat away.
    let mut newcomers = VecDeque::<(Duration, oneshot::Sender<()>)>::new();
    loop {
        let (socket, origin) = runtime::accept(&mut *listener, &*hub.runtime).await;
        let seat = loop {
            newcomers.retain(|(_, newcomer)| !newcomer.is_closed());
            if let Ok(seat) = Arc::clone(&seats).try_acquire_owned() {
                break seat;
            }
            let now = hub.runtime.now();
            if newcomers.pop_front_if(|(grace_end, _)| *grace_end <= now).is_some() {
                hub.observation.count_refusal();
            }
            if let Some(Ok(seat)) = hub.runtime.timeout(GRACE, Arc::clone(&seats).acquire_owned()).await {
                break seat;
            }
        };
        let (stays, newcomer) = oneshot::channel();
        newcomers.push_back((hub.runtime.now() + GRACE, stays));
        let work = serve(socket, origin, Newcomer(newcomer));
        hub.runtime.spawn(Box::pin(async move {
            work.await;
            drop(seat);
        }));
    }
}
