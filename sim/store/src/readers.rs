//! Several threads read one store at once, beside a flush. The seed decides at each latch which of them goes on.

use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use engine::storage::{AnyStorage, Error, Flushing};
use sim_core::machine::scaled;
use sim_core::{tasks, threads};

use super::Operation;
use super::model::Model;
use super::reads::{self, Answers};
use sim_core::host::stacks;
use sim_hardware::draw::Dice;

const LONGEST_PAUSE_NS: u64 = 255;
/// Enough for millions of pauses.
const TIMEOUT_NS: u64 = 200_000_000;

type Outcome = Result<Vec<Answers>, Error>;

/// Gives each read a thread. `None` if they do not end.
pub(super) async fn read_together(
    store: &Rc<AnyStorage>,
    model: &Model,
    reads: &[Operation],
    flush: Option<Flushing>,
) -> Option<Outcome> {
    let seed = model.position() as u64;
    let model = Rc::new(model.without_history());
    let mut jobs: Vec<Box<dyn FnOnce() -> Outcome>> = Vec::new();
    for read in reads {
        let (store, model, read) = (Rc::clone(store), Rc::clone(&model), read.clone());
        jobs.push(Box::new(move || reads::answer(&*store, &model, &read)));
    }
    if let Some(flush) = flush {
        jobs.push(Box::new(|| flush().map(|()| Vec::new())));
    }
    let mut running = Vec::new();
    for (index, job) in (0..).zip(jobs) {
        let mut dice = Dice::of([seed, index, 0, 0]);
        running.push(Box::pin(threads::run(stacks::SHALLOW, move || 1 + scaled(&mut dice, LONGEST_PAUSE_NS), job)));
    }
    let (mut answers, mut errors) = (Vec::new(), Vec::new());
    let all = poll_fn(|context| {
        running.retain_mut(|thread| {
            match thread.as_mut().poll(context) {
                Poll::Pending => return true,
                Poll::Ready(Ok(more)) => answers.extend(more),
                Poll::Ready(Err(error)) => errors.push(error),
            }
            false
        });
        if running.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    });
    tasks::before(tasks::now_ns() + TIMEOUT_NS, pin!(all)).await?;
    // After one thread has found a loss, the others only learn that the store has failed.
    Some(errors.into_iter().max_by_key(Error::is_loss).map_or(Ok(answers), Err))
}
