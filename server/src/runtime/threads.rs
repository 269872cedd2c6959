//! Gives each piece of long work a thread of its own.
//!
//! The pool of tokio does not tell when the system refuses a thread. It panics, or lets the work wait for a busy thread. But a job
//! keeps its thread for as long as its client does not fetch.
//!
//! To start a thread takes longer than a short query. So a thread that has ended its job waits a moment for another one.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::hub::STACK;
use crate::job::Job;

/// For so long a thread waits for another job. Its stack keeps its memory until then.
const LINGERING: Duration = Duration::from_secs(1);

/// Waits for all jobs when it is dropped. That must come after the drop of the node, and of the connections of its clients.
pub struct JobThreads {
    idle: Arc<IdleThreads<Job>>,
    /// Each thread has a clone.
    running: Option<Sender<Infallible>>,
    ended: Receiver<Infallible>,
}

impl JobThreads {
    pub fn new() -> Self {
        let (running, ended) = mpsc::channel();
        Self { idle: Arc::new(IdleThreads::new()), running: Some(running), ended }
    }

    pub fn starter(&self) -> impl Fn(Job) + use<> {
        let (idle, running) = (Arc::clone(&self.idle), self.running.clone());
        move |job| {
            let Some(job) = idle.offer(job) else { return };
            let (idle, running) = (Arc::clone(&idle), running.clone());
            let run = move |first: Job| {
                for job in [first].into_iter().chain(std::iter::from_fn(|| idle.wait(LINGERING))) {
                    job.stream(Some(&engine::workers::Threads));
                }
                drop(running);
            };
            match spawn(run) {
                Ok(start) => start(job),
                Err(error) => job.refuse(&error),
            }
        }
    }
}

impl Drop for JobThreads {
    fn drop(&mut self) {
        self.running = None;
        self.idle.dismiss();
        let Err(mpsc::RecvError) = self.ended.recv();
    }
}

/// The threads that wait for work. The queue never has more items than threads wait, so no item waits for a busy thread.
struct IdleThreads<T> {
    state: Mutex<Waiting<T>>,
    changed: Condvar,
}

struct Waiting<T> {
    threads: usize,
    queue: VecDeque<T>,
    is_dismissed: bool,
}

impl<T> IdleThreads<T> {
    fn new() -> Self {
        let state = Waiting { threads: 0, queue: VecDeque::new(), is_dismissed: false };
        Self { state: Mutex::new(state), changed: Condvar::new() }
    }

    fn lock(&self) -> MutexGuard<'_, Waiting<T>> {
        self.state.lock().expect("no work runs under the lock")
    }

    /// Gives the work back if no thread is free for it.
    fn offer(&self, work: T) -> Option<T> {
        let mut state = self.lock();
        if state.queue.len() == state.threads {
            return Some(work);
        }
        state.queue.push_back(work);
        drop(state);
        self.changed.notify_one();
        None
    }

    fn wait(&self, patience: Duration) -> Option<T> {
        let mut state = self.lock();
        state.threads += 1;
        let has_nothing = |state: &mut Waiting<T>| state.queue.is_empty() && !state.is_dismissed;
        (state, _) =
            self.changed.wait_timeout_while(state, patience, has_nothing).expect("no work runs under the lock");
        state.threads -= 1;
        state.queue.pop_front()
    }

    fn dismiss(&self) {
        self.lock().is_dismissed = true;
        self.changed.notify_all();
    }
}

/// Does work while the other tasks go on. They have to wait if the system gives no thread.
pub async fn apart<T: Send + 'static, W: FnOnce() -> T + Send + 'static>(work: W) -> T {
    let (done, result) = oneshot::channel();
    let Ok(start) = spawn(move |work: W| drop(done.send(work()))) else { return work() };
    start(work);
    result.await.expect("the work has not panicked")
}

/// Starts a thread, and returns the function that gives it its input. So the caller keeps the input after an error.
fn spawn<T: Send + 'static>(work: impl FnOnce(T) + Send + 'static) -> io::Result<impl FnOnce(T)> {
    let (sender, input) = mpsc::sync_channel(1);
    thread::Builder::new().name("job".into()).stack_size(STACK).spawn(move || input.recv().map(work))?;
    Ok(move |input| sender.send(input).expect("the thread waits for its input"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_thread_that_waits_gets_work() {
        let idle = IdleThreads::new();
        assert_eq!((idle.wait(Duration::ZERO), idle.offer(1)), (None, Some(1)));
        thread::scope(|scope| {
            let waiter = scope.spawn(|| idle.wait(Duration::from_hours(1)));
            while idle.offer(2).is_some() {
                thread::yield_now();
            }
            assert_eq!((idle.offer(3), waiter.join().unwrap()), (Some(3), Some(2)));
        });
        idle.dismiss();
        assert_eq!(idle.wait(Duration::from_hours(1)), None);
    }
}
