//! Gives each piece of long work a thread of its own.
//!
//! The pool of tokio does not tell when the system refuses a thread. It panics, or lets the work wait for a busy thread. But a job
//! keeps its thread for as long as its client does not fetch.

use std::convert::Infallible;
use std::io;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;

use tokio::sync::oneshot;

use crate::hub::STACK;
use crate::job::Job;

/// Waits for all jobs when it is dropped. That must come after the drop of the node, and of the connections of its clients.
pub struct JobThreads {
    /// Each thread has a clone.
    running: Option<Sender<Infallible>>,
    ended: Receiver<Infallible>,
}

impl JobThreads {
    pub fn new() -> Self {
        let (running, ended) = mpsc::channel();
        Self { running: Some(running), ended }
    }

    pub fn starter(&self) -> impl Fn(Job) + use<> {
        let running = self.running.clone();
        move |job| {
            let running = running.clone();
            let run = move |job: Job| {
                job.stream(Some(&engine::workers::Threads));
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
        let Err(mpsc::RecvError) = self.ended.recv();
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
